"""Nodes with a real Postgres: receipts, outages, erasure, migrations and restore."""

import json
import shutil
import zlib
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
import trio

from hive.errors import NotYetDurable, StoreError
from hive.node import clocks, config
from hive.node.home import Home, initialise
from hive.node.reporting.findings import Code
from hive.protocol.ports import Truncate
from tests.api.cut_off.test_cut_off import scene_in
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import HOUR_MS, Skew, living, run, until
from tests.support.node.remedies import HomeRemedy
from tests.support.postgres.postgres_world import is_in_files, sql

pytestmark = pytest.mark.slow
psycopg = pytest.importorskip("psycopg")
SECRET = "the vault opens with zebra \0 '; --"


def configure(home, **settings):
    config.write(home.config_file, home.settings(**settings))
    return home


@pytest.fixture
def home(tmp_path, postgres_url, postgres_server):
    made = Home(initialise(tmp_path / "home", listen="127.0.0.1:0").path)
    yield configure(made, postgres_url=postgres_url, postgres_zone="zone-2")
    postgres_server.start()


def copied(url, where="true"):
    return {id.hex() for (id,) in sql(url, f"SELECT id FROM hive.deltas WHERE {where}")}


async def remember(node, text, **options):
    return (await node.call("remember", text=text, **options))["id"]


async def found(node, text):
    return [hit["text"] for hit in (await node.call("recall", text=text))["hits"]]


def test_a_server_killed_in_mid_write_loses_no_acknowledged_write(
    home, postgres_server, postgres_url
):
    async def unacknowledged(node):
        with pytest.raises(NotYetDurable):
            await remember(node, "walrus", durability="audit", timeout_s=2)

    async def main():
        async with living(home) as node:
            acknowledged = {await remember(node, f"trade {n}", durability="audit") for n in "abc"}
            with closing(psycopg.connect(postgres_url)) as blocker:
                # The node's transaction stops after inserting the delta and before committing.
                blocker.execute("LOCK hive.log_state IN SHARE MODE")
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(unacknowledged, node)
                    waiting = "SELECT 1 FROM pg_locks WHERE NOT granted"
                    await until(lambda: sql(postgres_url, waiting), "the write is under way")
                    postgres_server.kill()
            await remember(node, "otter")
            with pytest.raises(StoreError, match="Postgres"):
                await found(node, "otter")
            reports = str([await node.call("doctor"), await node.call("status")])
            assert "postgres_failed" in reports
            metrics = (await node.call("exposition"))["text"]
            assert 'hive_index_backlog_rows{index="postgres"} 2' in metrics
            with pytest.raises(NotYetDurable):
                await node.call(
                    "wait_durable", ids=[*acknowledged], durability="audit", timeout_s=1
                )
            async with node.node.storage.postgres.paused():
                await trio.to_thread.run_sync(postgres_server.start)
                assert copied(postgres_url) == acknowledged
            await remember(node, "after the outage", durability="quorum:2")
            assert len(copied(postgres_url)) == 6
            assert (await found(node, "walrus"))[0] == "walrus"
            assert postgres_server.password not in reports + node.lines.getvalue()

    run(main)


def test_a_forget_during_an_outage_is_confirmed_only_once_it_left_the_tables(
    home, postgres_server, postgres_url
):
    def traces():
        marks = b"with zebra", zlib.crc32(b"zebra").to_bytes(4, "little")
        return [is_in_files(postgres_server, postgres_url, mark) for mark in marks]

    hive = Laptop(home.path)
    id = hive.ask("remember", SECRET)["id"]
    hive.ask("update", id, SECRET + " now")
    hive.ask("postgres", "sync")
    sql(postgres_url, "ANALYZE hive.deltas, hive.entries")
    assert traces() == [True, True]
    postgres_server.kill()
    hive.ask("forget", id)
    assert b"zebra" not in (home.store / "data.mdb").read_bytes()
    assert not hive.ask("forget", "--status", id)["confirmed"]
    postgres_server.start()
    assert hive.ask("list")["memories"] == []
    assert hive.ask("forget", "--status", id)["confirmed"]
    assert traces() == [False, False]


