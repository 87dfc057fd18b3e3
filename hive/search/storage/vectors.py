"""One vector index per namespace: an exact scan while small, HNSW when large.

A snapshot writes new files, replaces the manifest and then deletes the old files, so a crash leaves
the old set whole. A damaged graph is rebuilt from its columns; damaged columns mean a replay from
row 0. Graphs grow in the background (about 0.5 ms a row), and rows not yet added are scanned.

A namespace has a file of its own, unless many small ones are saved at once. Those share *packs*,
because creating and syncing a file costs far more than their few rows. When one namespace of a pack
changes, all of them are saved again, so that the old pack and its forgotten rows can be deleted. A
packed namespace stays encoded in memory until its next use, and a small one that has been idle is
encoded again.

The manifest is written and parsed a few entries at a time. The allocator would not return the
memory of a temporary object for each namespace.
"""

from __future__ import annotations

import hashlib
import heapq
import json
import os
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive import system
from hive.files import sync_directory
from hive.lazy_dataclass import dataclass
from hive.search.backend import NO_ATTRIBUTES, Attributes
from hive.search.storage.columns import Candidates, Columns, EncodedColumns, Places
from hive.search.storage.hnsw import HnswGraph, VectorsConfig
from hive.search.storage.snapshots import (
    SnapshotBroken,
    file_digest,
    read_checked,
    write_checked,
    write_side_by_side,
)

MANIFEST = "manifest"
FORMAT = 4
FORMAT_WITH_GAPS = 5
"""Written while rows below the last one are missing, which a reader of format 4 would never add."""
FORMATS_READ = (FORMAT, FORMAT_WITH_GAPS)
"""A snapshot in any other format is discarded, and the index is rebuilt from the store."""
FORGOTTEN_MIN = 1_024
"""Forgotten rows of a namespace that are not worth the trouble of making its columns anew."""
PACKED_ROWS_MAX = 64
PACK_COUNT_MIN = 16
PACK_COUNT_MAX = 256
"""Namespaces of at most `PACKED_ROWS_MAX` rows in one pack."""
IDLE_USE_COUNT = 1_024
"""A small namespace is idle after this many queries and new rows that concern only others. Until
then it is decoded, which takes about 4 kB."""
ENCODED_PER_USE = 4
Notice = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class Near:
    """One neighbour: an exact inner product and where it lies."""

    score: int
    delta_id: bytes
    row_id: int
    namespace: str


class _RecentUses:
    """The decoded namespaces with the number of their last use, oldest first."""

    def __init__(self) -> None:
        self.count = 0
        self.last: OrderedDict[_Namespace, int] = OrderedDict()

    def note(self, held: _Namespace) -> None:
        self.last[held] = self.count
        self.last.move_to_end(held)


class _Namespace:
    """Columns, perhaps a graph over them, and the name of their saved files."""

    __slots__ = (
        "_uses",
        "end",
        "graph",
        "graphed_count",
        "name",
        "number",
        "pack",
        "saved",
        "start",
        "stored",
    )

    def __init__(self, name: str, stored: Columns | EncodedColumns, uses: _RecentUses) -> None:
        self.name, self._uses = name, uses
        if isinstance(stored, Columns):
            uses.note(self)
        self.stored = stored
        """Whatever goes through all namespaces reads this, because `columns` would decode them."""
        self.number = 0
        self.graph: HnswGraph | None = None
        self.graphed_count = 0
        self.saved: _Saved | None = None
        self.pack = ""
        """The pack that has the last saved state, even if that is out of date."""
        self.start = self.end = 0
        """Its range of bytes in that pack."""

    def place_in(self, pack: _Saved, start: int, end: int) -> None:
        self.saved, self.pack, self.start, self.end = pack, pack.columns_file, start, end

    @property
    def manifest_entry(self) -> tuple[object, ...]:
        assert self.saved is not None
        return self.name, *self.saved, *((self.start, self.end) if self.pack else (0, None))

    @property
    def columns(self) -> Columns:
        if isinstance(self.stored, EncodedColumns):
            self.stored = self.stored.decode()
            self._uses.note(self)
        return self.stored

    @property
    def is_small(self) -> bool:
        return self.graph is None and self.stored.count <= PACKED_ROWS_MAX

    @property
    def is_graphed(self) -> bool:
        """Whether the graph holds all that lives."""
        return self.graph is not None and self.graphed_count == self.stored.count

    def lacks_graph(self, exact_items_max: int) -> bool:
        """Whether a graph is due, or behind its columns."""
        is_due = self.graph is not None or self.stored.live_count > exact_items_max
        return is_due and not self.is_graphed


