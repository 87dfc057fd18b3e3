"""Finds the imported files that stay private when their project is shared.

An import without a namespace writes to the project's private namespace, and the person has not
chosen who reads that file. So its source stays private until an import names the shared namespace.
A source that has a memory in a namespace where the project is or was shared is no longer private.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import trio

from hive.memory.reissue import first_signed_ms
from hive.node.projects.copies import Copies, CopyFinder, Finding
from hive.node.projects.layouts import Layout
from hive.store.default_imports import DefaultImport, default_imports
from hive.store.errors import fault_of
from hive.store.import_history import hash_name
from hive.store.import_log import ImportLog

BATCH_MS_MAX: Final = 600_000
"""Far longer than an import retries a batch, or than the history's clock can be ahead."""


class ImportedMemories:
    """The memories of some sources."""

    def __init__(self, node: Finding, sources: Iterable[DefaultImport]) -> None:
        self._ids: set[bytes] = set()
        self._names: set[str] = set()
        self._interrupted: list[DefaultImport] = []
        for source in sources:
            self._ids.update(source.ids, *map(node.store.reissues_of, source.ids))
            self._names |= source.unfinished_names
            if source.unfinished_ms:
                self._interrupted.append(source)

    def includes(self, copies: Copies, file_name: str) -> bool:
        return not self._ids.isdisjoint(copies.names) or hash_name(file_name) in self._names

    def may_include(self, copies: Copies, file_name: str) -> bool:
        """A row can have a source of its own. Then only its time shows an interrupted batch."""
        if self.includes(copies, file_name):
            return True
        signed_ms = first_signed_ms(copies.first_header)
        return bool(file_name) and any(
            abs(signed_ms - began_ms) <= BATCH_MS_MAX
            for source in self._interrupted
            if not any(id.hex() in source.listed_ids for id in copies.names)
            for began_ms in source.unfinished_ms
        )


async def imported_by_default(node: Finding, layout: Layout) -> dict[str, DefaultImport]:
    """A project's sources, by their ids. Raises `StoreError` if the history cannot be read."""
    try:
        log = ImportLog(node.home.path)
        return await trio.to_thread.run_sync(default_imports, log, layout.roots)
    except OSError as error:
        raise fault_of(error) from None


async def is_private(finder: CopyFinder, layout: Layout, source: DefaultImport) -> bool:
    """For a layout whose home is shared."""
    shared = layout.home, *layout.closed
    for id in source.own_ids:
        await trio.lowlevel.checkpoint()
        if held := finder.get(id) or finder.copy_of_absent(id):
            namespaces = (await finder.of(held)).memory.lives
            if any(layout.root_of(name) in shared for name in namespaces):
                return False
    return True


async def private_memories(node: Finding, finder: CopyFinder, layout: Layout) -> ImportedMemories:
    """Those that a relocation into the layout's home leaves where they are."""
    sources = {} if layout.is_private else await imported_by_default(node, layout)
    private = [source for source in sources.values() if await is_private(finder, layout, source)]
    return ImportedMemories(node, private)
