"""Gives local requests priority over gossip and indexing.

While a local caller waits, and briefly afterwards, each frame from a peer is followed by a bounded
pause that grows with its size. The pause applies only to that frame's `Flow`, so a flood delays
only its own frames. Flows that send bulk data at the same time share the time that is left for
peers.

Pausing needs no extra process and no lower rate limits. The price is that bulk replication is
slower during continuous local writes.
"""

from __future__ import annotations

from typing import Final, TypeAlias

from hive.wire.clock import MILLISECOND_US

Flow: TypeAlias = tuple[bytes, bytes]
"""The sender's organisation and the origin of its frames (`hive.node.concurrency.origins`)."""

SHARERS_MAX: Final = 4
"""The largest factor by which competing flows lengthen a pause."""
FRAME_US: Final = 100
"""The estimated cost of the smallest frame. Each byte adds 1 µs."""
PAUSE_SHARE: Final = 9
"""The pause as a multiple of the frame's estimated cost, which leaves peers a tenth of the time."""
PAUSE_US_MAX: Final = 50 * MILLISECOND_US
BEHIND_MULTIPLE: Final = 4
BULK_BYTES: Final = 8_192
"""While the index lags, the pause after a frame of at least this size is `BEHIND_MULTIPLE` times as
long, because its deltas must be indexed too. Smaller frames are a relay's ordinary batches."""
BETWEEN_US: Final = 2 * MILLISECOND_US
"""Pauses continue this long after a reply, because the caller may send its next request."""
BETWEEN_MULTIPLE: Final = 3
BETWEEN_US_MAX: Final = 20 * MILLISECOND_US
"""`BETWEEN_US` is extended to `BETWEEN_MULTIPLE` times the last request's duration, up to this
limit. On a slow or busy machine the caller is slow too, and frames would delay it further."""
LATELY_US: Final = 100 * MILLISECOND_US
"""Indexing yields for this long after a reply, because its steps cannot be interrupted."""
CONCURRENT_COUNT: Final = 4
"""With this many writes in progress, and for `LATELY_US` afterwards, writes wait for each other."""
RECEIPTS_PER_WRITE: Final = 3
RECEIPT_COUNT_MAX: Final = 256


class Scheduler:
    """Tracks local requests, and decides when each flow's next frame may be taken."""

    def __init__(self) -> None:
        self._waiting_count = 0
        self._answered_at_us = -LATELY_US
        self._pauses: dict[Flow, int] = {}
        self._kept_until_us = 0
        self.write_count = 0
        """The writes that wait for their commit or their storage receipts."""
        self._receipt_count = 0
        self._concurrent_until_us = 0

    @property
    def has_caller(self) -> bool:
        """True during a local request."""
        return self._waiting_count > 0

    def count_writes(self, change: int, now_us: int) -> None:
        """A write starts (1) or stops (-1) waiting for its commit or its storage receipts."""
        self.write_count += change
        if self.write_count >= CONCURRENT_COUNT:
            self._concurrent_until_us = now_us + LATELY_US

    def is_concurrent(self, now_us: int) -> bool:
        """Whether several clients are writing."""
        return self.write_count >= CONCURRENT_COUNT or now_us < self._concurrent_until_us

    @property
    def replicating_count(self) -> int:
        """About how many of the writes wait for storage receipts."""
        return self.write_count - self._waiting_count

    def begin(self) -> None:
        """A local request has started."""
        self._waiting_count += 1

    def end(self, asked_at_us: int, now_us: int) -> None:
        """A local request was answered or cancelled."""
        self._waiting_count -= 1
        self._answered_at_us = now_us
        between_us = min(BETWEEN_MULTIPLE * (now_us - asked_at_us), BETWEEN_US_MAX)
        self._kept_until_us = now_us + max(BETWEEN_US, between_us)

    def release(self) -> None:
        """Ends all pauses, because a local caller now waits for frames from peers."""
        self._pauses.clear()
        self._kept_until_us = 0
        self._receipt_count = min(self._receipt_count + RECEIPTS_PER_WRITE, RECEIPT_COUNT_MAX)

    def take_receipt(self) -> bool:
        """Whether a storage receipt needs no pause. Only a few for each local write do."""
        is_expected = self._receipt_count > 0
        self._receipt_count -= is_expected
        return is_expected

    def is_claimed(self, now_us: int) -> bool:
        """True during a local request and for `LATELY_US` after it."""
        return self._waiting_count > 0 or now_us - self._answered_at_us < LATELY_US

    def took_frame(self, size: int, now_us: int, *, is_behind: bool, flow: Flow) -> None:
        """Starts the pause after a frame of `size` bytes. `is_behind` says that the index lags."""
        self._pauses = {each: at for each, at in self._pauses.items() if at > now_us}
        pause_us = min(PAUSE_US_MAX, PAUSE_SHARE * (FRAME_US + size))
        if size >= BULK_BYTES:
            orgs = [org for org, _ in {flow, *self._pauses}]
            pause_us *= min(SHARERS_MAX, len(set(orgs)) * orgs.count(flow[0]))
            pause_us *= BEHIND_MULTIPLE if is_behind else 1
        self._pauses[flow] = now_us + pause_us

    def resumes_at_us(self, flow: Flow) -> int:
        """The monotonic time from which the flow's next frame may be taken."""
        until_us = self._pauses.get(flow, 0)
        return until_us if self._waiting_count else min(until_us, self._kept_until_us)
