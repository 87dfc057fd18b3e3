"""Estimates when a write would reach the nodes that a run leaves out.

A write first reaches a cell, and then spreads within it. A partial cell shows the first step, which
depends on its region. A whole cell of its kind shows the second.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple


class PartialCell(NamedTuple):
    """All nodes are given by their numbers."""

    running: Sequence[int]
    model: Sequence[int]
    """The nodes of the whole cell that stands for it."""
    members: Sequence[int]
    """Those of `model` that stand for its absent nodes."""
    absent_count: float

    def absent_times(self, times_us: Mapping[int, int]) -> Iterator[tuple[int, float]]:
        """Delivery times with their weights, from those of the nodes that ran and were timed."""
        own, model = (
            [times_us[node] for node in cell if node in times_us]
            for cell in (self.running, self.model)
        )
        if not own or not model:
            return
        later_us, weight = min(own) - min(model), self.absent_count / len(self.members)
        yield from ((times_us[x] + later_us, weight) for x in self.members if x in times_us)
