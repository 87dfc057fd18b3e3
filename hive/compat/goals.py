"""Benchmark goals of earlier releases that no benchmark checks any more."""

from __future__ import annotations

from typing import Final

OVERHEAD_GOAL_MS: Final = 10
SEALED_GOAL: Final = 0.3
SINGLE: Final = 0.75
REFUSAL: Final = 1 / 10e-6 / 17_500
