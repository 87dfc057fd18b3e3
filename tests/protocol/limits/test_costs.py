"""The work that one peer can cause is charged by its size, and no request amplifies it."""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial

import pytest

from hive.protocol import events as ev
from hive.protocol import refusals
from hive.protocol.machine import Verified, Verify
from hive.protocol.messages import REVOCATION_COUNT_MAX, Records, RevocationList, WantRevocations
from hive.protocol.peer_records import SignedRecord
from tests.protocol.peer_history import (
    AT_MS,
    HOUR_MS,
    PEERS,
    history,
    observer,
    revoked,
    tell,
)
from tests.support.protocol.peer_federation import EU, found
from tests.support.protocol.peer_world import World


@pytest.mark.slow
def test_id_lists_are_charged_by_length() -> None:
    world, node = observer(history().federation)
    frame = RevocationList((bytes(32),) * REVOCATION_COUNT_MAX).to_body()
    refused = []
    for _ in range(25):
        effects = node.peer.handle(ev.FrameReceived(PEERS[0], frame), world.now(node))
        refused += [effect for effect in effects if isinstance(effect, ev.RefusedNews)]
    assert refused
    assert {each.refusal.reason for each in refused} == {refusals.OVER_BUDGET}


def test_a_peer_with_the_same_revocations_gets_no_list() -> None:
    told = history()
    world, node = observer(told.federation)
    tell(world, node, told.messages)
    trust = node.peer.core.trust
    asked = (WantRevocations(held).to_body() for held in (trust.revocation_root(), bytes(32)))
    same, other = (
        [
            effect.payload
            for effect in node.peer.handle(ev.FrameReceived(PEERS[0], each), world.now(node))
            if isinstance(effect, ev.SendFrame)
        ]
        for each in asked
    )
    assert trust.revocation_index
    assert not same
    assert other == [RevocationList(trust.revocation_ids()).to_body()]


def test_forged_peer_records_cost_their_sender_its_budget() -> None:
    federation = found("acme", "bell", threshold=1)
    world = World(federation)
    one, other = world.add("acme", "one"), world.add("bell", "other")
    world.join_all(one, other)
    world.run(5)
    own, sender = one.peer, other.peer.core.own.peer
    genuine = other.peer.handshakes.own_record
    known = own.handshakes.known.get(sender)
    assert known is not None
    known.record = None
    forged = SignedRecord(genuine.body, bytes(64)).to_bytes()
    before = own.core.budgets.health(sender)
    asked = 0
    for _ in range(2_000):
        datagram = ev.DatagramOpened(sender, ev.INTRODUCTION, forged)
        for effect in own.handle(datagram, world.now(one)):
            if isinstance(effect, Verify):
                asked += 1
                own.handle(Verified(effect.token, (False,)), world.now(one))
    assert own.core.budgets.health(sender) < before
    assert asked < 1_000
    assert known.record is None


def test_the_cost_of_a_revocation_does_not_grow_with_earlier_revoked_nodes() -> None:
    """There are two node records per node and day, so a search per revoked node would be slow."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    members = [acme.node(f"acme-{number}", EU, AT_MS - HOUR_MS) for number in range(60)]
    world, node = observer(federation)
    tell(world, node, [Records((member.to_bytes(),)) for member in members])
    costs = []
    for member in members[:30]:
        frame = Records((revoked(acme, member).to_bytes(),)).to_body()
        event = ev.FrameReceived(PEERS[0], frame)
        costs.append(calls_of(partial(node.peer.handle, event, world.now(node))))
    assert costs[-1] < 2 * costs[0]


def calls_of(work: Callable[[], object]) -> int:
    """How many function calls some work makes. Unlike time, that is the same on every machine."""
    count = 0

    def note(frame: object, event: str, argument: object) -> None:
        nonlocal count
        count += event == "call"

    sys.setprofile(note)
    try:
        work()
    finally:
        sys.setprofile(None)
    return count
