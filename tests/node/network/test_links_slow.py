"""Whole nodes on distant, slow and missing links, in virtual time."""

from functools import partial

import pytest
import trio

from hive.errors import NotYetDurable, QuorumNotMet
from hive.node import config
from hive.protocol.coordination.replica import Replica
from hive.wire.ids import DeltaId
from simulations.nodes.coordination.templates import NAMESPACE, coordinate_with_three_voters
from tests.node.network.helpers import ACME, BELL, CORA, VOTERS

pytestmark = pytest.mark.integration
LARGE_BYTES = 60_000


async def internet_voters(world):
    await coordinate_with_three_voters(world)
    for machine in world.machines.values():
        config.write(machine.home.config_file, machine.home.settings(network="internet"))


@pytest.fixture
def three(in_world):
    return partial(in_world, setup=internet_voters, names=VOTERS)


async def write_large(world, node, count):
    items = [{"text": f"report {number} " + "." * LARGE_BYTES} for number in range(count)]
    return (await world.call(node, "remember_many", items=items, namespace="commons/reports"))[
        "ids"
    ]


def has(world, node, id):
    return world.node(node).store.has(DeltaId(bytes.fromhex(id)))


async def until(condition, within_s):
    with trio.fail_after(within_s):
        while not condition():  # noqa: ASYNC110
            await trio.sleep(0.25)


async def stalls(world, node):
    findings = (await world.call(node, "doctor"))["findings"]
    return {each["code"]: each["detail"] for each in findings if each["code"].endswith("_stalled")}


def lease(world):
    return world.node(ACME).governance.orderer_lease(NAMESPACE)


def test_the_largest_memories_cross_the_slowest_link_once_and_status_shows_how_far(in_world):
    @partial(in_world, names=(ACME, BELL), is_governed=False)
    async def _(world):
        await world.stop(BELL)
        ids = await write_large(world, ACME, 20)
        line = world.set_line(BELL, delay_ms=75, kbit_per_s=128)
        await world.restart(BELL)
        await until(lambda: has(world, BELL, ids[17]), 90)
        status = await world.call(BELL, "status")
        assert (status["catch_up"]["fetched"], status["catch_up"]["remaining"]) == (18, 2)
        assert status["catch_up"]["peers"] == ["acme/acme-1"]
        assert status["stalled"] == []
        await until(lambda: has(world, BELL, ids[-1]), 15)
        assert line.received_bytes < 1.2 * 20 * LARGE_BYTES


@pytest.mark.release
def test_new_memories_overtake_a_catch_up_and_do_not_repeat_it(in_world):
    @partial(in_world, names=(ACME, BELL), is_governed=False)
    async def _(world):
        await world.stop(BELL)
        ids = await write_large(world, ACME, 60)
        line = world.set_line(BELL, delay_ms=75, kbit_per_s=1_500)
        await world.restart(BELL)
        await until(lambda: has(world, BELL, ids[0]), 30)
        new = await world.call(ACME, "remember", text="first", namespace="commons")
        await until(partial(has, world, BELL, new["id"]), 5)
        assert not has(world, BELL, ids[-1])
        while not has(world, BELL, ids[-1]):
            late = await world.call(ACME, "remember", text="gap", namespace="commons/reports")
            new = await world.call(ACME, "remember", text="news", namespace="commons")
            await until(partial(has, world, BELL, new["id"]), 1.1)
        await until(partial(has, world, BELL, late["id"]), 5)
        assert line.received_bytes < 1.2 * 60 * LARGE_BYTES
        findings = (await world.call(BELL, "doctor"))["findings"]
        assert "chain_unknown" not in [each["code"] for each in findings]


