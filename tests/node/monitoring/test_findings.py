"""The findings that the tests of their own features do not ask `hive doctor` about."""

import shutil
import sqlite3
from contextlib import suppress
from dataclasses import replace
from unittest.mock import Mock

import pytest

from hive.errors import HiveError, StoreError
from hive.federation.renewal import postdated_issuers, renewed_issuer
from hive.graph.storage.index import GraphIndex
from hive.node.monitoring import health
from hive.node.projects.writer import RelocationWriter
from hive.node.trust import seals
from hive.protocol.commands import AdmitRecords
from hive.protocol.ingress import early_forgets
from hive.protocol.peer import Peer
from hive.transport.tls.proxy import Proxy
from hive.trust.records import RevocationRecord
from simulations.nodes.pools.templates import reconfigure
from tests.node.monitoring.federation.helpers import NAMES, findings
from tests.support.hosts.fixtures import team as team
from tests.support.node import offline
from tests.support.node.node_world import address, found, living, run, until
from tests.support.node.shared_agents_world import FIRST, STANDBY, with_standby

ACME, BELL = NAMES


async def appears(world, node, code, within_s=30, step_s=1):
    for _ in range(round(within_s / step_s)):
        if any(finding["code"] == code for finding in health.findings(world.node(node))):
            return (await findings(world, node))[code]
        await world.advance(step_s)
    raise AssertionError(f"no {code} among {list(await findings(world, node))}")


def test_a_full_cell(in_world):
    async def scenario(world):
        assert "cell_full" not in await findings(world, ACME)
        cell = world.node(ACME).network.topology.cell._cell
        cell.config = replace(cell.config, members_max=len(NAMES))
        assert (await appears(world, ACME, "cell_full"))["harm"] == "degraded"

    in_world(scenario, names=NAMES)


def test_a_defect_in_the_peer(in_world, monkeypatch):
    async def scenario(world):
        handle = Peer.handle

        def flawed(peer, event, now):
            if isinstance(getattr(event, "command", None), AdmitRecords):
                raise IndexError("a defect")
            return handle(peer, event, now)

        monkeypatch.setattr(Peer, "handle", flawed)
        with pytest.raises(HiveError, match="internal error"):
            await world.node(ACME).driver.ask(AdmitRecords(()))
        assert "event_failed" in (await findings(world, ACME))["defect"]["remedy"]

    in_world(scenario, names=(ACME,))


def test_more_early_forgets_than_a_node_can_track(in_world, monkeypatch):
    monkeypatch.setattr(early_forgets, "COUNT_MAX", 1)

    async def scenario(world):
        written = [await world.call(BELL, "remember", text=x, namespace="commons") for x in "ab"]
        await world.advance(2)
        world.fill_disk(ACME, "store")
        for memory in written:
            await world.call(BELL, "forget", ids=[memory["id"]])
            await world.advance(2)
        assert (await appears(world, ACME, "forgets_missing"))["harm"] == "data"

    in_world(scenario, names=NAMES)


def test_a_graph_index_that_cannot_be_written(in_world, monkeypatch):
    async def scenario(world):
        await world.call(ACME, "kg_links")
        failure = Mock(side_effect=sqlite3.OperationalError("disk I/O error"))
        monkeypatch.setattr(GraphIndex, "add", failure)
        await world.call(ACME, "link", subject="ann", relation="has", object="bicycle")
        assert (await appears(world, ACME, "graph_index_failing"))["harm"] == "service"
        monkeypatch.undo()

    in_world(scenario, names=(ACME,))


def test_a_partners_record_and_the_records_signed_in_advance_run_out(in_world, tmp_path):
    async def scenario(world):
        node = world.node(BELL)
        founded = node.identity.org_requests.ledger.founded
        current = renewed_issuer(founded, node.keyring, world.now_ms)
        records = [each.to_bytes() for each in postdated_issuers(founded, node.keyring, current)]
        (node.home.keys / "org.key").unlink()
        node.store.apply([node.identity.renewal.check_issuer_schedule(records)])
        shutil.move(world.machines[ACME].home.keys / "root.key", tmp_path / "safe")
        await world.jump(60.1)
        await world.settle()
        assert (await findings(world, ACME))["partner_expiring"]["detail"].startswith("bell: ")
        assert "--unattended" in (await findings(world, BELL))["issuer_schedule_expiring"]["remedy"]

    in_world(scenario, names=NAMES)