class _Saved(NamedTuple):
    """The namespaces of a pack share one."""

    columns_file: str
    columns_digest: str
    graph_file: str = ""
    graph_digest: str = ""


class _PackReader:
    """Reads each pack once, and keeps it only until all of its bytes have been taken."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._open: dict[str, tuple[_Saved, memoryview, int]] = {}

    def take(self, file: str, digest: str, start: int, end: int) -> tuple[_Saved, bytes]:
        """Returns a copy, because a view of the pack would keep forgotten rows in memory."""
        if file in self._open:
            saved, content, left = self._open.pop(file)
        else:
            saved, content = _Saved(file, digest), read_checked(self._directory / file, digest)
            left = len(content)
        if left > end - start:
            self._open[file] = saved, content, left - (end - start)
        return saved, bytes(content[start:end])


class VectorIndex:
    """All namespaces of a node; the caller holds the lock."""

    def __init__(self, dimensions: int, config: VectorsConfig) -> None:
        self._dimensions = dimensions
        self._config = config
        self._namespaces: dict[str, _Namespace] = {}
        self._numbered: list[_Namespace] = []
        self._places = Places()
        self._ungraphed: dict[str, None] = {}
        self._uses = _RecentUses()
        self.last_row = 0
        self.complete_row = 0
        """No row up to this one is missing. It is at most `last_row`."""

    @property
    def namespaces(self) -> Sequence[str]:
        """The namespaces in order of arrival. An emptied one stays until `drop_empty`."""
        return list(self._namespaces)

    def columns(self, namespace: str) -> Columns | None:
        """The columns of a namespace, None where nothing ever came."""
        held = self._namespaces.get(namespace)
        if held is None:
            return None
        self._uses.note(held)
        return held.columns

    def encode_idle(self) -> bool:
        """Counts one use of the index, and encodes a few small namespaces that have become idle.

        If it returns True, `Columns` that the caller kept may no longer receive changes.
        """
        uses, has_encoded = self._uses, False
        uses.count += 1
        for held, used in list(islice(uses.last.items(), ENCODED_PER_USE)):
            if uses.count - used <= IDLE_USE_COUNT:
                break
            del uses.last[held]
            if held.is_small and isinstance(held.stored, Columns):
                held.stored = EncodedColumns(b"".join(held.stored.chunks()), self._dimensions)
                has_encoded = True
        return has_encoded

    @property
    def row_count(self) -> int:
        """Rows in all namespaces, forgotten ones included."""
        return self._places.count

    def stored(self) -> Iterator[Columns | EncodedColumns]:
        """The columns of every namespace, without decoding any."""
        return (held.stored for held in self._namespaces.values())

    def live_count(self, namespaces: Iterable[str]) -> int:
        """Rows that may be found in these namespaces."""
        return sum(
            self._namespaces[name].stored.live_count
            for name in namespaces
            if name in self._namespaces
        )

    def append(
        self,
        namespace: str,
        row_id: int,
        delta_id: bytes,
        vector: NDArray[np.int8],
        terms: NDArray[np.uint32],
        attributes: Attributes = NO_ATTRIBUTES,
    ) -> None:
        """Adds the row that follows `complete_row`."""
        self.insert(namespace, row_id, delta_id, vector, terms, attributes)
        self.complete_up_to(row_id)

    def lacks(self, row_id: int) -> bool:
        """Whether a row may still be added."""
        if row_id > self.last_row:
            return True
        return row_id > self.complete_row and self._places.find(row_id) is None

    def complete_up_to(self, row_id: int) -> None:
        """Notes that no earlier row will come."""
        self.complete_row = max(self.complete_row, min(row_id, self.last_row))

    def insert(
        self,
        namespace: str,
        row_id: int,
        delta_id: bytes,
        vector: NDArray[np.int8],
        terms: NDArray[np.uint32],
        attributes: Attributes,
    ) -> None:
        """Adds a row that the index `lacks`; `grow_graphs` then brings it into the graph."""
        held = self._namespaces.get(namespace)
        if held is None:
            held = self._admit(namespace, Columns(self._dimensions))
        self._uses.note(held)
        slot = held.columns.append(row_id, delta_id, vector, terms, attributes)
        self._places.append(row_id, held.number, slot)
        held.saved = None
        self.last_row = max(self.last_row, row_id)
        if held.lacks_graph(self._config.exact_items_max):
            self._ungraphed[namespace] = None

    def grow_graphs(self, count_max: int) -> int:
        """Brings so many rows of one namespace into its graph, which it makes where one is due.
        Counts them, forgotten ones included; 0 where none lacks any."""
        while self._ungraphed:
            name = next(iter(self._ungraphed))
            del self._ungraphed[name]
            held = self._namespaces[name]
            if held.lacks_graph(self._config.exact_items_max):
                self._ungraphed[name] = None  # the others come first
                return self._extend(held, count_max)
        return 0

    def forget(self, row_id: int) -> bool:
        """Makes a row's vector and terms unreadable; False where it is not held."""
        place = self._places.find(row_id)
        if place is None:
            return False
        number, slot = place
        held = self._numbered[number]
        if not held.columns.live[slot]:
            return False
        had_vector = held.columns.vectors[slot].any()
        held.columns.forget(slot)
        if held.graph is not None and had_vector and slot < held.graphed_count:
            held.graph.forget(slot)
        held.saved = None
        return True

    def unembedded(self, after_row: int, last_row: int) -> Iterator[tuple[int, bytes]]:
        """The row and delta ids of the live rows in this range whose vector is zero."""
        for row, number, slot in self._places.above(after_row):
            if row > last_row:
                return
            columns = self._numbered[number].columns
            if columns.live[slot] and not columns.vectors[slot].any():
                yield row, columns.delta_id(slot)

    def set_vector(self, row_id: int, vector: NDArray[np.int8]) -> None:
        """Gives a row its vector, unless it has been forgotten."""
        if (place := self._places.find(row_id)) is None:
            return
        held, slot = self._numbered[place[0]], place[1]
        if held.columns.live[slot]:
            held.columns.vectors[slot], held.saved = vector, None
            if held.graph is not None and slot < held.graphed_count:
                held.graph.add(held.columns, np.array([slot]))

    def is_live(self, row_id: int) -> bool:
        """Whether a row is held and not forgotten."""
        place = self._places.find(row_id)
        return place is not None and bool(self._numbered[place[0]].columns.live[place[1]])

    def find(self, row_id: int) -> Near | None:
        """A live row by its id, with score 0."""
        place = self._places.find(row_id)
        if place is None:
            return None
        held, slot = self._numbered[place[0]], place[1]
        return _near(held.name, held.columns, slot, 0) if held.columns.live[slot] else None

    def locate(self, row_id: int) -> tuple[Columns, int] | None:
        """The columns and slot of a row, forgotten or not."""
        place = self._places.find(row_id)
        return None if place is None else (self._numbered[place[0]].columns, place[1])

    def shortlist(
        self, namespace: str, vector: NDArray[np.int8], count: int
    ) -> NDArray[np.bool_] | None:
        """The graph's nearest slots and those not in the graph yet; None if it cannot answer."""
        held = self._namespaces[namespace]
        if held.graph is None or (nearest := held.graph.propose(vector, count)) is None:
            return None
        found = np.zeros(held.columns.count, dtype=np.bool_)
        found[nearest] = found[held.graphed_count :] = True
        return found

    def delta_in(self, row_id: int) -> bytes | None:
        """The delta of a row, forgotten or not; None where the row is not held."""
        place = self._places.find(row_id)
        return None if place is None else self._numbered[place[0]].columns.delta_id(place[1])

    def live_above(self, row_id: int) -> Iterator[tuple[int, str, list[int]]]:
        """(row id, namespace, terms) of every live row above `row_id`, ascending."""
        for row, number, slot in self._places.above(row_id):
            held = self._numbered[number]
            if held.columns.live[slot]:
                yield row, held.name, held.columns.terms_of(slot)

    def nearest(
        self, vector: NDArray[np.int8], namespaces: Sequence[str], count: int
    ) -> list[Near]:
        """The nearest rows of several namespaces: scanned where small, proposed where large."""
        found: list[Near] = []
        if not vector.any():
            return found
        for name in namespaces:
            held = self._namespaces.get(name)
            if held is not None and held.columns.live_count:
                found.extend(self._nearest_in(name, held, vector, count))
        return heapq.nsmallest(count, found, key=_order)

    def snapshot(self, directory: Path, stamp: str) -> None:
        """Saves what changed; `stamp` names this state (embedder and format)."""
        directory.mkdir(parents=True, exist_ok=True)
        self._drop_forgotten()
        self._save_changed(directory)
        sync_directory(directory)
        write_checked(directory / MANIFEST, self._manifest(stamp))
        files = {held.saved for held in self._numbered if held.saved is not None}
        kept = {MANIFEST, *(x.columns_file for x in files), *(x.graph_file for x in files)}
        for name in sorted(set(os.listdir(directory)) - kept):
            (directory / name).unlink()
        self._release_heap()

    def _release_heap(self) -> None:
        """Encoding or loading many namespaces leaves free memory between the buffers that stay."""
        if len(self._numbered) > PACK_COUNT_MAX:
            system.release_free_heap()

    def _manifest(self, stamp: str) -> Iterator[bytes]:
        """The JSON of `[format, stamp, last row, entries]`, in pieces.

        In `FORMAT_WITH_GAPS`, the third value is `[complete row, last row]`.
        """
        head = [FORMAT, stamp, self.last_row]
        if self.complete_row < self.last_row:
            head = [FORMAT_WITH_GAPS, stamp, [self.complete_row, self.last_row]]
        yield json.dumps([*head, []]).encode()[:-2]
        for at in range(0, len(self._numbered), PACK_COUNT_MAX):
            entries = [held.manifest_entry for held in self._numbered[at : at + PACK_COUNT_MAX]]
            yield (b", " if at else b"") + json.dumps(entries).encode()[1:-1]
        yield b"]]"

    def _save_changed(self, directory: Path) -> None:
        outdated = {held.pack for held in self._namespaces.values() if held.saved is None} - {""}
        for held in self._namespaces.values():
            if held.pack in outdated:
                held.saved, held.pack = None, ""
        changed = [held for held in self._numbered if held.saved is None]
        small = [held for held in changed if held.is_small]
        if len(small) >= PACK_COUNT_MIN:
            # In this thread only: packing needs the GIL, and more threads would starve the others.
            for at in range(0, len(small), PACK_COUNT_MAX):
                self._save_pack(directory, small[at : at + PACK_COUNT_MAX])
        alone = [held for held in changed if held.saved is None]
        write_side_by_side([partial(self._save, directory, held) for held in alone])

    def drop_empty(self) -> None:
        """Removes the namespaces without a live row, so that snapshots lack their names."""
        before = self._numbered
        if all(held.stored.live_count for held in before):
            return
        outdated = {held.pack for held in before if not held.stored.live_count} - {""}
        self._namespaces, self._numbered = {}, []
        for held in before:
            if held.stored.live_count:
                self._add(held)
            if held.pack in outdated:
                held.saved = None
        self._reindex()

    def _reindex(self) -> None:
        """Finds the place of every row again, and the namespaces that lack a graph."""
        self._places = Places.of([held.stored for held in self._numbered])
        count_max = self._config.exact_items_max
        self._ungraphed = {
            held.name: None for held in self._numbered if held.lacks_graph(count_max)
        }

    def _drop_forgotten(self) -> None:
        """Compacts the namespaces that have more forgotten rows than live ones."""
        crowded = [
            held
            for held in self._namespaces.values()
            if held.stored.count - held.stored.live_count
            > max(FORGOTTEN_MIN, held.stored.live_count)
        ]
        self._compact(crowded)

    def reclaim(self, divisor: int) -> None:
        """Compacts the namespaces in which more than one term in `divisor` is forgotten."""
        crowded = [
            held
            for held in self._numbered
            if held.stored.count > held.stored.live_count
            if held.columns.lengths[~held.columns.live].sum() * divisor > held.stored.term_count
        ]
        self._compact(crowded)

    def _compact(self, crowded: Sequence[_Namespace]) -> None:
        for held in crowded:
            held.stored = held.columns.without_forgotten()
            held.graph = None
            held.saved = None
        if crowded:
            self._reindex()

    @classmethod
    def load(
        cls, directory: Path, stamp: str, dimensions: int, config: VectorsConfig, notice: Notice
    ) -> VectorIndex:
        """The last snapshot, or an empty index and a notice that says why it was discarded."""
        index = cls(dimensions, config)
        if not (directory / MANIFEST).exists():
            return index
        try:
            index._read(directory, stamp, notice)
        except (SnapshotBroken, ValueError, KeyError, TypeError) as error:
            notice(f"vectors discarded, to be rebuilt from the store: {error}")
            return cls(dimensions, config)
        index._release_heap()
        return index

    def _read(self, directory: Path, stamp: str, notice: Notice) -> None:
        values = _manifest_values(str(read_checked(directory / MANIFEST), "utf-8"))
        saved_format, saved_stamp, position = islice(values, 3)
        if saved_format not in FORMATS_READ:
            raise SnapshotBroken(f"unsupported format {saved_format}")
        if saved_stamp != stamp:
            raise SnapshotBroken(f"made by {saved_stamp}, not {stamp}")
        packs = _PackReader(directory)
        for name, file, digest, graph_file, graph_digest, *span in values:
            if span and span[1] is not None:
                saved, part = packs.take(file, digest, *span)
                self._admit(name, EncodedColumns(part, self._dimensions)).place_in(saved, *span)
                continue
            content = read_checked(directory / file, digest)
            held = self._admit(name, Columns.from_bytes(content, self._dimensions))
            held.saved = saved = _Saved(file, digest, graph_file, graph_digest)
            if graph_file:
                self._load_graph(directory, held, saved, notice)
        self._reindex()
        has_gaps = saved_format == FORMAT_WITH_GAPS
        self.complete_row = position[0] if has_gaps else position
        self.last_row = position[1] if has_gaps else position

    def _admit(self, name: str, stored: Columns | EncodedColumns) -> _Namespace:
        return self._add(_Namespace(name, stored, self._uses))

    def _add(self, held: _Namespace) -> _Namespace:
        held.number = len(self._numbered)
        self._numbered.append(held)
        self._namespaces[held.name] = held
        return held

    def _load_graph(self, directory: Path, held: _Namespace, saved: _Saved, notice: Notice) -> None:
        path = directory / saved.graph_file
        graph = HnswGraph(self._dimensions, self._config)
        try:
            if file_digest(path) != saved.graph_digest:
                raise SnapshotBroken(f"{path.name}: checksum does not match")
            graph.load(path, held.columns)
        except SnapshotBroken as error:
            notice(f"HNSW graph rebuilt from the stored vectors: {error}")
            held.saved = None
            return
        held.graph, held.graphed_count = graph, graph.slots_count

    @contextmanager
    def _new_stem(self, directory: Path, name: str) -> Iterator[str]:
        """An unused name for the files of a namespace. They are deleted if writing fails."""
        stem = hashlib.sha256(name.encode()).hexdigest()[:32] + f"-{self.last_row}"
        while (directory / f"{stem}.columns").exists():
            stem += "x"
        try:
            yield stem
        except OSError:
            for path in directory.glob(f"{stem}.*"):
                path.unlink()
            raise

    def _save_pack(self, directory: Path, members: Sequence[_Namespace]) -> None:
        parts = [b"".join(held.stored.chunks()) for held in members]
        with self._new_stem(directory, members[0].name) as stem:
            pack = f"{stem}.columns"
            digest = write_checked(directory / pack, [b"".join(parts)], syncs_name=False)
        saved, start = _Saved(pack, digest), 0
        for held, part in zip(members, parts, strict=True):
            held.place_in(saved, start, start + len(part))
            held.stored, start = EncodedColumns(part, self._dimensions), held.end

    def _save(self, directory: Path, held: _Namespace) -> None:
        graph_file = graph_digest = ""
        with self._new_stem(directory, held.name) as stem:
            if held.graph is not None:
                graph_file = f"{stem}.graph"
                held.graph.save(directory / graph_file)
                graph_digest = file_digest(directory / graph_file)
            chunks = held.stored.chunks()
            digest = write_checked(directory / f"{stem}.columns", chunks, syncs_name=False)
        held.saved, held.pack = _Saved(f"{stem}.columns", digest, graph_file, graph_digest), ""

    def _extend(self, held: _Namespace, count_max: int) -> int:
        if held.graph is None:
            held.graph, held.graphed_count = HnswGraph(self._dimensions, self._config), 0
            held.graph.begin(held.columns)
        first, end = held.graphed_count, min(held.graphed_count + count_max, held.columns.count)
        fresh = np.flatnonzero(held.columns.live[first:end]) + first
        fresh = fresh[held.columns.vectors[fresh].any(axis=1)]  # zeros have no nearest neighbours
        held.graph.add(held.columns, fresh)
        held.graphed_count = end
        if len(fresh):
            held.saved = None
        return end - first

    def _nearest_in(
        self, name: str, held: _Namespace, vector: NDArray[np.int8], count: int
    ) -> list[Near]:
        """What the graph proposes and the best of what it does not hold, in no order."""
        columns, near, first = held.columns, list[Near](), 0
        if held.graph is not None and columns.live_count > self._config.exact_items_max:
            graphed_count = int(np.count_nonzero(columns.live[: held.graphed_count]))
            proposed = held.graph.propose(vector, min(count, graphed_count))
            if proposed is not None:
                scores = columns.vectors[proposed].astype(np.int32) @ vector.astype(np.int32)
                pairs = zip(proposed, scores, strict=True)
                near = [_near(name, columns, int(slot), int(score)) for slot, score in pairs]
                first = held.graphed_count
        if first < columns.count:
            scanned = columns.live.copy()
            scanned[:first] = False
            scores = columns.dots(vector, first)
            near += best(name, Candidates(columns, scanned), scores, count, score_min=None)
        return near


