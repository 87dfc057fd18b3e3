"""A catch-up keeps several requests in flight, so a long round trip costs it little.

The real machines run in virtual time. Ingress takes a fixed time for each delta, and a frame waits
for the deltas before it. A log is stored up to its first gap, and the rest is deferred.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cache

import pytest

from hive.memory.deltas.delta import parse_delta_untrusted
from hive.protocol.machine import Received, Send
from hive.protocol.messages import Deltas
from hive.protocol.reconcile_events import Replied
from hive.protocol.reconciliation import pace, reconciler, server
from hive.protocol.reconciliation.events import PeerConnected, Taken
from hive.protocol.reconciliation.messages import (
    REQUEST_COUNT_MAX,
    ChainRange,
    Pull,
    Served,
    WantChains,
    parse_untrusted,
)
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.schema import label_of_untrusted
from simulations.engine.harness import QueueHarness
from tests.protocol.reconciliation.bounds_helpers import STRANGER, alone, chain, served_to
from tests.support.protocol.reconciliation_world import START_US, Replica, peer

pytestmark = pytest.mark.integration
SCALE = 16
"""Every count of deltas is this many times smaller than in a node, and each costs as much more."""
DELTA_US = 125 * SCALE
COUNT = 48_000 // SCALE
CONFIG = ReconciliationConfig(
    ask_deltas_max=4_096 // SCALE, ask_deltas_first=64 // SCALE, heads_listed_max=8
)
FAR_US = 150 * MILLISECOND_US
LOG_COUNTS = pytest.mark.parametrize("log_count", [2, 40], ids=["ranges", "offer"])


@pytest.fixture(autouse=True)
def scaled(monkeypatch):
    monkeypatch.setattr(pace, "PART_DELTAS_MIN", pace.PART_DELTAS_MIN // SCALE)
    monkeypatch.setattr(server, "SLICE_COUNT", server.SLICE_COUNT // SCALE)


@cache
def backlog(log_count, count):
    return [delta for number in range(log_count) for delta in chain(number, count // log_count)]


@dataclass(eq=False)
class Side:
    replica: Replica
    is_up: bool = True
    tick_at: int | None = None

    @property
    def machine(self):
        return self.replica.machine


@dataclass
class Checked:
    """Ingress has finished with a frame."""

    frame: bytes


class CatchUp(QueueHarness):
    wall_start_us = START_US

    def __init__(self, round_trip_us, log_count, count=COUNT, serving=CONFIG):
        self.behind = Side(Replica(peer(1), config=CONFIG))
        self.ahead = Side(Replica(peer(2), config=serving))
        super().__init__({0: self.behind, 1: self.ahead}, SECOND_US)
        self._delay_us = round_trip_us // 2
        self._ingress_free_us = 0
        self._deferred = {}
        self.count = count
        self.stored_at_us = []
        self.unserved = {}
        self.unserved_max = 0
        self.asked_max = 0
        self.sent_count = 0
        for delta in backlog(log_count, count):
            self.ahead.replica.admit(delta)
        self._feed(self.behind, PeerConnected(peer(2)))
        self._feed(self.ahead, PeerConnected(peer(1)))

    def run(self, seconds):
        self._run_to(self.now_us + seconds * SECOND_US)
        return self

    @property
    def per_s(self):
        assert len(self.stored_at_us) == self.count
        assert self.behind.machine.counters["asks_timed_out"] == 0
        return self.count * SECOND_US / (self.stored_at_us[-1] - self.stored_at_us[0])

    def _key(self, side):
        return int(side is self.ahead)

    def _perform_one(self, side, effect):
        if not isinstance(effect, Send):
            return
        if label_of_untrusted(effect.payload) in (WantChains.LABEL, Pull.LABEL):
            self._note_request(parse_untrusted(effect.payload))
        self._put(self._delay_us, 1 - self._key(side), effect.payload)

    def _note_request(self, request):
        if isinstance(request, Pull):
            self.unserved[request.ask] = request.count
        elif request.ranges:
            self.unserved[request.ask] = sum(each.last - each.first + 1 for each in request.ranges)
        self.unserved_max = max(self.unserved_max, len(self.unserved))
        self.asked_max = max(self.asked_max, sum(self.unserved.values()))

    def _deliver(self, side, event):
        if isinstance(event, Checked):
            self._receive(event.frame)
        elif not isinstance(event, bytes):
            super()._deliver(side, event)
        elif side is self.ahead:
            self._feed(side, Received(peer(1), event))
        else:
            busy_us = len(envelopes_in(event)) * DELTA_US
            self._ingress_free_us = max(self._ingress_free_us, self.now_us) + busy_us
            self._put(self._ingress_free_us - self.now_us, 0, Checked(event))

    def _receive(self, frame):
        if label_of_untrusted(frame) == Served.LABEL:
            self.unserved.pop(parse_untrusted(frame).ask, None)
        if not (envelopes := envelopes_in(frame)):
            self._feed(self.behind, Received(peer(2), frame))
            return
        self.sent_count += len(envelopes)
        self._feed(self.behind, Replied(peer(2), sum(map(len, envelopes))))
        taken = sum(self._store(parse_delta_untrusted(envelope)) for envelope in envelopes)
        self.stored_at_us += [self.now_us] * taken
        self._feed(self.behind, Taken(peer(2), taken))

    def _store(self, delta):
        replica, log = self.behind.replica, delta.header.chain
        self._deferred[log, delta.header.sequence] = delta
        head = replica.store.head(log)
        first = following = head.sequence + 1 if head else 1
        while (delta := self._deferred.pop((log, following), None)) and not replica.refuses(delta):
            (changed,) = replica.admit(delta)
            replica.machine.changed(changed.namespace, changed.hlc, self.now_us)
            following += 1
        return following - first


def envelopes_in(frame):
    is_deltas = label_of_untrusted(frame) == Deltas.LABEL
    return Deltas.from_body_untrusted(frame).envelopes if is_deltas else ()


def serve_one_request_at_a_time(monkeypatch):
    """As an older node does: a request ends the previous reply, and an empty one gets a 0."""
    monkeypatch.setattr(reconciler, "REQUEST_COUNT_MAX", 1)
    monkeypatch.setattr(server, "REQUEST_COUNT_MAX", 0)


@LOG_COUNTS
def test_a_distant_peer_keeps_ingress_busy(log_count):
    far = CatchUp(FAR_US, log_count).run(12)
    assert far.per_s >= 0.9 * SECOND_US / DELTA_US
    assert far.unserved_max == REQUEST_COUNT_MAX
    assert far.asked_max <= CONFIG.ask_deltas_max
    assert far.sent_count == COUNT


@LOG_COUNTS
def test_a_peer_that_queues_no_requests_gets_one_at_a_time(monkeypatch, log_count):
    serve_one_request_at_a_time(monkeypatch)
    far = CatchUp(FAR_US, log_count).run(12)
    assert 0.6 < far.per_s * DELTA_US / SECOND_US < 0.8
    assert far.unserved_max == 1
    assert far.sent_count == COUNT


def test_large_deltas_are_requested_by_their_bytes(monkeypatch):
    delta_bytes = len(backlog(2, 600)[0].to_bytes())
    monkeypatch.setattr(pace, "WINDOW_BYTES_MAX", 40 * delta_bytes)
    monkeypatch.setattr(pace, "PART_BYTES_MAX", 10 * delta_bytes)
    serving = replace(CONFIG, serve_ask_bytes=40 * delta_bytes)
    far = CatchUp(FAR_US, 2, 600, serving).run(12)
    assert far.per_s > 0
    assert far.unserved_max == REQUEST_COUNT_MAX
    assert far.asked_max <= 41
    assert far.sent_count == 600


@LOG_COUNTS
def test_a_truncated_reply_is_continued_without_a_backoff(log_count):
    far = CatchUp(FAR_US, log_count, 1_200)
    while far.unserved_max < REQUEST_COUNT_MAX:
        far.run(0.1)
    tight = replace(CONFIG, serve_ask_bytes=30 * len(backlog(log_count, 1_200)[0].to_bytes()))
    far.ahead.machine._server._config = tight
    far.run(0.4)
    far.ahead.machine._server._config = CONFIG
    assert far.run(10).per_s > 1_200 / 8
    assert 1_200 < far.sent_count <= 1_200 + 2 * CONFIG.ask_deltas_max


def test_a_log_that_is_refused_midway_is_backed_off_once_and_delays_no_other():
    far = CatchUp(FAR_US, 2, 1_200)
    refused = backlog(2, 1_200)[100]
    far.behind.replica.refuses = lambda delta: delta.id == refused.id
    assert len(far.run(20).stored_at_us) == 700
    assert far.sent_count <= 700 + 2 * CONFIG.ask_deltas_max
    far.behind.replica.refuses = lambda delta: False
    assert len(far.run(100).stored_at_us) == 1_200


def test_a_server_queues_few_requests_of_one_peer():
    world, replica = alone()
    deltas = chain(1, 100)
    world.give(replica, deltas)
    whole = (ChainRange(deltas[0].header.chain, 1, 100, b""),)
    for ask in range(1, 21):
        served_to(replica, world, STRANGER, WantChains(ask, whole))
    world.run(SECOND_US)
    ends = [send for _, send in world.sent if label_of_untrusted(send.payload) == Served.LABEL]
    assert [parse_untrusted(send.payload).ask for send in ends] == [17, 18, 19, 20]