def test_the_shipped_audit_policy_gets_a_receipt_and_is_restored(home, postgres_url, tmp_path):
    hive, policy = Laptop(home.path), tmp_path / "policy.toml"
    shipped = Path(__file__).parents[3] / "examples" / "policies" / "finance-trading.toml"
    policy.write_text(shipped.read_text().replace("org/", "home/"))
    hive.ask("policy", "propose", str(policy), "--approve")
    write = "remember", "sold", "-n", "home/finance/trading/orders"
    ack = hive.ask(*write)
    assert copied(postgres_url) == {ack["id"]}
    verified = hive.type("verify", "-", stdin=json.dumps(ack))
    assert (verified.exit_code, "postgres" in verified.stdout) == (0, True), verified.output
    shutil.rmtree(home.store)
    assert hive.ask("postgres", "restore")["admitted"] == 1
    assert "governance" in hive.type(*write).stderr
    assert listed(hive) == {ack["id"]}
    hive.ask("governance", "reset", "--yes")
    configure(home, postgres_zone="")
    assert "1 of 2 zones" in hive.type(*write).stderr


def test_a_restore_brings_back_the_read_log(home, postgres_url, tmp_path):
    hive, policy = Laptop(home.path), tmp_path / "policy.toml"
    policy.write_text('namespace = "home"\naudit_reads = true\n')
    hive.ask("policy", "propose", str(policy), "--approve")
    id = hive.ask("remember", "Ada has otitis")["id"]
    assert [hit["id"] for hit in hive.ask("recall", "otitis")["hits"]] == [id]
    (read,) = hive.ask("audit", "reads", id)["reads"]
    hive.ask("postgres", "sync")
    assert copied(postgres_url) == {id, read["record"]}
    shutil.rmtree(home.store)
    assert hive.ask("postgres", "restore")["admitted"] == 2
    assert hive.ask("audit", "reads", id)["reads"] == [read]
    assert listed(hive) == {id}
    hive.ask("audit", "log", "-o", file := str(tmp_path / "reads.hive"))
    assert hive.ask("verify", file)["read_count"] == 2


@pytest.mark.remedy(Code.POSTGRES_FAILED)
def test_erasure_waits_for_a_database_whose_url_is_no_longer_set(home):
    hive = Laptop(home.path)
    id = hive.ask("remember", SECRET, "--durability", "audit")["id"]
    assert "still uses" in hive.type("postgres", "detach").stderr
    configure(home, postgres_url="")
    hive.ask("forget", id)
    assert not hive.ask("forget", "--status", id)["confirmed"]
    remedy = HomeRemedy(home.path, Code.POSTGRES_FAILED)
    remedy.run("hive postgres detach")
    assert hive.ask("forget", "--status", id)["confirmed"]
    remedy.clears()


def test_retention_and_removed_logs_reach_the_database(home, postgres_url, monkeypatch):
    monkeypatch.setattr(clocks, "read", (skew := Skew()).read)
    chat = f"{home.settings().namespace}/chat"
    hive = Laptop(configure(home, retention=(f"{chat}=1",)).path)
    expired = hive.ask("remember", SECRET, "--namespace", chat)["id"]
    moved = hive.ask("remember", "handed over to another region")["id"]
    hive.ask("postgres", "sync")
    assert copied(postgres_url, "has_body") == {expired, moved}
    with home.open_store(home.settings()) as store:  # what a handover or a purge does
        store.apply([Truncate(store.delta(bytes.fromhex(moved)).delta.header.chain, 0)])
    skew.ms = 25 * HOUR_MS
    hive.ask("status")
    assert copied(postgres_url) == copied(postgres_url, "NOT has_body") == {expired}
    assert sql(postgres_url, "TABLE hive.entries") == []


