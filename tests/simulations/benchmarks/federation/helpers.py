"""Helpers that several test files of this package use."""

from __future__ import annotations

from hive.wire.randomness import Stream
from simulations.benchmarks.fixtures.mutation import Mutator


def damage(seed: bytes = b"s") -> Mutator:
    return Mutator(Stream(seed, "test", b""))
