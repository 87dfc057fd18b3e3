"""Lifeguard's local health (section IV.A): a node that misses replies may itself be slow."""

from __future__ import annotations


class LocalHealth:
    """A score from 0 (healthy) to `score_max`. A probe takes `score + 1` intervals."""

    def __init__(self, score_max: int) -> None:
        self._score_max = score_max
        self.score = 0

    def worsen(self, by: int = 1) -> None:
        """Raises the score after a missed nack, a refutation or a local stall."""
        self.score = min(self._score_max, self.score + by)

    def improve(self) -> None:
        """Lowers the score after a successful probe."""
        self.score = max(0, self.score - 1)

    def scaled(self, interval_us: int) -> int:
        return interval_us * (self.score + 1)
