"""One namespace of the embedded index: its rows, perhaps a graph, and its saved files."""

from __future__ import annotations

from collections import OrderedDict
from typing import NamedTuple

from hive.errors import StoreError
from hive.search.storage.columns import Columns, EncodedColumns
from hive.search.storage.hnsw import HnswGraph, VectorsConfig
from hive.search.storage.segments.columns import AnyColumns, SegmentedColumns, prepare

PACKED_ROWS_MAX = 64


class SavedFiles(NamedTuple):
    """The namespaces of a pack share one."""

    columns_file: str
    """The columns, a pack, or a list of segments."""
    columns_digest: str
    graph_file: str = ""
    graph_digest: str = ""


class RecentUses:
    """The decoded namespaces with the number of their last use, oldest first."""

    def __init__(self) -> None:
        self.count = 0
        self.last: OrderedDict[Namespace, int] = OrderedDict()

    def note(self, held: Namespace) -> None:
        self.last[held] = self.count
        self.last.move_to_end(held)


class Namespace:
    __slots__ = (
        "_uses",
        "end",
        "graph",
        "graphed_count",
        "is_changed",
        "name",
        "number",
        "saved",
        "start",
        "stored",
    )

    def __init__(self, name: str, stored: AnyColumns | EncodedColumns, uses: RecentUses) -> None:
        self.name = name
        self._uses = uses
        if isinstance(stored, Columns):
            uses.note(self)
        self.stored = stored
        """Whatever goes through all namespaces reads this, because `columns` would decode them."""
        self.number = 0
        self.graph: HnswGraph | None = None
        self.graphed_count = 0
        self.is_changed = False
        """Whether it has changed since a save last copied it."""
        self.saved: SavedFiles | None = None
        self.start = 0
        self.end: int | None = None
        """Its range of bytes in a pack; None if the file is its own."""

    def place_in(self, saved: SavedFiles, start: int = 0, end: int | None = None) -> None:
        self.saved = saved
        self.start = start
        self.end = end

    @property
    def pack(self) -> SavedFiles | None:
        return None if self.end is None else self.saved

    @property
    def manifest_entry(self) -> tuple[object, ...]:
        assert self.saved is not None
        return self.name, *self.saved, self.start, self.end

    @property
    def decoded(self) -> AnyColumns:
        """Enough to forget rows. It does not load segments."""
        if isinstance(self.stored, EncodedColumns):
            self.stored = self.stored.decode()
            self._uses.note(self)
        return self.stored

    @property
    def columns(self) -> AnyColumns:
        """Raises `StoreError` if a segment is damaged."""
        columns = self.decoded
        if isinstance(columns, SegmentedColumns) and not columns.is_loaded:
            if (prepared := prepare(columns.segments, columns.live)) is None:
                raise StoreError("a damaged part of the search index is rebuilt", hint="try again")
            columns.finish_loading(prepared)
        return columns

    @property
    def is_small(self) -> bool:
        is_plain = self.graph is None and not isinstance(self.stored, SegmentedColumns)
        return is_plain and self.stored.count <= PACKED_ROWS_MAX

    def lacks_graph(self, config: VectorsConfig) -> bool:
        """Whether a graph is due, or behind its columns."""
        stored = self.stored
        if self.graph is not None:
            return self.graphed_count < stored.count
        if stored.live_count <= config.exact_items_max:
            return False
        is_worthwhile = self.saves_graph(config) or (
            isinstance(stored, SegmentedColumns) and stored.scan_count >= config.graph_after_queries
        )
        return is_worthwhile and not self.is_shared

    def saves_graph(self, config: VectorsConfig) -> bool:
        """hnswlib can only write a whole graph, and blocks the process meanwhile."""
        return not (config.graph_after_queries and isinstance(self.stored, SegmentedColumns))

    @property
    def is_shared(self) -> bool:
        """In a graph that organisations share, one could crowd the others off the shortlist."""
        columns = self.decoded
        if isinstance(columns, SegmentedColumns):
            return len(columns.org_numbers) > 1
        return columns.catalogue.has_several_orgs
