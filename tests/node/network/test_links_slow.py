"""Whole nodes on distant, slow and missing links, in virtual time."""

from dataclasses import replace
from functools import partial

import pytest
import trio

from hive.errors import NotYetDurable, QuorumNotMet, Refused
from hive.memory.proofs.storage_receipts import SignedReceipt, verify_acknowledgement
from hive.node import config
from hive.protocol.coordination.replica import Replica
from hive.protocol.erasure.receipts import ErasureQuery, ErasureReport, Progress
from hive.protocol.receipt_relay import ReceiptRelay, RelayedAnswer, RelayedRequest
from hive.wire.ids import DeltaId
from simulations.nodes import operators
from simulations.nodes.coordination.templates import NAMESPACE, coordinate_with_three_voters

pytestmark = pytest.mark.integration
ACME, BELL, CORA = VOTERS = ("acme-1", "bell-1", "cora-1")
LARGE_BYTES = 60_000
FORGED = bytes(64)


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
    @partial(in_world, names=(ACME, BELL), is_upgraded=False)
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
    @partial(in_world, names=(ACME, BELL), is_upgraded=False)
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
    @partial(in_world, names=(ACME, BELL), is_upgraded=False)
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


async def in_a_row(world, *nodes):
    """Restarts the nodes, so that each can reach only its neighbours in the row."""
    for node in nodes:
        await world.stop(node)
    for at, node in enumerate(nodes):
        for other in nodes[at + 2 :]:
            world.cut(node, other)
    for node in nodes:
        await world.restart(node)
    await world.advance(20)


async def erasure_states(world, node, id):
    status = await world.call(node, "forget_status", id=id)
    return {each["name"]: each["state"] for each in status["confirmed"] + status["unconfirmed"]}


async def forgotten_everywhere(world, node, namespace="commons"):
    id = (await world.call(node, "remember", text="locker code 0815", namespace=namespace))["id"]
    await world.advance(5)
    await world.call(node, "forget", ids=[id])
    await world.advance(5)
    for each in world.names:
        await world.call(each, "compact")
    return id


@pytest.mark.release
def test_receipts_pass_two_other_holders(in_world):
    @in_world
    async def _(world):
        await in_a_row(world, BELL, ACME, "acme-2", CORA)
        written = await world.call(
            BELL, "remember", text="four copies", namespace="commons", durability="quorum:4"
        )
        assert verify_acknowledgement(written, None, world.now_ms)["problems"] == []
        id = await forgotten_everywhere(world, BELL)
        assert await erasure_states(world, BELL, id) == dict.fromkeys(world.names, "erased")


@pytest.mark.parametrize("row", [(BELL, ACME, CORA), (BELL, ACME, CORA, "cora-2")])
def test_without_a_governance_log_hidden_holders_that_never_wrote_are_asked(in_world, row):
    """Each node has records only of its neighbours, and cora-1 could stand in for all of cora."""

    @partial(in_world, names=(ACME, *(x for x in row if x != ACME)), is_upgraded=False)
    async def _(world):
        await in_a_row(world, *row)
        await world.advance(20)
        durability = f"quorum:{len(row)}"
        await world.call(BELL, "remember", text="x", namespace="commons", durability=durability)
        id = await forgotten_everywhere(world, BELL)
        assert await erasure_states(world, BELL, id) == dict.fromkeys(row, "erased")


def test_a_certificate_waits_for_a_hidden_node_that_joined_later(in_world):
    @partial(in_world, names=(ACME, BELL), is_upgraded=False)
    async def _(world):
        late = world.add("acme-2")
        world.cut(BELL, late.name)
        await operators.enrol_node(world.machines[ACME], late)
        await world.advance(15)
        id = await forgotten_everywhere(world, BELL)
        await world.stop(late.name)
        status = await world.call(BELL, "forget_status", id=id)
        assert [each["name"] for each in status["unconfirmed"]] == [late.name]
        assert not status["certificate"]["is_complete"]


def test_the_receipt_for_a_pending_write_passes_another_holder(in_world):
    async def require_approval(world):
        source = 'namespace = "acme/held"\n[approval]\napprovers = ["acme"]\nactions = ["write"]'
        await world.call(ACME, "policy_propose", source=source, approve=True)

    @partial(in_world, names=(ACME, "acme-2", "acme-3"), setup=require_approval)
    async def _(world):
        with pytest.raises(Refused, match="pending action"):
            await world.call("acme-3", "remember", text="Anna Schmidt", namespace="acme/held")
        await world.advance(5)
        case = (await world.call("acme-2", "subject_erase", term="Anna Schmidt"))["case"]
        await in_a_row(world, "acme-2", ACME, "acme-3")
        await world.call("acme-3", "compact")
        certified = await world.call("acme-2", "subject_certificate", case=case)
        assert (certified["outstanding"], len(certified["certificate"]["entries"])) == ([], 1)


def test_a_node_that_may_not_hold_a_namespace_carries_and_learns_nothing(in_world, monkeypatch):
    """Threat (malicious peer): A relay forges a receipt, or asks about a namespace that it may not
    hold.
    """
    received, relayed = ReceiptRelay.received, []
    monkeypatch.setattr(
        ReceiptRelay, "received", lambda *words: relayed.append(words[1]) or received(*words)
    )

    @in_world
    async def _(world):
        id = await forgotten_everywhere(world, ACME, "acme")
        world.cut(ACME, "acme-2")
        await world.advance(45)
        assert (await erasure_states(world, ACME, id))["acme-2"] == "no_answer"
        assert relayed == []
        await world.settle()
        relay, target = world.node(ACME).driver.peer.relay, world.node("acme-2").own.peer
        for namespace in ("acme", "commons"):
            query = ErasureQuery(namespace, bytes.fromhex(id)).to_body()
            request, sender = RelayedRequest(target, 0, query), world.node(BELL).own.peer
            assert relay.received(request, sender, relay.core.now) == []


@pytest.mark.parametrize("progress", [Progress.ERASED, Progress.NOT_STORED])
def test_a_relay_cannot_forge_a_receipt_or_excuse_a_holder(in_world, monkeypatch, progress):
    """Threat (malicious peer): A relay forges a receipt, or asks about a namespace that it may not
    hold.
    Defence: Only signed receipts count, and every hop checks the holders.
    """

    def forge(self, peer, message):
        if isinstance(message, RelayedAnswer):
            if b"storage" in message.payload:
                forged = replace(
                    SignedReceipt.from_body_untrusted(message.payload), signature=FORGED
                )
            else:
                report = ErasureReport.from_body_untrusted(message.payload)
                forged = replace(report, progress=int(progress), at_ms=1, signature=FORGED)
            message = replace(message, payload=forged.to_body())
            forgeries.append(type(forged))
        return send(self, peer, message)

    send, forgeries = ReceiptRelay.send, []
    monkeypatch.setattr(ReceiptRelay, "send", forge)

    @partial(in_world, names=VOTERS)
    async def _(world):
        await in_a_row(world, BELL, ACME, CORA)
        id = await forgotten_everywhere(world, BELL)
        assert (await erasure_states(world, BELL, id))[CORA] == "no_answer"
        with pytest.raises(NotYetDurable):
            await world.call(BELL, "remember", text="x", namespace="commons", durability="quorum:3")
        assert set(forgeries) == {ErasureReport, SignedReceipt}