def test_a_backfilled_database_rebuilds_a_lost_store(home, postgres_url, monkeypatch):
    async def fill():
        async with living(home, postgres_url="") as node:
            await node.call("remember_many", items=[{"text": f"note {n}"} for n in range(1_100)])
            await node.call("forget", ids=[await remember(node, SECRET)])
            await node.call("update", id=await remember(node, "bus 1"), text="bus 2")

    run(fill)
    hive = Laptop(home.path)
    assert hive.ask("postgres", "sync")["copied_row"] == 1_104
    assert not home.recall.exists()
    before = hive.ask("status")
    shutil.rmtree(home.store)
    monkeypatch.setattr(clocks, "read", (skew := Skew()).read)
    skew.ms = 72 * HOUR_MS
    assert hive.ask("postgres", "restore") == {"deltas": 1_104, "admitted": 1_104, "discarded": 0}
    after = hive.ask("status")
    assert after["replica_digest"] == before["replica_digest"]
    assert after["node"]["peer"] != before["node"]["peer"]
    assert [hit["text"] for hit in hive.ask("search", "bus")["hits"]] == ["bus 2"]
    assert hive.ask("remember", "again", "--durability", "audit")["id"] in copied(postgres_url)


def test_a_restore_refuses_a_changed_row_and_keeps_the_database(home, postgres_url):
    hive = Laptop(home.path)
    ids = [hive.ask("remember", text)["id"] for text in ("intact", "pay 100")]
    sql(
        postgres_url,
        """UPDATE hive.deltas SET envelope =
        overlay(envelope PLACING 'pay 900' FROM position('pay 100' IN envelope)) WHERE id = %s""",
        bytes.fromhex(ids[1]),
    )
    shutil.rmtree(home.store)
    assert "1 of the 2 entries" in hive.type("postgres", "restore").stderr
    assert copied(postgres_url) == set(ids)
    assert hive.ask("postgres", "restore", "--discard-refused")["discarded"] == 1
    assert [each["text"] for each in hive.ask("list")["memories"]] == ["intact"]


def test_only_the_owner_changes_the_database(home, postgres_url, tmp_path):
    hive = Laptop(home.path)
    hive.ask("remember", "old")
    copy = Laptop(shutil.copytree(home.path, tmp_path / "copy"))
    hive.ask("remember", "new")
    other = Home(initialise(tmp_path / "other", listen="127.0.0.1:0").path)
    stranger = Laptop(configure(other, postgres_url=postgres_url).path)
    assert "this organisation" in stranger.type("postgres", "restore").stderr
    assert "another node" in copy.type("postgres", "sync").stderr
    assert copy.ask("postgres", "restore")["admitted"] == 1
    assert hive.ask("remember", "fenced")["id"] not in copied(postgres_url)


def test_a_search_in_postgres_leaves_out_a_hidden_memory_until_it_is_shown_again(home):
    async def main():
        async with living(home) as node:

            async def found():
                hits = (await node.call("recall", text="otter"))["hits"]
                listed = (await node.call("list", count=1))["memories"]
                return id in [hit["id"] for hit in hits], [memory["id"] for memory in listed]

            older = await remember(node, "heron")
            id = await remember(node, "otter")
            node.node.peer.core.hidden.add(bytes.fromhex(id))
            assert await found() == (False, [older])
            node.node.peer.core.hidden.remove(bytes.fromhex(id))
            assert await found() == (True, [id])

    run(main)


def test_a_running_node_refills_an_emptied_database_and_passes_on_forgets(home, postgres_url):
    async def main():
        async with living(home) as node:
            id = await remember(node, "otter")
            await node.call("postgres_sync")
            async with node.node.storage.postgres.paused():
                await trio.to_thread.run_sync(sql, postgres_url, "DROP SCHEMA hive CASCADE")
            await until(lambda: node.logged("postgres_recovered"), "it reconnects")
            assert (copied(postgres_url), await found(node, "otter")) == ({id}, ["otter"])
            await node.call("forget", ids=[id])
            await until(lambda: id not in copied(postgres_url, "has_body"), "the body is deleted")
            with closing(psycopg.connect(postgres_url)) as reader:
                reader.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
                with pytest.raises(StoreError, match="open transaction"):
                    await node.call("compact")

    run(main)


