"""Permanent differences and hostile peers do not starve the reconciliation of other data."""

from __future__ import annotations

import pytest

from hive.protocol.machine import Received
from hive.protocol.reconciliation.events import PeerConnected
from hive.protocol.reconciliation.messages import (
    HeadEntry,
    Heads,
    Ids,
    Probe,
    Served,
    WantChains,
    parse_untrusted,
)
from hive.protocol.reconciliation.replica import ALL_SLOTS
from hive.protocol.state.digests import TOP
from hive.wire.clock import SECOND_US
from tests.support.protocol.reconciliation_world import (
    START_US,
    Replica,
    World,
    chain_of,
    memory,
    peer,
    pen_of,
)


@pytest.mark.parametrize("common", [0, 200], ids=["heads", "ids"])
def test_refused_logs_do_not_delay_another_log_in_their_namespace(common: int) -> None:
    """With many common logs, ids are compared instead of heads."""
    refused = [pen_of(number) for number in range(100)]
    authors = [pen.author for pen in refused]
    full = Replica(peer(1), refuses=lambda delta: delta.header.author in authors)
    other = Replica(peer(2))
    world = World(full, other)
    for pen in refused:
        world.give(other, chain_of(pen, [memory("too much")] * 64))
    for number in range(common):
        for replica in (full, other):
            world.give(replica, chain_of(pen_of(1_000 + number), [memory("held by both")]))
    world.connect()
    world.run(60 * SECOND_US)
    (lost,) = chain_of(pen_of(2_000), [memory("lost")], wall_us=START_US + 3_600 * SECOND_US)
    world.give(other, [lost])
    world.run(90 * SECOND_US)
    assert full.store.has(lost.id)


def test_a_peer_that_claims_every_log_and_delivers_nothing_cannot_block_them() -> None:
    """It answers each request just before the timeout, and then claims the logs again."""
    lacking, other, liar = Replica(peer(1)), Replica(peer(2)), peer(9)
    world = World(lacking, other)
    logs = [chain_of(pen_of(number), [memory("quiet")] * 3) for number in range(60)]
    for log in logs:
        world.give(other, log)
    world.feed(lacking, PeerConnected(liar))
    for second in range(120):
        if second == 1:
            world.connect()
        if second % 10 == 0:
            session = second.to_bytes(8, "big")
            heads = tuple(
                HeadEntry(log[0].header.chain, 10_000 + second, b"x" * 32) for log in logs
            )
            claim = Heads(session, "acme/notes", ALL_SLOTS, True, True, False, False, heads)
            for said in (Probe(session, b"r" * 32), claim):
                world.feed(lacking, Received(liar, said.to_body()))
        if second % 15 == 14:
            asked = [
                parse_untrusted(send.payload) for _, send in world.sent if send.receiver == liar
            ]
            asks = [each for each in asked if isinstance(each, WantChains)]
            world.feed(lacking, Received(liar, Served(asks[-1].ask, 1, 0).to_body()))
        world.run(SECOND_US)
    assert lacking.digest() == other.digest()


def test_an_organisation_that_never_finishes_its_comparisons_cannot_occupy_all_slots() -> None:
    lacking, other = Replica(peer(1)), Replica(peer(2))
    liars = [peer(number) for number in range(11, 11 + lacking.config.windows_max)]
    lacking.machine.org_of = lambda each: b"evil" if each in liars else bytes(each)
    world = World(lacking, other)
    for number in range(200):
        log = chain_of(pen_of(number), [memory("too many heads to list")])
        world.give((lacking, other)[number % 2], log)
    for liar in liars:
        world.feed(lacking, PeerConnected(liar))
    for second in range(40):
        if second == 1:
            world.connect()
        for liar in liars:
            session = bytes((liar[0], second)) * 4
            page = Ids(session, "acme/notes", TOP, (1,), False, b"")
            for said in (Probe(session, b"r" * 32), page):
                world.feed(lacking, Received(liar, said.to_body()))
        world.run(SECOND_US)
    assert lacking.digest() == other.digest()
