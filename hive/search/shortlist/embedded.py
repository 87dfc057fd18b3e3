"""The embedded index's sketch and shortlist.

Unlike the sketch of Postgres, this one knows versions, validity, neighbours and whole vectors. So
the word statistics are exact, and so is the similarity in the second estimate.
"""

from __future__ import annotations

import weakref
from bisect import bisect_right
from collections.abc import Callable, Iterable, Sequence
from functools import cached_property
from itertools import accumulate
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.filters import NO_FILTER, RecallFilter
from hive.memory.queries.ranking import Candidate, RankingConfig
from hive.search.backend import Query
from hive.search.ranking.question import Question
from hive.search.ranking.scoring import Part, inverted_indexes, languages_in, lookups_in
from hive.search.shortlist.allowed import Allowed
from hive.search.shortlist.by_words import deciding_slots
from hive.search.shortlist.estimate import Estimate
from hive.search.shortlist.links import Links
from hive.search.shortlist.neighbours import Neighbours
from hive.search.shortlist.ranking import rank_shortlist, score_chosen
from hive.search.storage.catalogue import FOREVER, Integers, Mask
from hive.search.storage.contents import inner_products
from hive.search.storage.frequencies import count_rows
from hive.search.storage.layout import Layout
from hive.search.storage.postings import NO_POSTING, Posting, joined_postings
from hive.search.storage.segments.columns import AnyColumns, Filtered, SegmentedColumns, split
from hive.search.storage.segments.excerpts import COPIED_ROWS_MAX, excerpt
from hive.search.storage.segments.segment import Segment, renumbered
from hive.search.storage.signs import Probe, Signs, signs_of
from hive.search.text.dates import Period

CHOSEN_DIVISOR: Final = 32
"""If more than one row in so many needs a score, scoring all is as fast."""
REUSE_COUNT_MAX: Final = 16
"""Queries that share postings, which bounds their memory."""
GRAPH_COUNT: Final = 512
"""The nearest rows that an HNSW graph proposes."""

Propose = Callable[[str, NDArray[np.int8], int], Mask | None]
"""`VectorIndex.shortlist`."""


class _JoinedColumn:
    """Arrays laid end to end, without a copy of the first, which is the largest."""

    def __init__(self, arrays: Sequence[NDArray[Any]]) -> None:
        self.first = arrays[0]
        self.rest = np.concatenate([self.first[:0], *arrays[1:]])

    def take(self, slots: Integers) -> NDArray[Any]:
        found: NDArray[Any] = self.first.take(slots, mode="clip")
        if len(self.rest) and len(later := (slots >= len(self.first)).nonzero()[0]):
            found[later] = self.rest.take(slots[later] - len(self.first))
        return found