def _manifest_values(text: str) -> Iterator[Any]:
    """The format, the stamp and the last row of a manifest, and then each entry."""
    decode, at = json.JSONDecoder().raw_decode, len("[")
    for _ in range(3):
        value, end = decode(text, at)
        yield value
        at = end + len(", ")
    at += len("[")
    while text.startswith("[", at):
        entry, end = decode(text, at)
        yield entry
        at = end + len(", ")
    if text[at:] not in ("", "]]"):
        raise SnapshotBroken("the manifest has an unexpected layout")


def best(
    namespace: str,
    candidates: Candidates,
    scores: NDArray[np.int32] | NDArray[np.int64],
    count: int,
    *,
    score_min: int | None,
) -> list[Near]:
    """The best visible slots of one namespace, ties by delta id, none below `score_min`."""
    eligible = candidates.visible
    if score_min is not None:
        eligible = eligible & (scores >= score_min)
    slots = np.flatnonzero(eligible)
    if len(slots) > count:
        held = scores[slots]
        threshold = np.partition(held, len(held) - count)[len(held) - count]
        slots = slots[held >= threshold]
    found = (_near(namespace, candidates.columns, int(s), int(scores[s])) for s in slots)
    return heapq.nsmallest(count, found, key=_order)


def merged(lists: Iterable[list[Near]], count: int) -> list[Near]:
    """The best of several lists, ties by delta id."""
    return heapq.nsmallest(count, (near for each in lists for near in each), key=_order)


def _near(namespace: str, columns: Columns, slot: int, score: int) -> Near:
    return Near(score, columns.delta_id(slot), int(columns.rows[slot]), namespace)


def _order(near: Near) -> tuple[int, bytes]:
    return (-near.score, near.delta_id)
