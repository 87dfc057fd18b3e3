"""The classifier's alignment network, which compares a text with the question word by word.

It tells an answer from a look-alike: "the back gate code" from "the gate code", or a wish from a
fact. Each word starts as its features (`features`). A convolution adds its neighbours, attention
aligns the text with the question and the earlier answer, and a second convolution also sees a
summary of all three. The maxima over each text give the score.

Activations are small enough to be exact in single precision (`layers`). The exponential function
is a table.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.search.answers.features import (
    ONE,
    TEXT_COUNT,
    Floats,
    Words,
    best_matches,
    padded,
    similarities,
)
from hive.search.answers.layers import WEIGHT_SCALE, Layers, clipped

WEIGHTS: Final = Path(__file__).with_name("alignment.npz")
ACTIVATION_MAX: Final = 6
KEY_MAX: Final = 8
KEY_SCALE: Final = 4

_STEPS: Final = 16
_DECAY: Final = np.array([128 * 31**n // 33**n for n in range(5 * _STEPS)], dtype=np.float32)
"""128 exp(-n / 16), down to 0."""
_ONE_HOT: Final = np.eye(TEXT_COUNT, dtype=np.float32)
_HIDDEN: Final = 2**20
"""Subtracted from the attention score of padding."""


class Encoded(NamedTuple):
    """A word after the first layer, which does not depend on its sentence."""

    term: int
    vector: bytes
    state: bytes


class Alignment(Layers):
    """The network."""

    def __init__(self, weights: Mapping[str, NDArray[np.int16]]) -> None:
        super().__init__(weights)
        self._affinity = (weights["affinity"] / WEIGHT_SCALE).astype(np.float32)

    def encode(self, words: Words) -> list[Encoded]:
        """Applies the first layer."""
        states = self._linear("word", self._inputs(words))
        return [
            Encoded(term, vector.tobytes(), state.tobytes())
            for term, vector, state in zip(words.terms, words.vectors, states, strict=True)
        ]

    def scores(self, words: list[Encoded], examples: Sequence[Sequence[list[int]]]) -> list[float]:
        """The log odds of each example, whose three texts are positions in `words`, from 1."""
        numbers, starts = padded(examples)
        lengths = [end - start for start, end in pairwise([*starts, numbers.shape[1]])]
        is_word = (numbers > 0).astype(np.float32)[..., None]
        limits = is_word * (ACTIVATION_MAX * ONE)  # padding stays zero in every layer
        padding = Encoded(-1, bytes(len(words[0].vector)), bytes(len(words[0].state)))
        terms, vectors, states = zip(padding, *words, strict=True)
        table = np.frombuffer(b"".join(vectors), np.int8).reshape(len(terms), -1)
        pairs = similarities(np.array(terms)[numbers], table.astype(np.float32)[numbers])
        matches = 2 * best_matches(pairs, starts)
        by_text = _ONE_HOT.repeat(lengths, axis=0)[..., None] * matches[:, :, None]
        x = self._linear("matches", by_text.reshape(*numbers.shape, -1))
        x += np.frombuffer(b"".join(states), np.float32).reshape(len(terms), -1)[numbers]
        x = clipped(x, limits)
        x += clipped(self._linear("first", _windows(x)), limits)
        aligned = self._attend(x, pairs, is_word, starts[-1])
        both = np.concatenate([x, aligned, abs(x - aligned)], axis=2)
        x += clipped(self._linear("aligned", both), limits)
        context = self._linear("context", np.concatenate(_maxima(x, starts), axis=1))
        context = context.reshape(len(x), TEXT_COUNT, -1).repeat(lengths, axis=1)
        x += clipped(self._linear("second", _windows(x)) + context, limits)
        asked, old, new = _maxima(x, starts)
        summary = np.concatenate([asked, old, new, abs(asked - new), abs(old - new)], axis=1)
        hidden = clipped(self._linear("hidden", summary), ACTIVATION_MAX * ONE)
        scores: list[float] = (self._linear("output", hidden)[:, 0] / ONE).tolist()
        return scores

    def _attend(self, x: Floats, pairs: Floats, is_word: Floats, split: int) -> Floats:
        """For each word of the last text, a weighted mean of the others' words; and the reverse."""
        keys = np.minimum(np.maximum(self._linear("keys", x), -KEY_MAX * ONE), KEY_MAX * ONE)
        scores = np.rint(keys[:, split:] @ keys[:, :split].mT * (1 / (KEY_SCALE * ONE)))
        across = pairs[:, :, split:, :split].reshape(len(pairs), -1)
        scores += np.rint(self._affinity.dot(across)).reshape(scores.shape)
        hidden = (1 - is_word.mT) * _HIDDEN
        of_last = _weighted_means(scores.mT - hidden[..., split:], x[:, split:])
        of_others = _weighted_means(scores - hidden[..., :split], x[:, :split])
        return np.concatenate([of_last, of_others], axis=1)


def _weighted_means(scores: Floats, x: Floats) -> Floats:
    """The means of the rows of `x`, weighted by the softmax of each row of scores."""
    steps = (scores.max(axis=2, keepdims=True) - scores) * (_STEPS / ONE) + 0.5
    shares = _DECAY.take(steps.astype(np.int64), mode="clip")
    means: Floats = shares @ x
    means /= shares.sum(axis=2, keepdims=True)
    return np.rint(means, out=means)


def _windows(x: Floats) -> Floats:
    """Each word between its neighbours. Padding separates the texts."""
    rows = x.reshape(-1, x.shape[2])
    rows = np.concatenate([rows[-1:], rows, rows[-1:]])
    return np.concatenate([rows[:-2], rows[1:-1], rows[2:]], axis=1).reshape(*x.shape[:2], -1)


def _maxima(x: Floats, starts: list[int]) -> list[Floats]:
    return [x[:, start:end].max(axis=1) for start, end in pairwise([*starts, None])]
