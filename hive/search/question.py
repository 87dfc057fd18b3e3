"""What ranking reads from the text of a query, and the test for a strong match."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.search.analysis import QueryTerms, analyse_query, query_terms, stem_terms, terms
from hive.search.backend import Query
from hive.search.catalogue import FOREVER
from hive.search.dates import Period, read_dates
from hive.search.embedders.static import Embedder
from hive.search.names import name_terms, subject_phrases
from hive.search.scoring import MASK_BITS, UNIT

STRONG_PERCENT: Final = 78
"""The least `closeness` of a strong match."""
SIMILAR_PERCENT: Final = 60
"""A similarity that makes a match strong without any shared word."""
NAMES_PERCENT: Final = 10
SUBJECT_PERCENT: Final = 15

_KEY_WORD: Final = re.compile(r"(?<=[\s(\"])[A-Z\d]\w*+")
_RELATIVE: Final = re.compile(r"\b(?:yesterday|today|tonight|ago|week|weekend|month|year|days)s?$")
_TOPICLESS: Final = frozenset(
    terms(
        "what happened occurred did do done was were we i going on went new news events anything "
        "everything all show list tell summarise summarize summary learned learnt noted recorded "
        "stored wrote written said discussed talked worked memories remember took place"
    ).tolist()
)


@dataclass(frozen=True)
class Question:
    """An analysed query. Bit n of a mask stands for the n-th of its terms."""

    text: str
    """Without words such as "yesterday", which mean another day in each memory."""
    words: QueryTerms
    vector: NDArray[np.int8] | None
    """None in a keyword search."""
    names: int
    """The mask of its names and numbers."""
    dates: int
    """The mask of the terms that a memory from the right period need not contain."""
    subjects: dict[int, tuple[int, int]]
    """See `subject_phrases`."""
    periods: Sequence[Period]
    at_ms: int
    """Memories that ended by this time are not current."""

    @cached_property
    def all_terms(self) -> int:
        """The mask of all terms."""
        return (1 << min(MASK_BITS, len(self.words.terms))) - 1

    @property
    def asks_only_when(self) -> bool:
        """Whether it has a period and no topic, as in "what happened yesterday?"."""
        return bool(self.periods) and self.dates == self.all_terms

    def closeness(self, matched: int, similarity: int, is_subject: bool, is_dated: bool) -> int:
        """Per cent of the terms that a memory contains, plus its similarity in per cent.

        Names count extra. Nothing here depends on other memories, which a flood could change.
        """
        wanted = self.all_terms & ~self.dates if is_dated else self.all_terms
        identifiers = wanted & ((1 << self.words.identifier_count) - 1)
        if identifiers and not matched & identifiers:
            return 0  # vectors cannot tell one identifier from another
        similar = max(0, similarity) * 100 // UNIT
        if not wanted:
            return 100 if is_dated else similar
        found = 100 * (matched & wanted).bit_count() // wanted.bit_count() + similar
        if names := self.names & wanted:
            found += 2 * NAMES_PERCENT * (matched & names).bit_count() // names.bit_count()
            found -= NAMES_PERCENT
        found += SUBJECT_PERCENT * is_subject
        return max(found, STRONG_PERCENT) if similar >= SIMILAR_PERCENT else found


def reference_ms(query: Query) -> int:
    """The time from which "yesterday" is counted."""
    as_of_ms = query.filter.as_of_ms
    return query.now_ms if as_of_ms is None else min(as_of_ms, query.now_ms)


def read_question(query: Query, embedder: Embedder, terms_max: int) -> Question:
    """Analyses and embeds the query. A keyword search reads no dates."""
    text, filter, now_ms = query.text, query.filter, reference_ms(query)
    periods = [] if query.is_keyword else read_dates(text, now_ms)
    words, dates = analyse_query(text, terms_max), 0
    if periods or filter.since_ms is not None or filter.until_ms is not None:
        undated = _TOPICLESS.union(*(query_terms(each.text, terms_max) for each in periods))
        if not undated.issuperset(words.terms):
            for each in periods:
                text = text.replace(each.text, " ") if _RELATIVE.search(each.text) else text
            words = analyse_query(text, terms_max)
        elif len(text.split()) > 1 and words.terms and not (periods or query.is_keyword):
            periods = [Period("", filter.since_ms or 0, filter.until_ms or FOREVER // 2)]
        dates = _mask(words, undated)
    return Question(
        text,
        words,
        None if query.is_keyword else embedder.embed([text])[0],
        _names(words, text),
        dates,
        subject_phrases(text),
        periods,
        now_ms if filter.valid_at_ms is None else filter.valid_at_ms,
    )


def strong_matches(embedder: Embedder, query: str, texts: Sequence[str]) -> list[bool]:
    """Whether each text, taken alone, would be a strong hit for the query. Dates are not read."""
    words = analyse_query(query, MASK_BITS)
    names = _names(words, query)
    question = Question(query, words, None, names, 0, subject_phrases(query), (), 0)
    vectors = embedder.embed([query, *texts]).astype(np.int32)
    subjects = {each | 1 for each in question.subjects}
    return [
        question.closeness(
            _mask(words, terms(text).tolist()),
            similarity,
            not subjects.isdisjoint(name_terms(text)),
            is_dated=False,
        )
        >= STRONG_PERCENT
        for text, similarity in zip(texts, (vectors[1:] @ vectors[0]).tolist(), strict=True)
    ]


def _names(words: QueryTerms, text: str) -> int:
    names = _KEY_WORD.findall(text)
    return _mask(words, stem_terms(" ".join(names))) if names else 0


def _mask(words: QueryTerms, among: Iterable[int]) -> int:
    wanted = set(among)
    return sum(1 << bit for bit, term in enumerate(words.terms[:MASK_BITS]) if term in wanted)
