"""Shares the import history, whose blocks merge by union."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager

import trio

from hive.errors import MalformedFrame
from hive.node.standbys.kind import Kind, Row, SavedNode
from hive.node.standbys.kinds.base import SharingNode
from hive.store.errors import fault_of
from hive.store.import_index import ImportIndex, NamespaceIndex
from hive.store.import_log import Block, ImportLog


class ImportHistory(Kind):
    name = "imports"

    def __init__(self, node: SharingNode) -> None:
        self._node = node
        self._log = ImportLog(node.home.path)
        self._offsets: dict[bytes, int] = {}
        """Where each block starts in the file, by its digest."""
        self._end = 0
        self._lock = trio.Lock()
        self._index = ImportIndex(self._log)
        self._index_lock = trio.Lock()

    @asynccontextmanager
    async def indexed(
        self, namespace: str, gaps: Mapping[int, int]
    ) -> AsyncIterator[tuple[NamespaceIndex, int]]:
        """The namespace's index, and the offset up to which that is complete."""
        async with self._index_lock:
            try:
                index = await trio.to_thread.run_sync(self._index.of, namespace, gaps)
            except OSError as error:
                raise fault_of(error) from None
            yield index, self._index.end if index.agents_from is None else index.agents_from

    async def publish(self) -> None:
        """Sends the new blocks to the standbys."""
        if self._node.standbys.members():
            await self._follow_file()

    async def _follow_file(self) -> None:
        async with self._lock:
            try:
                offsets, self._end = await trio.to_thread.run_sync(self._read_new_blocks)
            except OSError as error:
                raise fault_of(error) from None
            self._offsets |= offsets
        if offsets:
            self._node.standbys.changed(self.name, list(offsets))

    def _read_new_blocks(self) -> tuple[dict[bytes, int], int]:
        start = self._end if self._end <= self._log.size_bytes() else 0
        offsets = {}
        for block, end in self._log.read(start):
            offsets[block.digest.encode()] = start
            start = end
        return offsets, start

    def rows(self) -> Iterable[Row]:
        return filter(None, map(self.read, list(self._offsets)))

    def saved_rows(self, saved: SavedNode) -> Iterable[Row]:
        try:
            blocks = saved.read_imports()
        except OSError as error:
            raise fault_of(error) from None
        return [Row(block.digest.encode(), " ".join(block).encode()) for block in blocks]

    def read(self, key: bytes) -> Row | None:
        try:
            found = next(self._log.read(self._offsets[key]), None) if key in self._offsets else None
        except OSError as error:
            raise fault_of(error) from None
        if found is None or (block := found[0]).digest.encode() != key:
            return None
        return Row(key, " ".join(block).encode(), (block.namespace,))

    async def merge(self, rows: Sequence[Row]) -> None:
        await self._follow_file()
        is_retired = self._node.access.policies.is_retired
        new = (_block_in(row) for row in rows if self.read(row.key) is None)
        if blocks := [block for block in new if not is_retired(block.namespace)]:
            await trio.to_thread.run_sync(self._log.append, blocks)
            await self._follow_file()

    async def revision(self) -> None:
        await self._follow_file()


def _block_in(row: Row) -> Block:
    namespace, _, content = row.value.decode("ascii", "replace").partition(" ")
    block = Block(namespace, content)
    if block.digest.encode() != row.key or b"\n" in row.value:
        raise MalformedFrame("a block of the import history is invalid")
    return block
