"""A node process beside real servers that fail over, lose a standby, freeze or withhold rights."""

import json
import os
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import pytest

from hive.errors import StoreError
from hive.node import config
from hive.node.home import Home, initialise
from hive.node.reporting.findings import Code
from simulations.benchmarks.fixtures.postgres import temporary_server
from tests.compatibility.release import eventually
from tests.support.cli.shell import Laptop
from tests.support.node.remedies import HomeRemedy
from tests.support.postgres.postgres_world import is_in_files, sql

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("forked_nodes")]
psycopg = pytest.importorskip("psycopg")
database = pytest.importorskip("hive.store.postgres.database")
SECRET = "ZEBRASECRET is the gate code"
WAITING = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'"


def make_node(folder, url):
    home = Home(initialise(folder / "home", listen="127.0.0.1:0").path)
    config.write(home.config_file, home.settings(postgres_url=url, postgres_zone="zone-2"))
    return Laptop(home.path)


@contextmanager
def running(hive):
    hive.ask("up", "--detach")
    try:
        yield
    finally:
        hive.ask("down")


def findings(hive):
    found = json.loads(hive.type("doctor", "--json").stdout)["findings"]
    return {each["code"]: each for each in found}


def is_confirmed(hive, id):
    return bool(hive.ask("forget", "--status", id)["confirmed"])


def require_standby(url, names):
    sql(url, f"ALTER SYSTEM SET synchronous_standby_names = '{names}'")
    sql(url, "SELECT pg_reload_conf()")
    eventually(lambda: sql(url, "SHOW synchronous_standby_names") == [(names,)])


@pytest.fixture
def url(postgres_url):
    yield postgres_url
    require_standby(postgres_url, "")
    eventually(lambda: not sql(postgres_url, WAITING))


@pytest.fixture
def opened(url):
    with closing(database.Database(url, b"org", b"node")) as made:
        write(made)
        yield made


def write(opened):
    with opened.transaction(writes=True) as connection:
        connection.execute("UPDATE log_state SET last_row = last_row + 1")


def test_a_failover_to_a_lagging_standby_repeats_the_erasure(postgres_server, tmp_path):
    with temporary_server() as primary, temporary_server(primary) as standby:
        # The standby comes first, so the node must pass over it.
        both = f"{standby.url().rpartition('/')[0]},{primary.url().rpartition('@')[2]}"
        hive = make_node(tmp_path, both)
        with running(hive):
            id = hive.ask("remember", SECRET)["id"]
            hive.ask("postgres", "sync")
            indexed = "SELECT 1 FROM hive.entries"
            with_schema = "SELECT 1 FROM pg_tables WHERE tablename = 'entries'"
            eventually(lambda: sql(standby.url(), with_schema) and sql(standby.url(), indexed))
            standby.stop()
            hive.ask("forget", id)
            hive.ask("compact")
            assert is_confirmed(hive, id)

            primary.stop()
            standby.start()
            eventually(lambda: not is_confirmed(hive, id))
            assert sql(
                standby.url(),
                "SELECT 1 FROM hive.deltas WHERE position(%s IN envelope) > 0",
                b"ZEBRASECRET",
            )
            sql(standby.url(), "SELECT pg_promote()")
            eventually(lambda: is_confirmed(hive, id))
            assert not is_in_files(standby, standby.url(), b"ZEBRASECRET")
            assert sql(standby.url(), "TABLE hive.entries") == []
            hive.ask("remember", "after the failover", "--durability", "audit")
        files = sql(standby.url(), "SELECT pg_relation_filenode('hive.deltas')")
        assert is_confirmed(hive, id)  # reconnecting to the same server costs no further pass
        assert sql(standby.url(), "SELECT pg_relation_filenode('hive.deltas')") == files


@pytest.mark.remedy(Code.POSTGRES_CANNOT_ERASE)
def test_a_role_that_may_not_vacuum_gets_no_receipt(postgres_server, tmp_path):
    sql(postgres_server.url(), "CREATE DATABASE plain ENCODING SQL_ASCII TEMPLATE template0")
    admin = postgres_server.url("plain")
    hive = make_node(tmp_path, admin)
    id = hive.ask("remember", SECRET + " für Größe")["id"]
    assert hive.ask("search", "Größe")["hits"]
    sql(
        admin,
        f"""CREATE ROLE clerk LOGIN PASSWORD '{postgres_server.password}';
        GRANT ALL ON DATABASE plain TO clerk; GRANT ALL ON SCHEMA hive TO clerk;
        GRANT SELECT, INSERT, UPDATE, DELETE, TRUNCATE ON ALL TABLES IN SCHEMA hive TO clerk;
        ALTER TABLE hive.deltas OWNER TO clerk""",  # only the search tables will be skipped
    )
    home = Home(hive.home)
    config.write(home.config_file, home.settings(postgres_url=admin.replace("hive:", "clerk:")))
    with running(hive):
        remedy = HomeRemedy(hive.home, Code.POSTGRES_CANNOT_ERASE)
        hive.ask("forget", id)
        failed = hive.type("compact")
        assert (failed.exit_code, "did not rewrite hive.entries" in failed.stderr) == (5, True)
        assert not is_confirmed(hive, id)

        assert "ALTER DATABASE name OWNER TO role" in failed.stderr
        sql(admin, "ALTER DATABASE plain OWNER TO clerk")
        remedy.run("hive compact")
        assert is_confirmed(hive, id)
        assert not is_in_files(postgres_server, admin, b"ZEBRASECRET")
        remedy.clears()


