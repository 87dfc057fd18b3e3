"""The attributes of one namespace's rows, in columns: filters, versions and neighbours.

Updates and invalidations are stored as edges to their targets and evaluated for each query.
Results therefore do not depend on arrival order, and an earlier `as_of` sees the earlier state.
Tags, kinds and sources ("labels") are stored as 64-bit hashes. Versions that share a key are
ordered by timestamp as well, so that concurrent writes leave one current version.

These edges only preselect. Where `hive.memory.life_cycle` decides otherwise, the filter says so.
"""

from __future__ import annotations

import hashlib
import json
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import chain
from typing import Final, NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.where import Clause
from hive.search.backend import Attributes, Role, key_order, split_source
from hive.search.storage.dictionary import Prefix, label_value
from hive.search.storage.fields import FieldColumns, KeyTable
from hive.wire.clock import hlc_wall_ms

Mask: TypeAlias = NDArray[np.bool_]
Integers: TypeAlias = NDArray[np.int64]

NONE: Final = -1
FOREVER: Final = 2**63 - 1
CONVERSATION_GAP_MS: Final = 30 * 60_000
"""Memories of a source without positions are neighbours only if created this close together."""
GENERIC_SOURCES: Final = frozenset(
    {"", "agent", "api", "assistant", "claude", "cli", "hook", "import", "mcp", "system", "user"}
)
"""These name a channel rather than a document, so their memories are unrelated."""
UNINDEXED: Final = "unindexed"
INSERT_COUNT_MAX: Final = 32
"""For up to so many rows, finding the place of each is faster than going through all rows."""
SORTED_PER_INSERT: Final = 16
"""In a batch, finding the place of one row takes as long as sorting this many."""
SPARSE_DIVISOR: Final = 4
"""If at most one row in so many is wanted, picking those is faster than a pass over all rows."""
ID_PREFIX_BYTES: Final = 7

# Rows of the table. Those from CREATED on come from the body, and `forget` clears them.
AUTHOR, HLC, ID, ROLE, CREATED, FROM, UNTIL, THREAD, POSITION, TARGET = range(10)
NEXT: Final = TARGET + 1
"""The slot of the next version with the same key."""
FIELD_COUNT: Final = NEXT + 1
_READING_ORDER: Final = [THREAD, POSITION, CREATED, HLC, ID]


class _SteadyPeriod(NamedTuple):
    """Among the first `slot_count` slots, nothing happens strictly between these times."""

    slot_count: int
    since_ms: int
    until_ms: int
    has_bounds: bool


_NOT_SCANNED: Final = _SteadyPeriod(0, -FOREVER, FOREVER, has_bounds=False)


