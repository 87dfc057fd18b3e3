"""Walks the signed `parents` of deltas: up to what informed one, and down to what it informed."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from itertools import chain, zip_longest
from typing import Final, Literal, NamedTuple

from hive.graph.storage.deltas import Deltas, StoredDeltas
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.log import Held
from hive.memory.reissue import cited_parents, origins_of
from hive.protocol.ports import StoreReader
from hive.wire.ids import DeltaId

CHILD_COUNT_MAX: Final = 10_001
"""Of one delta and organisation: one more than the longest list of descendants."""
_PREFIX_MATCH_COUNT_MAX: Final = 16


class Relative(NamedTuple):
    """An ancestor or descendant. `held` is None for a parent that is absent or unreadable."""

    id: bytes
    depth: int
    held: Held | None


class Lineage:
    """The lineage within some readable namespaces. It never passes through any other delta."""

    def __init__(
        self, index: GraphIndex, store: StoreReader | Deltas, namespaces: Container[str]
    ) -> None:
        self._index = index
        self._store = store
        self._namespaces = namespaces

    def walk(self, start: Held, direction: Literal["up", "down"]) -> Iterator[Relative]:
        """Each relative once, nearest first."""
        return self.walk_from([start], direction)

    def walk_from(
        self, frontier: list[Held], direction: Literal["up", "down"]
    ) -> Iterator[Relative]:
        """Like `walk`. Going down, organisations and parents take turns in each generation."""
        seen, depth = {bytes(each.delta.id) for each in frontier}, 0
        while frontier:
            following, depth = [], depth + 1
            for id, held in self._generation(frontier, direction):
                if id not in seen:
                    seen.add(id)
                    yield Relative(id, depth, held)
                    if held is not None:
                        following.append(held)
            frontier = following

    def _generation(
        self, frontier: list[Held], direction: Literal["up", "down"]
    ) -> Iterator[tuple[bytes, Held | None]]:
        if direction == "up":
            return chain.from_iterable(map(self.parents, frontier))
        children = self.children_of([id for each in frontier for id in self.names(each)])
        return ((each.delta.id, each) for each in children)

    def parents(self, child: Held) -> Iterator[tuple[bytes, Held | None]]:
        """The parents by their real ids where they are readable, else by the ids cited."""
        for cited in cited_parents(child.delta.header):
            held = self.cited(cited)
            yield (held.delta.id if held else cited), held

    def cited(self, id: bytes) -> Held | None:
        """The readable delta with this real or blinded id."""
        if held := self._restored(id) or self._store.delta(DeltaId(id)):
            return held if held.delta.header.namespace in self._namespaces else None
        return next((x for x in self._readable(self._index.unblinded(id)) if id in _ids(x)), None)

    def children_of(self, ids: Iterable[bytes]) -> Iterator[Held]:
        """The deltas that cite one of these real or blinded ids."""
        lanes = [
            [(cited, prefix) for prefix in prefixes]
            for cited in ids
            for prefixes in self._index.children_by_org(cited, self._namespaces, CHILD_COUNT_MAX)
        ]
        for cited, prefix in filter(None, chain.from_iterable(zip_longest(*lanes))):
            for held in self._readable([prefix]):
                if cited in cited_parents(held.delta.header):
                    yield held

    def _restored(self, id: bytes) -> Held | None:
        return self._store.restored(DeltaId(id)) if isinstance(self._store, StoredDeltas) else None

    def names(self, held: Held) -> list[bytes]:
        """The ids by which children cite a delta, including those that it was restored from."""
        origins = (each.id for each in origins_of(held.delta.header))
        restored = [
            id
            for id in origins
            if (copy := self._restored(id))
            and (copy.row, copy.delta.id) == (held.row, held.delta.id)
        ]
        return [*_ids(held), *restored]

    def _readable(self, prefixes: Iterable[bytes]) -> Iterator[Held]:
        for prefix in prefixes:
            for id in self._store.ids_with_prefix(prefix, _PREFIX_MATCH_COUNT_MAX):
                held = self._store.delta(id)
                if held is not None and held.delta.header.namespace in self._namespaces:
                    yield held


def _ids(held: Held) -> tuple[DeltaId, DeltaId]:
    return held.delta.id, held.delta.blinded_id
