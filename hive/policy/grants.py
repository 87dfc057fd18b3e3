"""A policy's grant of differentially private aggregates to one organisation."""

from __future__ import annotations

from typing import Final, NamedTuple

from hive.lazy_dataclass import dataclass

RHO_UNITS: Final = 10**6
DELTA_UNITS: Final = 10**15
RHO_MIN: Final = 0.0001
RHO_MAX: Final = 1_000
DELTA_MIN: Final = 1e-12
DELTA_MAX: Final = 0.001
LABEL_COUNT_MAX: Final = 1_000

MEMORY: Final = "memory"
AUTHOR: Final = "author"
SOURCE: Final = "source"
TAG_UNIT: Final = "tag:"


class Loss(NamedTuple):
    """Privacy loss in approximate zCDP, in `RHO_UNITS` and `DELTA_UNITS`. Losses add up exactly."""

    rho: int = 0
    delta: int = 0

    def plus(self, other: Loss) -> Loss:
        return Loss(self.rho + other.rho, self.delta + other.delta)

    def minus(self, other: Loss) -> Loss:
        """The difference, but at least zero."""
        return Loss(max(0, self.rho - other.rho), max(0, self.delta - other.delta))

    def covers(self, other: Loss) -> bool:
        return self.rho >= other.rho and self.delta >= other.delta


@dataclass(frozen=True, slots=True)
class Grant:
    """One `[[aggregates]]` table."""

    org: str
    rho: float
    unit: str
    """What the noise hides: `memory`, `author`, `source` or `tag:PREFIX`."""
    max_count: int = 1
    """How much one unit can add to one figure."""
    max_labels: int = 1
    """To how many figures of a histogram one unit can add."""
    tags: tuple[str, ...] = ()
    relations: tuple[str, ...] = ()
    delta: float = 0
    """The budget for thresholds. Without it, no label is ever taken from the data."""

    @property
    def budget(self) -> Loss:
        return Loss(round(self.rho * RHO_UNITS), round(self.delta * DELTA_UNITS))
