"""Paces the pushes on each link.

There is one rule: a link sends all that it has once its *spacing* has passed, as far as its
*window* has room. The receiver sets both with `Credit`. The spacing is zero unless one end is busy
(`load`) or frames come in a burst, and the window holds a second or two of what the receiver takes
(`flow`). So nothing waits in a quiet network. Otherwise the backlog stays at the sender, whether a
CPU, a disk or the line is slow. There it merges into large frames, organisations take turns, and
`pulls` can still cancel it.

A frame holds the deltas of one organisation, by any authors and in any namespaces. Their new trust
records go in one frame before it.

Queues hold ids, not envelopes. Each payload is read from the cache and checked when it is sent, so
a body that was erased meanwhile stays erased. What has left the cache is left to reconciliation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import takewhile
from typing import Final

from hive.protocol.dissemination.announcer import Announcer
from hive.protocol.dissemination.edges import Link
from hive.protocol.dissemination.flow import (
    BATCH_BYTES,
    BURST_SPACING_US,
    REPORT_US,
    RESERVE_BYTES,
    FlowPorts,
)
from hive.protocol.dissemination.messages import CancelPushes, Credit, Sent, ids_in
from hive.protocol.dissemination.parcels import parcels
from hive.protocol.dissemination.payloads import Payload
from hive.protocol.dissemination.sender import Sender
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.load_meter import SPACING_US_MIN
from hive.protocol.machine import Send
from hive.protocol.messages import DELTA_COUNT_MAX, HOPS_MAX, Records, portions
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId

SENDER_DIVISOR: Final = 8
"""A busy sender uses this fraction of its own spacing, since sending is cheaper than receiving."""
PUSHED_MAX: Final = 1_024
"""Local writes whose receivers are remembered, so that a receipt request need not repeat them."""
COMMIT_WAIT_US_MIN: Final = 1_000
"""The first wait for the commit of a local write. Later waits are half the write's age."""


