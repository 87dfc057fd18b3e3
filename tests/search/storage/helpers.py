"""Helpers that several test files of this package use."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from hive.search.storage.hnsw import VectorsConfig
from hive.search.storage.vectors import VectorIndex

DIMENSIONS = 32
TERMS = np.array([7, 8], dtype=np.uint32)
GRAPHED = VectorsConfig(exact_items_max=50)
SCANNED = VectorsConfig(exact_items_max=10**6)


def vectors(count: int, seed: int = 1) -> NDArray[np.int8]:
    return np.random.default_rng(seed).integers(-127, 128, (count, DIMENSIONS)).astype(np.int8)


def delta_id(row: int) -> bytes:
    return row.to_bytes(32, "little")


def grow(index: VectorIndex) -> None:
    while index.grow_graphs(100):
        pass


def index_of(config: VectorsConfig, namespaces: list[str], count: int) -> VectorIndex:
    index = VectorIndex(DIMENSIONS, config)
    for row, vector in enumerate(vectors(count), 1):
        index.append(namespaces[row % len(namespaces)], row, delta_id(row), vector, TERMS)
    grow(index)
    return index


def rows(index: VectorIndex, vector: NDArray[np.int8], names: list[str], count: int) -> list[int]:
    return [near.row_id for near in index.nearest(vector, names, count)]
