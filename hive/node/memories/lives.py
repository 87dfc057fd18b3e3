"""Answers questions about the life cycle of stored memories, from the graph index."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeVar

from hive.graph.life_cycle.lives import ALL, LifeReader
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import (
    Life,
    Version,
    first_with_text,
    key_digest,
    text_digest,
)
from hive.memory.reissue import origins_of
from hive.node import clocks
from hive.node.coordination.key_order import KeyOrder
from hive.node.facades.retention import Retention
from hive.node.runtime.followers.backlog import Need
from hive.node.runtime.followers.graph_indexer import GraphIndexer
from hive.wire.ids import DeltaId

T = TypeVar("T")


class Lives:
    """The caller checks who may read a memory. With `whole`, a `Life` has every version."""

    def __init__(self, graph: GraphIndexer, retention: Retention, order: KeyOrder) -> None:
        self._graph, self._retention, self._order = graph, retention, order

    async def of(self, id: bytes, *, whole: bool = False) -> Life:
        """The memory that has this version. Any other id gives a `Life` without versions."""
        if (held := self._graph.stored_deltas.delta(DeltaId(id), with_proof=False)) is None:
            return Life((), 0)
        count = ALL if whole else 0
        await self._order.settle([namespace := held.delta.header.namespace])
        org = bytes.fromhex(self._graph.deltas.org(held.delta))

        def unless_long(reader: LifeReader) -> Life | None:
            """Most memories have one version, and reading that costs less than a thread."""
            return None if whole and reader.has_relatives(id) else reader.of(held, count)

        life = await self.read(namespace, unless_long, org=org, is_quick=True)
        if life is not None:
            return life
        return await self.read(namespace, lambda reader: reader.of(held, count), org=org)

    async def is_only_version(self, held: Held) -> bool:
        """True if a stored delta is certainly a new memory that has no other version."""
        id, header = held.delta.id, held.delta.header
        if header.kind != Kind.MEMORY or origins_of(header) or id in self._graph.uncommitted:
            return False
        need = self._need(header.namespace, bytes.fromhex(self._graph.deltas.org(held.delta)))
        return bool(
            await self._graph.peek(lambda index: not index.versions.with_relatives([id]), need)
        )

    async def of_all(
        self, namespace: str, org: bytes, versions: Sequence[Held], *, whole: bool = False
    ) -> list[Life]:
        """`of` for one organisation's versions in one namespace, in one read of the index.

        It does not load them again, so it may miss that an only version has just been erased.
        """
        await self._order.settle([namespace])
        count = ALL if whole else 0
        return await self.read(
            namespace, lambda reader: [reader.of(held, count) for held in versions], org=org
        )

    async def other_stored_ids(
        self, namespace: str, org: bytes, versions: Sequence[Held]
    ) -> set[bytes]:
        """See `LifeReader.other_stored_ids`. The versions are one organisation's."""
        await self._order.settle([namespace])
        return await self.read(namespace, lambda reader: reader.other_stored_ids(versions), org=org)

    async def keyed(
        self, namespace: str, org: bytes, keys: Sequence[str], *, whole: bool = False
    ) -> list[Life]:
        """The memory of each key."""

        def look_up(reader: LifeReader) -> list[Life]:
            digests = (key_digest(namespace, org.hex(), key) for key in keys)
            return [reader.of_key(namespace, each, ALL if whole else 0) for each in digests]

        return await self.read(namespace, look_up, org=org, is_quick=len(keys) == 1 and not whole)

    async def first_with_text(self, life: Life, text: str) -> Version | None:
        """The oldest version that had this text before the current one.

        `life` has just been read, and need not be whole.
        """
        current = life.current
        if current is None or not current.replaces:
            return None
        wanted = text_digest(text)

        def look_up(index: GraphIndex) -> list[Version]:
            # The index has no row, and so no digest, for a memory whose only updates are queued.
            ids = (x.id for x in life.versions if x.has_body and not x.text_digest)
            stored = filter(None, map(index.deltas.delta, ids))
            unindexed = filter(None, map(index.versions.read, stored))
            return [*unindexed, *index.versions.replaced_with_text(current.id, wanted)]

        found = await self._graph.read_always(look_up, is_quick=True, need=Need(()))
        return first_with_text([*life.versions, *found], wanted)

    async def superseded(self, stored: Sequence[Held]) -> set[int]:
        """The rows of the memories among these deltas that a later version has replaced."""
        memories = [held for held in stored if held.delta.header.kind == Kind.MEMORY]
        if not memories:
            return set()
        ids = [held.delta.id for held in memories]
        need = Need({held.delta.header.namespace for held in memories})
        unsettled = await self._graph.peek(lambda index: index.versions.unsettled(ids), need)
        special = self._graph.displaced, self._graph.uncommitted
        groups: dict[tuple[str, str], list[Held]] = {}
        for held in memories:
            if unsettled is None or any(held.delta.id in some for some in (unsettled, *special)):
                owner = held.delta.header.namespace, self._graph.deltas.org(held.delta)
                groups.setdefault(owner, []).append(held)
        rows: set[int] = set()
        for (namespace, org), group in groups.items():
            look_up = partial(_superseded_rows, group)
            rows |= await self.read(
                namespace, look_up, org=bytes.fromhex(org), is_quick=len(group) == 1
            )
        return rows

    async def outliving(self, id: bytes, at_ms: int) -> list[tuple[int, DeltaId]]:
        """A memory's versions that do not expire by a time: groups of one author, with one id."""

        def look_up(index: GraphIndex) -> list[tuple[int, DeltaId]]:
            table = index.versions
            if (family := table.family_of(id)) is None:
                return [(1, DeltaId(id))]
            return [x for each in table.memory_of(family)[0] for x in table.outliving(each, at_ms)]

        held = self._graph.deltas.delta(DeltaId(id))
        need = Need([held.delta.header.namespace] if held else [])
        return await self._graph.read_always(look_up, need=need)

    async def read(
        self,
        namespace: str,
        function: Callable[[LifeReader], T],
        *,
        org: bytes = b"",
        is_quick: bool = False,
    ) -> T:
        """Runs a function about one namespace, or only `org`'s part. See `GraphIndexer.read`."""
        expired_ms = self._retention.expired_up_to_ms(namespace)

        def run(index: GraphIndex) -> T:
            return function(LifeReader(index, clocks.read().wall_us // 1_000, lambda _: expired_ms))

        need = self._need(namespace, org)
        return await self._graph.read_always(run, is_quick=is_quick, need=need)

    def _need(self, namespace: str, org: bytes) -> Need:
        if org and not self._order.orders_any([namespace]):  # coordinated keys span organisations
            return Need.of_org(namespace, org)
        return Need([namespace])


def _superseded_rows(group: Sequence[Held], reader: LifeReader) -> set[int]:
    rows: set[int] = set()
    for held in group:
        life = reader.of(held)
        version = life.get(held.delta.id)
        if version and life.state(version, "current") == "superseded":
            rows.add(held.row)
    return rows
