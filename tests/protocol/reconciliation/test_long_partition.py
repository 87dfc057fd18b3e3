"""Repair after a week-long partition finishes and barely delays pushed deltas.

The real machines run in virtual time. The ordered link carries 400 kB/s each way with a 20 ms
delay, and ingress accepts 4,000 deltas/s in order of arrival. Frames wait for the link in the order
of a node's outbox. Each side wrote to 100 logs.
"""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest

from hive.memory.deltas.delta import Delta, parse_delta_untrusted
from hive.memory.deltas.log import Head, head_after
from hive.node.concurrency.origins import overtaken_count
from hive.protocol.machine import Received, Send
from hive.protocol.messages import Deltas, Push
from hive.protocol.reconcile_events import Replied
from hive.protocol.reconciliation.events import Event, PeerConnected, PeerGone, Taken
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import HOUR_US, MILLISECOND_US, SECOND_US
from hive.wire.ids import DeltaId, PeerId
from hive.wire.schema import label_of_untrusted
from simulations.engine.harness import QueueHarness
from tests.support.protocol.reconciliation_world import (
    START_US,
    Replica,
    chain_of,
    memory,
    peer,
    pen_of,
)

BYTES_PER_S = 400_000
DELAY_US = 20 * MILLISECOND_US
DELTAS_PER_S = 4_000
CHAINS, LENGTH = 100, 24
SENT = object()
"""The event that a side's link is free again."""


@dataclass(eq=False)
class Side:
    """A replica behind a link and an ingress, each with its own queue."""

    replica: Replica
    outbox: list[bytes] = field(default_factory=list)
    is_sending: bool = False
    ingress_free_us: int = 0
    deltas_sent: int = 0
    is_up: bool = True
    tick_at: int | None = None

    @property
    def machine(self):
        return self.replica.machine


class Partition(QueueHarness):
    """Two replicas that reconnect, while one of them keeps writing."""

    wall_start_us = START_US

    def __init__(self, config: ReconciliationConfig) -> None:
        self.sides = [Side(Replica(peer(number), config=config)) for number in (1, 2)]
        super().__init__(dict(enumerate(self.sides)), SECOND_US)
        self.delays_us: list[int] = []
        self._pushed: dict[DeltaId, int] = {}
        self._live_head: Head | None = None
        for place, side in enumerate(self.sides):
            for number in range(CHAINS):
                for delta in week(100 * place + number):
                    self._feed_all(side, side.replica.admit(delta))

    def connect(self) -> None:
        for side in self.sides:
            self._feed(side, PeerConnected(self._other(side).replica.id))

    def cut(self) -> None:
        """Breaks the stream and drops the messages in flight."""
        self._queue.clear()
        for side in self.sides:
            side.tick_at = None  # its timer was in the queue
            side.outbox, side.is_sending = [], False
            self._feed(side, PeerGone(self._other(side).replica.id))

    def write_live(self) -> None:
        """Writes a delta on one side and pushes it over the same link."""
        draft = [memory(f"live {self.now_us}")]
        (delta,) = chain_of(pen_of(999), draft, self._live_head, START_US + 200 * HOUR_US)
        self._live_head = head_after(delta)
        self._feed_all(self.sides[0], self.sides[0].replica.admit(delta))
        self._pushed[delta.id] = self.now_us
        self._send(self.sides[0], Push(1, 0, b"", (delta.to_bytes(),)).to_body())

    def run(self, span_us: int) -> None:
        self._run_to(self.now_us + span_us)

    @property
    def is_healed(self) -> bool:
        return self.sides[0].replica.digest() == self.sides[1].replica.digest()

    def _deliver(self, side: Side, event: Event | bytes) -> None:
        sender = self._other(side).replica.id
        if event is SENT:
            self._transmit(side)
        elif not isinstance(event, bytes):
            super()._deliver(side, event)
        elif envelopes := envelopes_in(event):
            if label_of_untrusted(event) == Deltas.LABEL:
                self._feed(side, Replied(sender, len(event)))
            for envelope in envelopes:
                self._take(side, sender, parse_delta_untrusted(envelope))
        else:
            self._feed(side, Received(sender, event))

    def _take(self, side: Side, sender: PeerId, delta: Delta) -> None:
        """Models ingress as a FIFO queue with a fixed rate."""
        side.ingress_free_us = max(side.ingress_free_us, self.now_us) + SECOND_US // DELTAS_PER_S
        if delta.id in self._pushed:
            pushed_us = self._pushed.pop(delta.id)
            self.delays_us.append(side.ingress_free_us - pushed_us)
        changed = side.replica.admit(delta)
        for event in [*changed, Taken(sender, 1)] if changed else []:
            self._put(side.ingress_free_us - self.now_us, self._key(side), event)

    def _feed_all(self, side: Side, events: list[Event]) -> None:
        for event in events:
            self._feed(side, event)

    def _perform_one(self, side: Side, effect) -> None:
        if isinstance(effect, Send):
            self._send(side, effect.payload)

    def _send(self, side: Side, payload: bytes) -> None:
        side.deltas_sent += len(envelopes_in(payload))
        outbox = side.outbox
        outbox.insert(len(outbox) - overtaken_count(payload, reversed(outbox)), payload)
        if not side.is_sending:
            self._transmit(side)

    def _transmit(self, side: Side) -> None:
        side.is_sending = bool(side.outbox)
        if side.outbox:
            payload = side.outbox.pop(0)
            busy_us = len(payload) * SECOND_US // BYTES_PER_S
            self._put(busy_us, self._key(side), SENT)
            self._put(busy_us + DELAY_US, 1 - self._key(side), payload)

    def _key(self, side: Side) -> int:
        return self.sides.index(side)

    def _other(self, side: Side) -> Side:
        return self.sides[1 - self._key(side)]


