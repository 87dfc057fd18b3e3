"""Shares the import history, whose blocks merge by union.

A standby deletes a namespace's blocks once it has handed them over. It first notes their number and
the recipient. If it may hold the namespace again, imports there wait until the blocks are back,
because they keep erased entries out.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Final

import trio

from hive.errors import MalformedFrame, StateError
from hive.node.concurrency.committing import commit_in_order
from hive.node.projects.bindings import project_of
from hive.node.standbys.kind import Kind, Row, SavedNode
from hive.node.standbys.kinds.base import SharingNode
from hive.node.standbys.kinds.erasures import ErasedPassages
from hive.protocol.ports import DropMeta, PutMeta
from hive.store.errors import fault_of
from hive.store.import_index import ImportIndex, NamespaceIndex
from hive.store.import_log import Block, ImportLog
from hive.trust.capability import covers_namespace
from hive.trust.verification.chain import Chain
from hive.wire.ids import digest

_HANDED_OVER_PREFIX: Final = "handed-over-imports/"
_COUNT_BYTES: Final = 8


class ImportHistory(Kind):
    name = "imports"

    def __init__(self, node: SharingNode, erasures: ErasedPassages) -> None:
        self._node = node
        self._erasures = erasures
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
        self._node.store.require_in_place()  # or the file is another home's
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

    async def discard(self, keys: Sequence[bytes], recipient: Chain) -> None:
        """A project's blocks stay, because they also apply to its other namespaces."""
        projects = self._project_namespaces()
        names = {
            row.key: row.namespaces[0]
            for row in filter(None, map(self.read, keys))
            if not any(covers_namespace(root, row.namespaces[0]) for root in projects)
        }
        if not names:
            return
        notes = [
            PutMeta(
                _note_name(name),
                max(count, self._handed_over(name)[0]).to_bytes(_COUNT_BYTES) + recipient.identity,
            )
            for name, count in Counter(names.values()).items()
        ]
        await commit_in_order(self._node.store, notes)
        async with self._index_lock:
            self._index.discard()
            await trio.to_thread.run_sync(self._log.erase_blocks, names)
        for key in names:
            self._offsets.pop(key, None)
        self._node.standbys.changed(self.name, names)
        await self._erasures.drop(names)

    def _project_namespaces(self) -> list[str]:
        node = self._node
        projects = (project_of(node, x, node.settings.namespace) for x in node.projects.current)
        return [root for project in projects for root in (*project.namespaces, *project.left)]

    def _handed_over(self, namespace: str) -> tuple[int, bytes]:
        """How many blocks this node has deleted, and the standby that took them."""
        note = self._node.store.meta(_note_name(namespace)) or b""
        return int.from_bytes(note[:_COUNT_BYTES]), note[_COUNT_BYTES:]

    async def require_whole(self, namespace: str) -> None:
        """Fetches a history that was handed over. Raises `StateError` while it may still return."""
        count, recipient = self._handed_over(namespace)
        if not count:
            return
        standbys = self._node.standbys
        awaited = await standbys.catch_up()
        awaited += (member.name for member in standbys.members() if member.identity == recipient)
        digests = (block.digest for block, _ in self._log.read(0, namespace))
        try:
            stored_count = await trio.to_thread.run_sync(lambda: len(set(digests)))
        except OSError as error:
            raise fault_of(error) from None
        if awaited and stored_count < count:
            names = ", ".join(dict.fromkeys(awaited))
            raise StateError(
                f"the import history of {namespace} was handed over, and has not returned yet",
                hint=f"start or retire {names}, and repeat the import in a minute",
            )
        await commit_in_order(self._node.store, [DropMeta(_note_name(namespace))])


def _note_name(namespace: str) -> str:
    return _HANDED_OVER_PREFIX + digest("hive/handed-over", namespace.encode()).hex()


def _block_in(row: Row) -> Block:
    namespace, _, content = row.value.decode("ascii", "replace").partition(" ")
    block = Block(namespace, content)
    if block.digest.encode() != row.key or b"\n" in row.value:
        raise MalformedFrame("a block of the import history is invalid")
    return block
