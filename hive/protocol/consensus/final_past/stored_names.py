"""Finds a stored namespace by the blinded path that an anchor has in place of its name."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from hive.protocol.certified_log.anchors.index import path_of, tag_of
from hive.protocol.core import Core
from hive.protocol.ports import Row

NAMES_PER_ROW: Final = 16
"""About how many names can be listed for the cost of reading one delta."""
PAGE_COUNT: Final = 256


class StoredNames:
    """The stored namespaces by blinded path. The cost of a miss follows the writes since the last
    miss, not the number of namespaces."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._by_tag: dict[bytes, str] = {}
        self._row = Row(0)

    def find(self, path: tuple[bytes, ...]) -> str | None:
        """The namespace with this path, if this node stores it or has stored it."""
        if not path:
            return None
        federation = self._core.federation
        if path[-1] not in self._by_tag:
            self._by_tag.update((tag_of(federation, name), name) for name in self._changed())
        name = self._by_tag.get(path[-1])
        return name if name is not None and path_of(federation, name) == path else None

    def _changed(self) -> Iterator[str]:
        """The namespaces of the new rows, or all namespaces if listing them is cheaper."""
        reader = self._core.reader
        row, self._row = self._row, reader.last_row()
        if not 0 <= (self._row - row) * NAMES_PER_ROW <= len(self._by_tag):
            yield from reader.namespaces()
            return
        while row < self._row and (page := reader.rows_after(row, PAGE_COUNT)):
            yield from (held.delta.header.namespace for held in page)
            row = Row(page[-1].row)
