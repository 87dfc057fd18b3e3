"""Finds a stored namespace by the blinded path that an anchor has in place of its name."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from hive.protocol.consensus.anchors import path_of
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
        self._by_path: dict[tuple[bytes, ...], str] = {}
        self._known: dict[str, None] = {}
        self._row = Row(0)

    def find(self, path: tuple[bytes, ...]) -> str | None:
        """The namespace with this path, if this node stores it or has stored it."""
        if path not in self._by_path:
            for name in self._changed():
                if name not in self._known:
                    self._known[name] = None
                    self._by_path[path_of(self._core.federation, name)] = name
        return self._by_path.get(path)

    def _changed(self) -> Iterator[str]:
        """The namespaces of the new rows, or all namespaces if listing them is cheaper."""
        reader = self._core.reader
        row, self._row = self._row, reader.last_row()
        if not 0 <= (self._row - row) * NAMES_PER_ROW <= len(self._known):
            yield from reader.namespaces()
            return
        while row < self._row and (page := reader.rows_after(row, PAGE_COUNT)):
            yield from (held.delta.header.namespace for held in page)
            row = Row(page[-1].row)
