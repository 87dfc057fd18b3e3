"""Puts any model's similarities on the scale that ranking expects.

Unrelated texts have a cosine of 0 in one model and 0.75 in another. So the model embeds fixed
probe texts once, which gives three things:

- The mean vector of questions and of texts. With it subtracted, unrelated texts score about 0.
- A factor for question vectors, with which a typical answer scores `ANSWER_SIMILARITY`.
- The languages in which translations lie as their English originals do, and the offset of each.
"""

from __future__ import annotations

import hashlib
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.search.embedders.errors import ModelUnavailable
from hive.search.embedders.probes import PAIRS, TRANSLATED_COUNT, TRANSLATIONS
from hive.search.embedders.static import COMPONENT_MAX, VECTOR_LENGTH
from hive.search.text.languages import CODES, ENGLISH

Floats = NDArray[np.float32]

DIMENSIONS: Final = 768
"""Of every stored vector, so that an index can be built before the model has answered."""
ANSWER_SIMILARITY: Final = 0.46
"""What MiniLM, for which the thresholds were chosen, gives the probes' answers."""
ANSWER_SIMILARITY_MIN: Final = 0.1
TRANSLATION_SIMILARITY_MIN: Final = 0.45
GAIN_MAX: Final = 1.5

QUESTIONS: Final = tuple(question for question, _ in PAIRS)
TEXTS: Final = (*(answer for _, answer in PAIRS), *"|".join(TRANSLATIONS.values()).split("|"))


class Calibration:
    """What the vectors of `QUESTIONS` and then `TEXTS` say about a model."""

    def __init__(self, probes: Floats) -> None:
        """Raises `ModelUnavailable` if the model cannot tell answers from other texts."""
        self.probes = probes
        questions, answers, rest = np.split(unit(probes), [len(PAIRS), 2 * len(PAIRS)])
        self._question_mean, self._text_mean = questions.mean(axis=0), answers.mean(axis=0)
        if (typical := _agreement(questions, answers)) < ANSWER_SIMILARITY_MIN:
            raise ModelUnavailable(
                "the model does not tell related texts from unrelated ones",
                hint="choose a model for sentence embeddings that knows English, and restart",
            )
        self._gain = min(GAIN_MAX, ANSWER_SIMILARITY / typical)
        originals = answers[:TRANSLATED_COUNT]
        self._offsets = {
            code: (own - originals).mean(axis=0)
            for code, own in zip(TRANSLATIONS, np.split(rest, len(TRANSLATIONS)), strict=True)
            if _agreement(own, originals) >= TRANSLATION_SIMILARITY_MIN
        }
        self.languages = frozenset((ENGLISH, *self._offsets))
        if 2 * len(self._offsets) > len(TRANSLATIONS):  # then it is trusted with the untested ones
            self.languages |= set(CODES) - set(TRANSLATIONS)

    def stored(self, raw: Floats, code: str, *, is_question: bool) -> NDArray[np.int8]:
        """The index's form of the model's vector for a text in this language."""
        mean = self._question_mean if is_question else self._text_mean
        vector = unit(_resized(unit(raw) - mean - self._offsets.get(code, 0)))
        vector *= VECTOR_LENGTH * (self._gain if is_question else 1)
        return np.rint(vector).clip(-COMPONENT_MAX, COMPONENT_MAX).astype(np.int8)


def unit(vectors: Floats) -> Floats:
    """A vector, or each row, at length 1. Zero stays zero."""
    scaled: Floats = vectors / np.maximum(np.linalg.norm(vectors, axis=-1, keepdims=True), 1e-4)
    return scaled


def _agreement(one: Floats, other: Floats) -> float:
    """The mean cosine of corresponding rows, each side taken around its own mean."""
    return float((unit(one - one.mean(axis=0)) * unit(other - other.mean(axis=0))).sum() / len(one))


def _resized(vector: Floats) -> Floats:
    """Repeats a short vector, and folds a long one with fixed random signs (a count sketch)."""
    vector = np.tile(vector, max(1, DIMENSIONS // len(vector)))
    bits = np.frombuffer(hashlib.shake_128(b"signs").digest(len(vector)), np.uint8) & 1
    padded = np.pad(np.where(bits, vector, -vector), (0, -len(vector) % DIMENSIONS))
    folded: Floats = padded.reshape(-1, DIMENSIONS).sum(axis=0)
    return folded
