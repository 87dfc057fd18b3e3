"""Walks the signed `parents` of deltas: up to what informed one, and down to what it informed."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final, Literal, NamedTuple

from hive.graph.index import GraphIndex
from hive.memory.expiry import replaced_by
from hive.memory.log import Held
from hive.memory.reissue import cited_parents
from hive.protocol.ports import StoreReader
from hive.wire.ids import DeltaId

_PREFIX_MATCH_COUNT_MAX: Final = 16


class Relative(NamedTuple):
    """An ancestor or descendant. `held` is None for a parent that is absent or unreadable."""

    id: bytes
    depth: int
    held: Held | None


class Lineage:
    """The lineage within some readable namespaces. It never passes through any other delta."""

    def __init__(self, index: GraphIndex, store: StoreReader, namespaces: Collection[str]) -> None:
        self._index = index
        self._store = store
        self._namespaces = namespaces

    def walk(self, start: Held, direction: Literal["up", "down"]) -> Iterator[Relative]:
        """Each relative once, nearest first."""
        relatives_of = self.parents if direction == "up" else self._children
        frontier, seen, depth = [start], {bytes(start.delta.id)}, 0
        while frontier:
            following, depth = [], depth + 1
            for id, held in (relative for each in frontier for relative in relatives_of(each)):
                if id not in seen:
                    seen.add(id)
                    yield Relative(id, depth, held)
                    if held is not None:
                        following.append(held)
            frontier = following

    def parents(self, child: Held) -> Iterator[tuple[bytes, Held | None]]:
        """The parents by their real ids where they are readable, else by the ids cited."""
        for cited in cited_parents(child.delta.header):
            candidates = self._readable([cited, *self._index.unblinded(cited)])
            held = next((each for each in candidates if cited in _ids(each)), None)
            yield (held.delta.id if held else cited), held

    def next_versions(self, version: Held) -> list[Held]:
        """The deltas that claim to replace this one. The caller checks their authority."""
        children = (held for _, held in self._children(version) if held)
        return [held for held in children if version.delta.id in replaced_by(held.delta.header)]

    def _children(self, parent: Held) -> Iterator[tuple[bytes, Held | None]]:
        for cited in _ids(parent):
            for held in self._readable(self._index.children(cited)):
                if cited in held.delta.header.parents:
                    yield held.delta.id, held

    def _readable(self, prefixes: Iterable[bytes]) -> Iterator[Held]:
        for prefix in prefixes:
            for id in self._store.ids_with_prefix(prefix, _PREFIX_MATCH_COUNT_MAX):
                held = self._store.delta(id)
                if held is not None and held.delta.header.namespace in self._namespaces:
                    yield held


def _ids(held: Held) -> tuple[DeltaId, DeltaId]:
    return held.delta.id, held.delta.blinded_id
