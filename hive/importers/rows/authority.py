"""Decides whose history entries an import follows. Pure.

An entry can make a sync end or replace what it names. So another agent's entry counts only if that
agent could have made the edit itself, then or later: with `supersede` in a source of texts, and
with `invalidate` in a source of links.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from hive.store.import_log import Stamp


class Authority:
    """`agent` is the one that imports. `declare` all sources first."""

    def __init__(self, agent: str, stamps: Iterable[Stamp]) -> None:
        self._agent = agent
        self._last_held_ms = {
            (stamp.agent, right): stamp.added_ms
            for stamp in sorted(stamps)
            for right in stamp.rights
        }
        self._needed: dict[str, set[str]] = defaultdict(set)

    def declare(self, stamp: Stamp, source: str, *, has_links: bool) -> None:
        """A source that was declared with both kinds needs both rights."""
        right = "invalidate" if has_links else "supersede"
        if self._has(stamp, right):
            self._needed[source].add(right)

    def may_change(self, stamp: Stamp, source: str) -> bool:
        needed = self._needed.get(source, ("supersede", "invalidate"))
        return all(self._has(stamp, right) for right in needed)

    def _has(self, stamp: Stamp, right: str) -> bool:
        is_own = stamp.agent in ("", self._agent)
        return is_own or self._last_held_ms.get((stamp.agent, right), -1) >= stamp.added_ms
