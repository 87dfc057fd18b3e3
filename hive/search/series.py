"""Recognises series: memories that follow one template, such as log lines or readings.

A series can fill a page with one kind of memory. `other_kinds` looks behind it for memories that
have the same query terms and follow another template, or none. It ignores who wrote them.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise
from typing import Final

import numpy as np

from hive.search.catalogue import Integers
from hive.search.scoring import Corpus

ALIKE_PERCENT: Final = 50
"""The share of the longer text's terms that two members of a series have in common."""
SAME_LENGTH_PERCENT: Final = 30
"""The same for long records of one length, in which times and ids can be most of the terms."""
LONG_RECORD_TERMS: Final = 12
SAME_ORDER_PERCENT: Final = 60
MEMBERS_MIN: Final = 3
KIND_COUNT_MAX: Final = 5
SAMPLE_COUNT: Final = 6
ROUND_COUNT_MAX: Final = 8

Terms = frozenset[int]


def term_set(words: bytes) -> Terms:
    """The distinct terms in `Candidate.words`."""
    return frozenset(memoryview(words).cast("I"))


def alike(one: Terms, among: Iterable[Terms]) -> list[Terms]:
    """The texts that seem to follow the same template as `one`."""
    size, found = len(one), []
    for each in among:
        is_same_length = size >= LONG_RECORD_TERMS and abs(len(each) - size) <= 2
        percent = SAME_LENGTH_PERCENT if is_same_length else ALIKE_PERCENT
        if 100 * len(one & each) >= percent * max(size, len(each)):
            found.append(each)
    return found


def have_same_order(one: bytes, other: bytes) -> bool:
    """Whether the terms that two texts share mostly follow each other alike, as in a template.

    Prose on one topic also shares many terms, but in any order.
    """
    first, second = (dict.fromkeys(memoryview(each).cast("I")) for each in (one, other))
    pairs = set(pairwise(filter(second.__contains__, first)))
    common = pairs.intersection(pairwise(filter(first.__contains__, second)))
    return 100 * len(common) >= SAME_ORDER_PERCENT * len(pairs)


def terms_at(corpus: Corpus, positions: list[int]) -> list[Terms]:
    """The distinct terms of these rows."""
    return [term_set(part.columns.word_terms(slot)) for part, slot in map(corpus.locate, positions)]


def other_kinds(
    corpus: Corpus, scores: Integers, pool: Integers, asked: Terms
) -> tuple[list[int], list[Terms]]:
    """The best row of each kind in the pool, and the fixed terms of each template found.

    Each round takes the best row, and removes all rows that have the terms which it shares with
    its like. Terms of the query do not count, because every row of the pool has them.
    """
    kinds: dict[int, Terms] = {}
    templates: list[Terms] = []
    inverted = -scores
    for _ in range(ROUND_COUNT_MAX):
        if not len(pool) or len(kinds) == KIND_COUNT_MAX:
            break
        leaders = corpus.top(scores, pool, MEMBERS_MIN)
        best = leaders[0]
        # The worst rows differ most from the best, so they show which terms are variable.
        sample = [*leaders, *corpus.top(inverted, pool, SAMPLE_COUNT)]
        own, *others = (each - asked for each in terms_at(corpus, sample))
        known = _sharing(own, kinds.values())
        if not known:
            kinds[best] = own
        if template := own.intersection(*known, *_sharing(own, others)) or own:
            templates.append(template)
            rows = np.concatenate(list(corpus.rows_with(sorted(template)).values()))
            pool = pool[np.bincount(rows, minlength=len(scores)).take(pool) < len(template)]
        pool = pool[pool != best]
    return list(kinds), templates


def _sharing(one: Terms, among: Iterable[Terms]) -> list[Terms]:
    """Like `alike`, for texts without the query's terms, of which more is variable."""
    return [x for x in among if 3 * len(one & x) >= max(len(one), len(x), 4)]
