"""Adds OpenDP's discrete Gaussian noise to bounded counts. This module needs the extra `privacy`.

A scale or threshold is used only if OpenDP's own privacy map stays within the charged cost.
OpenDP draws from a cryptographic generator that cannot be seeded.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from fractions import Fraction
from functools import lru_cache
from statistics import NormalDist
from typing import Any, Final

import opendp.prelude as dp

from hive.policy.grants import DELTA_UNITS, LABEL_COUNT_MAX, RHO_UNITS, Loss
from hive.privacy.bounding import Bounds
from hive.protocol.aggregates.messages import Figures

ALPHA: Final = 0.05
_ROUNDING: Final = 1 + 1e-9
_THRESHOLD_STEPS: Final = 200

dp.enable_features("contrib")


def add_noise(counts: Mapping[str, int], bounds: Bounds, cost: Loss) -> Figures:
    """One draw. With `cost.delta` the labels are private, and only frequent ones are released."""
    scale, labels = scale_for(bounds, cost.rho), list(counts)
    if not cost.delta:
        noisy = _gaussian(scale)(list(counts.values()))
        return Figures(tuple(zip(labels, map(int, noisy), strict=True)), _margin(scale))
    measurement, threshold = _thresholded(scale, bounds, cost)
    # Positions stand in for labels, which may hold a NUL that would not survive the C interface.
    noisy = measurement({str(at): count for at, count in enumerate(counts.values())})
    # OpenDP's delta is a continuous tail, which bounds the discrete one from the next integer on.
    kept = [(labels[int(at)], int(count)) for at, count in noisy.items() if count > threshold]
    kept.sort(key=lambda each: (-each[1], each[0]))
    return Figures(tuple(kept[:LABEL_COUNT_MAX]), _margin(scale), threshold + 1)


def _sensitivity(bounds: Bounds) -> float:
    """The L2 distance by which one unit can move the counts, rounded up."""
    return math.sqrt(bounds.labels) * bounds.per_label * _ROUNDING


@lru_cache(maxsize=256)
def scale_for(bounds: Bounds, rho: int) -> float:
    """The standard deviation for a cost in `RHO_UNITS`."""
    scale = _sensitivity(bounds) / math.sqrt(2 * rho / RHO_UNITS) * _ROUNDING
    if _gaussian(scale).map(_sensitivity(bounds)) > Fraction(rho, RHO_UNITS):
        raise ArithmeticError("OpenDP reports a higher loss than the query is charged")
    return scale


@lru_cache(maxsize=256)
def _gaussian(scale: float) -> Any:
    domain = dp.vector_domain(dp.atom_domain(T="i64"))
    return dp.m.make_gaussian(domain, dp.l2_distance(T="f64"), scale)


@lru_cache(maxsize=256)
def _thresholded(scale: float, bounds: Bounds, cost: Loss) -> tuple[Any, int]:
    domain = dp.map_domain(dp.atom_domain(T=str), dp.atom_domain(T="i64"))
    metric = dp.l02inf_distance(dp.absolute_distance(T="f64"))
    distance = bounds.labels, _sensitivity(bounds), float(bounds.per_label)
    deviations = -NormalDist().inv_cdf(cost.delta / DELTA_UNITS / bounds.labels)
    threshold = bounds.per_label + math.ceil(deviations * scale)
    for _ in range(_THRESHOLD_STEPS):
        measurement = dp.m.make_gaussian_threshold(domain, metric, scale, threshold)
        rho, delta = measurement.map(distance)
        if rho <= Fraction(cost.rho, RHO_UNITS) and delta <= Fraction(cost.delta, DELTA_UNITS):
            return measurement, threshold
        threshold += math.ceil(scale / 50)
    raise ArithmeticError("OpenDP finds no threshold for so small a delta")


@lru_cache(maxsize=256)
def _margin(scale: float) -> int:
    """OpenDP's accuracy is the smallest error that is reached with probability `ALPHA` or less."""
    return int(dp.discrete_gaussian_scale_to_accuracy(scale, ALPHA)) - 1