def test_search_can_stay_embedded(home, postgres_url):
    hive = Laptop(home.path)
    id = hive.ask("remember", "otter")["id"]
    hive.ask("postgres", "sync")
    configure(home, postgres_search=False)
    assert (
        {hit["id"] for hit in hive.ask("recall", "otter")["hits"]} == {id} == copied(postgres_url)
    )
    assert sql(postgres_url, "TABLE hive.entries") == []


def test_migrations_are_atomic_and_a_newer_schema_is_refused(home, postgres_url, monkeypatch):
    from hive.store.postgres import schema

    hive, known = Laptop(home.path), schema.MIGRATIONS
    id, added = hive.ask("remember", "kept")["id"], "ALTER TABLE records ADD note text"
    monkeypatch.setattr(schema, "MIGRATIONS", (*known, added, "SELECT 1 / 0"))
    assert "division by zero" in hive.type("postgres", "sync").stderr
    assert sql(postgres_url, "SELECT max(version) FROM hive.migrations") == [(len(known),)]
    monkeypatch.setattr(schema, "MIGRATIONS", (*known, added))
    hive.ask("postgres", "sync")
    monkeypatch.setattr(schema, "MIGRATIONS", known)
    assert "upgrade hive" in hive.type("postgres", "sync").stderr
    assert copied(postgres_url) == {id}


def test_a_wrong_password_is_reported_but_not_shown(home, postgres_server, postgres_url):
    configure(home, postgres_url=postgres_url.replace(postgres_server.password, "hunter2"))
    said = Laptop(home.path).type("postgres", "sync").output
    assert "password authentication failed" in said
    assert "hunter2" not in said


@pytest.fixture
def audited(home, tmp_path):
    hive, policy = Laptop(home.path), tmp_path / "policy.toml"
    policy.write_text(f'namespace = "{home.settings().namespace}"\ndurability = "audit"\n')
    hive.ask("policy", "propose", str(policy), "--approve")
    return hive


def listed(hive):
    return {each["id"] for each in hive.ask("list")["memories"]}


def test_an_audit_write_and_its_policy_survive_the_loss_of_the_store(home, audited, monkeypatch):
    monkeypatch.setattr("hive.store.postgres.mirror.GOVERNANCE_ROWS", 2)
    monkeypatch.setattr(clocks, "read", (skew := Skew()).read)
    ids = set()
    for generation in (2, 3):  # the second restore crosses a reset
        ids.add(audited.ask("remember", f"trade {generation}")["id"])
        shutil.rmtree(home.store)
        skew.ms += 72 * HOUR_MS * (generation - 2)
        assert audited.ask("postgres", "restore")["admitted"] == len(ids)
        assert listed(audited) == ids
        assert audited.ask("governance", "status")["role"] == "replica"
        assert audited.ask("governance", "reset", "--yes")["generation"] == generation
    audited.ask("governance", "verify")
    configure(home, postgres_zone="")
    assert "1 of 2 zones" in audited.type("remember", "still needs two zones").stderr


def test_a_changed_governance_entry_stops_the_restore(home, audited, postgres_url):
    flip_signature = """UPDATE hive.governance SET body =
        set_byte(body, length(body) - 1, get_byte(body, length(body) - 1) # 1) WHERE position = 2"""
    id = audited.ask("remember", "trade")["id"]
    shutil.rmtree(home.store)
    sql(postgres_url, flip_signature)
    for options in ((), ("--discard-refused",)):
        assert "invalid signature" in audited.type("postgres", "restore", *options).stderr
    assert copied(postgres_url) == {id}
    sql(postgres_url, flip_signature)
    audited.ask("postgres", "restore")
    assert listed(audited) == {id}


