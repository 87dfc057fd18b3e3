"""The catalogue of a segmented namespace. Its filters look values up instead of scanning rows.

The table of numbers is in memory, and labels, fields, keys and authors are in the segments'
dictionaries. The edges between versions are not saved: loading derives them from ids and keys.
"""

from __future__ import annotations

import heapq
from array import array
from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import accumulate, groupby

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.where import Clause, Condition
from hive.search.backend import Attributes, Role, key_from_order, key_order, key_order_end
from hive.search.storage.catalogue import (
    AUTHOR,
    CREATED,
    FIELD_COUNT,
    HLC,
    ID,
    NEXT,
    NONE,
    ROLE,
    TARGET,
    UNINDEXED,
    Catalogue,
    Integers,
    Mask,
    id_prefixes,
    label_hash,
    labels_of,
)
from hive.search.storage.contents import DELTA_ID_BYTES
from hive.search.storage.dictionary import (
    Dictionary,
    GrowingDictionary,
    Prefix,
    Slots,
    label_value,
    prefix_range,
)
from hive.search.storage.fields import clause_mask
from hive.search.storage.segments.revisions import SealedRevisions
from hive.search.storage.segments.segment import Segment, hash_of_key, renumbered


class SegmentedCatalogue(Catalogue):
    """Its `AUTHOR` column only tells organisations apart, so that authors take no memory."""

    def __init__(self, segments: Sequence[Segment], live: Mask) -> None:
        super().__init__()
        self.use_segments(segments)
        self.start_tail()
        self._count = len(live)
        self._live = bytearray(live.data)
        self._read_table(live)
        self._by_role = {
            role: array("q", Catalogue._with_role(self, role).tobytes())
            for role in (Role.SUPERSEDE, Role.INVALIDATE, Role.REMOVE)
        }
        self._followed = array("q", self._link_keys(live).tobytes())
        """Includes every slot that has a `NEXT`."""
        self._unindexed = array("q", np.flatnonzero(self._labelled(UNINDEXED, [""])).tobytes())
        self._link_revisions(live)
        self._update_order()

    def use_segments(self, segments: Sequence[Segment]) -> None:
        self._offsets = [0, *accumulate(segment.count for segment in segments)]
        self._placed = list(zip(self._offsets, segments, strict=False))

    def start_tail(self) -> None:
        """For when every row is in a segment."""
        self.tail = GrowingDictionary()
        self._tail_key_hashes: dict[int, int] = {}
        self._versions: dict[tuple[int, int], list[int]] = {}
        """By organisation and key hash: all live versions of the keys that were used since."""

    def unindexed(self) -> Integers:
        return np.array(self._unindexed)

    def written_by(self, as_of_ms: int | None, among: Mask) -> Mask:
        """Reads only the timestamps of the tail, and of segments that span this time."""
        if as_of_ms is None:
            return among
        limit = (as_of_ms + 1) << 16
        found = among.copy()
        for offset, segment in self._placed:
            span = slice(offset, offset + segment.count)
            oldest, newest = segment.stamp_range
            if oldest >= limit:
                found[span] = False
            elif newest >= limit:
                found[span] &= self.stamps[span] < limit
        found[self._offsets[-1] :] &= self.stamps[self._offsets[-1] :] < limit
        return found

    def with_id_prefixes(self, ids: Collection[bytes]) -> Integers:
        return self._with_prefixes(np.unique(id_prefixes(ids)))

    def _with_prefixes(self, wanted: Integers) -> Integers:
        first = self._offsets[-1]
        found = [np.flatnonzero(np.isin(self._column(ID)[first:], wanted, kind="sort")) + first]
        for offset, segment in self._placed:
            ends = segment.id_prefixes.searchsorted(wanted, "right")
            counts = ends - segment.id_prefixes.searchsorted(wanted)
            if np.count_nonzero(counts):
                places = (ends - counts.cumsum()).repeat(counts) + np.arange(counts.sum())
                found.append(segment.id_slots[places] + np.int64(offset))
        return np.sort(np.concatenate(found))

    def key_prefixes(self, visible: Mask, delimiter: str, after: str) -> Iterator[str]:
        dictionaries = [segment.dictionary for _, segment in self._placed]
        dictionaries.append(Dictionary.of([self.tail.pairs()]))
        found = [
            _key_prefixes(dictionary, visible[offset:], delimiter, after)
            for offset, dictionary in zip(self._offsets, dictionaries, strict=True)
        ]
        return (prefix for prefix, _ in groupby(heapq.merge(*found, key=key_order)))

    # Loading.

    def _read_table(self, live: Mask) -> None:
        self._table = np.zeros((FIELD_COUNT, self._count + self._count // 4), dtype=np.int64)
        numbers: dict[bytes, int] = {}
        for offset, segment in self._placed:
            part = self._table[:, offset : offset + segment.count]
            part[AUTHOR] = renumbered(segment.owners, segment.orgs, numbers)
            part[HLC:TARGET] = segment.table
            part[TARGET:] = NONE
        self._table[CREATED:, np.flatnonzero(~live)] = NONE
        for org in numbers:
            self._author_number(org, b"")

    def _link_keys(self, live: Mask) -> Integers:
        """Sets `NEXT`, and returns the slots that have one."""
        none = np.zeros(0, dtype=np.int64)
        hashes = np.concatenate([none, *(segment.key_hashes for _, segment in self._placed)])
        slots = np.concatenate([none, *(x.key_slots + np.int64(at) for at, x in self._placed)])
        order = hashes.argsort()
        order = order[live[slots[order]]]
        repeats = np.flatnonzero(np.diff(hashes[order]) == 0)
        order = order[np.union1d(repeats, repeats + 1)]
        slots = slots[order]
        keys = np.vstack(
            [slots, *(self._table[x, slots] for x in (ID, HLC, AUTHOR)), hashes[order]]
        )
        slots, _, _, owners, hashes = keys[:, np.lexsort(keys)]
        is_followed = (hashes[1:] == hashes[:-1]) & (owners[1:] == owners[:-1])
        followed: Integers = slots[:-1][is_followed]
        self._table[NEXT, followed] = slots[1:][is_followed]
        return followed

    def _link_revisions(self, live: Mask) -> None:
        """Those of the segments stay in arrays, because an old namespace has very many."""
        self._sealed = SealedRevisions(self._placed, live)
        slots = self._with_prefixes(self._sealed.target_prefixes())
        revisions, targets = self._sealed.edges(slots, self._sealed_ids(slots))
        has_org = np.array([org != b"" for org, _ in self._authors], dtype=np.bool_)
        owners = self._column(AUTHOR)
        is_valid = (owners[revisions] == owners[targets]) & has_org[owners[targets]]  # as `_link`
        is_valid &= self._column(ROLE)[targets] != Role.INVALIDATE.value
        self._table[TARGET, revisions[is_valid]] = targets[is_valid]
        for slot, origin in sorted(self._sealed_values(Prefix.ORIGIN)):
            self._inherit_revisions(origin, self._sealed_id(slot))
        for slot in self.with_id_prefixes(self._revisions).tolist():
            for revision in self._revisions.get(self._sealed_id(slot), ()):
                if slot > self._table[TARGET, revision]:
                    self._link(revision, slot)

    def _sealed_values(self, prefix: bytes) -> Iterator[tuple[int, bytes]]:
        for offset, segment in self._placed:
            for value, slots in segment.dictionary.items(prefix):
                yield from ((offset + at, value) for at in slots if self._live[offset + at])

    def _sealed_id(self, slot: int) -> bytes:
        offset, segment = self._placed[bisect_right(self._offsets, slot) - 1]
        return segment.delta_id(slot - offset)

    def _sealed_ids(self, slots: Integers) -> NDArray[np.void]:
        """The slots must be ascending."""
        parts = zip(
            self._placed, np.split(slots, slots.searchsorted(self._offsets[1:])), strict=False
        )
        ids = (segment.ids_at(own - offset) for (offset, segment), own in parts)
        return np.concatenate([np.zeros(0, dtype=f"V{DELTA_ID_BYTES}"), *ids])

    # Changes.

    def _author_number(self, org: bytes, author: bytes) -> int:
        return super()._author_number(org, b"")

    def _index(self, slot: int, row: Attributes) -> None:
        self._live.append(True)
        values = [Prefix.AUTHOR + row.author, *map(label_value, labels_of(row))]
        values += [Prefix.FIELD + path + value for path, value in row.fields]
        values += [Prefix.ORIGIN + origin for origin in row.origins]
        if row.target:
            values.append(Prefix.TARGET + row.target)
        if row.key is not None and row.org:
            values.append(Prefix.KEY + key_order(row.key))
            self._add_version(slot, hash_of_key(key_order(row.key)))
        for value in values:
            self.tail.add(value, slot - self._offsets[-1])
        if row.role != Role.MEMORY:
            self._by_role[row.role].append(slot)
        if not row.is_indexed:
            self._unindexed.append(slot)

    def _add_version(self, slot: int, key_hash: int) -> None:
        self._tail_key_hashes[slot] = key_hash
        versions = self._versions_of(slot, key_hash)
        insort(versions, slot, key=self._write_order)
        self._relink(versions, slot, is_added=True)
        if len(versions) > 1:
            self._followed.append(versions[-2] if versions[-1] == slot else slot)

    def _unindex(self, slot: int) -> None:
        if (key_hash := self._key_hash_at(slot)) is not None:
            versions = self._versions_of(slot, key_hash)
            self._relink(versions, slot, is_added=False)
            versions.remove(slot)
        self._live[slot] = False

    def _key_hash_at(self, slot: int) -> int | None:
        if slot >= self._offsets[-1]:
            return self._tail_key_hashes.get(slot)
        offset, segment = self._placed[bisect_right(self._offsets, slot) - 1]
        hashes = segment.key_hashes[segment.key_slots == slot - offset]
        return hashes.item(0) if len(hashes) else None

    def _versions_of(self, slot: int, key_hash: int) -> list[int]:
        """The live versions of a key in this slot's organisation, oldest first."""
        owner = self._table.item(AUTHOR, slot)
        if (owner, key_hash) not in self._versions:
            slots = []
            for offset, segment in self._placed:
                hashes = segment.key_hashes.data
                at = bisect_left(hashes, key_hash)
                while at < len(hashes) and hashes[at] == key_hash:
                    slots.append(offset + segment.key_slots.item(at))
                    at += 1
            own = [at for at in slots if self._live[at] and self._table.item(AUTHOR, at) == owner]
            self._versions[owner, key_hash] = sorted(own, key=self._write_order)
        return self._versions[owner, key_hash]

    # Lookups. Their results may include forgotten rows.

    @property
    def _has_revisions(self) -> bool:
        return bool(self._revisions or self._sealed)

    def _revisions_of(self, id: bytes) -> Sequence[int]:
        sealed = self._sealed.of(id)
        later = self._revisions.get(id, ())
        return sorted({*sealed, *later}) if sealed else later

    def _with_role(self, role: Role) -> Integers:
        return np.array(self._by_role[role])

    def _with_next_version(self) -> Integers:
        slots = np.array(self._followed)
        return slots.compress(self._column(NEXT).take(slots) != NONE)

    def _filter_by_author(
        self, found: Mask, orgs: Sequence[bytes], authors: Sequence[bytes]
    ) -> None:
        if authors:
            found &= self._having({Prefix.AUTHOR + author for author in authors})
        if orgs:
            super()._filter_by_author(found, orgs, ())

    def _labelled(self, field: str, values: Iterable[str]) -> Mask:
        return self._having({label_value(label_hash(field, value)) for value in values})

    def _with_key_prefix(self, prefix: str) -> Mask:
        return self._between(*prefix_range(Prefix.KEY + key_order(prefix)))

    def _passing(self, clause: Clause) -> Mask:
        return clause_mask(clause, self._at_path)

    def _at_path(self, condition: Condition) -> Mask:
        path = Prefix.FIELD + condition.path
        found = self._having({path + value for value in condition.values})
        if condition.low < condition.high:
            found |= self._between(path + condition.low, path + condition.high)
        if condition.or_missing:
            found |= ~self._between(*prefix_range(path))
        return found

    def _having(self, values: set[bytes]) -> Mask:
        return self._mask(lambda dictionary: dictionary.having(values))

    def _between(self, low: bytes, high: bytes) -> Mask:
        return self._mask(lambda dictionary: dictionary.between(low, high))

    def _mask(self, lookup: Callable[[Dictionary | GrowingDictionary], Slots]) -> Mask:
        found = np.zeros(self._count, dtype=np.bool_)
        for offset, segment in self._placed:
            found[offset:][lookup(segment.dictionary)] = True
        found[self._offsets[-1] :][lookup(self.tail)] = True
        return found


def _key_prefixes(
    dictionary: Dictionary, visible: Mask, delimiter: str, after: str
) -> Iterator[str]:
    """`key_prefixes` of one segment. It skips the other keys of a prefix by bisection."""
    low, high = prefix_range(Prefix.KEY)
    first = dictionary.rank(low + key_order_end(after) if after else low)
    starts = dictionary.starts[first : dictionary.rank(high) + 1]
    places = np.flatnonzero(visible.take(dictionary.slots[starts[0] : starts[-1]])) + starts[0]
    numbers = (starts.searchsorted(places, "right") + first - 1).data
    at = 0
    while at < len(numbers):
        key = key_from_order(dictionary.value(numbers[at]).removeprefix(low))
        start, found, _ = key.partition(delimiter)
        at += 1
        if found:
            yield start + found
            at = bisect_left(numbers, low + key_order_end(start + found), at, key=dictionary.value)
