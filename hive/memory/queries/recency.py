"""Orders namespaces by their newest entry, so that a first page need not visit them all."""

from __future__ import annotations

from bisect import bisect_left, insort
from typing import NamedTuple


class Newest(NamedTuple):
    """No wanted entry of the namespace has a later timestamp."""

    hlc: int
    namespace: str


class Recency:
    """Its owner says which timestamp each namespace has."""

    def __init__(self) -> None:
        self._by_name: dict[str, Newest] = {}
        self._oldest_first: list[Newest] = []

    def __len__(self) -> int:
        return len(self._by_name)

    def set(self, namespace: str, hlc: int | None) -> None:
        """None removes a namespace that has no wanted entry."""
        if previous := self._by_name.pop(namespace, None):
            del self._oldest_first[bisect_left(self._oldest_first, previous)]
        if hlc is not None:
            self._by_name[namespace] = Newest(hlc, namespace)
            insort(self._oldest_first, self._by_name[namespace])

    def newest(self, count: int) -> list[Newest]:
        """The newest first."""
        return self._oldest_first[: -count - 1 : -1]
