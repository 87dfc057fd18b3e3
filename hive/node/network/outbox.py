"""The bounded queue of the frames that wait for one peer's stream.

An outbox sends control frames first, so on a slow line they wait for one bulk frame at most. Bulk
frames go round-robin between *origins*, the organisations that wrote their deltas. Within an
origin, pushes overtake reconciliation replies. On overflow the outbox drops and counts frames of
the origin with the largest share; reconciliation recovers them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hive.node.concurrency.origins import (
    CONTROL,
    DIRECT,
    ends_reply,
    is_bulk,
    is_consensus,
    overtaken_count,
)

OUTBOX_FRAMES_MAX: Final = 512
WRITE_BYTES: Final = 8_192
"""Small frames share a write up to this size, because a TLS write costs more than most frames."""
CONTROL_TURN_BYTES: Final = 256 * 1024
"""After this many bytes of control frames in a row, one bulk frame is sent."""


class Outbox:
    """Decides the order in which one peer's frames are sent."""

    __slots__ = ("_control_bytes", "_frames", "_last_origin", "is_shut", "queued_bytes")

    def __init__(self) -> None:
        self._frames: dict[bytes, list[bytes]] = {}  # by origin, in order of their turns
        self._last_origin = DIRECT
        self._control_bytes = 0
        self.queued_bytes = 0
        self.is_shut = False
        """The outbox accepts no more frames; those in it are still sent."""

    @property
    def is_empty(self) -> bool:
        return not self._frames

    def fits_next_write(self, payload: bytes) -> bool:
        """Whether the frame leaves together with all queued ones, so that none need overtake."""
        return self.queued_bytes + len(payload) <= WRITE_BYTES and self._frames.keys() <= {CONTROL}

    def lane_of(self, payload: bytes, origin_of: Callable[[bytes], bytes]) -> bytes:
        """The origin under which to queue a frame, or `CONTROL` if it may go first."""
        if not self._frames and len(payload) <= WRITE_BYTES:
            return CONTROL
        origin = origin_of(payload)
        if origin == DIRECT and (self.fits_next_write(payload) or not is_bulk(payload)):
            return CONTROL
        return origin

    def is_repeat(self, payload: bytes) -> bool:
        """Whether the frame retransmits a large one that still waits for a slow line."""
        if len(payload) <= WRITE_BYTES or not (is_bulk(payload) or is_consensus(payload)):
            return False
        return any(payload in frames for frames in self._frames.values())

    @property
    def is_full(self) -> bool:
        """Whether the outbox holds as many frames as it may."""
        return sum(map(len, self._frames.values())) >= OUTBOX_FRAMES_MAX

    def shed(self, origin: bytes, size: int) -> int | None:
        """Makes room for a frame by dropping the newest frame of an origin with a larger share.

        Returns the bytes freed, or None if there is no such origin.
        """
        by_count = self.is_full
        shares = {
            each: len(frames) if by_count else sum(map(len, frames))
            for each, frames in self._frames.items()
        }
        own = shares.pop(origin, 0) + (1 if by_count else size)
        largest = max(shares, key=shares.__getitem__, default=None)
        if largest is None or shares[largest] <= own or self.is_shut:
            return None
        freed = len(self._frames[largest].pop())
        if not self._frames[largest]:
            del self._frames[largest]
        self.queued_bytes -= freed
        return freed

    def put(self, payload: bytes, origin: bytes = DIRECT) -> bool:
        """Queues a frame with the others of its origin. False if the outbox is full or shut."""
        if self.is_shut or self.is_full:
            return False
        if not self._frames or not ends_reply(payload):
            self._last_origin = origin
        frames = self._frames.setdefault(self._last_origin, [])
        overtaken = overtaken_count(payload, reversed(frames)) if frames else 0
        frames.insert(len(frames) - overtaken, payload)
        self.queued_bytes += len(payload)
        return True

    def _next_origin(self) -> bytes:
        if CONTROL in self._frames and self._control_bytes < CONTROL_TURN_BYTES:
            return CONTROL
        return next((each for each in self._frames if each != CONTROL), CONTROL)

    def take(self) -> bytes:
        """The oldest frame of the origin whose turn it is."""
        origin = self._next_origin()
        frames = self._frames.pop(origin)
        payload = frames.pop(0)
        is_overtaking = origin == CONTROL and self._frames
        self._control_bytes = self._control_bytes + len(payload) if is_overtaking else 0
        if frames:
            self._frames[origin] = frames
        self.queued_bytes -= len(payload)
        return payload

    def take_some(self) -> list[bytes]:
        """The frames for one write: the next one, and those after it that fit `WRITE_BYTES`."""
        payloads = [self.take()]
        room = WRITE_BYTES - len(payloads[0])
        while self._frames and (room := room - len(self._frames[self._next_origin()][0])) >= 0:
            payloads.append(self.take())
        return payloads