@pytest.mark.release
def test_a_bulk_write_crosses_a_slow_line_once_and_starves_no_claim(three):
    @three
    async def _(world):
        lines = [
            world.set_line(x, delay_ms=37, kbit_per_s=1_500 if x == CORA else 0) for x in VOTERS
        ]
        await world.call(ACME, "claim", name="first", namespace=NAMESPACE)
        ids, waits_s = await write_large(world, ACME, 90), []

        async def claim(node):
            while not has(world, CORA, ids[-1]):
                began_s = trio.current_time()
                await world.call(node, "claim", name=f"{node} {began_s}", namespace=NAMESPACE)
                waits_s.append(trio.current_time() - began_s)
                await trio.sleep(2)

        with trio.fail_after(50):
            async with trio.open_nursery() as nursery:
                for node in VOTERS:
                    nursery.start_soon(claim, node)
        assert max(waits_s) < 5
        assert lines[-1].received_bytes < 1.2 * 90 * LARGE_BYTES
        assert not any(world.node(x).metrics.counts["members_suspect"] for x in VOTERS)


def test_a_backup_that_is_too_slow_is_left_out_and_does_not_depose_the_orderer(three):
    @three
    async def _(world):
        await world.call(ACME, "claim", name="first", namespace=NAMESPACE)
        world.set_line(CORA, delay_ms=1_600)
        leases = {}
        for number in range(25):
            with trio.fail_after(5):
                await world.call(BELL, "claim", name=str(number), namespace=NAMESPACE)
            leases[lease(world).term] = lease(world).replicas[0].name
            await trio.sleep(1)
        assert set(leases.values()) == {ACME}
        assert len(leases) <= 2


def test_a_node_cut_off_from_the_orderer_names_it_until_the_route_returns(three, monkeypatch):
    @three
    async def _(world):
        await world.call(ACME, "claim", name="first", namespace=NAMESPACE)
        world.cut(ACME, CORA)
        await world.advance(35)
        orderer = lease(world).replicas[0].name  # either may have won the race
        (node,) = {ACME, CORA} - {orderer}
        # Like a node of an earlier release, the third one does not take over.
        monkeypatch.setattr(Replica, "_offer_to_take_over", lambda *_: None)
        claim = partial(world.call, node, "claim", name="task", namespace=NAMESPACE)
        with pytest.raises(QuorumNotMet, match=f"cannot reach the orderer {orderer}") as raised:
            await claim()
        assert "again" not in raised.value.hint
        assert (await stalls(world, node))["claims_stalled"].endswith(f"/{orderer}")
        metrics = (await world.call(node, "exposition"))["text"]
        assert 'hive_progress_stalled_seconds{work="claims"} 15' in metrics
        assert (await world.call(node, "dashboard_summary"))["stalled"][0]["work"] == "claims"
        await world.settle()
        await claim()
        assert await stalls(world, node) == {}


@pytest.mark.release
def test_doctor_reports_waiting_writes_receipts_and_leases_after_a_minute(three):
    @three
    async def _(world):
        world.partition(CORA)
        with pytest.raises(NotYetDurable):
            await world.call(
                CORA, "remember", text="x", namespace="commons", durability="quorum:2", timeout_s=2
            )
        await world.advance(30)
        assert await stalls(world, CORA) == {}
        await world.advance(50)
        found = await stalls(world, CORA)
        assert set(found) == {"replication_stalled", "receipts_stalled", "leases_stalled"}
        assert "acme/acme-1" in found["leases_stalled"]
        assert await stalls(world, ACME) == {}
        await world.settle()
        await world.advance(6)
        assert await stalls(world, CORA) == {}


def test_doctor_reports_a_catch_up_that_stops(in_world):
    @partial(in_world, names=(ACME, BELL), is_governed=False)
    async def _(world):
        await world.stop(BELL)
        ids = await write_large(world, ACME, 4)
        world.set_line(BELL, kbit_per_s=128)
        await world.restart(BELL)
        await until(lambda: has(world, BELL, ids[0]), 30)
        world.partition(BELL)
        await world.advance(70)
        assert "acme/acme-1" in (await stalls(world, BELL))["replication_stalled"]
        status = await world.call(BELL, "status")
        assert (status["peers"]["connected"], status["catch_up"]["peers"]) == (0, ["acme/acme-1"])
        assert status["catch_up"]["remaining"] == sum(not has(world, BELL, id) for id in ids) > 0
        await world.settle()
        assert await stalls(world, BELL) == {}
