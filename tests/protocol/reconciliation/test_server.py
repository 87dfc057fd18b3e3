from __future__ import annotations

import pytest

from hive.memory.deltas.delta import parse_delta_untrusted
from hive.protocol.machine import Send
from hive.protocol.messages import Deltas, WantDeltas
from hive.protocol.reconciliation.events import PeerConnected
from hive.protocol.reconciliation.messages import ChainRange, Served, WantChains, parse_untrusted
from hive.protocol.reconciliation.server import SLICE_COUNT
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import SECOND_US
from hive.wire.schema import label_of_untrusted
from tests.protocol.reconciliation.bounds_helpers import STRANGER, alone, chain, served_to
from tests.support.protocol.reconciliation_world import Replica, World, peer


def later_slices(world: World) -> list[Send]:
    world.run(SECOND_US // 10)
    labels = (Deltas.LABEL, Served.LABEL)
    return [send for _, send in world.sent if label_of_untrusted(send.payload) in labels]


def test_a_chain_is_served_in_order_within_the_message_bounds() -> None:
    world, replica = alone(ReconciliationConfig(serve_message_bytes=20_000))
    deltas = chain(1, 600)
    world.give(replica, deltas)
    want = WantChains(5, (ChainRange(deltas[0].header.chain, 1, 600, b""),))
    *answers, last = served_to(replica, world, STRANGER, want) + later_slices(world)
    messages = [Deltas.from_body_untrusted(answer.payload) for answer in answers]
    got = [parse_delta_untrusted(each) for message in messages for each in message.envelopes]
    assert [delta.id for delta in got] == [delta.id for delta in deltas]
    assert all(sum(map(len, message.envelopes)) <= 20_000 for message in messages)
    assert parse_untrusted(last.payload) == Served(5, 1, 0)


def test_a_long_reply_ends_when_the_peer_may_no_longer_hold_the_namespace() -> None:
    holders = [STRANGER]
    replica = Replica(peer(1), admissible=lambda each, namespace: each in holders)
    world, deltas = World(replica), chain(1, 600)
    world.feed(replica, PeerConnected(STRANGER))
    world.give(replica, deltas)
    want = WantChains(5, (ChainRange(deltas[0].header.chain, 1, 600, b""),))
    first = Deltas.from_body_untrusted(served_to(replica, world, STRANGER, want)[0].payload)
    assert 0 < len(first.envelopes) <= SLICE_COUNT
    holders.clear()
    assert [parse_untrusted(each.payload) for each in later_slices(world)] == [Served(5, 1, 0)]


def test_a_requester_with_a_forked_log_is_also_sent_earlier_positions() -> None:
    world, replica = alone(ReconciliationConfig(fork_window=4))
    deltas = chain(1, 20)
    world.give(replica, deltas)
    for previous, first in ((deltas[9].id[:16], 11), (b"x" * 16, 7), (b"", 11)):
        want = WantChains(0, (ChainRange(deltas[0].header.chain, 11, 12, previous),))
        (answer,) = served_to(replica, world, STRANGER, want)
        envelopes = Deltas.from_body_untrusted(answer.payload).envelopes
        got = [parse_delta_untrusted(each).header.sequence for each in envelopes]
        assert got == list(range(first, 13))


def test_serving_stops_at_the_budget_and_reports_its_position() -> None:
    config = ReconciliationConfig(
        serve_message_bytes=3_000, serve_ask_bytes=5_000, serve_burst_bytes=8_000
    )
    world, replica = alone(config)
    deltas = chain(1, 100)
    world.give(replica, deltas)
    reached = 1
    for _ in range(4):
        want = WantChains(1, (ChainRange(deltas[0].header.chain, reached, 100, b""),))
        served = parse_untrusted(served_to(replica, world, STRANGER, want)[-1].payload)
        assert isinstance(served, Served)
        assert served.index == 0
        reached = served.sequence
    assert 15 < reached < 40
    assert replica.machine.counters["serving_throttled"]


@pytest.mark.parametrize("is_by_id", [True, False], ids=["ids", "chains"])
def test_a_request_reads_no_more_than_its_budget_allows(
    is_by_id: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    world, replica = alone(ReconciliationConfig(serve_ask_bytes=5_000, serve_burst_bytes=8_000))
    deltas = chain(1, 256)
    world.give(replica, deltas)
    store, read = replica.store, list[int]()
    one, some = store.delta, store.chain_slice
    monkeypatch.setattr(store, "delta", lambda id: (read.append(1), one(id))[1])
    monkeypatch.setattr(
        store, "chain_slice", lambda *range: (read.append(len(some(*range))), some(*range))[1]
    )
    by_id = WantDeltas((deltas[0].id,) * 500 + tuple(delta.id for delta in deltas))
    by_chain = WantChains(1, (ChainRange(deltas[0].header.chain, 1, 256, b""),))
    for _ in range(20):
        served_to(replica, world, STRANGER, by_id if is_by_id else by_chain)
    assert 0 < sum(read) <= 100
