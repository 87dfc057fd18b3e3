"""Percentiles of one run's times, limited to what their samples support."""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Iterable, Mapping
from itertools import accumulate
from typing import Final

from hive.wire.clock import MILLISECOND_US, SECOND_US

from .runs.statistics import number, rounded

RANKS: Final = (50, 90, 99)
TAIL_COUNT_MIN: Final = 3
"""A percentile needs this many samples above it: 6 in all for p50, 30 for p90 and 300 for p99."""
_UNITS_US: Final = {"ms": MILLISECOND_US, "s": SECOND_US}


class Distribution:
    """At least one time, each with the number of nodes or writes that it stands for."""

    def __init__(self, weighted_us: Iterable[tuple[int, float]]) -> None:
        self._times_us, weights = zip(*sorted(weighted_us), strict=True)
        self._totals = list(accumulate(weights))

    def at(self, share: float) -> int:
        """The nearest-rank quantile."""
        place = bisect_left(self._totals, round(share * self._totals[-1], 9))
        return int(self._times_us[min(place, len(self._totals) - 1)])

    def error_at(self, share: float) -> float:
        """The quantile's standard error, from the binomial distribution of its rank."""
        spread = math.sqrt(share * (1 - share) / len(self._totals))
        return (self.at(share + spread) - self.at(share - spread)) / 2


def percentiles(weighted_us: Iterable[tuple[int, float]], unit: str) -> dict[str, float]:
    """For the unit `ms`: `max_ms`, and for each rank with enough samples `p50_ms` and
    `p50_error_ms`. Empty without samples."""
    samples, unit_us = list(weighted_us), _UNITS_US[unit]
    if not samples:
        return {}
    times = Distribution(samples)
    data: dict[str, float] = {}
    for rank in RANKS:
        if len(samples) * (100 - rank) >= TAIL_COUNT_MIN * 100:
            data[f"p{rank}_{unit}"] = times.at(rank / 100) / unit_us
            data[f"p{rank}_error_{unit}"] = times.error_at(rank / 100) / unit_us
    return data | {f"max_{unit}": times.at(1) / unit_us}


def percentiles_text(data: Mapping[str, float], unit: str) -> str:
    """Words the result of `percentiles`. Each is rounded to the first digit of its error."""
    parts = [
        f"p{rank} {number(rounded(value, data.get(f'p{rank}_error_{unit}', 0)))} {unit}"
        for rank in RANKS
        if (value := data.get(f"p{rank}_{unit}")) is not None
    ]
    if (slowest := data.get(f"max_{unit}")) is not None:
        parts.append(f"slowest {number(slowest)} {unit}")
    return ", ".join(parts)
