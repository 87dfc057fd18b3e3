"""The replay window: the counters already received from one sender since it started."""

from __future__ import annotations

from typing import Final

WINDOW_COUNT: Final = 1_024
_MASK: Final = (1 << WINDOW_COUNT) - 1


class ReplayWindow:
    """The highest counter seen, and a bitmap of those missing among the last `WINDOW_COUNT`.

    Without packet loss the bitmap is zero and needs no shifting. A new window rejects every counter
    up to `floor`, the counter of the handshake message, so discarding a window allows no replay.
    """

    __slots__ = ("_gaps", "_highest")

    def __init__(self, floor: int) -> None:
        self._highest = floor
        self._gaps = 0

    def is_new(self, counter: int) -> bool:
        """Whether the counter was not seen and is not too old to tell."""
        behind = self._highest - counter
        if behind < 0:
            return True
        return behind < WINDOW_COUNT and self._gaps >> behind & 1 == 1

    def mark(self, counter: int) -> None:
        """Remembers a counter whose datagram proved authentic."""
        ahead = counter - self._highest
        if ahead <= 0:
            self._gaps &= ~(1 << -ahead)
            return
        if self._gaps or ahead > 1:
            shift = min(ahead, WINDOW_COUNT)
            self._gaps = (self._gaps << shift | (1 << shift) - 2) & _MASK
        self._highest = counter