class Catalogue:
    """Attributes by slot, parallel to `Columns`. The caller holds the lock."""

    def __init__(self) -> None:
        self._count = 0
        self._table: Integers = np.zeros((FIELD_COUNT, 0), dtype=np.int64)
        self._authors: list[tuple[bytes, bytes]] = []
        """(organisation, agent), indexed by the AUTHOR column."""
        self._author_numbers: dict[tuple[bytes, bytes], int] = {}
        self._labels = array("q")
        self._label_slots = array("q")
        self._revisions: dict[bytes, list[int]] = {}
        """Slots of updates and invalidations by target id. The target may arrive later."""
        self._fields, self._keys = FieldColumns(), KeyTable()
        self._order: Integers = np.zeros(0, dtype=np.int64)
        self._ordered_count = 0
        self._places: NDArray[np.int32] | None = None
        self._has_gaps = False
        """Whether `_order` may have forgotten slots."""
        self._steady = _NOT_SCANNED
        """A period in which no validity starts or ends."""
        self._unwritten = _NOT_SCANNED
        """A period in which no slot was written."""

    @classmethod
    def of(
        cls,
        orgs: Sequence[bytes],
        ids: Sequence[bytes],
        stamps: Sequence[int],
        times: Sequence[Sequence[int]],
        threads: Sequence[int],
        positions: Sequence[int],
    ) -> Catalogue:
        """Memories that have passed their filter, with only what ranking needs. See `times`."""
        made = cls()
        numbers = made._author_numbers
        made._count, made._table = len(ids), np.full((FIELD_COUNT, len(ids)), NONE)
        made._table[AUTHOR] = [numbers.setdefault((org, b""), len(numbers)) for org in orgs]
        made._table[ID] = [int.from_bytes(id[:ID_PREFIX_BYTES]) for id in ids]
        made._table[ROLE] = Role.MEMORY
        made._table[[HLC, CREATED, FROM, UNTIL]] = stamps, *times
        made._table[[THREAD, POSITION]] = threads, positions
        made._authors = list(numbers)
        return made

    @property
    def stamps(self) -> Integers:
        """The hybrid logical clock value of each slot."""
        return self._column(HLC)

    def append(self, delta_id: bytes, row: Attributes, target_slot: int | None) -> None:
        """Adds the next slot. `target_slot` is that of `row.target`, if it has arrived."""
        slot = self._count
        if slot == self._table.shape[1]:
            larger = np.zeros((FIELD_COUNT, slot + 4 + slot // 4), dtype=np.int64)
            larger[:, :slot] = self._table
            self._table = larger
        name, position = split_source(row.source)
        is_threaded = position is not None or name.lower() not in GENERIC_SOURCES
        self._table[:, slot] = (
            self._author_number(row.org, row.author),
            min(row.hlc, FOREVER),
            int.from_bytes(delta_id[:ID_PREFIX_BYTES]),
            row.role,
            min(row.created_at_ms or hlc_wall_ms(row.hlc), FOREVER),
            min(row.valid_from_ms or -FOREVER, FOREVER),
            min(row.valid_until_ms or FOREVER, FOREVER),
            # The author is part of the key, so nobody can insert rows into another's document.
            label_hash((row.org + row.author).hex(), name) if is_threaded else NONE,
            NONE if position is None else position,
            NONE,
            NONE,
        )
        self._count += 1
        self._index(slot, row)
        for origin in row.origins:
            self._inherit_revisions(origin, delta_id)
        for revision in self._revisions_of(delta_id):
            self._link(revision, slot)
        if row.target:
            self._revisions.setdefault(row.target, []).append(slot)
        if target_slot is not None:
            self._link(slot, target_slot)

    def forget(self, slot: int) -> None:
        """Clears everything that came from the row's body."""
        if self._table[THREAD, slot] != NONE:
            self._has_gaps = True
        self._unindex(slot)
        self._table[CREATED:, slot] = NONE

    def matching(self, live: Mask, filter: RecallFilter) -> Mask:
        """The live memories that pass the filter."""
        live = self.written_by(filter.as_of_ms, live)
        found = live.copy()
        found[self._with_role(Role.INVALIDATE)] = False
        if self._has_revisions and not filter.include_superseded:
            found[self._targets(live, Role.SUPERSEDE)] = False
            found[self._targets(live, Role.REMOVE)] = False
            found[self._with_role(Role.REMOVE)] = False
        if not filter.include_superseded:
            replaced = self._with_next_version()
            found[replaced[live[self._column(NEXT)[replaced]]]] = False
        for tag in filter.tags:
            found &= self._labelled("tag", [tag])
        if filter.kinds:
            found &= self._labelled("kind", filter.kinds)
        if filter.without_kind:
            found &= ~self._labelled("kind", [filter.without_kind])
        if filter.source:
            found &= self._labelled("source", [filter.source])
        for clause in filter.where:
            found &= self._passing(clause)
        if filter.key_prefix:
            found &= self._with_key_prefix(filter.key_prefix)
        if filter.orgs or filter.authors:
            self._filter_by_author(found, filter.orgs, filter.authors)
        if (filter.since_ms, filter.until_ms, filter.valid_at_ms) != (None, None, None):
            self._filter_by_time(found, live, filter)
        return found

    def _covering(self, found: Mask) -> Integers | slice:
        """The found slots if they are few, or else all."""
        is_sparse = SPARSE_DIVISOR * np.count_nonzero(found) <= self._count
        return np.flatnonzero(found) if is_sparse else slice(self._count)

    def _filter_by_time(self, found: Mask, live: Mask, filter: RecallFilter) -> None:
        among = self._covering(found)
        created, begun, ended = self._table[CREATED : UNTIL + 1, among]
        if filter.since_ms is not None:
            found[among] &= created >= filter.since_ms
        if filter.until_ms is not None:
            found[among] &= created <= filter.until_ms
        if filter.valid_at_ms is not None:
            found[among] &= (begun <= filter.valid_at_ms) & (ended > filter.valid_at_ms)
            endings = self._revising(live, Role.INVALIDATE)
            endings = endings[self._column(UNTIL)[endings] <= filter.valid_at_ms]
            found[self._column(TARGET)[endings]] = False

    def steady_since(self, at_ms: int) -> int | None:
        """The last start or end of a validity up to this time. None if no row has either."""
        steady = self._steady
        if not steady.since_ms <= at_ms < steady.until_ms:
            steady = _NOT_SCANNED
        if steady.slot_count < self._count:
            added = self._table[:, steady.slot_count : self._count]
            is_bounded = (added[FROM] > -FOREVER) | (added[UNTIL] < FOREVER)
            is_bounded &= added[CREATED] != NONE  # forgotten
            bounds = added[FROM : UNTIL + 1, is_bounded]
            steady = _SteadyPeriod(
                self._count,
                int(bounds.max(where=bounds <= at_ms, initial=steady.since_ms)),
                int(bounds.min(where=bounds > at_ms, initial=steady.until_ms)),
                steady.has_bounds or bounds.size > 0,
            )
        self._steady = steady
        return steady.since_ms if steady.has_bounds else None

    def last_written_ms(self, at_ms: int) -> int | None:
        """The latest timestamp up to this time; None if every row is later."""
        gap = self._unwritten
        if not gap.since_ms <= at_ms < gap.until_ms:
            gap = _NOT_SCANNED
        if gap.slot_count < self._count:
            added = hlc_wall_ms(self.stamps[gap.slot_count :])
            since_ms = int(added.max(where=added <= at_ms, initial=gap.since_ms))
            until_ms = int(added.min(where=added > at_ms, initial=gap.until_ms))
            gap = _SteadyPeriod(self._count, since_ms, until_ms, since_ms > -FOREVER)
        self._unwritten = gap
        return gap.since_ms if gap.has_bounds else None

    def invalidating(self) -> Integers:
        """The slots of all invalidations."""
        return self._with_role(Role.INVALIDATE)

    def written_by(self, as_of_ms: int | None, among: Mask) -> Mask:
        """Those of the rows whose timestamp is not after this time."""
        return among if as_of_ms is None else among & (self.stamps < (as_of_ms + 1) << 16)

    def times(self, known: Mask, slots: Integers | None = None) -> Integers:
        """Rows: creation, start and end of validity, of all slots or of these ascending ones.

        Invalidations among `known` shorten the validity.
        """
        times = self._table[CREATED : UNTIL + 1]
        times = times[:, : self._count] if slots is None else times.take(slots, axis=1)
        if self._has_revisions and len(endings := self._revising(known, Role.INVALIDATE)):
            places = self._column(TARGET)[endings]
            if slots is not None:
                is_wanted = np.isin(places, slots)
                endings = endings[is_wanted]
                places = slots.searchsorted(places[is_wanted])
            times = times.copy()
            np.minimum.at(times[2], places, self._column(UNTIL)[endings])
        return times

    @property
    def created(self) -> Integers:
        return self._column(CREATED)

    @property
    def id_prefixes(self) -> Integers:
        return self._column(ID)

    def thread_of(self, slot: int) -> int:
        """The hash of the row's author and source, or `NONE` if it can have no neighbours."""
        return self._table.item(THREAD, slot)

    def with_id_prefixes(self, ids: Collection[bytes]) -> Integers:
        """The ascending slots whose ids start like one of these."""
        return np.flatnonzero(np.isin(self._column(ID), id_prefixes(ids), kind="sort"))

    def excerpt(self, slots: Integers, times: Integers, *, with_sources: bool) -> Catalogue:
        """What `of` gives for some of these rows."""
        made = Catalogue()
        made._count = len(slots)
        made._table = np.full((FIELD_COUNT, len(slots)), NONE)
        made._table[:ROLE] = self._table[:ROLE].take(slots, axis=1)
        made._table[ROLE] = Role.MEMORY
        made._table[CREATED : UNTIL + 1] = times
        if with_sources:
            made._table[THREAD:TARGET] = self._table[THREAD:TARGET].take(slots, axis=1)
        made._authors = self._authors
        return made

    def key_prefixes(self, visible: Mask, delimiter: str, after: str) -> Iterator[str]:
        """See `SearchBackend.key_prefixes`."""
        return self._keys.prefixes(visible, delimiter, after)

    def unindexed(self) -> Integers:
        """The slots that recall and search must not see."""
        return self._labelled(UNINDEXED, [""]).nonzero()[0]

    @property
    def fields_bytes(self) -> int:
        """An estimate of the memory that keys and metadata take."""
        return self._fields.size_bytes + self._keys.size_bytes

    def fields_bytes_by_slot(self) -> list[int]:
        """`fields_bytes` for each slot."""
        sizes = [0] * self._count
        for slot, size in chain(self._fields.sizes(), self._keys.sizes()):
            sizes[slot] += size
        return sizes

    @property
    def has_several_orgs(self) -> bool:
        return any(org != self._authors[0][0] for org, _ in self._authors)

    def org_numbers(self, numbers: dict[bytes, int]) -> NDArray[np.int32]:
        """Each slot's organisation as its value in `numbers`, to which new ones are added."""
        by_author = [numbers.setdefault(org, len(numbers)) for org, _ in self._authors]
        if len(set(by_author)) == 1:
            return np.full(self._count, by_author[0], dtype=np.int32)
        return np.array(by_author, dtype=np.int32)[self._column(AUTHOR)]

    def reading_order(
        self, around: Integers | None = None, threads: Iterable[int] = ()
    ) -> Integers:
        """The slots that have a source, sorted.

        Sources that have no slot in `around` and are not in `threads` may be omitted.
        """
        self._update_order()
        order = self._order
        if around is None or len(around) > INSERT_COUNT_MAX:
            return order
        thread_of = self._column(THREAD).item
        spans = [order[:0]]
        for thread in sorted({*map(thread_of, around), *threads}):
            first = bisect_left(order, thread, key=thread_of)
            spans.append(order[first : bisect_right(order, thread, key=thread_of)])
        return np.concatenate(spans)

    def reading_places(self) -> NDArray[np.int32]:
        """The index of each slot in the whole `reading_order`, or `NONE`."""
        self._update_order()
        if self._places is None:
            self._places = np.full(self._count, NONE, dtype=np.int32)
            self._places[self._order] = np.arange(len(self._order), dtype=np.int32)
        return self._places

    def neighbours(self, visible: Mask, order: Integers | None = None) -> tuple[Integers, Integers]:
        """Pairs (earlier, later) of consecutive visible slots with the same author and source."""
        order = self.reading_order() if order is None else order
        order = order.compress(visible.take(order))
        is_pair = self.are_neighbours(order[:-1], order[1:])
        return order[:-1].compress(is_pair), order[1:].compress(is_pair)

    def are_neighbours(self, earlier: Integers, later: Integers) -> Mask:
        """For pairs of slots that have a source, and no visible slot between them."""
        threads = self._column(THREAD)
        is_pair: Mask = threads.take(earlier) == threads.take(later)
        pairs = is_pair.nonzero()[0]
        timed = pairs.compress(self._column(POSITION).take(earlier.take(pairs)) == NONE)
        gaps = self.created.take(later.take(timed)) - self.created.take(earlier.take(timed))
        is_pair[timed] = np.abs(gaps) <= CONVERSATION_GAP_MS
        return is_pair

    def invalidations(self, id: bytes, slot: int) -> list[int]:
        """The slots that invalidate the memory with this id and slot."""
        return [
            each
            for each in self._revisions_of(id)
            if self._table[ROLE, each] == Role.INVALIDATE and self._table[TARGET, each] == slot
        ]

    def compacted(self, kept: Mask) -> Catalogue:
        """A copy with only the kept slots, renumbered."""
        moved = np.append(np.where(kept, np.cumsum(kept) - 1, NONE), NONE)  # NONE maps to NONE
        made = Catalogue()
        made._table = np.ascontiguousarray(self._table[:, : self._count][:, kept])
        made._table[TARGET] = moved[made._table[TARGET]]
        made._table[NEXT] = moved[made._table[NEXT]]
        made._fields = self._fields.compacted(moved.tolist())
        made._keys = self._keys.compacted(moved.tolist())
        made._count = made._table.shape[1]
        made._authors, made._author_numbers = list(self._authors), dict(self._author_numbers)
        slots = moved[np.array(self._label_slots)]
        made._labels.frombytes(np.array(self._labels)[slots != NONE].tobytes())
        made._label_slots.frombytes(slots[slots != NONE].tobytes())
        made._revisions = {id: moved[each].tolist() for id, each in self._revisions_in(kept)}
        return made

    def lookup_values(self, first: int, end: int) -> Iterator[tuple[bytes, int]]:
        """What a segment's dictionary needs for a range of slots: each value with its slot."""
        for at in range(bisect_left(self._label_slots, first), bisect_left(self._label_slots, end)):
            yield label_value(self._labels[at]), self._label_slots[at]
        for slot, field in self._fields.between(first, end):
            yield Prefix.FIELD + field, slot
        for slot, author in enumerate(self._table[AUTHOR, first:end].tolist(), first):
            yield Prefix.AUTHOR + self._authors[author][1], slot
            if (key := self._keys.key_at(slot)) is not None:
                yield Prefix.KEY + key_order(key), slot
        for target, slots in self._revisions.items():
            yield from ((Prefix.TARGET + target, slot) for slot in slots if first <= slot < end)

    def fixed_columns(self, first: int, end: int) -> Integers:
        """The columns for a range of slots, without those that refer to other rows or authors."""
        return self._table[HLC:TARGET, first:end]

    def to_bytes(self, live: Mask) -> bytes:
        """The snapshot that `from_bytes` reads."""
        arrays = (self._table[:, : self._count], self._labels, self._label_slots)
        authors = [(org.hex(), author.hex()) for org, author in self._authors]
        revisions = {target.hex(): slots for target, slots in self._revisions_in(live)}
        fields, keys = self._fields.to_bytes(), self._keys.to_plain()
        header = json.dumps([self._count, authors, revisions, len(fields), keys]).encode()
        return b"".join([len(header).to_bytes(4), header, fields, *(x.tobytes() for x in arrays)])

    @classmethod
    def from_bytes(cls, content: memoryview) -> Catalogue:
        """Reads a snapshot whose checksum the caller has verified."""
        made, end = cls(), 4 + int.from_bytes(content[:4])
        made._count, authors, revisions, fields_size, keys = json.loads(bytes(content[4:end]))
        made._fields = FieldColumns.from_bytes(bytes(content[end : end + fields_size]))
        made._keys, end = KeyTable.from_plain(keys), end + fields_size
        table, labels = np.split(
            np.frombuffer(content[end:], np.int64), [FIELD_COUNT * made._count]
        )
        made._table = table.reshape(FIELD_COUNT, -1).copy()
        made._labels, made._label_slots = (array("q", x.tobytes()) for x in np.split(labels, 2))
        made._authors = [(bytes.fromhex(org), bytes.fromhex(author)) for org, author in authors]
        made._author_numbers = {each: number for number, each in enumerate(made._authors)}
        made._revisions = {bytes.fromhex(target): slots for target, slots in revisions.items()}
        return made

    def _column(self, field: int) -> Integers:
        return self._table[field, : self._count]

    def _write_order(self, slot: int) -> tuple[int, int]:
        return int(self._table[HLC, slot]), int(self._table[ID, slot])

    def _relink(self, versions: Sequence[int], slot: int, *, is_added: bool) -> None:
        """Updates `NEXT` for a slot that has joined a key's versions or is about to leave them."""
        at = len(versions) - 1 if versions[-1] == slot else versions.index(slot)
        following = versions[at + 1] if at + 1 < len(versions) else NONE
        self._table[NEXT, slot] = following
        if at:
            self._table[NEXT, versions[at - 1]] = slot if is_added else following

    def _link(self, revision: int, target: int) -> None:
        """Records the edge if one organisation wrote both rows (`hive.memory.deltas.authority`)."""
        one, other = (self._authors[self._table[AUTHOR, slot]] for slot in (revision, target))
        has_authority = one[0] == other[0] != b""
        if has_authority and self._table[ROLE, target] != Role.INVALIDATE:
            self._table[TARGET, revision] = target

    def _targets(self, among: Mask, role: Role) -> Integers:
        return self._column(TARGET)[self._revising(among, role)]

    def _revising(self, among: Mask, role: Role) -> Integers:
        slots: Integers = self._with_role(role)
        is_linked: Mask = among[slots] & (self._column(TARGET)[slots] != NONE)
        return slots[is_linked]

    def _revisions_in(self, kept: Mask) -> list[tuple[bytes, list[int]]]:
        return [
            (target, left)
            for target, slots in self._revisions.items()
            if (left := [slot for slot in slots if kept[slot]])
        ]

    def _inherit_revisions(self, origin: bytes, delta_id: bytes) -> None:
        if revisions := self._revisions_of(origin):
            known = self._revisions.get(delta_id, ())
            self._revisions[delta_id] = sorted({*known, *revisions})

    # Lookups, which `SegmentedCatalogue` replaces.

    @property
    def _has_revisions(self) -> bool:
        return bool(self._revisions)

    def _revisions_of(self, id: bytes) -> Sequence[int]:
        """The ascending slots of the updates and invalidations that target this id."""
        return self._revisions.get(id, ())

    def _author_number(self, org: bytes, author: bytes) -> int:
        number = self._author_numbers.setdefault((org, author), len(self._authors))
        if number == len(self._authors):
            self._authors.append((org, author))
        return number

    def _index(self, slot: int, row: Attributes) -> None:
        self._fields.append(slot, row.fields)
        if row.key is not None and row.org:
            self._keys.add(slot, row.org, row.key, self._write_order)
            self._relink(self._keys.versions_at(slot), slot, is_added=True)
        labels = labels_of(row)
        self._labels.extend(labels)
        self._label_slots.extend([slot] * len(labels))

    def _unindex(self, slot: int) -> None:
        if versions := self._keys.versions_at(slot):
            self._relink(versions, slot, is_added=False)
        self._keys.forget(slot)
        self._fields.forget(slot)
        first, end = (bisect_left(self._label_slots, each) for each in (slot, slot + 1))
        self._labels[first:end] = array("q", [0] * (end - first))

    def _with_role(self, role: Role) -> Integers:
        return np.flatnonzero(self._column(ROLE) == role.value)

    def _with_next_version(self) -> Integers:
        return np.flatnonzero(self._column(NEXT) != NONE)

    def _filter_by_author(
        self, found: Mask, orgs: Sequence[bytes], authors: Sequence[bytes]
    ) -> None:
        allowed = [
            (not orgs or org in orgs) and (not authors or author in authors)
            for org, author in self._authors
        ]
        among = self._covering(found)
        found[among] &= np.array(allowed, dtype=np.bool_).take(self._table[AUTHOR, among])

    def _passing(self, clause: Clause) -> Mask:
        return self._fields.matching(clause, self._count)

    def _with_key_prefix(self, prefix: str) -> Mask:
        found = np.zeros(self._count, dtype=np.bool_)
        found[self._keys.starting_with(prefix)] = True
        return found

    def _labelled(self, field: str, values: Iterable[str]) -> Mask:
        is_wanted = np.zeros(len(self._labels), dtype=np.bool_)
        for value in values:  # a view that outlived this line would block resizing
            is_wanted |= np.frombuffer(self._labels, np.int64) == label_hash(field, value)
        found = np.zeros(self._count, dtype=np.bool_)
        if is_wanted.any():
            found[np.array(self._label_slots)[is_wanted]] = True
        return found

    # Reading order.

    def _update_order(self) -> None:
        """Keeps the slots that have a source sorted in reading order."""

        def key(slot: int) -> list[int]:
            fields = self._table[:, slot].tolist()
            return [fields[field] for field in _READING_ORDER]

        if not self._has_gaps and self._ordered_count == self._count:
            return
        self._places = None
        if self._has_gaps:
            self._order = self._order[self._column(THREAD).take(self._order) != NONE]
            self._has_gaps = False
        first, self._ordered_count = self._ordered_count, self._count
        added = np.flatnonzero(self._column(THREAD)[first:] != NONE) + first
        if len(added) > max(INSERT_COUNT_MAX, len(self._order) // SORTED_PER_INSERT):
            self._order = self._sorted(np.concatenate((self._order, added)))
        elif len(added) > INSERT_COUNT_MAX:
            added = self._sorted(added)
            self._order = np.insert(self._order, self._places_in_order(added), added)
        elif new := sorted(added.tolist(), key=key):
            places = [bisect_left(self._order, key(slot), key=key) for slot in new]
            self._order = np.insert(self._order, places, new)

    def _sorted(self, slots: Integers) -> Integers:
        keys = [self._column(field)[slots] for field in reversed(_READING_ORDER)]
        return slots.take(np.lexsort(keys))

    def _places_in_order(self, slots: Integers) -> Integers:
        """A binary search for all of the slots at once."""
        places = np.zeros_like(slots)
        for bit in reversed(range(len(self._order).bit_length())):
            further = np.minimum(places + (1 << bit), len(self._order))
            others = self._order[further - 1]
            is_after = np.zeros(len(slots), dtype=np.bool_)
            for column in map(self._column, reversed(_READING_ORDER)):
                own = column[slots]
                theirs = column[others]
                is_after = (own > theirs) | ((own == theirs) & is_after)
            places[is_after] = further[is_after]
        return places


def id_prefixes(ids: Iterable[bytes]) -> Integers:
    return np.array([int.from_bytes(id[:ID_PREFIX_BYTES]) for id in ids], dtype=np.int64)


def sole_org_in(snapshot: memoryview) -> bytes | None:
    """The organisation that wrote all rows of a `Catalogue.to_bytes`; None if there are several."""
    authors = json.loads(bytes(snapshot[4 : 4 + int.from_bytes(snapshot[:4])]))[1]
    orgs = {org for org, _ in authors}
    return _interned_org(orgs.pop()) if len(orgs) == 1 else None


@lru_cache(maxsize=1_024)
def _interned_org(org_hex: str) -> bytes:
    """One object for all namespaces of an organisation."""
    return bytes.fromhex(org_hex)


def labels_of(row: Attributes) -> list[int]:
    """The hashes of a row's tags, source and kind."""
    name, _ = split_source(row.source)
    labels = [label_hash("tag", tag) for tag in row.tags]
    labels += [label_hash("source", each) for each in dict.fromkeys((row.source, name)) if each]
    labels += [label_hash("kind", row.kind)] if row.kind else []
    labels += [] if row.is_indexed else [label_hash(UNINDEXED, "")]
    return labels


def label_hash(field: str, value: str) -> int:
    """A signed 64-bit hash."""
    content = f"{field}:{value}".encode("utf-8", "replace")
    return int.from_bytes(hashlib.blake2b(content, digest_size=8).digest(), signed=True)
