"""Helpers that several test files of this package use."""

from __future__ import annotations

import numpy as np

from hive.memory.deltas.delta import Delta
from hive.protocol.reconciliation.short_ids import Numbers
from tests.support.protocol.reconciliation_world import chain_of, memory, pen_of


def items(count: int, seed: int = 1) -> Numbers:
    return np.random.default_rng(seed).integers(0, 2**64, count, dtype=np.uint64)


def chain(number: int = 1, length: int = 20) -> list[Delta]:
    return chain_of(pen_of(number), [memory(f"{number}/{place}") for place in range(length)])
