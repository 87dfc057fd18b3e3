"""A segment: up to 65,536 consecutive rows of a namespace, with their lookup tables.

It refers to other rows only by delta id and key, so it can be merged, rewritten or dropped without
changing any other segment. Only its vectors ever change, when a slow model delivers them late.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from hashlib import blake2b
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.search.storage.catalogue import CREATED, HLC, ID, NONE, Integers, Mask
from hive.search.storage.contents import FORGOTTEN_TERM, ContentArrays, Contents
from hive.search.storage.dictionary import Dictionary, Pairs, Prefix
from hive.search.storage.postings import SealedPostings
from hive.search.storage.segments.files import Arrays, MappedFile, write_arrays
from hive.search.storage.signs import Bits, planes_of, set_in_planes
from hive.search.storage.snapshots import SnapshotBroken

_POSTINGS: Final = ("posting_terms", "posting_starts", "posting_slots", "posting_frequencies")
_DICTIONARY: Final = ("value_text", "value_offsets", "value_starts", "value_slots")


class SourceRows(NamedTuple):
    """Rows from which a segment is built. `owners` are indexes into `orgs`."""

    rows: Integers
    live: Mask
    orgs: Sequence[bytes]
    owners: NDArray[np.integer]
    table: Integers
    """See `Catalogue.fixed_columns`."""
    contents: ContentArrays
    values: Pairs


class Segment(Contents):
    def __init__(
        self, orgs: Sequence[bytes], arrays: Arrays, mapped: MappedFile | None = None
    ) -> None:
        super().__init__(arrays["vectors"].shape[1])
        self._adopt(ContentArrays(*(arrays[name] for name in ContentArrays._fields)))
        self.planes: Bits = arrays["planes"]
        self._arrays = arrays
        self._mapped = mapped
        self._without_vectors: Integers | None = None
        self.file = mapped.file if mapped else None
        self.damage = ""
        self.changed_vectors: list[int] = []
        """The slots that got a vector after the segment was built."""
        self.orgs = orgs
        self.rows: Integers = arrays["rows"]
        # Saves and repairs rely on these three, so later damage must not reach them.
        self.first_row = int(self.rows.min())
        self.last_row = int(self.rows.max())
        self.live: Mask = arrays["live"].copy()
        """The rows that were live when it was built. Of the others, it has nothing of the body."""
        self.owners: NDArray[np.uint16] = arrays["owners"]
        self.table: Integers = arrays["table"]
        self.inverted = SealedPostings(*(arrays[name] for name in _POSTINGS))
        self.dictionary = Dictionary(*(arrays[name] for name in _DICTIONARY))
        self.id_prefixes: Integers = arrays["id_prefixes"]
        """Ascending, like `key_hashes`. `id_slots` and `key_slots` have the slot of each."""
        self.id_slots: NDArray[np.uint16] = arrays["id_slots"]
        self.key_hashes: Integers = arrays["key_hashes"]
        self.key_slots: NDArray[np.uint16] = arrays["key_slots"]

    @classmethod
    def of(cls, sources: Sequence[SourceRows]) -> Segment:
        """Builds a segment in memory, which shares no array with the sources."""
        live = np.concatenate([source.live for source in sources])
        table = np.concatenate([source.table for source in sources], axis=1)
        table[CREATED - HLC :, ~live] = NONE
        contents = ContentArrays.joined([source.contents for source in sources])
        contents = contents if live.all() else _erased(contents, live)
        numbers: dict[bytes, int] = {}
        owners = [renumbered(source.owners, source.orgs, numbers) for source in sources]
        new_slots = np.where(live, np.arange(len(live)), NONE)
        firsts = np.cumsum([0, *(len(source.rows) for source in sources)])
        placed = zip(sources, firsts, strict=False)
        dictionary = Dictionary.of([source.values.moved(new_slots[at:]) for source, at in placed])
        postings = SealedPostings.of(contents.terms, np.diff(contents.ends, prepend=0))
        by_id = table[ID - HLC].argsort()
        arrays: Arrays = {
            "rows": np.concatenate([source.rows for source in sources]),
            "live": live,
            "owners": np.concatenate(owners),
            "table": table,
            "planes": planes_of(contents.vectors),
            "id_prefixes": table[ID - HLC].take(by_id),
            "id_slots": by_id.astype(np.uint16),
            **contents._asdict(),
            **dict(zip(_POSTINGS, postings, strict=True)),
            **dict(zip(_DICTIONARY, dictionary.arrays, strict=True)),
            **_key_arrays(dictionary),
        }
        return cls(list(numbers), arrays)

    @property
    def term_count(self) -> int:
        return len(self._terms)

    @property
    def values_bytes(self) -> int:
        return sum(array.nbytes for array in self.dictionary.arrays)

    @cached_property
    def stamp_range(self) -> tuple[int, int]:
        return int(self.table[0].min()), int(self.table[0].max())

    def set_vector(self, slot: int, vector: NDArray[np.int8]) -> None:
        super().set_vector(slot, vector)
        set_in_planes(self.planes, slot, vector)
        self.changed_vectors.append(slot)
        self._without_vectors = None

    def without_vectors(self) -> Integers:
        if self._without_vectors is None:
            has_any = np.bitwise_or.reduce(self.planes[:64], axis=0)
            self._without_vectors = np.flatnonzero(np.unpackbits(~has_any, count=self.count))
        return self._without_vectors

    def verify(self) -> bool:
        """Reads the whole file, and returns whether it is intact. If not, it sets `damage`."""
        if self._mapped and not self.damage:
            try:
                self._mapped.verify()
            except SnapshotBroken as error:
                self.damage = str(error)
        return not self.damage

    def source(self, live: Mask, kept: Mask) -> SourceRows:
        """The `kept` rows, for a new segment."""
        slots = np.flatnonzero(kept)
        whole = ContentArrays(self._ids, self._vectors, self._ends, self._terms)
        return SourceRows(
            self.rows[slots],
            live[slots],
            self.orgs,
            self.owners[slots],
            self.table.take(slots, axis=1),
            whole if kept.all() else self.arrays_at(slots),
            self.dictionary.pairs().moved(np.where(kept, kept.cumsum() - 1, NONE)),
        )

    def written(self, path: Path) -> Segment:
        """The same rows, mapped from a new file."""
        # Copied, because a vector that arrived during the write would spoil the checksum.
        changing: Arrays = {"vectors": self._vectors.copy(), "planes": self.planes.copy()}
        mapped = MappedFile(path.parent, write_arrays(path, self.orgs, self._arrays | changing))
        return Segment(mapped.orgs, mapped.arrays, mapped)


def hash_of_key(order: bytes) -> int:
    """A signed 64-bit hash of a `key_order`. Only keys of one organisation are compared by it."""
    return int.from_bytes(blake2b(order, digest_size=8).digest(), signed=True)


def renumbered(
    owners: NDArray[np.integer], orgs: Sequence[bytes], numbers: dict[bytes, int]
) -> NDArray[np.uint16]:
    """Turns indexes into `orgs` into values of `numbers`, to which new organisations are added."""
    new = [numbers.setdefault(org, len(numbers)) for org in orgs]
    if new == list(range(len(new))):
        return owners.astype(np.uint16, copy=False)
    renumbered: NDArray[np.uint16] = np.array(new, dtype=np.uint16).take(owners)
    return renumbered


def _erased(contents: ContentArrays, live: Mask) -> ContentArrays:
    """Gives each forgotten row a zero vector and at most one zero term, which is its word count."""
    contents.vectors[~live] = 0
    lengths = np.diff(contents.ends, prepend=0)
    last_terms = contents.ends[~live & (lengths > 0)] - 1
    contents.terms[last_terms] = FORGOTTEN_TERM
    is_kept = live.repeat(lengths)
    is_kept[last_terms] = True
    ends = np.where(live, lengths, lengths > 0).cumsum()
    return contents._replace(ends=ends, terms=contents.terms[is_kept])


def _key_arrays(dictionary: Dictionary) -> Arrays:
    hashes: list[int] = []
    slots: list[int] = []
    for key, versions in dictionary.items(Prefix.KEY):
        hashes += [hash_of_key(key)] * len(versions)
        slots += versions
    unsorted = np.array(hashes, dtype=np.int64)
    order = unsorted.argsort(kind="stable")
    return {"key_hashes": unsorted[order], "key_slots": np.array(slots, dtype=np.uint16)[order]}
