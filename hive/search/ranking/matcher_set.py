"""Compares a text with many queries at once."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np

from hive.search.ranking.question import SIMILAR_PERCENT, AnalysedText, Matcher
from hive.search.ranking.scoring import UNIT

SIMILARITY_MIN: Final = SIMILAR_PERCENT * UNIT // 100


class MatcherSet:
    """Matchers of one embedder.

    An inverted index of their terms and one matrix product select those that need the full test.
    """

    def __init__(self, dimensions: int) -> None:
        self._matchers: list[Matcher] = []
        self._slots: dict[Matcher, int] = {}
        self._by_term: dict[int, dict[Matcher, None]] = {}
        # Products of these vectors stay below 2**24, so they are exact in float32.
        self._vectors = np.zeros((1, dimensions), np.float32)

    def add(self, matcher: Matcher) -> None:
        slot = len(self._matchers)
        if slot == len(self._vectors):
            self._vectors = np.concatenate([self._vectors, np.zeros_like(self._vectors)])
        self._vectors[slot] = matcher.vector
        self._matchers.append(matcher)
        self._slots[matcher] = slot
        for term in matcher.key_terms:
            self._by_term.setdefault(term, {})[matcher] = None

    def remove(self, matcher: Matcher) -> None:
        slot = self._slots.pop(matcher)
        last = self._matchers.pop()
        if last is not matcher:
            self._matchers[slot] = last
            self._slots[last] = slot
            self._vectors[slot] = last.vector
        for term in matcher.key_terms:
            del self._by_term[term][matcher]
            if not self._by_term[term]:
                del self._by_term[term]

    def matching(self, text: AnalysedText) -> list[Matcher]:
        """The matchers for which the text is a strong hit."""
        similarities = self._vectors[: len(self._matchers)] @ text.vector.astype(np.float32)
        slots = set(np.flatnonzero(similarities >= SIMILARITY_MIN).tolist())
        for term in text.terms:
            slots.update(map(self._slots.__getitem__, self._by_term.get(term, ())))
        return [
            self._matchers[slot]
            for slot in sorted(slots)
            if self._matchers[slot].is_strong(text, int(similarities[slot]))
        ]


def candidates(matcher: Matcher, texts: Sequence[AnalysedText]) -> list[tuple[AnalysedText, int]]:
    """The texts that need the full test for one query, with their similarities."""
    key_terms = matcher.key_terms
    vectors = np.array([text.vector for text in texts], np.float32)
    similarities = (vectors @ matcher.vector.astype(np.float32)).tolist()
    return [
        (text, int(similarity))
        for text, similarity in zip(texts, similarities, strict=True)
        if similarity >= SIMILARITY_MIN or not text.terms.isdisjoint(key_terms)
    ]
