"""A node's tables under an administrator's routine: dumps, restores and logical replication."""

import subprocess
from contextlib import closing

import pytest

from hive import connect
from hive.errors import StoreError
from simulations.benchmarks.fixtures.postgres import find_programs, temporary_server
from tests.compatibility.release import PROTOCOL_11
from tests.store.postgres.test_database import make_node
from tests.support.node.node_world import eventually
from tests.support.node.server_world import serving
from tests.support.postgres.postgres_world import is_in_files, sql

pytestmark = pytest.mark.slow
psycopg = pytest.importorskip("psycopg")
SINGLE_ROWS = ("owner", "log_state", "search_state")


@pytest.fixture(scope="module")
def server(postgres_server):
    """Another server than the session's, which has only checked that Postgres is installed."""
    with temporary_server() as made:
        sql(made.url(), "ALTER SYSTEM SET wal_level = logical")
        made.stop(is_clean=True)
        made.start()
        yield made


def empty_database(server, name="node"):
    sql(server.url(), f"DROP DATABASE IF EXISTS {name} (FORCE)")
    sql(server.url(), f"CREATE DATABASE {name}")
    return server.url(name)


@pytest.fixture
def url(server):
    return empty_database(server)


def tool(name, url, *arguments, check=True):
    command = [find_programs() / name, "-d", url, *arguments]
    return subprocess.run(command, check=check, capture_output=True, text=True, timeout=120)


def count(url, table):
    return sql(url, f"SELECT count(*) FROM hive.{table}")[0][0]


def await_texts(node, *texts):
    def has_them():
        try:
            node.operator.call("postgres_sync")
            return sorted(found["text"] for found in node.operator.list()["memories"]) == [*texts]
        except StoreError:
            return False

    eventually(has_them, f"the node lists {texts}")


def remedy(node):
    findings = node.operator.call("doctor")["findings"]
    return "".join(found["remedy"] for found in findings if found["code"] == "postgres_failed")


def test_a_running_node_survives_each_way_of_loading_a_dump(server, url, tmp_path):
    dump = tmp_path / "dump"
    with serving(tmp_path / "home", postgres_url=url) as node:
        hive = node.operator
        hive.remember("before")
        secret = hive.remember("ZEBRASECRET")["id"]
        hive.call("postgres_sync")
        tool("pg_dump", url, "-Fc", "-f", dump)
        hive.remember("after")
        hive.call("forget", ids=[secret])
        node.token_of("first")

        empty_database(server)
        await_texts(node, "after", "before")  # the node was faster than the administrator
        assert "already filled" in tool("pg_restore", url, dump, check=False).stderr
        assert [count(url, table) for table in SINGLE_ROWS] == [1, 1, 1]
        assert not is_in_files(server, url, b"ZEBRASECRET")
        record_count = count(url, "records")
        node.token_of("second")  # the dump has set the records' sequence back
        await_texts(node, "after", "before")
        assert count(url, "records") > record_count

        tool("pg_restore", url, "--clean", dump)
        await_texts(node, "after", "before")
        assert count(url, "deltas WHERE position('ZEBRASECRET' IN envelope) > 0") == 0

        delta_count = count(url, "deltas")
        for table in ("deltas", *SINGLE_ROWS):
            sql(url, f"TRUNCATE hive.{table}")
            eventually(lambda table=table: count(url, table), f"{table} is filled again")
            await_texts(node, "after", "before")
            assert count(url, "deltas") == delta_count


def test_a_running_node_repairs_what_a_partial_restore_leaves(server, url, tmp_path):
    dump = tmp_path / "dump"
    with serving(tmp_path / "home", postgres_url=url) as node:
        hive = node.operator
        hive.call("policy_propose", source='namespace = "home/governed"', approve=True)
        hive.remember("kept")
        secret = hive.remember("ZEBRASECRET")["id"]
        await_texts(node, "ZEBRASECRET", "kept")
        tool("pg_dump", url, "-Fc", "-f", dump)
        hive.call("forget", ids=[secret])
        hive.call("compact")

        file = "SELECT pg_relation_filenode('hive.deltas')"
        rewritten = sql(url, file)
        tool("pg_restore", url, "--data-only", "--disable-triggers", dump, check=False)
        eventually(lambda: sql(url, file) != rewritten, "the erasure pass is repeated")
        assert not is_in_files(server, url, b"ZEBRASECRET")

        for table in ("records", "governance", "entries"):
            before = count(url, table)
            sql(url, f"TRUNCATE hive.{table}")
            eventually(lambda table=table, before=before: count(url, table) >= before, table)
        eventually(lambda: count(url, "governance WHERE position = 0"), "the charter")
        await_texts(node, "kept")


