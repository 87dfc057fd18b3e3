"""One direction of a node's link, which has a speed and a bounded FIFO queue.

A datagram joins the queue, and is dropped if the queue is full. Streams lose nothing: their
segments wait outside the queue, and enter it in turn while it is less than half full. That stands
for TCP's congestion control, which shares a link between streams and keeps its queue partly filled.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable
from typing import Final

QUEUE_US: Final = 200_000
"""The queue is full when the link needs this long to send what is in it."""
STREAM_QUEUE_US: Final = QUEUE_US // 2

Schedule = Callable[[int, Callable[[], None]], None]
"""Calls a function at a virtual time."""
OnQueued = Callable[[int], None]
"""Called when a segment enters the queue, with the time at which it will have left the link."""


class LinkQueue:
    """The queue of an infinitely fast link is always empty."""

    def __init__(self, mbit_s: float, schedule: Schedule) -> None:
        self.dropped_count = 0
        self._us_per_byte = 8 / mbit_s
        self._schedule = schedule
        self._free_us = 0.0
        self._work_us = 0.0
        self._waiting: dict[Hashable, deque[tuple[int, OnQueued]]] = {}
        """By stream, in the order of their turns."""
        self._is_serving = False
        """Whether `_serve` is running or scheduled."""

    def busy_us(self, now_us: int) -> float:
        """For how long the link has been sending, in total."""
        return self._work_us - max(0.0, self._free_us - now_us)

    def add_datagram(self, bytes_count: int, now_us: int) -> int | None:
        """The time at which the datagram will have left the link, or None if it is dropped."""
        if self._free_us - now_us >= QUEUE_US:
            self.dropped_count += 1
            return None
        return self._add(bytes_count, now_us)

    def add_segment(
        self, stream: Hashable, bytes_count: int, now_us: int, on_queued: OnQueued
    ) -> None:
        """The segments of one stream keep their order."""
        self._waiting.setdefault(stream, deque()).append((bytes_count, on_queued))
        if not self._is_serving:
            self._serve(now_us)

    def _serve(self, now_us: int) -> None:
        self._is_serving = True
        while self._waiting and self._free_us - now_us <= STREAM_QUEUE_US:
            stream = next(iter(self._waiting))
            segments = self._waiting.pop(stream)
            bytes_count, on_queued = segments.popleft()
            if segments:
                self._waiting[stream] = segments
            on_queued(self._add(bytes_count, now_us))
        self._is_serving = bool(self._waiting)
        if self._waiting:
            at_us = int(self._free_us) + 1 - STREAM_QUEUE_US
            self._schedule(at_us, lambda: self._serve(at_us))

    def _add(self, bytes_count: int, now_us: int) -> int:
        sending_us = bytes_count * self._us_per_byte
        self._work_us += sending_us
        self._free_us = max(self._free_us, now_us) + sending_us
        return round(self._free_us)
