"""Compares single words with the default model, whichever embedder a node uses for its texts."""

from __future__ import annotations

from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import numpy as np
    from numpy.typing import NDArray

    from hive.search.embedders.static import StaticEmbedder

WORDS_CACHED_MAX: Final = 4_096


class WordModel:
    """Gives the same values on every machine."""

    def __init__(self) -> None:
        self._vector = lru_cache(WORDS_CACHED_MAX)(self._embed)

    @cached_property
    def _embedder(self) -> StaticEmbedder:
        """Imported on first use, so that a command that only writes does not load it."""
        from hive.search.embedders.static import StaticEmbedder

        return StaticEmbedder()

    def cosine(self, word: str, other: str) -> float:
        from hive.search.embedders.static import VECTOR_LENGTH

        return int(self._vector(word).dot(self._vector(other))) / VECTOR_LENGTH**2

    def is_common(self, word: str) -> bool:
        """Whether the word is frequent enough to be one token of the model."""
        return self._embedder.piece_count(word) == 1

    def _embed(self, word: str) -> NDArray[np.int32]:
        return self._embedder.embed_weighted({word: 256}).astype("int32")


WORD_MODEL: Final = WordModel()
