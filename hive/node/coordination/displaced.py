"""Tracks the versions whose coordinated key the orderer has replaced or removed.

One organisation cannot supersede another's memory, so no header says that such a key has moved on.
A node learns it in three ways:

- A new version of the key arrives, and `KeyOrder` asks the orderer about that key.
- A removal record arrives. It names a hash of the version, and needs no orderer.
- A version arrives that is already erased, so its key is unknown. `KeyOrder` then *sweeps*: it asks
  about every key under the prefix.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from enum import Enum
from typing import Final

import trio

from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.expiry import replaced_by
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import VERSION_KINDS
from hive.memory.parts import is_adapter_namespace
from hive.node.concurrency.pacing import paced_map
from hive.node.coordination.outcomes import REMOVAL_REASON, is_removed, removal_target
from hive.node.coordination.requests import Coordinating
from hive.node.coordination.table import KeyTable, Value
from hive.node.presentation import views
from hive.node.runtime.followers.backlog import Need
from hive.policy.table import Coordinated
from hive.protocol.ports import DropMeta, PutMeta, Row
from hive.protocol.state.table_storage import table_name
from hive.trust.capability import covers_namespace
from hive.wire.ids import DIGEST_BYTES, DeltaId, RecordId

READ_COUNT: Final = 512
SLACK_COUNT: Final = 1_024
"""A collection is pruned when it has doubled and grown by this many."""


class Displacement(Enum):
    NONE = b""
    REPORTED = b"r"
    """Only the orderer says so. A write in flight may undo it, so it is checked again."""
    PROVEN = b"p"
    """This node also stores the key's later value, or the record of its removal."""


def displacements(
    node: Coordinating, table: KeyTable, key: str, uncommitted: Container[bytes]
) -> dict[bytes, Displacement]:
    """Judges each organisation's latest committed versions of a key."""
    latest, found = table.latest_versions(key), dict[bytes, Displacement]()
    pending: list[bytes] = [each.id for each in latest]
    while pending:
        if (id := pending.pop()) in found:
            continue
        found[id], held = Displacement.NONE, node.store.delta(DeltaId(id))
        if held and id in uncommitted:
            pending += replaced_by(held.delta.header)[:1]
        elif held and held.delta.body:
            found[id] = _displacement(node, table.values[key], held)
    return {id: Displacement.NONE for each in latest for id in each.replaces} | found


def _displacement(node: Coordinating, value: Value, held: Held) -> Displacement:
    header = held.delta.header
    if held.delta.id == value.id:
        return Displacement.NONE
    if is_removed(node.store, held.delta):
        return Displacement.PROVEN
    later = node.history.header_of(value.id) if value.id else None
    if not value.is_missing:
        return Displacement.PROVEN if later and later.hlc > header.hlc else Displacement.REPORTED
    # The life cycle has its own rule for an update that is cut off or on its way.
    org_of = node.trust.org_of
    is_update = later and org_of(RecordId(later.leaf)) == org_of(RecordId(header.leaf))
    is_update = is_update or is_adapter_namespace(header.namespace)
    return Displacement.NONE if is_update else Displacement.REPORTED


