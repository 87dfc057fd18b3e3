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
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import chain
from typing import Final, TypeAlias

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.filters import RecallFilter
from hive.search.backend import Attributes, Role, split_source
from hive.search.storage.fields import FieldColumns, KeyTable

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
SORTED_PER_INSERT: Final = 256
"""Finding the place of one row takes as long as sorting this many."""

# Rows of the table. Those from _CREATED on come from the body, and `forget` clears them.
_AUTHOR, _HLC, _ID, _ROLE, _CREATED, _FROM, _UNTIL, _THREAD, _POSITION, _TARGET = range(10)
_NEXT: Final = _TARGET + 1
"""The slot of the next version with the same key."""
_FIELD_COUNT: Final = _NEXT + 1
_READING_ORDER: Final = [_THREAD, _POSITION, _CREATED, _HLC, _ID]


class Catalogue:
    """Attributes by slot, parallel to `Columns`. The caller holds the lock."""

    def __init__(self) -> None:
        self._count = 0
        self._table: Integers = np.zeros((_FIELD_COUNT, 0), dtype=np.int64)
        self._authors: list[tuple[bytes, bytes]] = []
        """(organisation, agent), indexed by the _AUTHOR column."""
        self._author_numbers: dict[tuple[bytes, bytes], int] = {}
        self._labels = array("q")
        self._label_slots = array("q")
        self._revisions: dict[bytes, list[int]] = {}
        """Slots of updates and invalidations by target id. The target may arrive later."""
        self._fields, self._keys = FieldColumns(), KeyTable()
        self._order: Integers = np.zeros(0, dtype=np.int64)
        self._ordered_count = 0
        self._has_gaps = False
        """Whether `_order` may have forgotten slots."""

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
        made._count, made._table = len(ids), np.full((_FIELD_COUNT, len(ids)), NONE)
        made._table[_AUTHOR] = [numbers.setdefault((org, b""), len(numbers)) for org in orgs]
        made._table[_ID] = [int.from_bytes(id[:7]) for id in ids]
        made._table[_ROLE] = Role.MEMORY
        made._table[[_HLC, _CREATED, _FROM, _UNTIL]] = stamps, *times
        made._table[[_THREAD, _POSITION]] = threads, positions
        made._authors = list(numbers)
        return made

    @property
    def stamps(self) -> Integers:
        """The hybrid logical clock value of each slot."""
        return self._column(_HLC)

    def append(self, delta_id: bytes, row: Attributes, target_slot: int | None) -> None:
        """Adds the next slot. `target_slot` is that of `row.target`, if it has arrived."""
        slot = self._count
        if slot == self._table.shape[1]:
            room = np.zeros((_FIELD_COUNT, 4 + slot // 4), dtype=np.int64)
            self._table = np.concatenate((self._table, room), axis=1)
        author = self._author_numbers.setdefault((row.org, row.author), len(self._authors))
        if author == len(self._authors):
            self._authors.append((row.org, row.author))
        name, position = split_source(row.source)
        is_threaded = position is not None or name.lower() not in GENERIC_SOURCES
        self._table[:, slot] = (
            author,
            min(row.hlc, FOREVER),
            int.from_bytes(delta_id[:7]),
            row.role,
            min(row.created_at_ms or row.hlc >> 16, FOREVER),
            min(row.valid_from_ms or -FOREVER, FOREVER),
            min(row.valid_until_ms or FOREVER, FOREVER),
            # The author is part of the key, so nobody can insert rows into another's document.
            label_hash((row.org + row.author).hex(), name) if is_threaded else NONE,
            NONE if position is None else position,
            NONE,
            NONE,
        )
        self._count += 1
        self._fields.append(slot, row.fields)
        if row.key is not None and row.org:
            self._keys.add(slot, row.org, row.key, self._write_order)
            self._relink(self._keys.versions_at(slot), slot, is_added=True)
        labels = labels_of(row)
        self._labels.extend(labels)
        self._label_slots.extend([slot] * len(labels))
        for origin in row.origins:
            if revisions := self._revisions.get(origin):
                known = self._revisions.get(delta_id, ())
                self._revisions[delta_id] = sorted({*known, *revisions})
        for revision in self._revisions.get(delta_id, ()):
            self._link(revision, slot)
        if row.target:
            self._revisions.setdefault(row.target, []).append(slot)
        if target_slot is not None:
            self._link(slot, target_slot)

    def forget(self, slot: int) -> None:
        """Clears everything that came from the row's body."""
        if self._table[_THREAD, slot] != NONE:
            self._has_gaps = True
        if versions := self._keys.versions_at(slot):
            self._relink(versions, slot, is_added=False)
        self._keys.forget(slot)
        self._fields.forget(slot)
        self._table[_CREATED:, slot] = NONE
        first, end = (bisect_left(self._label_slots, each) for each in (slot, slot + 1))
        self._labels[first:end] = array("q", [0] * (end - first))

    def matching(self, live: Mask, filter: RecallFilter) -> Mask:
        """The live memories that pass the filter."""
        if filter.as_of_ms is not None:
            live = live & (self.stamps >> 16 <= filter.as_of_ms)
        found: Mask = live & (self._column(_ROLE) != Role.INVALIDATE.value)
        if self._revisions and not filter.include_superseded:
            found[self._targets(live, Role.SUPERSEDE)] = False
            found[self._targets(live, Role.REMOVE)] = False
            found &= self._column(_ROLE) != Role.REMOVE.value
        if not filter.include_superseded:
            replaced = np.flatnonzero(self._column(_NEXT) != NONE)
            found[replaced[live[self._column(_NEXT)[replaced]]]] = False
        if filter.orgs or filter.authors:
            allowed = [
                (not filter.orgs or org in filter.orgs)
                and (not filter.authors or author in filter.authors)
                for org, author in self._authors
            ]
            found &= np.array(allowed, dtype=np.bool_)[self._column(_AUTHOR)]
        for tag in filter.tags:
            found &= self._labelled("tag", [tag])
        if filter.kinds:
            found &= self._labelled("kind", filter.kinds)
        if filter.without_kind:
            found &= ~self._labelled("kind", [filter.without_kind])
        if filter.source:
            found &= self._labelled("source", [filter.source])
        for condition in filter.where:
            found &= self._fields.matching(condition, self._count)
        if filter.key_prefix:
            has_prefix = np.zeros(self._count, dtype=np.bool_)
            has_prefix[self._keys.starting_with(filter.key_prefix)] = True
            found &= has_prefix
        if filter.since_ms is not None:
            found &= self._column(_CREATED) >= filter.since_ms
        if filter.until_ms is not None:
            found &= self._column(_CREATED) <= filter.until_ms
        if filter.valid_at_ms is not None:
            has_ended = self._column(_UNTIL) <= filter.valid_at_ms
            found &= (self._column(_FROM) <= filter.valid_at_ms) & ~has_ended
            found[self._targets(live & has_ended, Role.INVALIDATE)] = False
        return found

    def times(self, known: Mask) -> Integers:
        """Rows: creation, start and end of validity. Invalidations among `known` shorten it."""
        times = self._table[_CREATED : _UNTIL + 1, : self._count]
        if self._revisions and len(endings := self._revising(known, Role.INVALIDATE)):
            times = times.copy()
            np.minimum.at(times[2], self._column(_TARGET)[endings], times[2][endings])
        return times

    def key_prefixes(self, visible: Mask, delimiter: str, after: str) -> Iterator[str]:
        """See `SearchBackend.key_prefixes`."""
        return self._keys.prefixes(visible, delimiter, after)

    def unindexed(self) -> Mask:
        """The slots that recall and search must not see."""
        return self._labelled(UNINDEXED, [""])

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

    def org_numbers(self, numbers: dict[bytes, int]) -> NDArray[np.int32]:
        """Each slot's organisation as its value in `numbers`, to which new ones are added."""
        by_author = [numbers.setdefault(org, len(numbers)) for org, _ in self._authors]
        if len(set(by_author)) == 1:
            return np.full(self._count, by_author[0], dtype=np.int32)
        return np.array(by_author, dtype=np.int32)[self._column(_AUTHOR)]

    def reading_order(self, around: Integers | None = None) -> Integers:
        """The slots that have a source, sorted. Sources with no slot in `around` may be omitted."""
        self._update_order()
        order = self._order
        if around is None or len(around) > INSERT_COUNT_MAX:
            return order
        thread_of = self._column(_THREAD).item
        spans = [order[:0]]
        for thread in sorted(set(map(thread_of, around))):
            first = bisect_left(order, thread, key=thread_of)
            spans.append(order[first : bisect_right(order, thread, key=thread_of)])
        return np.concatenate(spans)

    def neighbours(self, visible: Mask, order: Integers | None = None) -> tuple[Integers, Integers]:
        """Pairs (earlier, later) of consecutive visible slots with the same author and source."""
        order = self.reading_order() if order is None else order
        order = order[visible.take(order)]
        threads = self._column(_THREAD).take(order)
        is_pair = threads[1:] == threads[:-1]
        timed = (self._column(_POSITION).take(order[:-1]) == NONE).nonzero()[0]
        gaps = self._column(_CREATED)[order[timed + 1]] - self._column(_CREATED)[order[timed]]
        is_pair[timed] &= np.abs(gaps) <= CONVERSATION_GAP_MS
        return order[:-1][is_pair], order[1:][is_pair]

    def invalidations(self, id: bytes, slot: int) -> list[int]:
        """The slots that invalidate the memory with this id and slot."""
        return [
            each
            for each in self._revisions.get(id, ())
            if self._table[_ROLE, each] == Role.INVALIDATE and self._table[_TARGET, each] == slot
        ]

    def compacted(self, kept: Mask) -> Catalogue:
        """A copy with only the kept slots, renumbered."""
        moved = np.append(np.where(kept, np.cumsum(kept) - 1, NONE), NONE)  # NONE maps to NONE
        made = Catalogue()
        made._table = np.ascontiguousarray(self._table[:, : self._count][:, kept])
        made._table[_TARGET] = moved[made._table[_TARGET]]
        made._table[_NEXT] = moved[made._table[_NEXT]]
        made._fields = self._fields.compacted(moved.tolist())
        made._keys = self._keys.compacted(moved.tolist())
        made._count = made._table.shape[1]
        made._authors, made._author_numbers = list(self._authors), dict(self._author_numbers)
        slots = moved[np.array(self._label_slots)]
        made._labels.frombytes(np.array(self._labels)[slots != NONE].tobytes())
        made._label_slots.frombytes(slots[slots != NONE].tobytes())
        made._revisions = {id: moved[each].tolist() for id, each in self._revisions_in(kept)}
        return made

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
            np.frombuffer(content[end:], np.int64), [_FIELD_COUNT * made._count]
        )
        made._table = table.reshape(_FIELD_COUNT, -1).copy()
        made._labels, made._label_slots = (array("q", x.tobytes()) for x in np.split(labels, 2))
        made._authors = [(bytes.fromhex(org), bytes.fromhex(author)) for org, author in authors]
        made._author_numbers = {each: number for number, each in enumerate(made._authors)}
        made._revisions = {bytes.fromhex(target): slots for target, slots in revisions.items()}
        return made

    def _column(self, field: int) -> Integers:
        return self._table[field, : self._count]

    def _write_order(self, slot: int) -> tuple[int, int]:
        return int(self._table[_HLC, slot]), int(self._table[_ID, slot])

    def _relink(self, versions: Sequence[int], slot: int, *, is_added: bool) -> None:
        """Updates `_NEXT` for a slot that has joined a key's versions or is about to leave them."""
        at = len(versions) - 1 if versions[-1] == slot else versions.index(slot)
        following = versions[at + 1] if at + 1 < len(versions) else NONE
        self._table[_NEXT, slot] = following
        if at:
            self._table[_NEXT, versions[at - 1]] = slot if is_added else following

    def _link(self, revision: int, target: int) -> None:
        """Records the edge if one organisation wrote both rows (`hive.memory.deltas.authority`)."""
        one, other = (self._authors[self._table[_AUTHOR, slot]] for slot in (revision, target))
        has_authority = one[0] == other[0] != b""
        if has_authority and self._table[_ROLE, target] != Role.INVALIDATE:
            self._table[_TARGET, revision] = target

    def _targets(self, among: Mask, role: Role) -> Integers:
        return self._column(_TARGET)[self._revising(among, role)]

    def _revising(self, among: Mask, role: Role) -> Integers:
        slots: Integers = np.flatnonzero(self._column(_ROLE) == role.value)
        is_linked: Mask = among[slots] & (self._column(_TARGET)[slots] != NONE)
        return slots[is_linked]

    def _revisions_in(self, kept: Mask) -> list[tuple[bytes, list[int]]]:
        return [
            (target, left)
            for target, slots in self._revisions.items()
            if (left := [slot for slot in slots if kept[slot]])
        ]

    def _labelled(self, field: str, values: Iterable[str]) -> Mask:
        is_wanted = np.zeros(len(self._labels), dtype=np.bool_)
        for value in values:  # a view that outlived this line would block resizing
            is_wanted |= np.frombuffer(self._labels, np.int64) == label_hash(field, value)
        found = np.zeros(self._count, dtype=np.bool_)
        if is_wanted.any():
            found[np.array(self._label_slots)[is_wanted]] = True
        return found

    def _update_order(self) -> None:
        """Keeps the slots that have a source sorted in reading order."""

        def key(slot: int) -> list[int]:
            fields = self._table[:, slot].tolist()
            return [fields[field] for field in _READING_ORDER]

        if self._has_gaps:
            self._order = self._order[self._column(_THREAD).take(self._order) != NONE]
            self._has_gaps = False
        first, self._ordered_count = self._ordered_count, self._count
        added = np.flatnonzero(self._column(_THREAD)[first:] != NONE) + first
        if len(added) > max(INSERT_COUNT_MAX, len(self._order) // SORTED_PER_INSERT):
            slots = np.concatenate((self._order, added))
            keys = [self._column(field)[slots] for field in reversed(_READING_ORDER)]
            self._order = slots[np.lexsort(keys)]
        elif new := sorted(added.tolist(), key=key):
            places = [bisect_left(self._order, key(slot), key=key) for slot in new]
            self._order = np.insert(self._order, places, new)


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
