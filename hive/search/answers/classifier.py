"""A small neural network that decides whether a text answers a question.

It may also get an earlier answer. Then it decides whether the text replaces that answer.

Each word starts as its features (`features`). A convolution adds its neighbours, attention aligns
the text with the question and the earlier answer, and a second convolution also sees a summary of
all three. The maxima over each text give the score. `simulations/training` makes the weights.

Exact answers need the same score on every machine, and in every batch. So activations are integers
(`ONE` stands for 1) and weights are multiples of 1/`WEIGHT_SCALE`. Both are small enough that their
products and sums are exact in single precision, in any order. The exponential function is a table.
The network does not use a node's configured embedder.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache, lru_cache
from itertools import chain, pairwise
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.search.answers.features import (
    LEXICON_PART,
    ONE,
    TEXT_COUNT,
    Floats,
    Word,
    best_matches,
    padded,
    read_word,
    similarities,
)

WEIGHTS: Final = Path(__file__).with_name("weights.npz")
WEIGHT_SCALE: Final = 256
MEANING_SCALE: Final = 8
ACTIVATION_MAX: Final = 6
KEY_MAX: Final = 8
KEY_SCALE: Final = 4
WORDS_CACHED_MAX: Final = 4_096
BATCH_SIZE: Final = 16

_STEPS: Final = 16
_DECAY: Final = np.array([128 * 31**n // 33**n for n in range(5 * _STEPS)], dtype=np.float32)
"""128 exp(-n / 16), down to 0."""
_ONE_HOT: Final = np.eye(TEXT_COUNT, dtype=np.float32)
_HIDDEN: Final = 2**20
"""Subtracted from the attention score of padding."""

Text = Sequence[str]
"""The result of `features.split`."""


class Encoded(NamedTuple):
    """A word after the first layer, which does not depend on its sentence."""

    term: int
    vector: bytes
    state: bytes


def answer_scores(question: Text, pairs: Sequence[tuple[Text, Text]], language: str) -> list[float]:
    """For each earlier answer (or none) and text: the log odds that the text is the answer now."""
    scores = []
    for start in range(0, len(pairs), BATCH_SIZE):
        batch = pairs[start : start + BATCH_SIZE]
        words = dict.fromkeys(chain(question, *chain(*batch)))
        number = dict(zip(words, range(1, len(words) + 1), strict=True)).__getitem__
        examples = [[list(map(number, text)) for text in (question, *pair)] for pair in batch]
        scores += network().scores([_encode_word(x, language) for x in words], examples)
    return scores


class Network:
    """The layers, from integer weights under PyTorch's names."""

    def __init__(self, weights: Mapping[str, NDArray[np.int16]]) -> None:
        def scaled(name: str) -> Floats:
            return (weights[name].T / WEIGHT_SCALE).astype(np.float32, "C")

        self._buckets, self._affinity = weights["buckets.weight"], scaled("affinity")
        names = [each.removesuffix(".bias") for each in weights if each.endswith(".bias")]
        self._layers = {x: (scaled(f"{x}.weight"), ONE * scaled(f"{x}.bias")) for x in names}

    def encode(self, word: Word) -> Encoded:
        """Applies the first layer."""
        meanings = word.vector[: LEXICON_PART.stop] * float(ONE // MEANING_SCALE)
        learned = self._buckets[word.buckets].sum(axis=0) * 2 * ONE // WEIGHT_SCALE
        features = np.concatenate([meanings, learned, ONE * np.array(word.flags)], dtype=np.float32)
        return Encoded(word.term, word.vector.tobytes(), self._linear("word", features).tobytes())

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
        x = _clipped(x, limits)
        x += _clipped(self._linear("first", _windows(x)), limits)
        aligned = self._attend(x, pairs, is_word, starts[-1])
        both = np.concatenate([x, aligned, abs(x - aligned)], axis=2)
        x += _clipped(self._linear("aligned", both), limits)
        context = self._linear("context", np.concatenate(_maxima(x, starts), axis=1))
        context = context.reshape(len(x), TEXT_COUNT, -1).repeat(lengths, axis=1)
        x += _clipped(self._linear("second", _windows(x)) + context, limits)
        asked, old, new = _maxima(x, starts)
        summary = np.concatenate([asked, old, new, abs(asked - new), abs(old - new)], axis=1)
        hidden = _clipped(self._linear("hidden", summary), ACTIVATION_MAX * ONE)
        scores: list[float] = (self._linear("output", hidden)[:, 0] / ONE).tolist()
        return scores

    def _linear(self, name: str, x: Floats) -> Floats:
        weight, bias = self._layers[name]
        y: Floats = x.reshape(-1, len(weight)).dot(weight)
        y += bias
        return np.rint(y, out=y).reshape(*x.shape[:-1], -1)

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


@cache
def network() -> Network:
    """The shipped network, loaded on first use."""
    with np.load(WEIGHTS) as weights:
        return Network(weights)


@lru_cache(maxsize=WORDS_CACHED_MAX)
def _encode_word(word: str, language: str) -> Encoded:
    return network().encode(read_word(word, language))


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


def _clipped(x: Floats, limits: Floats | int) -> Floats:
    return np.minimum(np.maximum(x, 0, out=x), limits, out=x)
