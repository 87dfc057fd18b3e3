"""`PushBatcher`, which an early release offered. Nodes use `dissemination.pacing` instead."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from itertools import groupby
from typing import Final

from hive.protocol.messages import DELTA_COUNT_MAX, Push
from hive.wire.clock import MILLISECOND_US
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted

WINDOW_US: Final = 100 * MILLISECOND_US
BURST_COUNT: Final = 3
"""A burst starts with more pushes than this to one peer in a window, and ends after a window with
fewer."""
HELD_BYTES_MAX: Final = 4_096
"""A push larger than this is sent at once, in its own frame."""


class PushBatcher:
    """Passes frames on to `send`. The owner calls `flush` when `deadline` has passed."""

    def __init__(self, send: Callable[[PeerId, bytes], None]) -> None:
        self._send = send
        self._held: dict[PeerId, list[Push]] = {}
        self._counts: Counter[PeerId] = Counter()
        self._window_ends_us = 0
        self._is_burst = False

    @property
    def deadline(self) -> int | None:
        return self._window_ends_us if self._held else None

    def send(self, receiver: PeerId, payload: bytes, now_us: int) -> None:
        push = _local_push(payload)
        if push is None or not self._count(receiver, now_us):
            self.flush()
            self._send(receiver, payload)
            return
        if len(self._held.get(receiver, ())) == DELTA_COUNT_MAX:
            self.flush()
        self._held.setdefault(receiver, []).append(push)

    def flush(self) -> None:
        held = self._held
        self._held = {}
        for receiver, pushes in held.items():
            for _, group in groupby(pushes, lambda push: (push.is_aside, push.gateway)):
                alike = list(group)
                merged = replace(alike[0], envelopes=tuple(push.envelopes[0] for push in alike))
                self._send(receiver, merged.to_body())

    def _count(self, receiver: PeerId, now_us: int) -> bool:
        """Counts a push, and returns whether it is part of a burst."""
        if now_us >= self._window_ends_us:
            self.flush()
            was_busy = max(self._counts.values(), default=0) >= BURST_COUNT
            self._is_burst = was_busy and now_us < self._window_ends_us + WINDOW_US
            self._window_ends_us = now_us + WINDOW_US
            self._counts.clear()
        self._counts[receiver] += 1
        self._is_burst |= self._counts[receiver] > BURST_COUNT
        return self._is_burst


def _local_push(payload: bytes) -> Push | None:
    """The decoded frame, if it pushes one small envelope that this node wrote."""
    if len(payload) > HELD_BYTES_MAX or label_of_untrusted(payload) != Push.LABEL:
        return None
    push = Push.from_body_untrusted(payload)
    return push if push.hops == 1 and len(push.envelopes) == 1 else None
