"""The store's namespaces in the order of their newest delta."""

from __future__ import annotations

import threading

from hive.memory.deltas.audit import is_read_log
from hive.memory.queries.recency import Newest, Recency
from hive.protocol.ports import StoreReader


class LogRecency:
    """Catches up with the store when it is asked. Any thread may use it."""

    def __init__(self, reader: StoreReader) -> None:
        self._reader = reader
        self._lock = threading.Lock()
        self._order = Recency()
        self._row = 0

    def newest(self, count: int) -> list[Newest]:
        """A truncated log can leave its namespace too early in the order, but never too late."""
        with self._lock:
            last_row = self._reader.last_row()
            for name in self._changed_up_to(last_row):
                heads = (head for head in self._reader.heads(name) if not is_read_log(head))
                self._order.set(name, max((head.hlc for head in heads), default=None))
            self._row = last_row
            return self._order.newest(count)

    def _changed_up_to(self, last_row: int) -> list[str]:
        if last_row - self._row > len(self._order):  # the names are fewer than the new rows
            return list(self._reader.namespaces())
        spans = self._reader.row_spans(self._row, last_row)
        return list(dict.fromkeys(span.namespace for span in spans))
