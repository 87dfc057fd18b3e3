"""Finds the imported files that stay private when their project is shared.

An import without a namespace writes to the project's private namespace, and the person has not
chosen who reads that file. So its source stays private until an import names the shared namespace.
A source that has a memory in a namespace where the project is or was shared is no longer private.
"""

from __future__ import annotations

from collections.abc import Container, Iterable

import trio

from hive.memory.deltas.bodies import EntityBody, LinkBody, LinkBodyV2
from hive.memory.deltas.delta import Delta
from hive.node.presentation import views
from hive.node.projects.copies import Copies, CopyFinder, Finding
from hive.node.projects.layouts import Layout
from hive.store.default_imports import DefaultImport, default_imports
from hive.store.errors import fault_of
from hive.store.import_digests import entity_mark, text_mark
from hive.store.import_history import hash_name
from hive.store.import_log import ImportLog, tagged_salt


class ImportedMemories:
    """The memories and links of some sources.

    An interrupted batch has no ids in the history. But the history got the file's name and a digest
    of each text or entity before the first write, and a link's salt names its source.
    """

    def __init__(self, node: Finding, sources: Iterable[DefaultImport]) -> None:
        self._ids: set[bytes] = set()
        self._names: set[str] = set()
        self._marks: set[str] = set()
        self._interrupted: set[str] = set()
        self._listed_ids: Container[str] = ()
        for source in sources:
            self._ids.update(source.ids, *map(node.store.reissues_of, source.ids))
            self._listed_ids = source.listed_ids
            for batch in source.unfinished:
                self._names.add(batch.name)
                self._marks.update(batch.marks.values())
                self._interrupted.add(batch.source)

    def includes(self, copies: Copies, file_name: str) -> bool:
        is_named = bool(file_name) and hash_name(file_name) in self._names
        if is_named or not self._ids.isdisjoint(copies.names):
            return True
        if not self._interrupted or any(id.hex() in self._listed_ids for id in copies.names):
            return False
        return any(self._is_of_unfinished_batch(held.delta) for held in copies.deltas.values())

    def _is_of_unfinished_batch(self, delta: Delta) -> bool:
        if content := views.content_in(delta):
            return bool(content.source) and text_mark(content.text) in self._marks
        body = views.body_of(delta)
        if isinstance(body, EntityBody):
            return entity_mark("", body.name) in self._marks
        return isinstance(body, LinkBody | LinkBodyV2) and any(
            body.salt == tagged_salt(body.salt, source) for source in self._interrupted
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
