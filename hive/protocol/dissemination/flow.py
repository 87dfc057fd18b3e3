"""Flow control for the pushes on one link: the state at its sending and at its receiving end.

Both ends count the envelope bytes of all pushes since the link opened. The receiver reports its
count in `Credit`, and the sender in `Sent`. The difference is in flight: in an outbox, on the line
or in an inbox. Counts work although those queues reorder frames. If a queue drops a frame, the
receiver writes the difference off once the link has fallen silent.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.protocol.dissemination.messages import Credit, Sent
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.load_meter import SPACING_US_MAX, LoadMeter
from hive.protocol.limits.token_bucket import Rate, TokenBucket
from hive.protocol.messages import MESSAGE_BYTES, SLOWEST_BYTES_PER_S
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import PeerId

WINDOW_BYTES_MIN: Final = 2 * MESSAGE_BYTES
"""The window is this, plus what the receiver took in the last one to two `RATE_SAMPLE_US`."""
RATE_SAMPLE_US: Final = SECOND_US
BATCH_BYTES: Final = MESSAGE_BYTES // 2
"""A batch of this size gains nothing by waiting, and its receiver answers with a `Credit`."""
FRAME_BYTES_MIN: Final = 8 * 1_024
"""Deltas are merged up to this size even for the slowest receiver. It must handle two such frames
within the shortest suspicion timeout, because its refutation can wait behind them."""
BURST_SPACING_US: Final = 16 * MILLISECOND_US
FRAME_RATE: Final = Rate.of(1, burst=6, per_us=BURST_SPACING_US)
"""Above this rate a link has at least `BURST_SPACING_US`, before either end has measured load."""
RESERVE_BYTES: Final = 8 * 1_024
"""What an organisation with a short queue may send beyond the window, between two credits."""
REPORT_US: Final = 2 * SECOND_US
REPORT_LIFE_US: Final = 5 * SECOND_US
"""How often a backlog is reported again while it lasts, and when a report expires."""
SPACING_RENEWAL_US: Final = 6 * SECOND_US
SPACING_LIFE_US: Final = 2 * SPACING_RENEWAL_US
"""The same for a spacing. A change is reported in answer to the next push or digest."""
SILENCE_US: Final = SECOND_US
"""How long a link may be silent before what it owes counts as lost."""
QUEUE_COUNT_MAX: Final = 16_384
"""The ids that a link queues for one organisation, and the cancelled ids that it remembers."""


@dataclass(slots=True)
class FlowPorts:
    """What flow control needs to know from the rest of the peer."""

    has_queued_pushes: Callable[[PeerId], bool]
    """Whether pushes of the peer wait in this node's inbox."""
    is_refusing: Callable[[], bool]
    """Whether further pushes would only be deferred, so that no credit should be given."""
    meter: LoadMeter


@dataclass(slots=True)
class SlowestLine:
    """Models the slowest supported line carrying the bytes that have arrived.

    While that line would be busy, more may be queued behind them. So a peer gains patience only by
    delivering, and a trickle gains none.
    """

    _free_at_us: int = 0
    busy_until_us: int = 0

    def carried(self, size: int, now_us: int) -> None:
        start_us = min(max(self._free_at_us, now_us), now_us + SILENCE_US)
        end_us = start_us + size * SECOND_US // SLOWEST_BYTES_PER_S
        self._free_at_us = max(self._free_at_us, end_us)
        if self._free_at_us - now_us > SILENCE_US // 2:
            self.busy_until_us = self._free_at_us + SILENCE_US


