"""The classifier's topic network, which tells whether a text is about the fact that is asked for.

It knows that "is a nurse" goes with "job" and not with "live". The question, with its earlier
answer if there is one, becomes one vector, and the text becomes another. Their cosine is the score.
Training compares each question with hundreds of texts at once, which teaches far more vocabulary
than single pairs do.

Content words that both sides have are hidden, because they usually name the subject, which all
candidates share. The alignment network judges those words. An open question, such as "What do we
know about Ida?", asks for no particular fact. The network recognises it, and gives no score.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import accumulate, chain
from pathlib import Path
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.search.answers.features import ONE, TEXT_COUNT, Floats, Words
from hive.search.answers.layers import WEIGHT_SCALE, Layers, clipped

WEIGHTS: Final = Path(__file__).with_name("topics.npz")
WORD_WIDTH: Final = 128
PHRASE_WIDTH: Final = 64
ACTIVATION_MAX: Final = 8
END: Final = 0
HIDDEN: Final = -1
"""In place of a word's position."""

Texts = Sequence[list[int]]
"""The question, the earlier answer and the text, as the positions of their words."""


class Topics(Layers):
    """The network."""

    def __init__(self, weights: Mapping[str, NDArray[np.int16]]) -> None:
        super().__init__(weights)
        self._hidden = (weights["hidden"] // (WEIGHT_SCALE // ONE)).astype(np.int16).tobytes()

    def encode(self, words: Words) -> list[bytes]:
        """Each word's own state, then its part as the first, middle and last word of a phrase."""
        states = self._block("word", self._inputs(words)).astype(np.int16)
        return [state.tobytes() for state in states]

    def scores(self, words: Sequence[bytes], examples: Sequence[Texts]) -> list[float | None]:
        """The cosine of each example, or None for an open question.

        Its texts are positions in `words`, from 1, or `HIDDEN`.
        """
        texts = [[*text, END] for text in chain(*examples)]
        numbers, lengths = np.array(list(chain(*texts))), list(map(len, texts))
        rows = b"".join([bytes(len(self._hidden)), *words, self._hidden])
        x = np.frombuffer(rows, np.int16).reshape(len(words) + 2, -1)[numbers].astype(np.float32)
        first, middle, last = (
            x[:, at : at + PHRASE_WIDTH] for at in range(WORD_WIDTH, x.shape[1], PHRASE_WIDTH)
        )
        middle[1:] += first[:-1]
        middle[:-1] += last[1:]
        clipped(middle, (numbers != END)[:, None] * np.float32(ACTIVATION_MAX * ONE))
        states = np.concatenate([x[:, :WORD_WIDTH], middle], axis=1)
        sums = np.add.reduceat(states, [0, *accumulate(lengths[:-1])])
        sums /= np.sqrt(np.array(lengths, np.float32))[:, None]
        pooled = _bounded(np.rint(sums)).reshape(len(examples), TEXT_COUNT, -1)
        asked = self._block("asked", pooled[:, :-1].reshape(len(examples), -1)).astype(float)
        stated = self._block("stated", pooled[:, -1]).astype(float)
        squares = np.vecdot(asked, asked) * np.vecdot(stated, stated)
        cosines = (np.vecdot(asked, stated) / np.sqrt(squares + 1)).tolist()
        is_open = (self._block("open", pooled[:, 0]) > 0).ravel().tolist()
        return [None if x else cosine for cosine, x in zip(cosines, is_open, strict=True)]

    def _block(self, name: str, x: Floats) -> Floats:
        inner = clipped(self._linear(f"{name}.inner", x), ACTIVATION_MAX * ONE)
        return _bounded(self._linear(f"{name}.outer", np.concatenate([x, inner], axis=-1)))


def _bounded(x: Floats) -> Floats:
    return clipped(x, ACTIVATION_MAX * ONE, -ACTIVATION_MAX * ONE)
