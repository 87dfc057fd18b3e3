"""Keeps the erasures of the import history, and sends them to every node of the organisation.

The history's file is the only state. The rows in memory are derived from it, because standbys, a
restore and a move also append to it. Invariants:

- A block is on disk before it is offered to another node.
- Only erasures are accepted. Any other entry could make a sync end memories.
- A row names its namespace, so it goes only to the regions that may hold that namespace.
- The set only grows, except that a retired namespace's blocks are neither offered nor accepted,
  and that a standby deletes those that it has handed over.
- A forget only appends. The file is read once, when another node or an import first needs it.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

import trio

from hive.errors import MalformedFrame, StoreError
from hive.memory.deltas.log import Held
from hive.memory.namespaces import is_namespace
from hive.node import clocks
from hive.node.standbys.kind import Kind, Row
from hive.node.standbys.kinds.base import SharingNode, parsing
from hive.store.erased_passages import (
    KEY_BYTES,
    KEY_IN_FILE,
    ErasedIndex,
    ErasureBlock,
    erasure_entries,
    is_erasure_block,
    parse_entry,
)
from hive.store.errors import fault_of
from hive.store.import_log import CONTENT_BYTES_MAX, EARLIER, Block, ImportLog, entries_in, is_id
from hive.wire.ids import DeltaId

FREE_BYTES: Final = 64 * 2**20
BYTES_PER_DELTA_MAX: Final = 4_096
"""Beyond `FREE_BYTES`, other nodes can grow the erasures only with the store, which has quotas."""


class ErasedPassages(Kind):
    """A set of blocks that only grows."""

    name = "erased-passages"

    def __init__(self, node: SharingNode) -> None:
        self._node = node
        self._log = ImportLog(node.home.path)
        self._rows: dict[bytes, Row] = {}
        self._size_bytes = 0
        self._key = b""
        self._indexes: dict[str, dict[bytes, ErasedIndex]] = defaultdict(dict)
        """By namespace and key."""
        self._unindexed: dict[str, list[bytes]] = defaultdict(list)
        """The keys of rows, by namespace."""
        self._earlier: dict[tuple[str, str], list[str]] = defaultdict(list)
        """By namespace and id, the ids of a record's earlier rows."""
        self._gaps: dict[int, int] = {}
        self._gap_start = 0
        self._end = 0
        self._lock = trio.Lock()

    async def key(self) -> bytes:
        """The key for a new erasure. Nodes that were apart may have drawn one each."""
        if not self._key:
            try:
                stored = await trio.to_thread.run_sync(self._log.first_match, KEY_IN_FILE)
            except OSError as error:
                raise fault_of(error) from None
            self._key = self._key or bytes.fromhex(stored) or clocks.entropy(KEY_BYTES)
        return self._key

    async def record(self, key: bytes, items: Mapping[str, Sequence[str]]) -> None:
        """Stores the items of each namespace durably, and sends them."""
        blocks = [
            Block(namespace, content)
            for namespace, some in items.items()
            for entry in erasure_entries(key, some)
            for content in entry.contents()
        ]
        if not blocks:
            return
        await trio.to_thread.run_sync(self._log.append, blocks)
        if self._node.standbys.digests.members():
            await self._follow_file()

    async def namespaces(self) -> set[str]:
        """Those in which something may have been erased."""
        await self._follow_file()
        return {*self._indexes, *self._unindexed}

    async def indexes(self, namespaces: Sequence[str]) -> list[ErasedIndex]:
        """What was erased in these namespaces."""
        await self._follow_file()
        async with self._lock:
            for namespace in namespaces:
                while self._unindexed.get(namespace):
                    self._index(self._rows[self._unindexed[namespace].pop()])
                    await trio.lowlevel.checkpoint()
        return [index for name in namespaces for index in self._indexes.get(name, {}).values()]

    def _index(self, row: Row) -> None:
        namespace, _, content = row.value.decode().partition(" ")
        with suppress(ValueError):  # the operator can add any content
            key, items = _parse_block(Block(namespace, content))
            if key:
                if key not in self._indexes[namespace]:
                    self._indexes[namespace][key] = ErasedIndex(key)
                self._indexes[namespace][key].add(items)

    async def gaps(self) -> Mapping[int, int]:
        """Where each run of erasures starts and ends in the file, so that a reader can skip it."""
        await self._follow_file()
        return self._gaps

    async def earlier_rows(self, versions: Sequence[Held]) -> list[DeltaId]:
        """The rows that imports have noted as earlier ones of these, and of those in turn."""
        await self._follow_file()
        pending = [(held.delta.header.namespace, held.delta.id.hex()) for held in versions]
        found: dict[str, None] = {}
        for namespace, later in pending:
            new = [id for id in self._earlier.get((namespace, later), ()) if id not in found]
            found.update(dict.fromkeys(new))
            pending += ((namespace, id) for id in new)
        return [DeltaId(bytes.fromhex(id)) for id in found]

    async def _follow_file(self) -> None:
        """The file also gets these blocks from standbys, a restore or a move."""
        self._node.store.require_in_place()  # or the file is another home's
        async with self._lock:
            try:
                size = self._log.size_bytes()
                if self._end == size:
                    return
                if self._end > size:
                    self._end = self._gap_start = 0
                    self._gaps = {}
                blocks = await trio.to_thread.run_sync(self._read_new_blocks)
            except OSError as error:
                raise fault_of(error) from None
            new = {key: x for x in blocks if (key := x.digest.encode()) not in self._rows}
            for key, block in new.items():
                self._rows[key] = Row(key, " ".join(block).encode(), (block.namespace,))
                self._size_bytes += len(block.content)
                self._unindexed[block.namespace].append(key)
        if new:
            self._node.standbys.digests.changed(self.name, list(new))

    def _read_new_blocks(self) -> list[Block]:
        blocks = []
        end = self._end
        for block, end in self._log.read(self._end):
            if is_erasure_block(block.content):
                blocks.append(block)
                self._gaps[self._gap_start] = end
            else:
                self._gap_start = end
                if f' 0 1 ["{EARLIER}",' in block.content[:256]:
                    self._note_earlier_rows(block)
        self._end = end
        return blocks

    def _note_earlier_rows(self, block: Block) -> None:
        with suppress(ValueError, TypeError, RecursionError):  # an agent can add any content
            (entry,) = entries_in([block.content])
            for later, earlier in json.loads(entry.json_text)[1:]:
                if is_id(later) and is_id(earlier):
                    self._earlier[block.namespace, later].append(earlier)

    def rows(self) -> Iterable[Row]:
        return filter(None, map(self.read, list(self._rows)))

    def read(self, key: bytes) -> Row | None:
        row = self._rows.get(key)
        return None if row is None or self._is_retired(row.namespaces[0]) else row

    async def drop(self, keys: Iterable[bytes]) -> None:
        """Removes from memory the blocks that were erased from the file."""
        async with self._lock:
            rows = [self._rows.pop(key) for key in keys if key in self._rows]
            for row in rows:
                self._size_bytes -= len(row.value.partition(b" ")[2])
            for name in dict.fromkeys(row.namespaces[0] for row in rows):
                self._indexes.pop(name, None)
                left = (row for row in self._rows.values() if row.namespaces == (name,))
                self._unindexed[name] = [row.key for row in left]
        self._node.standbys.digests.changed(self.name, [row.key for row in rows])

    def _is_retired(self, namespace: str) -> bool:
        return self._node.access.policies.is_retired(namespace)

    async def merge(self, rows: Sequence[Row]) -> None:
        with parsing(self):
            blocks = [_block_in(row) for row in rows]
        size_max = FREE_BYTES + BYTES_PER_DELTA_MAX * self._node.store.last_row()
        if self._size_bytes > size_max:
            raise StoreError("the erased passages have reached their size limit", hint="report it")
        await self._follow_file()
        unknown = (block for block in blocks if block.digest.encode() not in self._rows)
        if new := [block for block in unknown if not self._is_retired(block.namespace)]:
            await trio.to_thread.run_sync(self._log.append, new)
            await self._follow_file()

    async def revision(self) -> None:
        await self._follow_file()


def _parse_block(block: Block) -> ErasureBlock:
    (entry,) = entries_in([block.content])
    return parse_entry(entry)


def _block_in(row: Row) -> Block:
    """Only an erasure: any other entry of the history could make a sync end memories."""
    namespace, _, content = row.value.decode("ascii").partition(" ")
    block = Block(namespace, content)
    is_valid = is_namespace(namespace) and len(content) <= CONTENT_BYTES_MAX
    if not (is_valid and content.isprintable() and is_erasure_block(content)):
        raise MalformedFrame("a block of erased passages is invalid")
    if block.digest.encode() != row.key:
        raise MalformedFrame("a block of erased passages has another's digest")
    _parse_block(block)
    return block
