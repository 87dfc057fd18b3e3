"""All namespaces of the embedded index, and the manifest of their files.

A snapshot writes new files, replaces the manifest and then deletes the old files, so a crash leaves
the old set whole. A large namespace is `SegmentedColumns`. If one of its segments is damaged, only
those rows are indexed again; any other damaged file but a graph means a replay from row 0. Graphs
grow in the background (about 0.5 ms a row), and rows not yet added are scanned.

A small namespace has a file of its own, unless many are saved at once. Those share *packs*,
because creating and syncing a file costs far more than their few rows. When one namespace of a pack
changes, all of them are saved again, so that the old pack and its forgotten rows can be deleted. A
packed namespace stays encoded in memory until its next use, and a small one that has been idle is
encoded again.

The manifest is written and parsed a few entries at a time. The allocator would not return the
memory of a temporary object for each namespace.
"""

from __future__ import annotations

import heapq
import json
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import nullcontext
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from hive import system
from hive.batches import batched
from hive.files import sync_directory
from hive.lazy_dataclass import dataclass
from hive.search.backend import NO_ATTRIBUTES, Attributes
from hive.search.storage.columns import Columns, EncodedColumns, Places
from hive.search.storage.hnsw import HnswGraph, VectorsConfig
from hive.search.storage.namespace import Namespace, RecentUses, SavedFiles
from hive.search.storage.recency import MatchRecency
from hive.search.storage.segments import merging
from hive.search.storage.segments.columns import AnyColumns, SegmentedColumns, fullness, prepare
from hive.search.storage.segments.listing import Loss, open_listing
from hive.search.storage.snapshots import (
    SnapshotBroken,
    file_digest,
    read_checked,
    write_checked,
)
from hive.search.storage.writer import LISTING_SUFFIX, PACK_COUNT_MAX, Lock, Writer

MANIFEST = "manifest"
FORMAT = 4
FORMAT_WITH_GAPS = 5
"""Written while rows below the last one are missing, which a reader of format 4 would never add."""
FORMAT_WITH_SEGMENTS = 6
"""Like 5, and written if any namespace has segments."""
FORMATS_READ = (FORMAT, FORMAT_WITH_GAPS, FORMAT_WITH_SEGMENTS)
"""A snapshot in any other format is discarded, and the index is rebuilt from the store."""
FORGOTTEN_MIN = 1_024
"""Forgotten rows of a namespace that are not worth the trouble of making its columns anew."""
IDLE_USE_COUNT = 1_024
"""A small namespace is idle after this many queries and new rows that concern only others. Until
then it is decoded, which takes about 4 kB."""
ENCODED_PER_USE = 4
NO_LOCK: Lock = nullcontext()
Notice = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class Near:
    """One neighbour: an exact inner product and where it lies."""

    score: int
    delta_id: bytes
    row_id: int
    namespace: str


