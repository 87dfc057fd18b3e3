"""The embedded index's namespaces in the order of their newest match of a filter.

The first use of a filter reads every namespace. Later uses read only those that have changed.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from hive.memory.queries.filters import UNBOUNDED, RecallFilter
from hive.memory.queries.recency import Newest, Recency
from hive.search.storage.namespace import Namespace
from hive.search.storage.segments.columns import SegmentedColumns

FILTER_COUNT_MAX: Final = 32
"""Listings use one filter, and `context` up to two for each priority."""


class MatchRecency:
    """Part of a `VectorIndex`, and used under the same lock."""

    def __init__(self, namespaces: Callable[[], Mapping[str, Namespace]]) -> None:
        self._namespaces = namespaces
        self._orders: dict[RecallFilter, tuple[Recency, dict[str, None]]] = {}
        """By filter: the order, and the namespaces whose place in it is outdated."""

    def note_change(self, namespace: str) -> None:
        for _, changed in self._orders.values():
            changed[namespace] = None

    def clear(self) -> None:
        self._orders.clear()

    def newest(self, filter: RecallFilter, count: int) -> list[Newest]:
        """Whether a row matches `filter` may depend only on that row."""
        if filter not in self._orders:
            if len(self._orders) == FILTER_COUNT_MAX:
                self.clear()
            self._orders[filter] = Recency(), dict.fromkeys(self._namespaces())
        order, changed = self._orders[filter]
        for name in changed:
            order.set(name, _newest_hlc(self._namespaces().get(name), filter))
        changed.clear()
        return order.newest(count)


def _newest_hlc(held: Namespace | None, filter: RecallFilter) -> int | None:
    if held is None or not held.stored.live_count:
        return None
    if isinstance(held.stored, SegmentedColumns):
        return UNBOUNDED  # there are few, and a caller who may not read one must not load it
    columns = held.columns
    stamps = columns.catalogue.stamps[: columns.count][columns.matching(filter)]
    return int(stamps.max()) if len(stamps) else None
