"""A long backlog at a neighbour must not hold up the other logs that are fetched from it."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from hive.protocol.limits.load_state import Load
from hive.protocol.machine import Received
from hive.protocol.reconcile_events import ReconcileRequested
from hive.protocol.reconciliation.events import PeerConnected
from hive.protocol.reconciliation.fetcher import Fetcher, Gap
from hive.protocol.reconciliation.holds import Holds
from hive.protocol.reconciliation.messages import (
    HeadEntry,
    Heads,
    Probe,
    Root,
    Roots,
    Served,
    parse_untrusted,
)
from hive.protocol.reconciliation.replica import ALL_SLOTS
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.protocol.state.stalls import Stalls
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception
from tests.protocol.reconciliation.bounds_helpers import NOTES, STRANGER, chain
from tests.support.protocol.reconciliation_world import Replica, World, peer

RELAY, HONEST = b"r" * 20, b"h" * 32


@pytest.mark.parametrize(("flooded", "log_count"), [("evil/x", 50), ("commons/x", 1)])
def test_a_short_log_is_fetched_in_the_second_request(flooded, log_count):
    heads = {}
    fetcher = Fetcher(
        ReconciliationConfig(),
        SimpleNamespace(head=heads.get, at=lambda *_: None),
        stalls=Stalls(),
        holds=Holds(lambda namespace: Load.QUIET, {}),
    )
    for number in range(log_count):
        fetcher.add(RELAY, Gap(flooded, bytes([number]) * 32, 1, 10**6, b""), 0)
    fetcher.add(RELAY, Gap("commons/x", HONEST, 1, 1, b""), 0)
    for _ in range(2):
        _, ask = fetcher.advance(0).asks[-1]
        heads.update({each.chain: SimpleNamespace(sequence=each.last) for each in ask.ranges})
        fetcher.served(RELAY, Served(ask.ask, len(ask.ranges), 0), 0)
    assert HONEST in heads


def test_want_chain_fetches_a_log_range_from_any_peer() -> None:
    one, two = Replica(peer(1)), Replica(peer(2))
    world = World(one, two)
    deltas = chain(1, 20)
    world.give(one, deltas)
    world.give(two, deltas[:4])
    world.feed(one, PeerConnected(two.id))
    header = deltas[0].header
    payload = two.machine.want_chain(
        Inception(header.author), Inception(header.writer), NOTES, 5, 9
    )
    world.feed(one, Received(two.id, payload))
    world.settle()
    (head,) = two.store.heads(NOTES)
    assert head.sequence == 9


def test_a_silent_peer_times_out_and_the_next_one_is_asked() -> None:
    one, two = Replica(peer(1)), Replica(peer(2))
    world = World(one, two)
    deltas = chain(1, 6)
    world.give(two, deltas)
    world.feed(one, PeerConnected(STRANGER))
    world.feed(one, ReconcileRequested(STRANGER))
    probe = parse_untrusted(world.sent[-1][1].payload)
    assert isinstance(probe, Probe)
    entry = HeadEntry(deltas[0].header.chain, 6, deltas[5].id)
    for lure in (
        Roots(probe.session, b"t" * 8, "", True, (Root(NOTES, b"h" * 8, b"s" * 8),)),
        Heads(probe.session, NOTES, ALL_SLOTS, True, True, False, False, (entry,)),
    ):
        world.feed(one, Received(STRANGER, lure.to_body()))
    assert world.sent[-1][1].payload[2:16] == b"rc-want-chains"
    world.connect()
    world.run(60 * SECOND_US)
    assert one.machine.counters["asks_timed_out"] == 1
    assert one.digest() == two.digest()


def test_refused_deltas_are_not_requested_again_while_nothing_changes() -> None:
    one = Replica(peer(1), refuses=lambda delta: True)
    two = Replica(peer(2))
    world = World(one, two)
    world.give(two, chain())
    world.connect()
    world.run(50 * SECOND_US)
    asks = [send for _, send in world.sent if send.payload[2:16] == b"rc-want-chains"]
    assert len(asks) == 1
