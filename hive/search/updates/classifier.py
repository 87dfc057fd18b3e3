"""A small neural network that decides whether a later text replaces an answer to a question.

Each word starts as its features (`features`). A convolution adds its neighbours, attention aligns
the later text with the other two, and a second convolution also sees a summary of all three. The
maxima over each text give the score. `simulations/training` makes the weights.

Exact answers need the same score on every machine. So weights and activations are multiples of
1/`SCALE`, whose products and sums are exact in double precision in any order, and the exponential
function is a table. The network does not use a node's configured embedder.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from functools import cache, lru_cache
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.search.embedders.static import DIMENSIONS
from hive.search.updates.features import TEXT_COUNT, Word, compare, read_word, split

WEIGHTS: Final = Path(__file__).with_name("weights.npz")
SCALE: Final = 1_024
MEANING_SCALE: Final = 64
KEY_SCALE: Final = 8
WORDS_CACHED_MAX: Final = 4_096

_STEPS: Final = 16
_DECAY: Final = np.array([4_096 * 31**n // 33**n for n in range(9 * _STEPS)], dtype=np.float64)
"""4,096 exp(-n / 16), down to 0."""
_ONE_HOT: Final = np.eye(TEXT_COUNT)

Floats = NDArray[np.float64]


class Encoded(NamedTuple):
    """A word after the first layer, which does not depend on its sentence."""

    term: int
    vector: bytes
    state: bytes


Text = list[Encoded]


def encode(text: str, language: str) -> Text:
    """The start of a text, ready for `update_score`. Accepts any string."""
    return [_encode_word(word, language) for word in split(text)]


def update_score(question: Text, earlier: Text, later: Text) -> float:
    """The log odds that the later text answers the question in place of the earlier one."""
    has_words = question and earlier and later
    return network().score(question, earlier, later) if has_words else -math.inf


class Network:
    """The layers, from integer weights under PyTorch's names."""

    def __init__(self, weights: Mapping[str, NDArray[np.int16]]) -> None:
        self._buckets, self._affinity = weights["buckets.weight"], weights["affinity"] / SCALE
        names = [each.removesuffix(".bias") for each in weights if each.endswith(".bias")]
        self._layers = {
            name: (weights[f"{name}.weight"].T.astype(float, "C"), weights[f"{name}.bias"] * 1.0)
            for name in names
        }

    def encode(self, word: Word) -> Encoded:
        """Applies the first layer."""
        learned = 2 * self._buckets[word.buckets].sum(axis=0) / SCALE
        features = np.concatenate([word.vector[:DIMENSIONS] / MEANING_SCALE, learned, word.flags])
        state = self._linear("word", features).astype(np.float32)
        return Encoded(word.term, word.vector.tobytes(), state.tobytes())

    def score(self, question: Text, earlier: Text, later: Text) -> float:
        """The log odds of an update. No text may be empty."""
        lengths = [len(question), len(earlier), len(later)]
        starts, count = [0, lengths[0], lengths[0] + lengths[1]], sum(lengths)
        terms, vectors, states = zip(*question, *earlier, *later, strict=True)
        table = np.frombuffer(b"".join(vectors), np.int8).reshape(count, -1)
        pairs, matches = compare(np.array(terms), table, lengths)
        by_text = _ONE_HOT.repeat(lengths, axis=0)[:, :, None] * (2 * matches[:, None])
        x = self._linear("matches", by_text.reshape(count, -1))
        x = _relu(x + np.frombuffer(b"".join(states), np.float32).reshape(count, -1))
        x += _relu(self._linear("first", _windows(x, starts)))
        aligned = self._attend(x, pairs, starts[-1])
        x += _relu(self._linear("aligned", np.concatenate([x, aligned, abs(x - aligned)], axis=1)))
        context = self._linear("context", _maxima(x, starts).ravel())
        context = context.reshape(TEXT_COUNT, -1).repeat(lengths, axis=0)
        x += _relu(self._linear("second", _windows(x, starts)) + context)
        texts = _maxima(x, starts)
        summary = np.concatenate([texts, abs(texts[:2] - texts[2])]).ravel()
        return float(self._linear("output", _relu(self._linear("hidden", summary)))[0])

    def _linear(self, name: str, x: Floats) -> Floats:
        weight, bias = self._layers[name]
        y: Floats = x.dot(weight)
        y += bias
        np.rint(y, out=y)
        y *= 1 / SCALE
        return y

    def _attend(self, x: Floats, pairs: NDArray[np.float32], later_start: int) -> Floats:
        """For each later word, a weighted mean of the other texts' words; and the reverse."""
        keys = self._linear("keys", x)
        scores = keys.dot(keys.T) / KEY_SCALE
        scores += self._affinity.dot(pairs.reshape(len(pairs), -1)).reshape(scores.shape)
        scores[:later_start, :later_start] = scores[later_start:, later_start:] = -(2**30)
        steps = np.rint((scores.max(axis=1, keepdims=True) - scores) * _STEPS)
        shares = _DECAY.take(steps.astype(np.int64), mode="clip")
        mean: Floats = np.rint(shares.dot(x) * (SCALE / shares.sum(axis=1, keepdims=True))) / SCALE
        return mean


@cache
def network() -> Network:
    """The shipped network, loaded on first use."""
    with np.load(WEIGHTS) as weights:
        return Network(weights)


@lru_cache(maxsize=WORDS_CACHED_MAX)
def _encode_word(word: str, language: str) -> Encoded:
    return network().encode(read_word(word, language))


def _windows(x: Floats, starts: list[int]) -> Floats:
    """Each word between its neighbours in the same text."""
    found = np.zeros((len(x), 3, x.shape[1]))
    found[1:, 0], found[:, 1], found[:-1, 2] = x[:-1], x, x[1:]
    for at in starts[1:]:
        found[at, 0] = found[at - 1, 2] = 0
    return found.reshape(len(x), -1)


def _maxima(x: Floats, starts: list[int]) -> Floats:
    return np.maximum.reduceat(x, starts)


def _relu(x: Floats) -> Floats:
    return np.maximum(x, 0, out=x)