def test_a_missing_synchronous_standby_is_an_outage(url, tmp_path):
    hive = make_node(tmp_path, url)
    with running(hive):
        hive.ask("postgres", "sync")
        require_standby(url, "absent")
        id = hive.ask("remember", "an otter")["id"]
        assert "synchronous standby" in hive.type("recall", "otter").stderr
        eventually(lambda: "synchronous standby" in str(findings(hive).get("postgres_failed")))
    waiting = sql(url, WAITING)
    wait = "wait", id, "--durability", "audit", "--timeout"
    with running(hive):
        eventually(lambda: "postgres_failed" in findings(hive))
        assert sql(url, WAITING) == waiting
        # The abandoned commits become visible, although no standby has them.
        sql(url, f"SELECT pg_terminate_backend(pid) FROM ({WAITING}) waiting")
        assert hive.type(*wait, "2").exit_code == 7
        assert sql(url, "SELECT 1 FROM hive.deltas")
        eventually(lambda: sql(url, WAITING))
    with running(hive):  # `down` came in the middle of a commit
        require_standby(url, "")
        hive.ask(*wait, "60")
        assert hive.ask("recall", "otter")["hits"]


def test_a_cancelled_wait_for_the_standby_is_a_failed_commit(url, opened):
    require_standby(url, "absent")
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write, opened)
        [(pid,)] = eventually(lambda: sql(url, WAITING))
        sql(url, "SELECT pg_cancel_backend(%s)", pid)
        with pytest.raises(StoreError, match="synchronous replication"):
            writing.result()


def test_a_frozen_server_fails_the_call(url, opened, monkeypatch):
    with opened.transaction() as connection:
        pid = connection.info.backend_pid
    os.kill(pid, signal.SIGSTOP)
    try:
        with monkeypatch.context() as patch:
            patch.setattr(database, "BEGIN_S", 0.5)
            with pytest.raises(StoreError, match="did not answer"):
                write(opened)
    finally:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)
    write(opened)


def test_transactions_need_no_session_state(opened):
    with opened.connection() as connection:  # as if a pooler had handed out another session
        connection.execute("RESET ALL; SET synchronous_commit = off")
    with opened.transaction(writes=True) as connection:
        sql = "SELECT current_setting('synchronous_commit') FROM log_state"
        assert connection.execute(sql).fetchall() == [("on",)]


def test_a_rewrite_behind_a_pooler_changes_no_session_setting(opened, monkeypatch):
    write(opened)
    before, statements, execute = opened.files("deltas"), [], psycopg.Connection.execute

    def recording(self, query, *arguments):
        statements.append(query)
        return execute(self, query, *arguments)

    monkeypatch.setattr(psycopg.ConnectionInfo, "backend_pid", 0)  # as a pooler announces it
    monkeypatch.setattr(psycopg.Connection, "execute", recording)
    opened.rewrite("deltas")
    assert opened.files("deltas") != before
    assert not re.search(r"SET statement_timeout|'public'\), false\)", "".join(statements))


def test_a_server_that_became_read_only_is_left(opened):
    with opened.connection() as connection:
        connection.execute("SET default_transaction_read_only = on")
    with pytest.raises(StoreError, match="read-only"):
        write(opened)
    write(opened)


def test_a_replication_slot_that_holds_rows_back_fails_the_pass(url, opened, postgres_server):
    with temporary_server(postgres_server) as standby:
        sql(url, "SELECT pg_create_physical_replication_slot('lagging')")
        try:
            sql(standby.url(), "ALTER SYSTEM SET primary_slot_name = 'lagging'")
            sql(standby.url(), "ALTER SYSTEM SET hot_standby_feedback = on")
            sql(standby.url(), "SELECT pg_reload_conf()")
            eventually(
                lambda: sql(url, "SELECT 1 FROM pg_replication_slots WHERE xmin IS NOT NULL")
            )
            standby.stop()
            eventually(lambda: sql(url, "SELECT 1 FROM pg_replication_slots WHERE NOT active"))
            write(opened)
            with pytest.raises(StoreError, match="replication slot lagging"):
                opened.rewrite("deltas")
        finally:
            standby.stop()
            sql(url, "SELECT pg_drop_replication_slot('lagging')")
    opened.rewrite("deltas")
