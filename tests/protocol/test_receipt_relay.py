from dataclasses import replace
from functools import partial

import pytest

from hive.errors import NotYetDurable, Refused
from hive.memory.proofs.storage_receipts import SignedReceipt, verify_acknowledgement
from hive.protocol.erasure.receipts import ErasureQuery, ErasureReport, Progress
from hive.protocol.receipt_relay import ReceiptRelay, RelayedAnswer, RelayedRequest
from simulations.nodes import operators
from tests.node.network.helpers import ACME, BELL, CORA, VOTERS

pytestmark = pytest.mark.integration
FORGED = bytes(64)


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
        assert verify_acknowledgement(written, None, world.now_ms, known=())["problems"] == []
        id = await forgotten_everywhere(world, BELL)
        assert await erasure_states(world, BELL, id) == dict.fromkeys(world.names, "erased")


@pytest.mark.parametrize("row", [(BELL, ACME, CORA), (BELL, ACME, CORA, "cora-2")])
def test_without_a_governance_log_hidden_holders_that_never_wrote_are_asked(in_world, row):
    """Each node has records only of its neighbours, and cora-1 could stand in for all of cora."""

    @partial(in_world, names=(ACME, *(x for x in row if x != ACME)), is_governed=False)
    async def _(world):
        await in_a_row(world, *row)
        await world.advance(20)
        durability = f"quorum:{len(row)}"
        await world.call(BELL, "remember", text="x", namespace="commons", durability=durability)
        id = await forgotten_everywhere(world, BELL)
        assert await erasure_states(world, BELL, id) == dict.fromkeys(row, "erased")


def test_a_certificate_waits_for_a_hidden_node_that_joined_later(in_world):
    @partial(in_world, names=(ACME, BELL), is_governed=False)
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
