"""Lets an index take its vectors from outside, for a model that is slow or may fail."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from hive.search.embedders.coverage import embed_covered
from hive.search.embedders.custom import CustomEmbedder
from hive.search.embedders.static import Embedder
from hive.search.ranking.question import Matcher, strong_matcher


class Deferred:
    """The `Embedder` that such an index gets. Its `embed` gives zeros, so the index can neither
    wait for the model nor send it a text."""

    is_reproducible = False

    def __init__(self, model: Embedder) -> None:
        self.model, self.name, self.dimensions = model, model.name, model.dimensions

    @property
    def languages(self) -> frozenset[str] | None:
        return getattr(self.model, "languages", None)

    def embed(self, texts: Sequence[str]) -> NDArray[np.int8]:
        return np.zeros((len(texts), self.dimensions), dtype=np.int8)

    def text_vectors(self, texts: Sequence[str]) -> list[bytes]:
        """Runs the model. A text that it cannot read gets no bytes."""
        return [row.tobytes() if row.any() else b"" for row in embed_covered(self.model, texts)]

    def matcher(self, query: str) -> Matcher:
        """Runs the model for the query. The result runs it for the texts."""
        return strong_matcher(self.model, query, self.question_vector(query))

    def question_vector(self, text: str) -> bytes:
        """Runs the model for `Query.vector`."""
        if isinstance(self.model, CustomEmbedder):
            vector = self.model.embed_question(text)
            return vector.tobytes() if vector.any() else b""
        return self.text_vectors([text])[0]