def test_an_unfinished_restore_is_left_alone_and_its_remedy_works(url, tmp_path):
    dump = tmp_path / "dump"
    with serving(tmp_path / "home", postgres_url=url) as node:
        node.operator.remember("kept")
        await_texts(node, "kept")
        tool("pg_dump", url, "-Fc", "-n", "hive", "-f", dump)
        with closing(psycopg.connect(url, application_name="pg_restore", autocommit=True)):
            sql(url, "DROP SCHEMA hive CASCADE")
            eventually(lambda: "Let it finish" in remedy(node), "the node waits")
            tool("pg_restore", url, "--section=pre-data", "--section=data", dump)
        eventually(lambda: "DROP SCHEMA hive CASCADE" in remedy(node), "the remedy names a step")
        sql(url, "DROP SCHEMA hive CASCADE")
        await_texts(node, "kept")


def test_a_published_database_works_and_its_subscriber_can_replace_it(server, url, tmp_path):
    sql(url, "CREATE PUBLICATION everything FOR ALL TABLES")
    hive = make_node(tmp_path, url)
    gone = hive.ask("remember", "gone")["id"]
    hive.ask("postgres", "sync")
    replica = empty_database(server, "replica")
    tool("pg_dump", url, "-Fc", "--schema-only", "--no-publications", "-f", tmp_path / "schema")
    tool("pg_restore", replica, tmp_path / "schema")
    sql(url, "SELECT pg_create_logical_replication_slot('copy', 'pgoutput')")
    source = f"CONNECTION '{url}' PUBLICATION everything WITH (create_slot = false)"
    sql(replica, f"CREATE SUBSCRIPTION copy {source}")
    syncing = "SELECT 1 FROM pg_subscription_rel WHERE srsubstate NOT IN ('s', 'r')"
    eventually(lambda: not sql(replica, syncing), "the first copy")
    hive.ask("forget", gone)
    hive.ask("compact")
    hive.ask("remember", "kept", "--durability", "audit")
    hive.ask("postgres", "sync")
    queries = [f"TABLE hive.{table} ORDER BY 1" for table in ("deltas", "entries", *SINGLE_ROWS)]
    eventually(lambda: all(sql(url, query) == sql(replica, query) for query in queries), "changes")
    sql(replica, "DROP SUBSCRIPTION copy")

    with serving(hive.home, postgres_url=replica) as node:
        node.token_of("later")  # the subscriber's sequence is still at its start
        await_texts(node, "kept")
        assert count(replica, "records") > count(url, "records")


@pytest.mark.parametrize("release", [PROTOCOL_11], indirect=True)
def test_broken_tables_of_0_7_are_repaired(release, url, tmp_path):
    hive = make_node(tmp_path, url)
    home = f"--home {hive.home}"
    release.hive(f"remember first --durability audit {home}")
    for table in SINGLE_ROWS:  # what a dump did to the tables of that release
        sql(url, f"INSERT INTO hive.{table} TABLE hive.{table}")
    sql(url, "CREATE PUBLICATION everything FOR ALL TABLES")

    hive.ask("agent", "issue", "new", "--allow", "home=recall")
    hive.ask("remember", "second", "--durability", "audit")
    assert [count(url, table) for table in SINGLE_ROWS] == [1, 1, 1]
    assert len(hive.ask("list")["memories"]) == 2


def test_a_client_leaves_a_node_without_postgres_at_its_first_failed_read(server, url, tmp_path):
    with (
        serving(tmp_path / "first", postgres_url=url) as first,
        serving(tmp_path / "second") as second,
    ):
        second.operator.remember("on the second node")
        await_texts(first)
        with connect({first.url: first.token, second.url: second.token}) as client:
            assert not client.list()["memories"]
            sql(server.url(), "DROP DATABASE node (FORCE)")
            assert client.list()["memories"]
        with connect({first.url: first.token}) as client, pytest.raises(StoreError):
            client.list()


def test_the_server_does_not_time_out_idle_connections_of_the_pool(url):
    from hive.store.postgres.database import Database

    sql(url, "ALTER DATABASE node SET idle_session_timeout = '1min'")
    with closing(Database(url)) as database, database.connection() as connection:
        assert connection.execute("SHOW idle_session_timeout").fetchone() == ("0",)


@pytest.mark.parametrize("is_behind_pooler", [False, True])
def test_a_transaction_timeout_ends_no_work_of_the_node(url, monkeypatch, is_behind_pooler):
    from hive.store.postgres.database import Database

    with psycopg.connect(url) as connection:
        if connection.info.server_version < 170_000:
            pytest.skip("needs Postgres 17")
    if is_behind_pooler:
        monkeypatch.setattr(psycopg.ConnectionInfo, "backend_pid", 0)  # as a pooler announces it
    sql(url, "ALTER DATABASE node SET transaction_timeout = '2s'")
    with closing(Database(url)) as database:
        with database.transaction(any_owner=True) as connection:
            connection.execute("SELECT pg_sleep(2.1)")
        with database.connection() as connection:  # as for VACUUM
            (limit,) = connection.execute("SHOW transaction_timeout").fetchone()
    assert limit == ("2s" if is_behind_pooler else "0")