class ScopeSketch:
    """The `RowSketch` of some namespaces under one filter. It is valid until the index changes."""

    is_complete = True

    def __init__(
        self,
        namespaces: Sequence[Filtered],
        config: RankingConfig,
        propose: Propose,
    ) -> None:
        self.parts = [_part(*filtered) for filtered in namespaces]
        self.parts.sort(key=lambda x: (not _is_segmented(x), -x.columns.count))
        self.offsets = [0, *accumulate(part.columns.count for part in self.parts[:-1])]
        self._config = config
        self._propose = propose
        self._visible = np.concatenate([part.visible for part in self.parts])
        self._indexes = inverted_indexes(self.parts, self.offsets)
        self._compared: tuple[Probe, NDArray[np.uint8]] | None = None
        """The last probe and its counts. Flood protection and `context` repeat a question."""
        self._asked_terms: frozenset[int] = frozenset()
        self._reuse_count = 0
        self._postings: dict[int, dict[int, Posting]] = {}
        """By `rows_min`. A repeat of the question reuses them."""
        columns = [part.columns for part in self.parts]
        self.org_numbers: dict[bytes, int] = {}
        self.orgs = np.concatenate([_owners(own, self.org_numbers) for own in columns])
        self.lengths = _JoinedColumn([own.word_counts() for own in columns])
        self.fingerprints = _JoinedColumn([own.short_fingerprints() for own in columns])
        self.created = _JoinedColumn([own.catalogue.created for own in columns])
        self.id_prefixes = _JoinedColumn([own.catalogue.id_prefixes for own in columns])
        self._neighbours = Neighbours(self.parts, self.offsets)
        self.has_threads = self._neighbours.exist_among(self._visible)

    def is_sketch_of(self, namespaces: Sequence[Filtered]) -> bool:
        """Whether other filters show the same rows, as "the last week" does a moment later."""
        parts = {part.namespace: part for part in self.parts}
        return len(parts) == len(namespaces) and all(
            name in parts
            and _history(parts[name].filter) == _history(filter)
            and np.array_equal(parts[name].visible, columns.visible(filter, key))
            for name, columns, filter, key in namespaces
        )

    def candidates(self, query: Query, question: Question, similarity_min: int) -> list[Candidate]:
        """The query's filter is that of the sketch, perhaps with `orgs` added."""
        estimate = self._estimate(query, question)
        choice = estimate.best(estimate.depth)
        # Ended memories are ranked apart, so they must not take the places of current ones.
        if self._ended(np.array(choice.rows, dtype=np.int64), question.at_ms).any():
            current = estimate.best(estimate.depth, among=self._ends > question.at_ms)
            choice.rows.extend(current.rows)
        return rank_shortlist(estimate, choice, _Excerpts(self), similarity_min)

    def candidates_by_words(
        self, query: Query, question: Question, similarity_min: int
    ) -> list[Candidate] | None:
        """The exact candidates for a question without a vector. None if all rows need a score."""
        if (question.periods and not query.is_keyword) or not self._config.words_weight:
            return None
        estimate = self._estimate(query, question)
        if query.is_keyword and not len(estimate.matches.rewarded):
            return []
        slots = deciding_slots(self, estimate, self._ended)
        allowed = self._allowed(query.filter.orgs).mask
        chosen = _Excerpts(self)
        links = Links(self, estimate.allowed.mask, question.subjects)
        found: list[Candidate] = []
        while len(slots) <= max(COPIED_ROWS_MAX, len(allowed) // CHOSEN_DIVISOR):
            count = chosen.count
            chosen.include(slots.tolist())
            if chosen.count == count:
                return found
            retrieval = score_chosen(estimate, chosen, links, similarity_min)
            found = retrieval.candidates()
            linked = self.postings(retrieval.followed, len(allowed), rows_min=2)
            slots = np.concatenate([slots[:0], *(own[allowed.take(own)] for own, _ in linked)])
        return None

    def frequencies(
        self, terms: NDArray[np.uint32], orgs: tuple[bytes, ...]
    ) -> tuple[int, list[int]]:
        """See `SearchBackend.frequencies`. Without `orgs`, all organisations count."""
        return count_rows(lookups_in(self._indexes, terms), len(terms), self._allowed(orgs).mask)

    def _estimate(self, query: Query, question: Question) -> Estimate:
        if (
            not self._asked_terms.issuperset(question.words.terms)
            or self._reuse_count > REUSE_COUNT_MAX
        ):
            self._asked_terms = frozenset(question.words.terms)
            self._postings = {}
            self._compared = None
            self._reuse_count = 0
        self._reuse_count += 1
        allowed = self._allowed(query.filter.orgs)
        languages = self._languages if question.words.inflected else None
        return Estimate(self, allowed, query, question, self._config, languages)

    @cached_property
    def _languages(self) -> list[str]:
        return languages_in(self._indexes)

    def _allowed(self, orgs: tuple[bytes, ...]) -> Allowed:
        if not orgs:
            return self._all_allowed
        numbers = self.org_numbers
        return self._all_allowed.of_orgs(numbers[org] for org in orgs if org in numbers)

    @cached_property
    def _all_allowed(self) -> Allowed:
        # A reference cycle would keep the files of erased segments mapped after this is dropped.
        return Allowed(weakref.proxy(self), self._visible)

    def _ended(self, slots: Integers, at_ms: int) -> Mask:
        """Which of these ascending slots are no longer valid."""
        placed = ((self.parts[number], own) for number, own in split(slots, self.offsets))
        ends = [part.columns.times(part.filter, own)[2] for part, own in placed]
        return np.concatenate([slots[:0], *ends]) <= at_ms

    @cached_property
    def _ends(self) -> Integers:
        return np.concatenate([part.columns.times(part.filter)[2] for part in self.parts])

    def rows_at(self, slots: Integers) -> Integers:
        return slots

    def slots_of(self, row_ids: Sequence[int] | Integers) -> Integers:
        return np.asarray(row_ids, dtype=np.int64)

    def postings(self, terms: Sequence[int], count: int, rows_min: int = 1) -> list[Posting]:
        known = self._postings.setdefault(rows_min, {})
        if missing := sorted(set(terms).difference(known)):
            wanted = np.array(missing, dtype=np.uint32)
            found = joined_postings(lookups_in(self._indexes, wanted), rows_min)
            known.update((term, found.get(at, NO_POSTING)) for at, term in enumerate(missing))
        return [known[term] for term in terms]

    def total_length(self, allowed: Mask) -> int:
        return self._length_of_all - int(self.lengths.take(np.flatnonzero(~allowed)).sum())

    @cached_property
    def _length_of_all(self) -> int:
        return sum(part.columns.total_word_count() for part in self.parts)

    def has_neighbours(self, allowed: Mask) -> bool:
        if not self.has_threads or allowed is self._visible:
            return self.has_threads
        return self._neighbours.exist_among(allowed)

    def is_linked(self, slots: Integers) -> Mask:
        is_linked: Mask = self.previous(slots) != self.next(slots)
        return is_linked

    def previous(self, slots: Integers) -> Integers:
        return self._neighbours.previous(slots)

    def next(self, slots: Integers, count: int = 0) -> Integers:
        return self._neighbours.next(slots)

    def dated(self, periods: Sequence[Period], count: int) -> Mask:
        found = np.zeros(count, dtype=np.bool_)
        for own, part in zip(np.split(found, self.offsets[1:]), self.parts, strict=True):
            created, begun, ended = part.columns.times(part.filter)
            for _, since_ms, until_ms in periods:
                own |= (since_ms <= created) & (created <= until_ms)
                bounded = np.flatnonzero((begun >= since_ms) | (ended < FOREVER))
                own[bounded] |= (begun[bounded] <= until_ms) & (ended[bounded] > since_ms)
        return found

    def without_vectors(self, count: int) -> Integers:
        return self._without_vectors

    @cached_property
    def _without_vectors(self) -> Integers:
        blocks = [block for part in self.parts for block in part.columns.blocks]
        offsets = accumulate((block.count for block in blocks), initial=0)
        placed = zip(blocks, offsets, strict=False)
        return np.concatenate([block.without_vectors() + offset for block, offset in placed])

    @cached_property
    def _small_signs(self) -> list[Signs]:
        """One array for all namespaces without segments, if there are any."""
        signs = [x.columns.blocks[0].signs for x in self.parts if not _is_segmented(x)]
        return [np.concatenate(signs, axis=1)] if signs else []

    def equal_signs(self, probe: Probe, count: int, slots: Integers | None) -> NDArray[np.uint8]:
        if self._compared is None or not probe.resembles(self._compared[0]):
            self._compared = probe, self._compare(probe)
        return self._compared[1] if slots is None else self._compared[1].take(slots)

    def _compare(self, probe: Probe) -> NDArray[np.uint8]:
        large = [(x.columns, self._by_graph(x, probe)) for x in self.parts if _is_segmented(x)]
        scanned = [block for columns, counts in large if counts is None for block in columns.blocks]
        planes = [block.planes for block in scanned if isinstance(block, Segment)]
        by_segment = iter(probe.in_planes(planes))
        found = []
        for columns, counts in large:
            if counts is None:
                *segments, tail = columns.blocks
                found += [next(by_segment)[: segment.count] for segment in segments]
                counts = probe.in_signs(tail.signs)
            found.append(counts)
        return np.concatenate([*found, *map(probe.in_signs, self._small_signs)])

    def _by_graph(self, part: Part, probe: Probe) -> NDArray[np.uint8] | None:
        """The rows that a graph does not propose count as unrelated. None if no graph can serve."""
        if (near := self._propose(part.namespace, probe.vector, GRAPH_COUNT)) is None:
            return None
        if (near & part.columns.live & part.columns.has_ended(part.filter.ended)).any():
            return None  # ended rows took some of the places
        slots = np.flatnonzero(near & part.visible)
        if not GRAPH_COUNT // 2 <= len(slots) <= 8 * GRAPH_COUNT:  # mostly replaced, or far behind
            return None
        counts = probe.in_signs(signs_of(part.columns.vectors_at(slots)))
        found = np.full(part.columns.count, probe.bit_count // 2, dtype=np.uint8)
        found[slots] = counts
        return found

    def products(self, slots: Integers, vector: NDArray[np.int8]) -> NDArray[np.float32]:
        """As in `Corpus.blend`, a row gains from a more similar neighbour."""
        if not self.has_threads:
            return self._own_products(slots, vector)
        around = np.concatenate((slots, self.previous(slots), self.next(slots)))
        distinct, places = np.unique(around, return_inverse=True)
        found = self._own_products(distinct, vector)[places].reshape(3, -1)
        own: NDArray[np.float32] = found[0]
        own += (found.max(axis=0) - own) * (self._config.context_percent / 100)
        return own

    def _own_products(self, slots: Integers, vector: NDArray[np.int8]) -> NDArray[np.float32]:
        placed = split(slots, self.offsets)
        vectors = [self.parts[number].columns.vectors_at(own) for number, own in placed]
        return inner_products(np.concatenate(vectors), vector).clip(0).astype(np.float32)


class _Excerpts:
    """`ChosenRows`, copied from their namespaces."""

    def __init__(self, sketch: ScopeSketch) -> None:
        self._sketch = sketch
        self._slots: set[int] = set()

    @property
    def count(self) -> int:
        return len(self._slots)

    def include(self, rows: Iterable[int]) -> None:
        self.include_with_context(list(rows))

    def include_with_context(self, rows: Sequence[int]) -> None:
        self._slots.update(rows)
        if not self._sketch.has_threads:
            return
        for step in (self._sketch.previous, self._sketch.next):
            adjacent = step(np.array(rows, dtype=np.int64))
            self._slots.update(adjacent.tolist(), step(adjacent).tolist())

    def terms_of(self, row: int) -> list[int]:
        number = bisect_right(self._sketch.offsets, row) - 1
        return self._sketch.parts[number].columns.terms_of(row - self._sketch.offsets[number])

    def parts(self) -> list[Part]:
        sketch = self._sketch
        found = []
        for number, slots in split(np.array(sorted(self._slots)), sketch.offsets):
            whole = sketch.parts[number]
            columns = excerpt(whole.columns, slots, whole.filter, with_sources=False)
            layout = Layout(columns, columns.live, NO_FILTER)
            if sketch.has_threads:
                joined = slots + sketch.offsets[number]
                layout.copy_links(joined, sketch.previous(joined), sketch.next(joined))
            found.append(Part(whole.namespace, columns, columns.live, layout=layout))
        return found


def _part(name: str, columns: AnyColumns, filter: RecallFilter, key: bytes) -> Part:
    """A large namespace gets no layout, which would cost several passes over all its rows."""
    if isinstance(columns, SegmentedColumns):
        return Part(name, columns, columns.visible(filter, key), filter)
    layout = columns.layout(filter, key)
    return Part(name, columns, layout.visible, filter, layout)


def _history(filter: RecallFilter) -> object:
    """The conditions that decide when a visible row's validity ends."""
    return filter.as_of_ms, filter.hidden, filter.snapshot, filter.corrections.ends_ms, filter.ended


def _is_segmented(part: Part) -> bool:
    return isinstance(part.columns, SegmentedColumns)


def _owners(columns: AnyColumns, numbers: dict[bytes, int]) -> NDArray[np.uint16]:
    if isinstance(columns, SegmentedColumns):
        return renumbered(columns.owners, list(columns.org_numbers), numbers)
    return columns.catalogue.org_numbers(numbers).astype(np.uint16)
