"""What the node keeps in memory of each row in Postgres, to choose the rows that a query fetches.

A row has its postings, the sign bit of each vector component, and the attributes of the common
filters. The sketch is never saved: it is read from Postgres, so an erasure has no file to reach.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Iterable, Sequence
from functools import lru_cache
from math import pi, sqrt
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.filters import Ended, RecallFilter
from hive.search.ranking.scoring import TRAILER_TERMS, UNIT
from hive.search.storage.catalogue import CONVERSATION_GAP_MS, NONE, Integers, Mask, label_hash
from hive.search.storage.contents import inner_products
from hive.search.storage.ended import sorted_rows
from hive.search.storage.frequencies import count_rows
from hive.search.storage.postings import (
    NO_POSTING,
    Piece,
    Posting,
    Postings,
    SealedPostings,
    joined_postings,
)
from hive.search.storage.shares import IndexShares
from hive.search.storage.signs import Bits, Probe, planes_of, set_in_planes, sign_words, signs_of
from hive.search.text.dates import Period
from hive.wire.clock import hlc_wall_ms

SEGMENT_TERMS: Final = 1 << 20
"""So many terms are sealed into one segment of postings, after which only the postings are kept."""
BLOCK_ROWS: Final = 1 << 16
ROW_BYTES: Final = 96
"""The columns of one row, with their room to grow."""
POSTING_BYTES: Final = 11
"""The most that one term of a row takes: if no other row has it, also its entry among the terms."""


class SketchRow(NamedTuple):
    """One searchable row of `entries`. Terms are little-endian 32-bit integers."""

    row_id: int
    id: bytes
    namespace: str
    org: bytes
    hlc: int
    created_ms: int
    thread: int | None
    position: int
    signs: bytes
    label_terms: bytes
    terms: bytes


def label_terms(labels: Iterable[int]) -> list[int]:
    """Label hashes as terms. Two labels can collide, so Postgres checks the filter again."""
    return [label & 0xFFFFFFFF for label in labels]


@lru_cache(maxsize=1_024)
def author_label(author: bytes) -> int:
    """The label by which the sketch filters on an author."""
    return label_hash("author", author.hex())


class Sketch:
    """A `RowSketch`, mostly in row order. Thread-safe for one writer and many readers."""

    is_complete = False

    def __init__(self, dimensions: int, shares: IndexShares) -> None:
        """It reports its memory to `shares`, so that ingress can hold partners back."""
        self._shares = shares
        shares.org_bytes = Counter()
        self.last_row = 0
        """Every searchable row up to this one has been added."""
        self.count = 0
        self.forgotten_count = 0
        self.rows = np.zeros(0, dtype=np.int64)
        self.sorted_rows = np.zeros(0, dtype=np.int64)
        self.by_row = np.zeros(0, dtype=np.int32)
        """The slot of each of `sorted_rows`."""
        self.live = np.zeros(0, dtype=np.bool_)
        self.namespaces = np.zeros(0, dtype=np.int32)
        self.orgs = np.zeros(0, dtype=np.int32)
        self.stamps = np.zeros(0, dtype=np.int64)
        self.created = np.zeros(0, dtype=np.int64)
        self.lengths = np.zeros(0, dtype=np.int32)
        self._total_length = 0
        self.sizes = np.zeros(0, dtype=np.uint32)
        """The estimated bytes of each row."""
        self.fingerprints = np.zeros(0, dtype=np.uint32)
        self.id_prefixes = np.zeros(0, dtype=np.uint32)
        self.is_unembedded = np.zeros(0, dtype=np.bool_)
        self.has_neighbour = np.zeros(0, dtype=np.bool_)
        """Whether the row continues the source of the slot before it."""
        self.signs = np.zeros((-(-dimensions // 64), 0), dtype=np.uint64)
        self._dimensions = dimensions
        self._planes: list[Bits] = []
        """The `signs` of each block by component, so that a scan reads a quarter of them."""
        self.org_numbers: dict[bytes, int] = {}
        self._namespace_numbers: dict[str, int] = {}
        self._namespace_names: list[str] = []
        self._last_in_source: tuple[int | None, int] = None, 0
        self._sealed: list[tuple[int, SealedPostings]] = []
        """Each finished segment of postings with its first slot."""
        self._sealed_count = 0
        self._recent = Postings()
        self._recent_terms = np.zeros(0, dtype=np.uint32)
        self._recent_ends = np.zeros(0, dtype=np.int64)
        self._lock = threading.RLock()

    def extend(self, rows: Sequence[tuple[Any, ...]], last_row: int) -> None:
        """Adds ascending `SketchRow`s that it lacks, up to `last_row`."""
        with self._lock:
            if rows:
                self._append(rows)
            self.last_row = last_row

    def forget(self, row_ids: Sequence[int]) -> None:
        """Hides the rows and zeroes their columns. Their postings stay until the next load."""
        with self._lock:
            slots = np.unique(self.slots_of(row_ids))
            self._total_length -= int(self.lengths[slots].sum())
            self.forgotten_count += int(np.count_nonzero(self.live[slots]))
            self._shares.org_bytes = self._shares.org_bytes - self._bytes_by_org(slots)
            for column in (self.live, self.created, self.lengths, self.fingerprints, self.sizes):
                column[slots] = 0
            self._set_signs(slots, np.zeros(self._dimensions, dtype=np.int8))

    def _bytes_by_org(self, slots: Integers | slice) -> Counter[bytes]:
        sums = np.bincount(self.orgs[slots], self.sizes[slots], len(self.org_numbers))
        return Counter({org: int(sums[number]) for org, number in self.org_numbers.items()})

    def set_vector(self, row_id: int, vector: NDArray[np.int8]) -> None:
        """Replaces the sign bits of a row, if it was added and not forgotten."""
        with self._lock:
            slots = self.slots_of([row_id])
            self._set_signs(slots[self.live[slots]], vector)

    def _set_signs(self, slots: Integers, vector: NDArray[np.int8]) -> None:
        self.signs[:, slots] = signs_of(vector[None])
        self.is_unembedded[slots] = not vector.any()
        for slot in slots.tolist():
            set_in_planes(self._planes[slot // BLOCK_ROWS], slot % BLOCK_ROWS, vector)

    def _bits_at(self, slots: Integers) -> NDArray[np.int8]:
        """For each slot: 1 where its vector is positive, and 0 elsewhere."""
        packed = np.ascontiguousarray(self.signs.take(slots, axis=1).T).view(np.uint8)
        return np.unpackbits(packed, axis=1, count=self._dimensions).view(np.int8)

    def slots_of(self, row_ids: Sequence[int] | Integers) -> Integers:
        """The slots of those rows that were added."""
        wanted = np.asarray(row_ids, dtype=np.int64)
        with self._lock:
            by_row = self.by_row[: self.count]
            places = self.sorted_rows[: self.count].searchsorted(wanted)
            is_inside = places < self.count
            slots = by_row[places[is_inside]].astype(np.int64)
        found: Integers = slots[self.rows[slots] == wanted[is_inside]]
        return found

    def namespaces_of(self, row_ids: Sequence[int]) -> list[str]:
        """The distinct namespaces of these rows."""
        with self._lock:
            numbers = set(self.namespaces[self.slots_of(row_ids)].tolist())
            return [self._namespace_names[number] for number in sorted(numbers)]

    def matching(self, namespaces: Sequence[str], filter: RecallFilter) -> Mask:
        """A superset of the slots that pass the filter. It is exact in namespaces and orgs,
        and in what has ended.

        It ignores versions, validity, `as_of_ms`, `hidden`, keys and metadata, and also the source
        if the filter has `imported` ids.
        """
        with self._lock:
            count = self.count
            found = self.live[:count].copy()
            by_namespace = _table(self._namespace_numbers, namespaces)
            by_org = _table(self.org_numbers, filter.orgs or self.org_numbers)
        for table, column in ((by_namespace, self.namespaces), (by_org, self.orgs)):
            if table.all():
                continue
            if np.count_nonzero(table) == 1:  # ten times faster
                found &= column[:count] == int(table.argmax())
            else:
                found &= table.take(column[:count])
        self._leave_out(found, filter.ended)
        if filter.since_ms is not None:
            found &= self.created[:count] >= filter.since_ms
        if filter.until_ms is not None:
            found &= self.created[:count] <= filter.until_ms
        alternatives = [[label_hash("tag", tag)] for tag in filter.tags]
        alternatives.append([label_hash("kind", kind) for kind in filter.kinds])
        if filter.source and not filter.imported:
            alternatives.append([label_hash("source", filter.source)])
        alternatives.append([author_label(author) for author in filter.authors])
        for labels in (each for each in alternatives if each):
            has_any = np.zeros(count, dtype=np.bool_)
            for slots, _ in self.postings(label_terms(labels), count):
                has_any[slots] = True
            found &= has_any
        if filter.without_kind:
            terms = label_terms([label_hash("kind", filter.without_kind)])
            for slots, _ in self.postings(terms, count):
                found[slots] = False
        return found

    def _leave_out(self, found: Mask, ended: Ended) -> None:
        count = len(found)
        if ended.rows:
            slots = self.slots_of(sorted_rows(ended.rows))
            found[slots[slots < count]] = False
        for up_to_ms, names in ended.namespaces_by_cutoff().items():
            with self._lock:
                by_namespace = _table(self._namespace_numbers, names)
            covered = np.flatnonzero(hlc_wall_ms(self.stamps[:count]) <= up_to_ms)
            found[covered[by_namespace.take(self.namespaces.take(covered))]] = False
        for namespace, org, up_to_ms in ended.withheld:
            with self._lock:
                by_namespace = _table(self._namespace_numbers, [namespace])
                by_org = _table(self.org_numbers, [org])
            is_theirs = by_namespace.take(self.namespaces[:count]) & by_org.take(self.orgs[:count])
            found[is_theirs & (hlc_wall_ms(self.stamps[:count]) <= up_to_ms)] = False

    def postings(self, terms: Sequence[int], count: int, rows_min: int = 1) -> list[Posting]:
        """The postings of each term among the first `count` slots, forgotten ones included."""
        found = [NO_POSTING] * len(terms)
        for number, (slots, frequencies) in joined_postings(self._lookups(terms), rows_min).items():
            end = slots.searchsorted(count)
            found[number] = slots[:end], frequencies[:end]
        return found

    def frequencies(self, terms: Sequence[int], allowed: Mask) -> tuple[int, list[int]]:
        """See `SearchBackend.frequencies`. Rows that were added after `allowed` do not count."""
        lookups = self._lookups(terms)
        with self._lock:
            added_count = self.count - len(allowed)
        return count_rows(lookups, len(terms), np.pad(allowed, (0, added_count)))

    def _lookups(self, terms: Sequence[int]) -> list[tuple[int, list[Piece]]]:
        wanted = np.array(terms, dtype=np.uint32)
        with self._lock:
            self._recent.update(self._recent_terms, self._recent_ends)
            lookups = [(first, list(sealed.lookup(wanted))) for first, sealed in self._sealed]
            return [*lookups, (self._sealed_count, list(self._recent.lookup(wanted)))]

    def rows_at(self, slots: Integers) -> Integers:
        return self.rows.take(slots)

    def total_length(self, allowed: Mask) -> int:
        with self._lock:
            left_out = self.lengths[:0] if allowed.all() else self.lengths.compress(~allowed)
            newer = self.lengths[len(allowed) : self.count]
            return self._total_length - int(left_out.sum()) - int(newer.sum())

    def has_neighbours(self, allowed: Mask) -> bool:
        linked = self.has_neighbour[: len(allowed)]
        first = linked.argmax()
        return bool(linked[first] and (allowed[first] or (linked & allowed).any()))

    def is_linked(self, slots: Integers) -> Mask:
        return self.has_neighbour.take(slots) | self.has_neighbour[1:].take(slots, mode="clip")

    def previous(self, slots: Integers) -> Integers:
        return slots - self.has_neighbour.take(slots)

    def next(self, slots: Integers, count: int) -> Integers:
        later = np.minimum(slots + 1, count - 1)
        return np.where(self.has_neighbour.take(later), later, slots)

    def dated(self, periods: Sequence[Period], count: int) -> Mask:
        created = self.created[:count]
        found = np.zeros(count, dtype=np.bool_)
        for _, since_ms, until_ms in periods:
            found |= (since_ms <= created) & (created <= until_ms)
        return found

    def without_vectors(self, count: int) -> Integers:
        return np.flatnonzero(self.is_unembedded[:count])

    def equal_signs(self, probe: Probe, count: int, slots: Integers | None) -> NDArray[np.uint8]:
        if slots is not None:
            return probe.in_signs(self.signs.take(slots, axis=1))
        return np.concatenate(probe.in_planes(self._planes[: 1 + count // BLOCK_ROWS]))[:count]

    def products(self, slots: Integers, vector: NDArray[np.int8]) -> NDArray[np.float32]:
        """The product of the rows' signs with the whole vector."""
        of_positive = inner_products(self._bits_at(slots), vector)
        found = (2 * of_positive - int(vector.sum())).astype(np.float32)
        # The mean magnitude of a normally distributed component of an embedding.
        found *= sqrt(2 / pi * UNIT / len(vector))
        return found

    def _append(self, rows: Sequence[tuple[Any, ...]]) -> None:
        row_ids, ids, namespaces, orgs, stamps, *content = zip(*rows, strict=True)
        created, threads, positions, signs, labels, words = content
        added = slice(self.count, self.count + len(rows))
        if added.stop > len(self.rows):
            self._grow(added.stop + added.stop // 2)
        self.rows[added] = row_ids
        self.id_prefixes[added] = np.frombuffer(b"".join([id[:4] for id in ids]), ">u4")
        self.stamps[added] = stamps
        self.created[added] = created
        self.live[added] = True
        self.namespaces[added] = _numbered(self._namespace_numbers, namespaces)
        if len(self._namespace_names) < len(self._namespace_numbers):
            self._namespace_names = list(self._namespace_numbers)
        self.orgs[added] = _numbered(self.org_numbers, orgs)
        packed = np.frombuffer(b"".join(signs), np.uint8).reshape(len(rows), -1)
        self.signs[:, added] = sign_words(packed)
        self.is_unembedded[added] = self.signs[0, added] == 0
        sources = [self._last_in_source, *zip(threads, created, strict=True)]
        self.has_neighbour[added] = [
            thread is not None
            and thread == before
            and (position != NONE or abs(at_ms - before_ms) <= CONVERSATION_GAP_MS)
            for (before, before_ms), thread, at_ms, position in zip(
                sources, threads, created, positions, strict=False
            )
        ]
        self._last_in_source = sources[-1]
        trailers = np.frombuffer(b"".join([each[-4 * TRAILER_TERMS :] for each in words]), "<u4")
        self.fingerprints[added], _, self.lengths[added] = trailers.reshape(len(rows), -1).T
        self._total_length += int(self.lengths[added].sum())
        # Of the trailer, only the fingerprint's low half is ever looked up.
        indexed = [a + b[: -4 * (TRAILER_TERMS - 1)] for a, b in zip(labels, words, strict=True)]
        self._index(indexed)
        row_bytes = ROW_BYTES + self._dimensions * 5 // 16  # 1.5 bits in `signs`, 1 in planes
        self.sizes[added] = [row_bytes + len(terms) // 4 * POSTING_BYTES for terms in indexed]
        self._shares.org_bytes = self._shares.org_bytes + self._bytes_by_org(added)
        self._sort_in(added)
        self._add_planes(added)
        self.count = added.stop

    def _add_planes(self, added: slice) -> None:
        for block_start in range(added.start - added.start % BLOCK_ROWS, added.stop, BLOCK_ROWS):
            if block_start >= added.start:
                self._planes.append(np.zeros((self._dimensions, BLOCK_ROWS // 8), dtype=np.uint8))
            first = max(block_start, added.start - added.start % 8)
            end = min(block_start + BLOCK_ROWS, added.stop)
            planes = planes_of(self._bits_at(np.arange(first, end)))
            first_byte = (first - block_start) // 8
            self._planes[-1][:, first_byte : first_byte + planes.shape[1]] = planes

    def _sort_in(self, added: slice) -> None:
        """Merges new slots into `by_row`. Only the rows that were indexed ahead of them move."""
        first = int(self.sorted_rows[: self.count].searchsorted(self.rows[added.start]))
        self.by_row[added] = np.arange(added.start, added.stop)
        tail = self.by_row[first : added.stop]
        tail[:] = tail[self.rows[tail].argsort(kind="stable")]
        self.sorted_rows[first : added.stop] = self.rows[tail]

    def _index(self, rows: list[bytes]) -> None:
        ends = np.cumsum([len(each) // 4 for each in rows]) + len(self._recent_terms)
        terms = np.concatenate((self._recent_terms, np.frombuffer(b"".join(rows), "<u4")))
        ends = np.concatenate((self._recent_ends, ends))
        if len(terms) >= SEGMENT_TERMS:
            sealed = SealedPostings.of(terms, np.diff(ends, prepend=0))
            self._sealed.append((self._sealed_count, sealed))
            self._sealed_count += len(ends)
            self._recent, terms, ends = Postings(), terms[:0].copy(), ends[:0].copy()
        self._recent_terms, self._recent_ends = terms, ends

    def _grow(self, capacity: int) -> None:
        """Replaces the arrays, so that readers can go on using the old ones."""
        for name, column in list(vars(self).items()):
            if isinstance(column, np.ndarray) and not name.startswith("_"):
                grown = np.zeros((*column.shape[:-1], capacity), dtype=column.dtype)
                grown[..., : self.count] = column[..., : self.count]
                setattr(self, name, grown)


def _numbered[Name: (str, bytes)](numbers: dict[Name, int], names: Iterable[Name]) -> list[int]:
    return [numbers.setdefault(name, len(numbers)) for name in names]


def _table[Name: (str, bytes)](numbers: dict[Name, int], names: Iterable[Name]) -> Mask:
    table = np.zeros(len(numbers), dtype=np.bool_)
    table[[numbers[name] for name in names if name in numbers]] = True
    return table