def test_a_revoked_node_is_not_ready(in_world):
    async def scenario(world):
        await world.revoke_node("acme-2")
        await world.advance(5)
        outages = health.outages(world.node("acme-2"), for_reads=True)
        assert "node_removed" in [finding["code"] for finding in outages]
        assert (await findings(world, "acme-2"))["revoked"]["harm"] == "service"

    in_world(scenario, names=(ACME, "acme-2"))


def test_a_node_that_was_told_to_stop(in_world):
    async def scenario(world):
        node = world.node(ACME)
        node.stop.set()
        assert [finding["code"] for finding in health.outages(node)] == ["stopping"]

    in_world(scenario, names=(ACME,))


def test_queued_writes():
    @offline.run
    async def _(world, laptop, office):
        await offline.disconnect(world)
        await laptop("remember", text="Pump seven leaks")
        assert (await findings(world, offline.LAPTOP))["outbox_waiting"]["detail"] == "writes: 1"


@pytest.mark.integration
def test_a_pool_that_loses_a_node_to_a_mistyped_name_and_then_for_good(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.stop(other)
        await world.call(primary, "remember", text="Missed")
        world.set_line(other, delay_ms=200)
        await world.restart(other)
        seen = set()
        for _ in range(100):
            seen |= {finding["code"] for finding in health.outages(world.node(other))}
            await world.advance(0.05)
        assert "pool_not_current" in seen
        await reconfigure(world, other, http_pool="wbe")
        assert "it belongs to 'web'" in (await appears(world, other, "pool_misfit"))["detail"]
        await reconfigure(world, other, http_pool="")
        assert (await appears(world, primary, "pool_too_small"))["harm"] == "degraded"


def test_a_proxy_that_does_not_answer(tmp_path, monkeypatch):
    monkeypatch.setattr(Proxy, "is_used_for", lambda *_: True)  # loopback is otherwise exempt
    home = found(tmp_path, ("acme",)).member("acme")

    async def main():
        async with living(home, proxy=f"http://{address()}", bootstrap=(address(),)) as acme:

            def has_failed():
                return "proxy_failed" in [each["code"] for each in health.findings(acme.node)]

            await until(has_failed, "the proxy is reported")

    run(main)


def test_memories_that_cannot_follow_their_project(team, monkeypatch):
    @team
    async def _(world, ann, bob):
        await bob.store("a note")
        namespace = (await ann.call("project_invite", name=bob.org))["namespace"]
        await world.settle()
        with monkeypatch.context() as patch:
            patch.setattr(
                RelocationWriter, "flush", Mock(side_effect=StoreError("the disk is full"))
            )
            with suppress(HiveError):
                await bob.call("project_bind", namespace=namespace)
            finding = await appears(world, bob.node, "relocation_delayed")
        assert finding["detail"] == "the disk is full"


def test_a_revocation_that_arrives_without_its_pages(in_world, monkeypatch):
    monkeypatch.setattr(seals, "SEAL_ENTRY_COUNT_MAX", 1)

    async def scenario(world):
        for name in ("commons/a", "commons/b"):
            await world.call(ACME, "remember", text="otter", namespace=name)
        world.partition(BELL)
        await world.call(ACME, "revoke", name=world.node(ACME).settings.agent, wait_s=1)
        (signed,) = world.node(ACME).trust.records_of(RevocationRecord)
        await world.node(BELL).driver.ask(AdmitRecords((signed.to_bytes(),)))
        assert "are missing" in (await findings(world, BELL))["seal_unknown"]["detail"]

    in_world(scenario, names=NAMES)


def test_a_search_index_above_the_default_limit_of_a_small_machine(in_world, monkeypatch):
    async def scenario(world):
        monkeypatch.setattr("hive.node.config._default_search_limit_mib", lambda: 1)
        for batch in range(50):
            texts = (" ".join(f"w{batch}x{row}x{word}" for word in range(50)) for row in range(100))
            await world.call(ACME, "remember_many", items=[{"text": text} for text in texts])
            if finding := (await findings(world, ACME)).get("search_index_over_limit"):
                break
        assert "of 1 MiB" in finding["detail"]

    in_world(scenario, names=(ACME,))


def test_a_standby_that_is_down_is_only_information():
    async def scenario(world):
        await world.crash(STANDBY)
        await world.call(FIRST, "agent_issue", name="scribe")
        await world.advance(30)
        assert (await findings(world, FIRST))["standby_unreached"]["harm"] == "none"

    with_standby(scenario)
