"""Uses a model only for the languages that it knows.

An English model gives any two Thai texts a cosine near 1. Such a text gets the zero vector instead,
and is ranked by its words. An `Embedder` lists its languages in an optional attribute `languages`;
without it, the model is used for all.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from hive.search.backend import Entry
from hive.search.embedders.static import Embedder
from hive.search.text.languages import Language, detect


def covers(embedder: Embedder, code: str) -> bool:
    """Whether the model's vectors mean something in this language."""
    languages = getattr(embedder, "languages", None)
    return languages is None or code in languages


def is_multilingual(embedder: Embedder) -> bool:
    """Whether the model can match a question with a text in another language."""
    languages = getattr(embedder, "languages", None)
    return languages is None or len(languages) > 1


def entry_vectors(
    embedder: Embedder, entries: Sequence[Entry], languages: Sequence[Language]
) -> NDArray[np.int8]:
    """`embed_covered`, except for entries that bring their vector."""
    vectors = _embed(embedder, [entry.text for entry in entries], languages)
    for row, entry in enumerate(entries):
        if entry.vector:
            vectors[row] = np.frombuffer(entry.vector, np.int8)
    return vectors


def embed_covered(embedder: Embedder, texts: Sequence[str]) -> NDArray[np.int8]:
    """One row for each text, which is zero if the model does not know its language."""
    return _embed(embedder, texts, list(map(detect, texts)))


def _embed(
    embedder: Embedder, texts: Sequence[str], languages: Sequence[Language]
) -> NDArray[np.int8]:
    rows = [row for row, language in enumerate(languages) if covers(embedder, language.code)]
    if len(rows) == len(texts):
        return embedder.embed(texts)
    vectors = np.zeros((len(texts), embedder.dimensions), dtype=np.int8)
    if rows:
        vectors[rows] = embedder.embed([texts[row] for row in rows])
    return vectors
