"""The arithmetic of the classifier's two networks.

Exact answers need the same score on every machine, and in every batch. So activations are integers
(`ONE` stands for 1) and weights are multiples of 1/`WEIGHT_SCALE`. Both are small enough that their
products and sums are exact in single precision, in any order. Divisions and square roots are safe,
because IEEE 754 defines their result.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.search.answers.features import LEXICON_PART, ONE, Floats, Words

WEIGHT_SCALE: Final = 256
MEANING_SCALE: Final = 8


class Layers:
    """Linear layers and a table of word buckets, from integer weights under PyTorch's names."""

    def __init__(self, weights: Mapping[str, NDArray[np.int16]]) -> None:
        def scaled(name: str) -> Floats:
            return (weights[name].T / WEIGHT_SCALE).astype(np.float32, "C")

        self._buckets = weights["buckets.weight"]
        names = [each.removesuffix(".bias") for each in weights if each.endswith(".bias")]
        self._layers = {x: (scaled(f"{x}.weight"), ONE * scaled(f"{x}.bias")) for x in names}

    def _inputs(self, words: Words) -> Floats:
        meanings = words.vectors[:, : LEXICON_PART.stop] * np.float32(ONE // MEANING_SCALE)
        learned = self._buckets.take(words.buckets, axis=0).sum(axis=1) * 2 * ONE // WEIGHT_SCALE
        return np.concatenate([meanings, learned, ONE * words.flags], axis=1, dtype=np.float32)

    def _linear(self, name: str, x: Floats) -> Floats:
        weight, bias = self._layers[name]
        y: Floats = x.reshape(-1, len(weight)).dot(weight)
        y += bias
        return np.rint(y, out=y).reshape(*x.shape[:-1], -1)


def clipped(x: Floats, limits: Floats | int, least: int = 0) -> Floats:
    """Changes `x` in place. It is faster than `numpy.clip` on small arrays."""
    return np.minimum(np.maximum(x, least, out=x), limits, out=x)