def envelopes_in(frame: bytes) -> tuple[bytes, ...]:
    kind = {Deltas.LABEL: Deltas, Push.LABEL: Push}.get(label_of_untrusted(frame))
    return kind.from_body_untrusted(frame).envelopes if kind else ()


def week(number: int) -> list[Delta]:
    """A log whose deltas are seven hours apart, over one week."""
    deltas: list[Delta] = []
    head = None
    for hour in range(0, 7 * LENGTH, 7):
        wall_us = START_US + hour * HOUR_US + number * SECOND_US
        (delta,) = chain_of(pen_of(number), [memory(f"{number} at {hour}")], head, wall_us)
        deltas.append(delta)
        head = head_after(delta)
    return deltas


def heal(config: ReconciliationConfig, *, cut_at: int = 0) -> tuple[Partition, int]:
    """Runs until both sides have every delta, with a write every 100 ms. Returns the
    seconds too.
    """
    partition = Partition(config)
    partition.connect()
    for second in range(1, 120):
        for _ in range(10):
            partition.write_live()
            partition.run(100 * MILLISECOND_US)
        if second == cut_at:
            partition.cut()
            partition.connect()
        heads = [len(side.replica.store.heads("acme/notes")) for side in partition.sides]
        if heads == [2 * CHAINS + 1] * 2:
            held = [
                sum(head.sequence for head in side.replica.store.heads("acme/notes"))
                for side in partition.sides
            ]
            if min(held) >= 2 * CHAINS * LENGTH:
                return partition, second
    raise AssertionError("not healed in two minutes")


def p99_us(delays_us: list[int]) -> int:
    return sorted(delays_us)[len(delays_us) * 99 // 100]


@pytest.mark.slow
def test_a_week_long_partition_heals_without_starving_live_deltas() -> None:
    partition, seconds = heal(ReconciliationConfig())
    assert seconds <= 30
    assert p99_us(partition.delays_us) <= 500 * MILLISECOND_US
    partition.run(90 * SECOND_US)
    assert partition.is_healed
    assert all(side.deltas_sent < 1.3 * CHAINS * LENGTH + 400 for side in partition.sides)


@pytest.mark.slow
def test_without_overtaking_live_deltas_wait_behind_the_repair(monkeypatch) -> None:
    """The control for the test above: every frame waits its turn."""
    overtaking, _ = heal(ReconciliationConfig())
    monkeypatch.setitem(globals(), "overtaken_count", lambda frame, queued: 0)
    in_order, _ = heal(ReconciliationConfig())
    assert p99_us(in_order.delays_us) > 2 * p99_us(overtaking.delays_us)


@pytest.mark.slow
def test_a_repair_resumes_after_the_stream_breaks() -> None:
    partition, seconds = heal(ReconciliationConfig(), cut_at=4)
    assert seconds <= 40
    wasted = max(side.deltas_sent for side in partition.sides) - CHAINS * LENGTH - 10 * seconds
    assert wasted <= 1_100
    partition.run(90 * SECOND_US)
    assert partition.is_healed
