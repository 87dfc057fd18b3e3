"""Expresses zCDP as (epsilon, delta). Askers need no OpenDP; a test compares the two."""

from __future__ import annotations

import math
from typing import Final

REPORTED_DELTA: Final = 1e-6
_ORDERS: Final = tuple(1 + 1.03**step for step in range(-100, 300))


def epsilon_of(rho: float) -> float:
    """An upper bound with three decimals. Every Rényi order gives one; this takes the best."""
    if not rho:
        return 0.0
    best = min(
        a * rho + math.log1p(-1 / a) - math.log(REPORTED_DELTA * a) / (a - 1) for a in _ORDERS
    )
    return math.ceil(max(0.0, best) * 1_000) / 1_000
