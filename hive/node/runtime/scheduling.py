"""Gives local requests priority over gossip and indexing.

While a local caller waits, and briefly afterwards, each frame from a peer is followed by a bounded
pause that grows with its size. The pause holds only the frame's flow, so a flood waits for itself.
Flows that send bulk at the same time share the time that is left to peers.
"""

from __future__ import annotations

from typing import Final, TypeAlias

from hive.wire.clock import MILLISECOND_US

Flow: TypeAlias = tuple[bytes, bytes]
"""The sender's organisation and the origin of its frames (`hive.node.network.origins`)."""

_ANONYMOUS: Final[Flow] = (b"", b"")
SHARERS_MAX: Final = 4
"""The most by which other flows multiply a pause."""
FRAME_US: Final = 100
"""What the smallest frame may cause; each byte counts as 1 µs more."""
PAUSE_SHARE: Final = 9
"""A pause is so many times what the frame may cause: a tenth of the time is left to peers."""
PAUSE_US_MAX: Final = 50 * MILLISECOND_US
BEHIND_MULTIPLE: Final = 4
BULK_BYTES: Final = 2_048
"""While the indexes lag, pauses after frames from this size on are so many times as long: what is
let in must be indexed too."""
BETWEEN_US: Final = 2 * MILLISECOND_US
"""Whoever was answered may ask again within so long, and keeps its place."""
BETWEEN_MULTIPLE: Final = 3
BETWEEN_US_MAX: Final = 20 * MILLISECOND_US
"""Or within so many times what its answer took, up to this: where the machine is slow or busy, so
is the program that asks, and frames taken meanwhile would make it later still."""
LATELY_US: Final = 100 * MILLISECOND_US
"""Indexes give way to whoever was answered within so long: once begun, their steps take long."""


class Scheduler:
    """Who waits, and from when on a frame may be taken."""

    def __init__(self) -> None:
        self._waiting_count = 0
        self._answered_at_us = -LATELY_US
        self._pauses: dict[Flow, int] = {}
        self._kept_until_us = 0

    def begin(self) -> None:
        """Somebody here waits for an answer."""
        self._waiting_count += 1

    def end(self, asked_at_us: int, now_us: int) -> None:
        """Somebody was answered, or no longer waits."""
        self._waiting_count -= 1
        self._answered_at_us = now_us
        between_us = min(BETWEEN_MULTIPLE * (now_us - asked_at_us), BETWEEN_US_MAX)
        self._kept_until_us = now_us + max(BETWEEN_US, between_us)

    def release(self) -> None:
        """The last caller now waits for frames from peers, so pausing them would delay it."""
        self._pauses.clear()
        self._kept_until_us = 0

    def is_claimed(self, now_us: int) -> bool:
        """Whether somebody waits, or did lately."""
        return self._waiting_count > 0 or now_us - self._answered_at_us < LATELY_US

    def took_frame(
        self, size: int, now_us: int, *, is_behind: bool = False, flow: Flow = _ANONYMOUS
    ) -> None:
        """A frame of so many bytes was taken; `is_behind`: the indexes lag."""
        self._pauses = {each: at for each, at in self._pauses.items() if at > now_us}
        pause_us = min(PAUSE_US_MAX, PAUSE_SHARE * (FRAME_US + size))
        if size >= BULK_BYTES:
            orgs = [org for org, _ in {flow, *self._pauses}]
            pause_us *= min(SHARERS_MAX, len(set(orgs)) * orgs.count(flow[0]))
            pause_us *= BEHIND_MULTIPLE if is_behind else 1
        self._pauses[flow] = now_us + pause_us

    def resumes_at_us(self, flow: Flow) -> int:
        """From when on the next frame of a flow may be taken, on the monotonic clock."""
        until_us = self._pauses.get(flow, 0)
        return until_us if self._waiting_count else min(until_us, self._kept_until_us)

    @property
    def frames_at_us(self) -> int:
        """From when on no flow is paused."""
        return max(map(self.resumes_at_us, self._pauses), default=0)
