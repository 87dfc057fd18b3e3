"""Sends the erasures of the import history to every node of the organisation.

The history's file is the only state. The rows in memory are derived from it, because standbys, a
restore and a move also append to it. Invariants:

- A block is on disk before it is offered to another node.
- Only erasures and their keys are accepted. Any other entry could make a sync end memories.
- A row names its namespace, so it goes only to the regions that may hold that namespace.
- The set only grows, except that a retired namespace's blocks are neither offered nor accepted.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

import trio

from hive.errors import MalformedFrame, StoreError
from hive.memory.erasure.passages import KEY_BYTES, Passages
from hive.memory.namespaces import is_namespace
from hive.node import clocks
from hive.node.standbys.kind import Kind, Row
from hive.node.standbys.kinds.base import SharingNode, parsing
from hive.store.erased_passages import (
    ERASURE_KEY,
    Erasure,
    erasure_entries,
    is_erasure_block,
    key_entry,
    key_name,
    parse_entry,
)
from hive.store.errors import fault_of
from hive.store.import_log import CONTENT_BYTES_MAX, Block, ImportLog, entries_in

FREE_BYTES: Final = 64 * 2**20
BYTES_PER_DELTA_MAX: Final = 4_096
"""Beyond `FREE_BYTES`, other nodes can grow the erasures only with the store, which has quotas."""
ARRIVAL_COUNT_MAX: Final = 256


class ErasedPassages(Kind):
    """A set of blocks that only grows."""

    name = "erased-passages"

    def __init__(self, node: SharingNode) -> None:
        self._node = node
        self._log = ImportLog(node.home.path)
        self._rows: dict[bytes, Row] = {}
        self._size_bytes = 0
        self._keys: dict[str, bytes] = {}
        """The one in use, by namespace."""
        self._keys_by_name: dict[str, bytes] = {}
        self._arrivals: deque[Block] = deque(maxlen=ARRIVAL_COUNT_MAX)
        self._has_arrivals = trio.Event()
        self._own: set[Block] = set()
        self._end = 0
        self._lock = trio.Lock()

    async def key_for(self, namespace: str) -> bytes:
        """The key for a new erasure. Nodes that were apart may have drawn one each."""
        await self._follow_file()
        if namespace not in self._keys:
            self._keys[namespace] = clocks.entropy(KEY_BYTES)
        return self._keys[namespace]

    def key_named(self, name: str) -> bytes | None:
        return self._keys_by_name.get(name)

    async def take_arrivals(self) -> list[Erasure]:
        """Waits for erasures of other nodes. After a start, the latest stored ones count too."""
        await self._has_arrivals.wait()
        self._has_arrivals = trio.Event()
        erasures: list[Erasure] = []
        while self._arrivals:
            with suppress(ValueError):
                if isinstance(found := _parse_block(self._arrivals.popleft()), list):
                    erasures += found
        return erasures

    async def record(self, namespace: str, key: bytes, erased: Mapping[str, Passages]) -> None:
        """Stores the passages of some versions durably, and sends them."""
        entries = (key_entry(key), *erasure_entries(key, erased))
        blocks = [Block(namespace, text) for entry in entries for text in entry.contents()]
        self._own.update(blocks)
        try:
            await self._store(blocks)
        finally:
            self._own.difference_update(blocks)

    async def _store(self, blocks: Iterable[Block]) -> None:
        await self._follow_file()
        if new := [block for block in blocks if block.digest.encode() not in self._rows]:
            await trio.to_thread.run_sync(self._log.append, new)
            await self._follow_file()

    async def _follow_file(self) -> None:
        """The file also gets these blocks from standbys, a restore or a move."""
        async with self._lock:
            try:
                if self._end == self._log.size_bytes():
                    return
                blocks, self._end = await trio.to_thread.run_sync(self._read_new_blocks)
            except OSError as error:
                raise fault_of(error) from None
            new = {key: x for x in blocks if (key := x.digest.encode()) not in self._rows}
            for key, block in new.items():
                self._rows[key] = Row(key, " ".join(block).encode(), (block.namespace,))
                self._size_bytes += len(block.content)
                self._note_key(block)
                if block not in self._own:
                    self._arrivals.append(block)
                    self._has_arrivals.set()
        if new:
            self._node.standbys.digests.changed(self.name, list(new))

    def _read_new_blocks(self) -> tuple[list[Block], int]:
        size = self._log.size_bytes()
        end = self._end if self._end <= size else 0
        blocks = []
        for block, offset in self._log.read(end):
            end = offset
            if is_erasure_block(block.content):
                blocks.append(block)
        return blocks, end

    def _note_key(self, block: Block) -> None:
        if ERASURE_KEY in block.content[:64]:
            with suppress(ValueError):  # the operator can add any content
                if isinstance(key := _parse_block(block), bytes):
                    self._keys_by_name[key_name(key)] = key
                    self._keys[block.namespace] = min(key, self._keys.get(block.namespace, key))

    def rows(self) -> Iterable[Row]:
        return filter(None, map(self.read, list(self._rows)))

    def read(self, key: bytes) -> Row | None:
        row = self._rows.get(key)
        return None if row is None or self._is_retired(row.namespaces[0]) else row

    def _is_retired(self, namespace: str) -> bool:
        return self._node.access.policies.is_retired(namespace)

    async def merge(self, rows: Sequence[Row]) -> None:
        with parsing(self):
            blocks = [_block_in(row) for row in rows]
        size_max = FREE_BYTES + BYTES_PER_DELTA_MAX * self._node.store.last_row()
        if self._size_bytes > size_max:
            raise StoreError("the erased passages have reached their size limit", hint="report it")
        await self._store([block for block in blocks if not self._is_retired(block.namespace)])

    async def revision(self) -> None:
        await self._follow_file()


def _parse_block(block: Block) -> bytes | list[Erasure]:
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