class DisplacedVersions:
    """Those under one prefix. They are stored beside its table, so a retirement deletes them."""

    def __init__(self, node: Coordinating, order: Coordinated) -> None:
        self._node, self._prefix = node, order.prefix
        self._name = f"{table_name(order.prefix)}displaced/{order.epoch}/"
        self.ids: set[bytes] = set()
        self.reported: dict[bytes, float] = {}
        """Those that are not proven, with the time at which each was found or loaded."""
        self.unsaved: dict[bytes, Displacement] = {}
        self._row = self._saved_row = int.from_bytes(node.store.meta(self._name) or b"")
        """The last row of the store that `follow_store` has read; 0 before its first run."""
        self.needs_sweep = False
        self._by_target: dict[bytes, DeltaId] = {}
        """The latest versions up to `_hashed_row`, by the hash that a removal record would name."""
        self._hashed_row = self._hashed_count_max = 0
        self._count_max = SLACK_COUNT
        self._load()

    def _load(self) -> None:
        name, store = self._name, self._node.store
        while (found := store.meta_after(name)) and (name := found[0]).startswith(self._name):
            id, kind = found[1][:DIGEST_BYTES], found[1][DIGEST_BYTES:]
            self.ids.add(id)
            if kind != Displacement.PROVEN.value:
                self.reported[id] = trio.current_time()

    def update(self, found: Mapping[bytes, Displacement]) -> bool:
        """Returns whether anything changed."""
        changed = {id: each for id, each in found.items() if self._is_news(id, each)}
        for id, each in changed.items():
            (self.ids.discard if each is Displacement.NONE else self.ids.add)(id)
            self.reported.pop(id, None)
            if each is Displacement.REPORTED:
                self.reported[id] = trio.current_time()
        self.unsaved |= changed
        return bool(changed)

    def _is_news(self, id: bytes, found: Displacement) -> bool:
        if found is Displacement.NONE:
            return id in self.ids
        return id not in self.ids or (found is Displacement.PROVEN and id in self.reported)

    async def latest_versions(self) -> list[DeltaId]:
        """The versions that a sweep must check."""
        found = await self._node.graph.read_always(
            lambda index: index.versions.latest_keyed(self._prefix), need=Need.under(self._prefix)
        )
        return [id for _, id in found if id not in self.ids]

    def removed_by(self, record: Held, watched: Iterable[bytes]) -> list[bytes]:
        """The versions that a removal record names, among the latest and the `watched` ones."""
        body = views.body_of(record.delta)
        if not (isinstance(body, ForgetBody) and body.reason == REMOVAL_REASON):
            return []
        ids: list[bytes] = [
            self._by_target[name] for name in body.targets if name in self._by_target
        ]
        if len(ids) < len(body.targets):
            candidates = sorted({*ids, *watched})
            ids = [id for id in candidates if removal_target(id) in body.targets]
        store = self._node.store
        return [
            held.delta.id
            for held in filter(None, (store.delta(DeltaId(id)) for id in ids))
            if held.delta.header.namespace == record.delta.header.namespace
            and is_removed(store, held.delta)
        ]

    async def follow_store(self) -> bool:
        """Applies the removal records that have arrived. Returns whether anything changed."""
        store, last = self._node.store, self._node.store.last_row()
        if self._row >= last or len(self._node.access.holders.owners(self._prefix)) < 2:
            return False
        if self._row:
            targets, has_erased = await trio.to_thread.run_sync(self._scan, self._row, last)
            self.needs_sweep |= has_erased
            if targets:
                await self._hash_new_versions()
        else:  # a new period, or a home of a release that kept no such list
            await self._hash_new_versions()
            self.needs_sweep, targets = bool(self._by_target), list(self._by_target)

        def removed(target: bytes) -> DeltaId | None:
            id = self._by_target.get(target)
            held = store.delta(id) if id else None
            return id if held and is_removed(store, held.delta) else None

        ids: Iterable[bytes] = filter(None, await paced_map(removed, targets))
        found = dict.fromkeys(ids, Displacement.PROVEN) | await self._erased()
        self._row = last
        return self.update(found)

    def _scan(self, row: int, last: int) -> tuple[list[bytes], bool]:
        """The targets of the removal records after a row, and whether a version there is erased."""
        targets, has_erased = list[bytes](), False
        while row < last and (page := self._node.store.rows_after(Row(row), READ_COUNT)):
            row = page[-1].row
            for delta in (each.delta for each in page):
                if covers_namespace(self._prefix, delta.header.namespace):
                    has_erased |= delta.header.kind in VERSION_KINDS and not delta.body
                    body = views.body_of(delta) if delta.header.kind == Kind.FORGET else None
                    if isinstance(body, ForgetBody) and body.reason == REMOVAL_REASON:
                        targets += body.targets
        return targets, has_erased

    async def _hash_new_versions(self) -> None:
        if is_fresh := len(self._by_target) >= self._hashed_count_max:
            self._by_target, self._hashed_row = {}, 0

        last = self._node.store.last_row()  # later rows may be indexed out of order

        def read(index: GraphIndex) -> None:
            for row, id in index.versions.latest_keyed(self._prefix, self._hashed_row):
                self._by_target[removal_target(id)] = id
                self._hashed_row = min(row, last)

        await self._node.graph.read_always(read, need=Need.under(self._prefix))
        if is_fresh:
            self._hashed_count_max = 2 * len(self._by_target) + SLACK_COUNT

    async def _erased(self) -> dict[bytes, Displacement]:
        """The entries to prune. No read shows a version without a body."""
        if len(self.ids) < self._count_max:
            return {}

        def has_body(id: bytes) -> bool:
            return bool((held := self._node.store.delta(DeltaId(id))) and held.delta.body)

        ids = sorted(self.ids)
        kept = await paced_map(has_body, ids)
        self._count_max = 2 * sum(kept) + SLACK_COUNT
        return {id: Displacement.NONE for id, has in zip(ids, kept, strict=True) if not has}

    async def save(self) -> None:
        written, row = dict(self.unsaved), self._saved_row if self.needs_sweep else self._row
        is_first = row and self._by_target and not self._saved_row
        if written or is_first or row > self._saved_row + READ_COUNT:
            writes = [self._write(id, each) for id, each in written.items()]
            writes.append(PutMeta(self._name, row.to_bytes(8)))
            await trio.to_thread.run_sync(self._node.store.apply, writes)
            self._saved_row = row
            self.unsaved = {k: x for k, x in self.unsaved.items() if written.get(k) is not x}

    def _write(self, id: bytes, found: Displacement) -> PutMeta | DropMeta:
        name = self._name + id.hex()
        return DropMeta(name) if found is Displacement.NONE else PutMeta(name, id + found.value)
