"""The rows that have a question's words, with their BM25. It costs what the postings hold."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.search.ranking.question import Question
from hive.search.ranking.scoring import (
    B_PERCENT,
    COMMON_COUNT_MIN,
    COMMON_PERCENT,
    K1,
    MASK_BITS,
    OCCURRENCE,
    Statistics,
    most_frequent,
    term_weights,
)
from hive.search.shortlist.allowed import Allowed
from hive.search.shortlist.picking import distinct
from hive.search.shortlist.ports import RowSketch
from hive.search.storage.catalogue import Integers, Mask
from hive.search.storage.postings import Posting
from hive.search.text.languages import WITH_VARIANTS

Scores = NDArray[np.float32]

SUBJECT_SAMPLE_COUNT: Final = 256

_NO_SLOTS = np.zeros(0, dtype=np.int64)
_NEIGHBOUR_SHARES = np.array([1, 2 / 3, 1 / 2, 1 / 2], dtype=np.float32)
"""For the next row, the previous one, and the two beyond them."""


class WordMatches:
    def __init__(
        self,
        sketch: RowSketch,
        allowed: Allowed,
        question: Question,
        context_percent: int,
        languages: list[str] | None,
        *,
        is_keyword: bool,
    ) -> None:
        self._sketch = sketch
        self.is_keyword = is_keyword
        self._allowed = allowed.mask
        self._allows_all = allowed.is_all
        self._words = question.words
        self._context_percent = context_percent
        names = [term | 1 for term, span in question.subjects.items() if question.marks_name(*span)]
        postings = self._term_postings(names, languages)
        about = [postings.pop()[0] for _ in names]
        self.subjects = np.concatenate([_NO_SLOTS, *about])
        """The allowed slots whose subject the question names."""
        self.by_term = [slots for slots, _ in postings]
        """The allowed slots with each term, ascending."""
        frequencies = list(map(len, self.by_term))
        self.present = [number for number, count in enumerate(frequencies) if count]
        """The terms that some allowed row has."""
        self.statistics = Statistics(allowed.count, allowed.total_length, frequencies)
        self.weights = term_weights(question.words, allowed.count, frequencies)
        self._postings = postings
        self.witnesses: list[int] = []
        """Slots without which the final ranking would give the subject's bonus to other rows."""
        self.with_all_terms = self._with_terms(range(len(self._words.terms)))
        self.with_identifiers = self._with_terms(range(self._words.identifier_count))
        self.on_subject = _NO_SLOTS if is_keyword else self._on_subject()

    @property
    def rewarded(self) -> Integers:
        """The slots with a bonus for their words. Some are repeated."""
        return np.concatenate((self.with_all_terms, self.with_identifiers, self.on_subject))

    def _on_subject(self) -> Integers:
        """The rows about a subject of the question, and those with more of its terms than these."""
        subjects = distinct([self.subjects])
        theirs = []
        others = []
        for number, slots in enumerate(self.by_term if len(subjects) else ()):
            # One row with the term is enough, and a common term is in one of the first few.
            having = intersection(subjects[:SUBJECT_SAMPLE_COUNT], slots)
            if not len(having):
                having = intersection(subjects[SUBJECT_SAMPLE_COUNT:], slots)
            if len(having) and number < MASK_BITS:
                theirs.append(number)
                self.witnesses.append(having.item(-1))
            else:
                others.append(number)
        fuller = [self._with_terms([*theirs, number]) for number in others if theirs]
        return np.concatenate([subjects, *fuller])

    def _with_terms(self, numbers: Iterable[int]) -> Integers:
        """The slots that have all of these terms; none if no term is given."""
        lists = sorted((self.by_term[number] for number in numbers), key=len)
        found = lists[0] if lists else _NO_SLOTS
        for slots in lists[1:]:
            if not len(found := intersection(found, slots)):
                break
        return found

    def _term_postings(self, names: list[int], languages: list[str] | None) -> list[Posting]:
        """The allowed postings of each term with its variants, and then of each name."""
        variants = self._words.variants(WITH_VARIANTS if languages is None else languages)
        terms = [*self._words.terms, *names, *(term for _, term in variants)]
        stored = self._sketch.postings(terms, len(self._allowed))
        self.stored_count = sum(len(slots) for slots, _ in stored)
        """The postings of all rows, whether they are allowed or not."""
        count = len(self._words.terms) + len(names)
        pieces = [[posting] for posting in stored[:count]]
        self.variants: list[tuple[int, int]] = []
        """Those of `QueryTerms.variants` that some row has."""
        for (number, term), posting in zip(variants, stored[count:], strict=True):
            if len(posting[0]):
                self.variants.append((number, term))
                pieces[number].append(posting)
        return [_joined(list(map(self._visible, own))) for own in pieces]

    def _visible(self, posting: Posting) -> Posting:
        slots, occurrences = posting
        if self._allows_all or not len(slots) or (is_allowed := self._allowed.take(slots)).all():
            return posting
        kept = is_allowed.nonzero()[0]
        return slots.take(kept), occurrences.take(kept)

    def scored(self, number: int, places: Integers | None = None) -> list[tuple[Integers, Scores]]:
        """Distinct slots that a term reaches, and what it adds to their BM25: below its weight.

        `places` selects some of its postings, as indexes into `by_term`.
        """
        slots, occurrences = self._postings[number]
        if places is not None:
            slots = slots.take(places)
            occurrences = occurrences.take(places)
        if not len(slots):
            return []
        count = self.statistics.count
        k1 = K1 / OCCURRENCE
        b = B_PERCENT / 100
        ratios = self._sketch.lengths.take(slots).astype(np.float32, copy=False)
        ratios *= k1 * b * count / self.statistics.total_length
        ratios += k1 * (1 - b)
        np.divide(occurrences, ratios, out=ratios)
        parts = [(slots, ratios)]
        if self.spreads(number):
            is_linked = self._sketch.is_linked(slots)
            if len(linked := is_linked.nonzero()[0]):
                parts.append(self._spread(slots.take(linked), ratios.take(linked)))
                ratios[linked] = 0
        for _, amounts in parts:
            amounts /= amounts + 1
            amounts *= max(1, self.weights[number])
        return parts

    def bound(self, number: int) -> float:
        """The most that a term which does not spread adds to a row's BM25."""
        most = int(self._postings[number][1].max())
        least_norm = K1 / OCCURRENCE * (1 - B_PERCENT / 100)
        return max(1, self.weights[number]) * most / (most + least_norm)

    def spreads(self, number: int) -> bool:
        """Whether a term counts for the neighbours of its rows. A common one does not."""
        common_count = max(COMMON_COUNT_MIN, self.statistics.count * COMMON_PERCENT // 100)
        return self._context_percent > 0 and len(self.by_term[number]) <= common_count

    def _spread(self, slots: Integers, ratios: Scores) -> tuple[Integers, Scores]:
        """Gives adjacent slots of one source the shares of a term that `Corpus` gives them."""
        size = len(self._allowed)
        earlier = self._sketch.previous(slots)
        later = self._sketch.next(slots, size)
        nearer = np.concatenate((slots, slots, later, earlier))
        second = self._sketch.next(later, size), self._sketch.previous(earlier)
        further = np.concatenate((later, earlier, *second))
        amounts = np.outer(_NEIGHBOUR_SHARES * (self._context_percent / 100), ratios)
        reached = ((nearer != further) & self._allowed.take(further)).nonzero()[0]
        return summed([(slots, ratios), (further.take(reached), amounts.take(reached))])


def summed(parts: Sequence[tuple[Integers, Scores]]) -> tuple[Integers, Scores]:
    """The distinct slots in ascending order, each with the sum of its amounts."""
    # Slot and amount share one integer, because `sort` is much faster than `argsort`.
    packed = np.concatenate([_NO_SLOTS, *(x << 32 | y.view(np.uint32) for x, y in parts)])
    packed.sort()
    amounts = packed.astype(np.uint32).view(np.float32)
    packed >>= 32
    is_first = np.ones(len(packed), dtype=np.bool_)
    np.not_equal(packed[1:], packed[:-1], out=is_first[1:])
    sums = amounts[is_first]
    repeats = np.flatnonzero(~is_first)
    np.add.at(sums, repeats - np.arange(1, len(repeats) + 1), amounts.take(repeats))
    return packed[is_first], sums


def intersection(one: Integers, other: Integers) -> Integers:
    """Of two ascending arrays. It costs a binary search for each slot of the shorter."""
    shorter, longer = sorted((one, other), key=len)
    return shorter[is_among(shorter, longer)]


def is_among(slots: Integers, ascending: Integers) -> Mask:
    if not len(ascending):
        return np.zeros(len(slots), dtype=np.bool_)
    found: Mask = ascending.take(ascending.searchsorted(slots), mode="clip") == slots
    return found


def _joined(postings: list[Posting]) -> Posting:
    postings = [posting for posting in postings if len(posting[0])] or postings[:1]
    if len(postings) == 1:
        return postings[0]
    # Variants are usually rare, so they are inserted. Sorting all would cost far more.
    *others, (slots, occurrences) = sorted(postings, key=lambda posting: len(posting[0]))
    added, counts = others[0]
    if len(others) > 1:
        added, counts = most_frequent(*map(np.concatenate, zip(*others, strict=True)))
    places = slots.searchsorted(added)
    is_new = slots.take(places, mode="clip") != added
    is_more = ~is_new & (counts > occurrences.take(places, mode="clip"))
    if is_more.any():
        occurrences = occurrences.copy()
        occurrences[places[is_more]] = counts[is_more]
    if is_new.any():
        slots = np.insert(slots, places[is_new], added[is_new])
        occurrences = np.insert(occurrences, places[is_new], counts[is_new])
    return slots, occurrences