class _PackReader:
    """Reads each pack once, and keeps it only until all of its bytes have been taken."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._open: dict[str, tuple[SavedFiles, memoryview, int]] = {}

    def take(self, file: str, digest: str, start: int, end: int) -> tuple[SavedFiles, bytes]:
        """Returns a copy, because a view of the pack would keep forgotten rows in memory."""
        if file in self._open:
            saved, content, left = self._open.pop(file)
        else:
            saved, content = SavedFiles(file, digest), read_checked(self._directory / file, digest)
            left = len(content)
        if left > end - start:
            self._open[file] = saved, content, left - (end - start)
        return saved, bytes(content[start:end])


class VectorIndex:
    """All namespaces of a node. The caller holds the lock, unless a method takes it as `lock`."""

    def __init__(self, dimensions: int, config: VectorsConfig) -> None:
        self._dimensions = dimensions
        self._config = config
        self._namespaces: dict[str, Namespace] = {}
        self._numbered: list[Namespace] = []
        self._places = Places()
        self._ungraphed: dict[str, None] = {}
        self._uses = RecentUses()
        self.recency = MatchRecency(lambda: self._namespaces)
        self._segmented: tuple[Namespace, ...] = ()
        self._dropped_packs: set[SavedFiles | None] = set()
        self.last_row = 0
        self.complete_row = 0
        """No row up to this one is missing. It is at most `last_row`."""

    @property
    def namespaces(self) -> Sequence[str]:
        """The namespaces in order of arrival. An emptied one stays until `drop_empty`."""
        return list(self._namespaces)

    def columns(self, namespace: str) -> AnyColumns | None:
        """The columns of a namespace, None where nothing ever came."""
        held = self._namespaces.get(namespace)
        if held is None:
            return None
        self._uses.note(held)
        return held.columns

    def encode_idle(self) -> list[str]:
        """Counts one use of the index, and encodes a few small namespaces that have become idle.

        Returns their names. `Columns` of theirs that the caller kept no longer receive changes.
        """
        uses = self._uses
        encoded = []
        uses.count += 1
        for held, used in list(islice(uses.last.items(), ENCODED_PER_USE)):
            if uses.count - used <= IDLE_USE_COUNT:
                break
            del uses.last[held]
            if held.is_small and isinstance(held.stored, Columns):
                held.stored = EncodedColumns(b"".join(held.stored.chunks()), self._dimensions)
                encoded.append(held.name)
        return encoded

    @property
    def row_count(self) -> int:
        """Rows in all namespaces, forgotten ones included."""
        return self._places.count

    def stored(self) -> Iterator[AnyColumns | EncodedColumns]:
        """The columns of every namespace, without decoding any."""
        return (held.stored for held in self._namespaces.values())

    def graphed(self) -> list[Namespace]:
        return [held for held in self._numbered if held.graph is not None]

    def segmented(self) -> list[tuple[Namespace, SegmentedColumns]]:
        """The large namespaces. It needs no lock."""
        pairs = ((held, held.stored) for held in self._segmented)
        return [(held, stored) for held, stored in pairs if isinstance(stored, SegmentedColumns)]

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

    def skip_indexed(self, row_id: int) -> int:
        """See `SegmentedBackend.skip_indexed`."""
        self.complete_up_to(end := self._places.run_end(row_id))
        return end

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
        held.is_changed = True
        self.recency.note_change(namespace)
        self.last_row = max(self.last_row, row_id)
        self._segment_if_large(held)
        if held.graph is not None and held.is_shared:
            held.graph = None
        if held.lacks_graph(self._config):
            self._ungraphed[namespace] = None

    def _segment_if_large(self, held: Namespace) -> None:
        stored = held.stored
        if isinstance(stored, Columns) and fullness(stored.count, stored.term_count) >= 1:
            held.stored = SegmentedColumns.of(stored)
            held.is_changed = True
            self._segmented += (held,)

    def grow_graphs(self, count_max: int) -> int:
        """Brings so many rows of one namespace into its graph, which it makes where one is due.
        Counts them, forgotten ones included; 0 where none lacks any."""
        while self._ungraphed:
            name = next(iter(self._ungraphed))
            del self._ungraphed[name]
            held = self._namespaces[name]
            if held.lacks_graph(self._config):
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
        if not held.decoded.live[slot]:
            return False
        if held.graph is not None and slot < held.graphed_count and held.decoded.vector(slot).any():
            held.graph.forget(slot)
        held.decoded.forget(slot)
        held.is_changed = True
        self.recency.note_change(held.name)
        return True

    def unembedded(self, after_row: int, last_row: int) -> Iterator[tuple[int, bytes]]:
        """The row and delta ids of the live rows in this range whose vector is zero."""
        for row, number, slot in self._places.above(after_row):
            if row > last_row:
                return
            columns = self._numbered[number].columns
            if columns.live[slot] and not columns.vector(slot).any():
                yield row, columns.delta_id(slot)

    def set_vector(self, row_id: int, vector: NDArray[np.int8]) -> None:
        """Gives a row its vector, unless it has been forgotten."""
        if (place := self._places.find(row_id)) is None:
            return
        held, slot = self._numbered[place[0]], place[1]
        if held.columns.live[slot]:
            held.columns.set_vector(slot, vector)
            held.is_changed = True
            if held.graph is not None and slot < held.graphed_count:
                held.graph.add(held.columns, np.array([slot]))

    def is_live(self, row_id: int) -> bool:
        """Whether a row is held and not forgotten."""
        place = self._places.find(row_id)
        return place is not None and bool(self._numbered[place[0]].decoded.live[place[1]])

    def live_among(self, row_ids: Sequence[int]) -> list[int]:
        """Each start asks about every erased row, and the index has dropped nearly all of them."""
        return list(filter(self.is_live, self._places.held_among(row_ids)))

    def find(self, row_id: int) -> Near | None:
        """A live row by its id, with score 0."""
        place = self._places.find(row_id)
        if place is None:
            return None
        held, slot = self._numbered[place[0]], place[1]
        return _near(held.name, held.columns, slot, 0) if held.columns.live[slot] else None

    def locate(self, row_id: int) -> tuple[AnyColumns, int] | None:
        """The columns and slot of a row, forgotten or not."""
        place = self._places.find(row_id)
        return None if place is None else (self._numbered[place[0]].columns, place[1])

    def drop_graph(self, held: Namespace) -> None:
        """Frees a graph that was built on demand."""
        assert isinstance(held.stored, SegmentedColumns)
        held.graph = None
        held.stored.scan_count = 0

    def note_scan(self, namespace: str) -> None:
        """Counts a query that a graph could serve."""
        held = self._namespaces[namespace]
        if isinstance(held.stored, SegmentedColumns):
            held.stored.scan_count += 1
            if held.lacks_graph(self._config):
                self._ungraphed[namespace] = None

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
        return None if place is None else self._numbered[place[0]].decoded.delta_id(place[1])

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

    # Loading and repairing segments.

    def load_segments(self, names: Collection[str], lock: Lock) -> None:
        """Loads these namespaces, except damaged ones."""
        for held, columns in self.segmented():
            if held.name in names:
                with columns.loading:
                    if not columns.is_loaded:
                        prepared = prepare(columns.segments, columns.live.copy())
                        with lock:
                            columns.finish_loading(prepared)

    def repair(self) -> list[str]:
        """See `SegmentedBackend.repair`."""
        losses = []
        for held, columns in self.segmented():
            if columns.is_damaged:
                columns.seal()
                losses += [Loss(x.first_row, x.damage) for x in columns.segments if x.damage]
                intact = [part for part in columns.parts() if not part[0].damage]
                self._renumber(held, SegmentedColumns(self._dimensions, intact))
        return self._rewind(losses)

    def _rewind(self, losses: Sequence[Loss]) -> list[str]:
        if losses:
            self._reindex()
            self.last_row = self._places.last_row
            self.complete_row = min(self.complete_row, self.last_row, min(losses).first_row - 1)
        return [f"segment discarded, to be rebuilt from the store: {x.reason}" for x in losses]

    # Saving. Only one of these methods and `repair` may run at a time.

    def flush(self, directory: Path | None, lock: Lock = NO_LOCK) -> None:
        """Merges and writes finished segments. A restart finds them only after a snapshot."""
        writer = Writer(directory, lock, self._dimensions, self._config, self.last_row)
        for held, columns in self.segmented():
            if columns.has_unwritten:
                if directory is not None:
                    directory.mkdir(parents=True, exist_ok=True)
                held.is_changed = True
                writer.write_segments(held.name, columns)

    def snapshot(
        self, directory: Path, stamp: str, lock: Lock = NO_LOCK, *, erases: bool = False
    ) -> None:
        """Saves what changed; `stamp` names this state (embedder and format).

        With `erases`, no file keeps anything of the rows that were forgotten before the call.
        """
        directory.mkdir(parents=True, exist_ok=True)
        with lock:
            namespaces = list(self._numbered)
            complete_row = self.complete_row
            writer = Writer(
                directory, lock, self._dimensions, self._config, self.last_row, erases=erases
            )
        self._drop_forgotten(namespaces, writer, lock)
        with lock:
            changed = self._changed(namespaces, erases)
        writer.save(changed)
        sync_directory(directory)
        manifest = _manifest(namespaces, stamp, complete_row, writer.last_row)
        write_checked(directory / MANIFEST, manifest)
        self._delete_unused(directory, namespaces)
        self._release_heap()

    def _changed(self, namespaces: Sequence[Namespace], erases: bool) -> list[Namespace]:
        for held, columns in self.segmented():
            held.is_changed |= erases and bool(merging.plan(columns, erases=True))
        outdated = {held.pack for held in namespaces if held.is_changed} | self._dropped_packs
        self._dropped_packs = set()
        for held in namespaces:
            held.is_changed |= held.pack is not None and held.pack in outdated
        return [held for held in namespaces if held.is_changed]

    def _delete_unused(self, directory: Path, namespaces: Sequence[Namespace]) -> None:
        """Also deletes damaged segments, which may have forgotten rows."""
        files = {held.saved for held in namespaces if held.saved is not None}
        kept = {MANIFEST, *(x.columns_file for x in files), *(x.graph_file for x in files)}
        for _, columns in self.segmented():
            kept.update(x.file.name for x in columns.segments if x.file and not x.damage)
        for name in sorted(set(os.listdir(directory)) - kept):
            (directory / name).unlink()

    def _release_heap(self) -> None:
        """Merges and many namespaces leave free memory between the buffers that stay."""
        if self._segmented or len(self._numbered) > PACK_COUNT_MAX:
            system.release_free_heap()

    def drop_empty(self) -> None:
        """Removes the namespaces without a live row, so that snapshots lack their names."""
        before = self._numbered
        if all(held.stored.live_count for held in before):
            return
        self._dropped_packs.update(held.pack for held in before if not held.stored.live_count)
        self._namespaces = {}
        self._numbered = []
        self._segmented = tuple(held for held in self._segmented if held.stored.live_count)
        for held in before:
            if held.stored.live_count:
                self._add(held)
        self._reindex()

    def _reindex(self) -> None:
        """Finds the place of every row again, and the namespaces that lack a graph."""
        self.recency.clear()
        self._places = Places.of([held.stored for held in self._numbered])
        self._ungraphed = {
            held.name: None for held in self._numbered if held.lacks_graph(self._config)
        }

    def _drop_forgotten(self, namespaces: Sequence[Namespace], writer: Writer, lock: Lock) -> None:
        """Compacts the namespaces that have more forgotten rows than live ones."""
        crowded = [
            held
            for held in namespaces
            if held.stored.count - held.stored.live_count
            > max(FORGOTTEN_MIN, held.stored.live_count)
        ]
        with lock:
            self._compact(crowded)
        for held, columns in self.segmented():
            if held in crowded:
                with lock:
                    columns.seal()
                    planned = merging.plan_compaction(columns)
                built = [rewrite for rewrite in planned if writer.build(held.name, rewrite)]
                columns.verify()
                if columns.is_damaged:
                    continue  # renumbering would read row ids from the damaged file
                with lock:
                    self._renumber(held, merging.compacted(columns, built))
                    self._reindex()

    def reclaim(self, divisor: int) -> None:
        """Compacts the small namespaces in which more than one term in `divisor` is forgotten."""
        crowded = [
            held
            for held in self._numbered
            if held.stored.count > held.stored.live_count
            if isinstance(columns := held.decoded, Columns)
            if columns.lengths[~columns.live].sum() * divisor > columns.term_count
        ]
        self._compact(crowded)

    def _compact(self, crowded: Sequence[Namespace]) -> None:
        for held in crowded:
            if isinstance(columns := held.decoded, Columns):
                self._renumber(held, columns.without_forgotten())
        if crowded:
            self._reindex()

    def _renumber(self, held: Namespace, columns: AnyColumns) -> None:
        """Gives a namespace columns with other slots. The caller must then `_reindex`."""
        held.stored = columns
        held.graph = None
        held.is_changed = True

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
        losses: list[Loss] = []
        for name, file, digest, graph_file, graph_digest, *span in values:
            if span and span[1] is not None:
                saved, part = packs.take(file, digest, *span)
                self._admit(name, EncodedColumns(part, self._dimensions)).place_in(saved, *span)
                continue
            saved = SavedFiles(file, digest, graph_file, graph_digest)
            losses += self._read_alone(directory, name, saved, notice)
        self._reindex()
        has_gaps = saved_format != FORMAT
        self.complete_row = position[0] if has_gaps else position
        self.last_row = position[1] if has_gaps else position
        for reason in self._rewind(losses):
            notice(reason)

    def _read_alone(
        self, directory: Path, name: str, saved: SavedFiles, notice: Notice
    ) -> list[Loss]:
        content = read_checked(directory / saved.columns_file, saved.columns_digest)
        losses: list[Loss] = []
        if saved.columns_file.endswith(LISTING_SUFFIX):
            columns, losses = open_listing(directory, content, self._dimensions)
            held = self._admit(name, columns)
            held.is_changed = bool(losses)
            self._segmented += (held,)
        else:
            held = self._admit(name, Columns.from_bytes(content, self._dimensions))
            del content
            self._segment_if_large(held)  # a saved file may hold a namespace of any size
        held.place_in(saved)
        if saved.graph_file:
            if losses or held.is_shared or not held.saves_graph(self._config):
                held.is_changed = True
            else:
                self._load_graph(directory, held, saved, notice)
        return losses

    def _admit(self, name: str, stored: AnyColumns | EncodedColumns) -> Namespace:
        return self._add(Namespace(name, stored, self._uses))

    def _add(self, held: Namespace) -> Namespace:
        held.number = len(self._numbered)
        self._numbered.append(held)
        self._namespaces[held.name] = held
        return held

    def _load_graph(
        self, directory: Path, held: Namespace, saved: SavedFiles, notice: Notice
    ) -> None:
        path = directory / saved.graph_file
        graph = HnswGraph(self._dimensions, self._config)
        try:
            if file_digest(path) != saved.graph_digest:
                raise SnapshotBroken(f"{path.name}: checksum does not match")
            graph.load(path, held.decoded)
            if graph.slots_count > held.stored.count:
                raise SnapshotBroken(f"{path.name}: it has rows that were not saved")
        except SnapshotBroken as error:
            notice(f"HNSW graph rebuilt from the stored vectors: {error}")
            held.is_changed = True
            return
        held.graph, held.graphed_count = graph, graph.slots_count

    def _extend(self, held: Namespace, count_max: int) -> int:
        if held.graph is None:
            held.graph, held.graphed_count = HnswGraph(self._dimensions, self._config), 0
            held.graph.begin(held.columns)
        first, end = held.graphed_count, min(held.graphed_count + count_max, held.columns.count)
        fresh = np.flatnonzero(held.columns.live[first:end]) + first
        fresh = fresh[held.columns.vectors_at(fresh).any(axis=1)]  # zeros are near to nothing
        held.graph.add(held.columns, fresh)
        held.graphed_count = end
        if len(fresh) and held.saves_graph(self._config):
            held.is_changed = True
        return end - first

    def _nearest_in(
        self, name: str, held: Namespace, vector: NDArray[np.int8], count: int
    ) -> list[Near]:
        """What the graph proposes and the best of what it does not hold, in no order."""
        columns, near, first = held.columns, list[Near](), 0
        if held.graph is not None and columns.live_count > self._config.exact_items_max:
            graphed_count = int(np.count_nonzero(columns.live[: held.graphed_count]))
            proposed = held.graph.propose(vector, min(count, graphed_count))
            if proposed is not None:
                proposed.sort()
                scores = columns.vectors_at(proposed).astype(np.int32) @ vector.astype(np.int32)
                pairs = zip(proposed, scores, strict=True)
                near = [_near(name, columns, int(slot), int(score)) for slot, score in pairs]
                first = held.graphed_count
        if first < columns.count:
            scanned = columns.live.copy()
            scanned[:first] = False
            scores = columns.dots(vector, first)
            near += _best_among(name, columns, scanned, scores, count)
        return near


def _manifest(
    namespaces: Sequence[Namespace], stamp: str, complete_row: int, last_row: int
) -> Iterator[bytes]:
    """The JSON of `[format, stamp, [complete row, last row], entries]`, in pieces.

    It has the oldest format that fits, for a rollback. In `FORMAT`, the two rows are one number.
    """
    head = [FORMAT, stamp, last_row]
    if any(isinstance(held.stored, SegmentedColumns) for held in namespaces):
        head = [FORMAT_WITH_SEGMENTS, stamp, [complete_row, last_row]]
    elif complete_row < last_row:
        head = [FORMAT_WITH_GAPS, stamp, [complete_row, last_row]]
    yield json.dumps([*head, []]).encode()[:-2]
    for number, batch in enumerate(batched(namespaces, PACK_COUNT_MAX)):
        entries = [held.manifest_entry for held in batch]
        yield (b", " if number else b"") + json.dumps(entries).encode()[1:-1]
    yield b"]]"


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


def _best_among(
    namespace: str,
    columns: AnyColumns,
    eligible: NDArray[np.bool_],
    scores: NDArray[np.int32] | NDArray[np.int64],
    count: int,
) -> list[Near]:
    slots = np.flatnonzero(eligible)
    if len(slots) > count:
        held = scores[slots]
        threshold = np.partition(held, len(held) - count)[len(held) - count]
        slots = slots[held >= threshold]
    found = (_near(namespace, columns, int(s), int(scores[s])) for s in slots)
    return heapq.nsmallest(count, found, key=_order)


def _near(namespace: str, columns: AnyColumns, slot: int, score: int) -> Near:
    return Near(score, columns.delta_id(slot), int(columns.rows[slot]), namespace)


def _order(near: Near) -> tuple[int, bytes]:
    return (-near.score, near.delta_id)
