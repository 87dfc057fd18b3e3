"""The memories as one call reads them.

Handlers read through `Call.memories`. It is this class, which reads the store, unless the caller
can see queued writes: then it is `hive.node.outbox.reader.OutboxReader`. The caller checks who may
read a stored memory.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

import trio

from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import Life
from hive.memory.queries.filters import RecallFilter
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.split_items import Item, Memories, pieces_of
from hive.node.facades.rendering import Provenances, Renderer
from hive.node.facades.retention import Retention
from hive.node.presentation.views import View
from hive.node.storage.services import StorageServices
from hive.protocol.commands import Recall, Recalled
from hive.protocol.core import OwnNode
from hive.protocol.policy.queued_writes import Queued
from hive.search.backend import Entry, Query
from hive.search.entries import entry_of
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.search.index import SearchIndex

T = TypeVar("T")
Position = tuple[int, bytes]
"""The timestamp and id of a listed memory."""
Window = tuple[int, Position | None, int]
"""A count, the position to start below, and an offset."""
Select = Callable[[int, Position | None, int], Awaitable[list[DeltaId]]]
"""Lists stored memories, given a `Window`."""
Rank = Callable[[Recall], Awaitable[tuple[Recalled, T]]]
"""Ranks stored memories from an offset on."""


class Reading(Memories, Protocol):
    """The parts of a node that a reader needs."""

    own: OwnNode
    render: Renderer
    retention: Retention
    storage: StorageServices

    def empty_index(self) -> SearchIndex: ...


class MemoryReader:
    def __init__(self, node: Reading) -> None:
        self._node = node
        self.writes: Mapping[bytes, Queued] = {}
        """The queued writes that the caller can see, also refused ones, apart from forgets."""
        self.forgets: Mapping[bytes, Queued] = {}
        """The queued forgets by target."""

    @property
    def is_outdated(self) -> bool:
        """Whether the queued writes have changed since this reader was made."""
        return False

    def get(self, id: DeltaId) -> Held | None:
        """A stored or queued delta, without its proof."""
        held = self._node.store.delta_to_show(id)
        return queued.held if held is None and (queued := self.writes.get(id)) else held

    # One memory.

    async def life_of(self, held: Held, *, whole: bool = False) -> Life:
        """The memory that a delta is a version of; with `whole`, with all its versions."""
        return await self._node.lives.of(held.delta.id, whole=whole)

    async def is_only_version(self, held: Held) -> bool:
        """If true, the delta alone says whether its memory is live, without `life_of`."""
        return await self._node.lives.is_only_version(held)

    async def keyed(
        self, namespace: str, org: bytes, keys: Sequence[str], *, whole: bool = False
    ) -> list[Life]:
        return await self._node.lives.keyed(namespace, org, keys, whole=whole)

    async def history(self, held: Held, count: int, cursor: bytes) -> tuple[Life, list[DeltaId]]:
        """A memory and up to `count` of its versions after the id `cursor`, newest first."""
        namespace = held.delta.header.namespace
        return await self._node.lives.read(namespace, lambda x: x.history(held, count, cursor))

    async def outliving(self, held: Held, at_ms: int) -> list[tuple[int, DeltaId]]:
        """A memory's versions that do not expire by a time: groups of one author, with one id."""
        return await self._node.lives.outliving(held.delta.id, at_ms)

    async def pieces_of(
        self, some: Sequence[Held], also: Sequence[Item] = ()
    ) -> dict[Item, list[Held]]:
        """Every version of the head and the parts of these deltas' items, and those in `also`."""
        return await pieces_of(self._node, some, also)

    async def writes_of(self, ids: Iterable[bytes]) -> list[Held]:
        """The queued writes of these versions' memories, also those that will not be sent."""
        return []

    async def is_provisional(self, held: Held) -> bool:
        """Whether queued writes make this node's view of a memory differ from other nodes'."""
        return False

    # Listings and recalls.

    async def page(
        self, select: Select, prefix: str, wanted: RecallFilter, window: Window
    ) -> list[DeltaId]:
        """A page of a listing, newest first."""
        return await select(*window)

    async def key_prefixes(
        self, namespace: str, wanted: RecallFilter, delimiter: str, start_after: str, count: int
    ) -> list[str]:
        indexer = self._node.indexer
        return await indexer.key_prefixes(namespace, wanted, delimiter, start_after, count)

    async def recall(self, rank: Rank[T], asked: Recall) -> tuple[Recalled, T]:
        return await rank(asked)

    async def passing(self, page: Iterable[Held], wanted: RecallFilter) -> list[DeltaId]:
        """Applies a filter to deltas of this organisation that are in no index."""
        node = self._node
        rows = [Held(row, held.delta, State.LIVE) for row, held in enumerate(page, 1)]
        entries = await paced_map(lambda held: entry_of(held, lambda leaf: node.own.org), rows)
        namespaces = sorted({held.delta.header.namespace for held in rows})

        def select() -> list[bytes]:
            with closing(node.empty_index()) as index:
                index.feed([replace(entry, text="") for entry in entries if entry])
                return index.select(namespaces, wanted, len(rows))

        return list(map(DeltaId, await trio.to_thread.run_sync(select))) if rows else []

    async def with_vectors(
        self, query: Query, lists: list[list[Entry]], held: dict[bytes, Held]
    ) -> tuple[Query, list[list[Entry]], str]:
        """Runs a model that the index does not run itself. The last result is a warning."""
        entries, storage = [entry for each in lists for entry in each], self._node.storage
        if not (entries and storage.embedding.is_deferred):
            return query, lists, ""
        namespaces = tuple(sorted({entry.namespace for entry in entries}))
        query, warning = await storage.vectoriser.prepare(replace(query, namespaces=namespaces))
        if not query.vector:
            return query, lists, warning
        vectors, missing = await storage.vectoriser.embed_hits(entries, held)
        lists = [[replace(x, vector=vectors.get(x.delta_id, b"")) for x in each] for each in lists]
        return query, lists, missing or warning

    # Results.

    def views(self, deltas: Sequence[Held], provenances: Provenances) -> list[View | None]:
        """See `Renderer.memories`."""
        return self._node.render.memories(deltas, provenances, self._node.indexer.memories)

    async def with_evidence_sources(self, shown: Iterable[tuple[T, Held]]) -> list[tuple[T, Held]]:
        """Pairs the views of memories with the stored versions that have their evidence."""
        return list(shown)

    def correct(self, view: Any) -> None:
        """Applies what the graph does not know to a view that has its evidence."""