@dataclass(slots=True)
class Outflow:
    """The sending end."""

    queues: dict[bytes, dict[bytes, int]] = field(default_factory=dict)
    """By organisation, in the order of their turns: the waiting ids, each with its size."""
    queued_bytes: int = 0
    cancelled: BoundedMap[bytes, None] = field(default_factory=lambda: BoundedMap(QUEUE_COUNT_MAX))
    """The ids that the receiver gets from another peer."""
    cancel_number: int = 0
    sent_bytes: int = 0
    frames: TokenBucket = field(default_factory=lambda: TokenBucket(FRAME_RATE))
    next_batch_us: int = 0
    next_report_us: int = 0
    reported_count: int = 0
    """The backlog in the last `Sent`."""
    reserve_used: dict[bytes, int] = field(default_factory=dict)
    _credited_bytes: int = 0
    _credited_at_us: int = 0
    _spacing_us: int = 0
    _taken: dict[int, int] = field(default_factory=dict)
    """The bytes that were credited in each of the last two samples, by the sample's number."""

    def credited(self, credit: Credit, now_us: int) -> None:
        new_bytes = max(0, min(credit.received_bytes, self.sent_bytes) - self._credited_bytes)
        sample = now_us // RATE_SAMPLE_US
        self._taken = {number: self._taken.get(number, 0) for number in (sample - 1, sample)}
        self._taken[sample] += new_bytes
        self._credited_bytes += new_bytes
        self._credited_at_us = now_us
        self._spacing_us = min(credit.spacing_ms * MILLISECOND_US, SPACING_US_MAX)
        if new_bytes:
            self.reserve_used.clear()

    def spacing_us(self, now_us: int) -> int:
        """The time that the receiver wants between batches."""
        return self._spacing_us if now_us < self._credited_at_us + SPACING_LIFE_US else 0

    def _taken_bytes(self, now_us: int) -> int:
        sample = now_us // RATE_SAMPLE_US
        return self._taken.get(sample - 1, 0) + self._taken.get(sample, 0)

    def is_window_full(self, now_us: int) -> bool:
        window = WINDOW_BYTES_MIN + self._taken_bytes(now_us)
        return self.sent_bytes - self._credited_bytes >= window

    def frame_bytes_max(self, now_us: int) -> int:
        """A receiver handles a frame without a pause, so one must not take it seconds."""
        return max(FRAME_BYTES_MIN, self._taken_bytes(now_us) // 4)

    def put(self, org: bytes, id: bytes, size: int) -> bool:
        """Queues an id. False if its organisation's queue is full."""
        queue = self.queues.setdefault(org, {})
        if id not in queue and len(queue) < QUEUE_COUNT_MAX:
            queue[id] = size
            self.queued_bytes += size
        return id in queue

    def remove(self, org: bytes, id: bytes) -> bool:
        """Removes an id from the queue. False if it was not there."""
        queue = self.queues.get(org)
        if queue is None or id not in queue:
            return False
        self.queued_bytes -= queue.pop(id)
        if not queue:
            del self.queues[org]
        return True


@dataclass(slots=True)
class Inflow:
    """The receiving end."""

    line: SlowestLine = field(default_factory=SlowestLine)
    received_bytes: int = 0
    received_at_us: int = 0
    report: Sent = field(default_factory=lambda: Sent(0, 0, 0))
    """The sender's latest report."""
    reported_at_us: int = 0
    cancelled_at_bytes: int = 0
    """What the sender had sent when it handled the last `CancelPushes`."""
    late_until_us: int = 0
    """When `line` stops being busy with the last push that came after its announcement."""
    is_silent: bool = False
    """The sender has not answered its last `CancelPushes` in time, so no pull waits for it."""
    _credit: Credit = field(default_factory=lambda: Credit(0, 0))
    _credited_at_us: int = 0

    @property
    def is_owed(self) -> bool:
        """Whether reported pushes have yet to arrive."""
        return self.received_bytes < self.report.sent_bytes

    def backlog_count(self, now_us: int) -> int:
        """The payloads that wait at the sender for room in the window."""
        is_current = now_us < max(self.reported_at_us + REPORT_LIFE_US, self.line.busy_until_us)
        return self.report.queued_count if is_current else 0

    def reported(self, report: Sent, now_us: int, *, is_queued: bool) -> None:
        """Takes a report. `is_queued` says that the inbox holds pushes of the sender."""
        heard_us = max(self.received_at_us, self.reported_at_us)
        if not is_queued and now_us > max(heard_us + SILENCE_US, self.line.busy_until_us):
            self.received_bytes = max(self.received_bytes, self.report.sent_bytes)
            if report.queued_count:
                self._credit = Credit(0, 0)  # the last one may have been dropped
        # No push overtakes a report, so any excess was written off and then arrived after all.
        self.received_bytes = min(self.received_bytes, report.sent_bytes)
        if report.sent_bytes != self.report.sent_bytes or not self.is_owed:
            self.reported_at_us = now_us
        if report.cancel_number != self.report.cancel_number:
            self.cancelled_at_bytes = report.sent_bytes
        self.report = report
        self.is_silent = False

    def is_credit_due(self, spacing_us: int, now_us: int) -> bool:
        spacing_ms = spacing_us // MILLISECOND_US
        return (
            self.received_bytes - self._credit.received_bytes >= BATCH_BYTES
            or spacing_ms != self._credit.spacing_ms
            or (spacing_ms > 0 and now_us >= self._credited_at_us + SPACING_RENEWAL_US)
        )

    def give_credit(self, spacing_us: int, now_us: int) -> Credit:
        """The credit to send now."""
        self._credit = Credit(self.received_bytes, spacing_us // MILLISECOND_US)
        self._credited_at_us = now_us
        return self._credit