class Pacer:
    """The queues of all links. Times are on the `TimeoutClock`."""

    def __init__(
        self,
        config: TreeConfig,
        own: PeerId,
        sender: Sender,
        announcer: Announcer,
        ports: FlowPorts,
        is_durable: Callable[[Payload], bool],
    ) -> None:
        self._config = config
        self._sender = sender
        self._announcer = announcer
        self._ports = ports
        self._is_durable = is_durable
        self._pushed_on: BoundedMap[bytes, tuple[Link, ...]] = BoundedMap(PUSHED_MAX)
        self._phase_us = int.from_bytes(own[:3], "big")
        self._due: dict[PeerId, int] = {}

    @property
    def deadline(self) -> int | None:
        return min(self._due.values(), default=None)

    def is_open(self, link: Link, now_us: int) -> bool:
        """Whether a new payload may be sent at once."""
        outflow = link.outflow
        is_waiting = outflow.queues or now_us < outflow.next_batch_us
        return not is_waiting and not outflow.is_window_full(now_us)

    def send_now(
        self,
        link: Link,
        bodies: list[tuple[int, int, bytes]],
        payloads: list[Payload],
        now_us: MonotonicUs,
    ) -> None:
        """Sends the messages that fit the link's window and budget. The rest are queued."""
        sent = 0
        for count, _, body in bodies:
            batch = payloads[sent : sent + count]
            if link.outflow.is_window_full(now_us) or not self._push(link, batch, now_us, body):
                self._sender.counts.deferred += len(payloads) - sent
                self.queue(link, payloads[sent:], now_us)
                return
            sent += count

    def _push(
        self, link: Link, batch: Sequence[Payload], now_us: MonotonicUs, body: bytes = b""
    ) -> bool:
        """Sends one frame after its records. False if the link's byte budget is used up.

        `body` is the frame, if it is encoded already.
        """
        records = [record for payload in batch for record in payload.records]
        size = sum(len(payload.envelope) for payload in batch)
        if not link.try_spend(size + sum(map(len, records)), self._config, now_us, batch[0].org):
            return False
        for payload in batch:
            if payload.origin.source is None:
                earlier = self._pushed_on.get(payload.last_delta) or ()
                others = [other for other in earlier if other.peer != link.peer]
                self._pushed_on.put(payload.last_delta, (*others, link))
        self._count_frame(link, size, now_us)
        for portion in portions(records, self._config.message_bytes_max):
            self._sender.send(link, Records(portion))
        self._sender.counts.pushed += len(batch)
        if not body:
            ((_, _, body),) = parcels(batch, False, self._config)
        self._sender.emit(Send(link.peer, body))
        return True

    def has_pushed(self, peer: PeerId, last_delta: bytes) -> bool:
        """Whether the local write that ends with this delta was sent on the peer's current link."""
        link = self._sender.links.get(peer)
        return any(used is link for used in self._pushed_on.get(last_delta) or ())

    def _count_frame(self, link: Link, size: int, now_us: int) -> None:
        """Counts a frame just before it is sent, and starts the spacing.

        Spacings end on a common grid, so that one wake-up serves all links. A large frame is
        reported first, because on a slow line the receiver would see only silence.
        """
        outflow = link.outflow
        meter = self._ports.meter
        outflow.sent_bytes += size
        spacing_us = max(outflow.spacing_us(now_us), meter.spacing_us // SENDER_DIVISOR)
        outflow.frames.take(now_us)
        if not outflow.frames.has(1):
            spacing_us = max(spacing_us, BURST_SPACING_US)
        if spacing_us := spacing_us // meter.stretch:
            outflow.next_batch_us = now_us + spacing_us - (now_us + self._phase_us) % spacing_us
        if size >= BATCH_BYTES and now_us >= outflow.next_report_us:
            self._report(link, now_us)

    def queue(self, link: Link, payloads: Iterable[Payload], now_us: MonotonicUs) -> None:
        """Adds payloads to the link's next batch."""
        outflow = link.outflow
        for payload in payloads:
            if not outflow.put(payload.org, payload.id, payload.size):
                self._announcer.announce(link, [payload], now_us)
        is_full = outflow.queued_bytes >= BATCH_BYTES and not outflow.is_window_full(now_us)
        self._wake(link, now_us if is_full else max(now_us, outflow.next_batch_us))

    def _wake(self, link: Link, at_us: int) -> None:
        self._due[link.peer] = min(at_us, self._due.get(link.peer, at_us))

    def ticked(self, now_us: MonotonicUs) -> None:
        for peer in [peer for peer, at_us in self._due.items() if at_us <= now_us]:
            del self._due[peer]
            if (link := self._sender.links.get(peer)) is not None:
                self.flush(link, now_us)

    def flush(self, link: Link, now_us: MonotonicUs) -> None:
        """Sends what the window allows, one frame for each organisation in turn."""
        outflow = link.outflow
        self._due.pop(link.peer, None)
        self._sender.payloads.expire(now_us)
        turns = list(outflow.queues)
        while turns:
            turns = [org for org in turns if self._take_turn(link, org, now_us)]
        if outflow.queues and outflow.is_window_full(now_us):
            if now_us >= outflow.next_report_us or not outflow.reported_count:
                self._report(link, now_us)
            outflow.next_batch_us = max(outflow.next_batch_us, now_us + SPACING_US_MIN)
            self._wake(link, outflow.next_report_us)
        elif outflow.reported_count:
            self._report(link, now_us)

    def _take_turn(self, link: Link, org: bytes, now_us: MonotonicUs) -> bool:
        """Sends one frame. Returns whether the organisation should have another turn."""
        outflow = link.outflow
        cache = self._sender.payloads
        for id in list(takewhile(lambda id: cache.get(id) is None, outflow.queues[org])):
            outflow.remove(org, id)
        if org not in outflow.queues:
            return False
        reserve_used = outflow.reserve_used.get(org, 0)
        if outflow.is_window_full(now_us):
            reserve_used += sum(outflow.queues[org].values())
            if reserve_used > RESERVE_BYTES:
                return False
        batch = self._next_batch(link, org, now_us)
        if not batch:
            return False
        if not self._push(link, batch, now_us):
            self._wake(link, now_us + SPACING_US_MIN)
            return False
        outflow.reserve_used[org] = reserve_used
        outflow.queues[org] = outflow.queues.pop(org)
        for payload in batch:
            outflow.remove(org, payload.id)
        return org in outflow.queues

    def _next_batch(self, link: Link, org: bytes, now_us: int) -> list[Payload]:
        """The oldest payload that is ready, and the later ones that can share its frame.

        A local write waits for its commit. If it were lost in a crash, its log position would be
        signed again, and a copy elsewhere would look like a fork by an honest author.
        """
        sender = self._sender
        batch: list[Payload] = []
        dropped: list[bytes] = []
        room = min(self._config.message_bytes_max, link.outflow.frame_bytes_max(now_us))
        for id, size in link.outflow.queues[org].items():
            payload = sender.payloads.get(id)
            if payload is None or not sender.may_send(link, payload):
                dropped.append(id)
            elif batch and (size > room or len(batch) == DELTA_COUNT_MAX):
                break
            elif payload.origin.source is None and not self._is_durable(payload):
                wait_us = max(COMMIT_WAIT_US_MIN, (now_us - payload.kept_at) // 2)
                self._wake(
                    link, now_us + max(wait_us, self._ports.meter.spacing_us // SENDER_DIVISOR)
                )
            elif not batch or _route(payload) == _route(batch[0]):
                batch.append(payload)
                room -= size
        for id in dropped:
            link.outflow.remove(org, id)
        return batch

    def _report(self, link: Link, now_us: int) -> None:
        outflow = link.outflow
        is_blocked = outflow.is_window_full(now_us)
        outflow.reported_count = sum(map(len, outflow.queues.values())) if is_blocked else 0
        outflow.next_report_us = now_us + REPORT_US // self._ports.meter.stretch
        report = Sent(outflow.cancel_number, outflow.sent_bytes, outflow.reported_count)
        self._sender.send(link, report)

    # Messages from the receiving end.

    def credited(self, link: Link, credit: Credit, now_us: MonotonicUs) -> None:
        link.outflow.credited(credit, now_us)
        if link.outflow.reported_count:
            self.flush(link, now_us)

    def cancelled(self, link: Link, cancel: CancelPushes, now_us: MonotonicUs) -> None:
        """Announces these ids instead of pushing them, now or when they arrive."""
        for id in ids_in(cancel.ids):
            payload = self._sender.payloads.get(id)
            link.outflow.cancelled.put(id, None)
            if payload is not None and link.outflow.remove(payload.org, id):
                self._announcer.announce(link, [payload], now_us)
        link.outflow.cancel_number = cancel.number
        self._report(link, now_us)

    def requested(self, link: Link, ids: Iterable[bytes], now_us: MonotonicUs) -> None:
        """Sends cached payloads, oldest first, without waiting for the spacing."""
        cached = filter(None, map(self._sender.payloads.get, ids))
        allowed = [payload for payload in cached if self._sender.may_send(link, payload)]
        self.queue(link, sorted(allowed, key=lambda payload: payload.kept_at), now_us)
        self.flush(link, now_us)


def _route(payload: Payload) -> tuple[bool, bool]:
    """What decides how the receiver forwards a push: from another region, and off the tree."""
    return bool(payload.origin.gateway), payload.origin.hops + 1 >= HOPS_MAX
