"""Common parts of the kinds that keep their state in the store's meta values."""

from __future__ import annotations

import json
from abc import abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Protocol

import trio

from hive.errors import MalformedFrame
from hive.node.concurrency.committing import commit_in_order
from hive.node.config import NodeConfig
from hive.node.credentials.tokens import TokenTable
from hive.node.facades.all import Facades
from hive.node.facades.network import Network
from hive.node.home import Home
from hive.node.postponed import PostponedSteps
from hive.node.projects.bindings import Binding
from hive.node.projects.projects import Projects
from hive.node.standbys.kind import Kind, Row, SavedNode
from hive.node.standbys.service import Standbys
from hive.protocol.core import OwnNode
from hive.protocol.ports import PutMeta, StoreReader
from hive.protocol.state.access_policy import AccessPolicy
from hive.store.lmdb.store import LmdbStore
from hive.trust.verification.state import TrustState


class SharingNode(Binding, Protocol):
    """The parts of a node that these kinds need."""

    access: AccessPolicy
    editing: trio.Lock
    facades: Facades
    home: Home
    network: Network
    own: OwnNode
    postponed: PostponedSteps
    projects: Projects
    settings: NodeConfig
    store: LmdbStore
    tokens: TokenTable
    trust: TrustState

    @property
    def standbys(self) -> Standbys: ...


def canonical_json(value: object) -> bytes:
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()


@contextmanager
def parsing(kind: Kind) -> Iterator[None]:
    """Reports a JSON value of the wrong shape as `MalformedFrame`."""
    try:
        yield
    except (ValueError, TypeError, LookupError, AttributeError) as error:
        raise MalformedFrame(f"a row of {kind.name} is invalid: {error!r}") from None


def meta_names(store: StoreReader, prefix: str) -> Iterator[str]:
    name = prefix
    while (found := store.meta_after(name)) and (name := found[0]).startswith(prefix):
        yield name


class SnapshotKind(Kind):
    """A kind with few rows, which finds its changes by computing all of them again."""

    def __init__(self, node: SharingNode) -> None:
        self._node = node
        self._snapshot: dict[bytes, Row] = {}

    @abstractmethod
    def _compute_rows(self) -> Iterable[Row]: ...

    @abstractmethod
    async def _merge(self, rows: Sequence[Row]) -> None: ...

    def publish(self) -> None:
        """Sends the changed rows to the standbys. Call it after a write."""
        self._node.standbys.revoke_ended(self)
        if self._node.standbys.members():
            self._refresh()

    def _refresh(self) -> None:
        before = self._snapshot
        self._snapshot = {row.key: row for row in self._compute_rows()}
        keys = [key for key in before | self._snapshot if before.get(key) != self.read(key)]
        if keys:
            self._node.standbys.changed(self.name, keys)

    def rows(self) -> Iterable[Row]:
        self._refresh()
        return self._snapshot.values()

    def read(self, key: bytes) -> Row | None:
        return self._snapshot.get(key)

    async def merge(self, rows: Sequence[Row]) -> None:
        await self._merge(rows)
        self._node.standbys.revoke_ended(self)
        self._refresh()

    async def revision(self) -> object:
        return tuple(self.rows())


class MetaKind(Kind):
    """One row for each meta value whose name starts with `prefix`. The name is its key."""

    prefix: str

    def __init__(self, node: SharingNode) -> None:
        self._node = node

    @abstractmethod
    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        """The merge rule. With two equal values, it gives their canonical form."""

    def publish(self, writes: Iterable[PutMeta]) -> None:
        """Sends those of the committed writes that are of this kind to the standbys."""
        if keys := [write.name.encode() for write in writes if write.name.startswith(self.prefix)]:
            self._node.standbys.changed(self.name, keys)

    def _namespaces(self, name: str) -> tuple[str, ...]:
        return ()

    def rows(self) -> Iterable[Row]:
        if row := self.read(self.prefix.encode()):
            yield row
        names = meta_names(self._node.store, self.prefix)
        yield from filter(None, (self.read(name.encode()) for name in names))

    def saved_rows(self, saved: SavedNode) -> Iterable[Row]:
        for name in (self.prefix, *meta_names(saved.store, self.prefix)):
            if value := saved.store.meta(name):
                yield Row(name.encode(), value)

    def read(self, key: bytes) -> Row | None:
        name = key.decode(errors="replace")
        value = self._node.store.meta(name) if name.startswith(self.prefix) else None
        with parsing(self):
            return Row(key, self._merged(value, value), self._namespaces(name)) if value else None

    async def merge(self, rows: Sequence[Row]) -> None:
        with parsing(self):
            writes = [self._write_for(row) for row in rows]
        store = self._node.store
        if changes := [write for write in writes if store.meta(write.name) != write.value]:
            await commit_in_order(store, changes)

    def _write_for(self, row: Row) -> PutMeta:
        name = row.key.decode()
        if not name.startswith(self.prefix):
            raise ValueError(f"the key does not start with {self.prefix}")
        return PutMeta(name, self._merged(self._node.store.meta(name) or row.value, row.value))
