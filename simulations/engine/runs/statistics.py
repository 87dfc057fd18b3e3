"""Streaming quantiles and confidence intervals.

Intervals are taken over independent seeds, because values within a run are correlated.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final

Curve = list[list[float]]

RELATIVE_ERROR: Final = 0.01
_GROWTH: Final = math.log((1 + RELATIVE_ERROR) / (1 - RELATIVE_ERROR))
BUCKETS_MAX: Final = 2_048
"""The most buckets in a sketch. At 1% error they cover the values from 1 to 10^17."""

SHARES: Final = (0.01, *(n / 20 for n in range(1, 20)), 0.99, 0.999, 1.0)
"""The quantiles at which a distribution is reported."""

T_95: Final = (
    *(12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228),
    *(2.201, 2.179, 2.160, 2.145, 2.131, 2.120, 2.110, 2.101, 2.093, 2.086),
    *(2.080, 2.074, 2.069, 2.064, 2.060, 2.056, 2.052, 2.048, 2.045, 2.042),
)
"""Two-sided 95 % points of Student's t, for 1 to 30 degrees of freedom."""
_NORMAL_95: Final = 1.959964


class Quantiles:
    """A histogram with logarithmic buckets, which estimates every quantile to within 1%."""

    __slots__ = ("_buckets", "_highest", "count")

    def __init__(self, values: Iterable[float] = ()) -> None:
        self._buckets: dict[int, int] = {}
        self._highest = 0.0
        self.count = 0
        for value in values:
            self.add(value)

    def add(self, value: float) -> None:
        """Adds a value. Values below 1 count as 0."""
        bucket = 0 if value < 1 else 1 + math.ceil(math.log(value) / _GROWTH)
        bucket = min(bucket, BUCKETS_MAX)
        self._buckets[bucket] = self._buckets.get(bucket, 0) + 1
        self._highest = max(self._highest, value)
        self.count += 1

    def at(self, share: float) -> float:
        """The quantile at `share`, from 0 to 1. An empty sketch gives 0."""
        wanted, seen = max(1, math.ceil(share * self.count)), 0
        if wanted >= self.count:
            return self._highest
        for bucket, count in sorted(self._buckets.items()):
            seen += count
            if seen >= wanted:
                middle = math.exp((bucket - 1.5) * _GROWTH) if bucket else 0.0
                return min(middle, self._highest)
        return self._highest

    def curve(self, per: float = 1.0) -> Curve:
        """The cumulative distribution as [value / per, share] points, one for each of `SHARES`."""
        return [[_short(self.at(share) / per), share] for share in SHARES] if self.count else []


def _short(value: float) -> float:
    return float(f"{value:.5g}")


def percentile(values: Sequence[int], hundredths: int) -> int:
    """The nearest-rank percentile of the values, or 0 if there are none."""
    place = max(1, -(-len(values) * hundredths // 100))
    return sorted(values)[place - 1] if values else 0


@dataclass(frozen=True, slots=True)
class Interval:
    """A mean over independent seeds and its 95 % confidence interval."""

    mean: float
    low: float
    high: float
    count: int

    @property
    def is_known(self) -> bool:
        """Whether the interval is meaningful, which takes at least two seeds."""
        return self.count > 1

    def overlaps(self, other: Interval) -> bool:
        """Whether the two intervals overlap."""
        return self.low <= other.high and other.low <= self.high

    def within(self, least: float, most: float = math.inf) -> Interval:
        """The interval clipped to the figure's possible range."""
        return replace(self, low=max(least, self.low), high=min(most, self.high))

    def text(self) -> str:
        """The mean as text, with its interval if there are several seeds."""
        if not self.is_known:
            return f"{number(self.mean)} (1 seed)"
        return f"{number(self.mean)} [{number(self.low)}, {number(self.high)}]"


def t_95(freedom: int) -> float:
    """The two-sided 95 % point of Student's t: the table, then its Cornish-Fisher expansion."""
    if freedom <= len(T_95):
        return T_95[freedom - 1]
    z = _NORMAL_95
    return z + (z**3 + z) / (4 * freedom) + (5 * z**5 + 16 * z**3 + 3 * z) / (96 * freedom**2)


def interval(values: Sequence[float]) -> Interval:
    """The mean and its 95% confidence interval. A single value gives an interval of width 0."""
    count = len(values)
    mean = math.fsum(values) / count
    if count < 2:
        return Interval(mean, mean, mean, count)
    variance = math.fsum((value - mean) ** 2 for value in values) / (count - 1)
    half = t_95(count - 1) * math.sqrt(variance / count)
    return Interval(mean, mean - half, mean + half, count)


def intervals_of_curves(
    curves: Sequence[Curve], *, is_by_share: bool
) -> list[tuple[float, Interval]]:
    """A confidence interval for each point that the curves of all seeds have.

    With `is_by_share`, points are (value, quantile) and are matched by quantile. Otherwise they are
    (x, value) and are matched by x.
    """
    here = 1 if is_by_share else 0
    found: dict[float, list[float]] = {}
    for curve in curves:
        for point in curve:
            found.setdefault(point[here], []).append(point[1 - here])
    whole = [(at, values) for at, values in sorted(found.items()) if len(values) == len(curves)]
    return [(at, interval(values)) for at, values in whole]


def number(value: float) -> str:
    """Formats a figure for display, with at least three significant digits."""
    if value == 0:
        return "0"
    if not 0.001 <= abs(value) < 1e7:
        return f"{value:.2e}"
    if abs(value) >= 100:
        return f"{value:,.0f}"
    return f"{value:.3g}"


def rounded(value: float, error: float) -> float:
    """Rounds to the first digit of the error, keeping one to three significant digits."""
    if value <= 0:
        return value
    first = math.floor(math.log10(value))
    last = math.floor(math.log10(error)) if error > 0 else first - 2
    return round(value, -min(first, max(first - 2, last)))
