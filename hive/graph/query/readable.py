"""Whether a query may see a namespace, and up to when its deltas have expired."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from hive.graph.model import Scope

_UNREADABLE_MS: Final = 2**63 - 1


class Readable:
    """A scope's namespaces. Going through them lists the unlisted ones, which a test does not."""

    def __init__(self, scope: Scope) -> None:
        self._listed = dict(scope.namespaces)
        self._unlisted = scope.unlisted

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and self.look_up(name) is not None

    def __iter__(self) -> Iterator[str]:
        return iter(dict(self._unlisted.list_all()) if self._unlisted else self._listed)

    def expired_up_to_ms(self, name: str) -> int:
        return self.look_up(name) or 0

    def look_up(self, name: str) -> int | None:
        """See `Unlisted.look_up`."""
        if name in self._listed or self._unlisted is None:
            return self._listed.get(name)
        return self._unlisted.look_up(name)


class SpaceCutoffs(dict[int, int]):
    """For SQL, by the number of a namespace: a row is in scope if it was written after this."""

    def __init__(self, readable: Readable, space_names: Sequence[str]) -> None:
        self._readable = readable
        self._space_names = space_names

    def __missing__(self, space: int) -> int:
        expired_ms = self._readable.look_up(self._space_names[space])
        self[space] = _UNREADABLE_MS if expired_ms is None else expired_ms or -1
        return self[space]