def test_a_restore_continues_the_governance_log_of_a_backup(home, audited, tmp_path):
    audited.ask("backup", backup := str(tmp_path / "backup"))
    audited.ask("governance", "probe")
    audited.ask("governance", "reset", "--yes")
    id = audited.ask("remember", "a trade after the backup")["id"]
    shutil.rmtree(home.store)
    audited.ask("restore", backup)
    audited.ask("postgres", "restore")
    assert listed(audited) == {id}
    assert audited.ask("governance", "status")["generation"] == 2


def test_a_reset_before_the_restore_keeps_the_writes_under_a_later_policy(home, audited, tmp_path):
    audited.ask("backup", backup := str(tmp_path / "backup"))
    policy = tmp_path / "later.toml"
    policy.write_text('namespace = "home/trades"\nretention_days = 3650\n')
    audited.ask("policy", "propose", str(policy), "--approve")
    id = audited.ask("remember", "a trade", "-n", "home/trades")["id"]
    shutil.rmtree(home.store)
    audited.ask("restore", backup)
    audited.ask("governance", "reset", "--yes")
    audited.ask("postgres", "restore")
    assert listed(audited) == {id}


def test_no_receipt_is_given_without_the_whole_governance_log(home, audited, postgres_url):
    async def main():
        async with living(home) as node:
            ledger = node.node.peer.governance.log.ledger
            ids = {await remember(node, "first")}
            ledger.position = replace(ledger.position, first=2)  # as after installing a snapshot
            with pytest.raises(NotYetDurable):
                await remember(node, "second", timeout_s=1)
            assert copied(postgres_url) == ids
            ledger.position = replace(ledger.position, first=1)
            await remember(node, "third")
            assert len(copied(postgres_url)) == 3

    run(main)


def test_cut_off_text_leaves_the_database_and_returns_with_a_restore(home, postgres_url):
    async def main():
        async with scene_in(home) as scene:
            kept, forgotten = [await scene.write(text=text) for text in ("amber", "basalt")]
            await scene.call("postgres_sync")
            await scene.revoke()
            await scene.call("forget", ids=[forgotten])
            await scene.call("compact")
            assert not copied(postgres_url) & {kept, forgotten}
            assert (await scene.call("forget_status", id=forgotten))["confirmed"]
            (entry,) = (await scene.call("cut_off_restore", all=True))["entries"]
            await scene.call("postgres_sync")
            assert entry["restored_as"] in copied(postgres_url, "has_body")
            assert await found(scene, "amber") == ["amber"]

    run(main)


def test_hits_from_postgres_carry_their_evidence(home):
    async def main():
        async with living(home) as node:
            cursor = (await node.call("changes", query="valve nine"))["cursor"]
            finding = await remember(node, "Valve nine is safe")
            await remember(node, "Keep valve nine open", parents=[finding])
            await node.call("dispute", id=finding, because="it drips")
            await node.call("kg_invalidate", id=finding, reason="it leaked")
            decision, old = (await node.call("recall", text="is valve nine safe"))["hits"]
            assert (old["state_reason"], len(old["disputed_by"])) == ("it leaked", 1)
            assert [each["id"] for each in decision["rests_on"]] == [finding]
            heard = (await node.call("changes", query="valve nine", cursor=cursor))["changes"]
            assert [x["event"] for x in heard] == ["memory", "memory", "dispute", "retraction"]

    run(main)


def test_the_sketch_counts_towards_the_share_of_the_search_index(home):
    async def main():
        async with living(home) as node:
            await remember(node, "The pump leaks")
            assert await found(node, "pump")
            usage = node.node.storage.space.measure().index
            assert usage.org_bytes[node.node.own.org] > 0
            assert usage.row == node.node.indexer.followed_row > 0

    run(main)
