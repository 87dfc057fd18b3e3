"""Lets puts of different keys share the node's edit lock, and so one round of staging.

A put holds that lock from the check of its key until it is stored. In a pool that includes a round
trip, so one put at a time would limit the whole pool to a few dozen a second.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Set
from contextlib import asynccontextmanager

import trio

from hive.node.concurrency import turns


class _Group:
    def __init__(self) -> None:
        self.keys: set[str] = set()
        """Those of the puts that have not ended."""
        self.has_lock = trio.Event()
        self.has_ended = trio.Event()


class KeyGroups:
    def __init__(self, editing: trio.Lock, nursery: trio.Nursery) -> None:
        self._editing = editing
        self._nursery = nursery
        self._waiting: list[_Group] = []
        """Only a group that waits for the lock takes more puts, so no other edit starves."""

    @asynccontextmanager
    async def editing(self, keys: Set[str]) -> AsyncIterator[None]:
        """Excludes all other edits, except for puts of other keys. `keys` must not be empty."""
        group = next((group for group in self._waiting if group.keys.isdisjoint(keys)), None)
        if group is None:
            group = _Group()
            self._waiting.append(group)
            self._nursery.start_soon(self._hold_lock, group)
        group.keys |= keys
        try:
            with turns.waiting():
                await group.has_lock.wait()
            yield
        finally:
            group.keys -= keys
            if group.has_lock.is_set() and not group.keys:
                group.has_ended.set()

    async def _hold_lock(self, group: _Group) -> None:
        async with self._editing:
            self._waiting.remove(group)
            group.has_lock.set()
            if group.keys:
                await group.has_ended.wait()
