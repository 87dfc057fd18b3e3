"""Lets the writes of several events share one commit and one wake-up of the event loop.

The writer thread alone groups batches only while the disk is slower than Python. So the driver has
the store hold its batches while more are likely to follow, as with PostgreSQL's `commit_delay`.
Each batch keeps its own outcome, and nothing is acknowledged before it is synced.

A commit waits only while the peer has events to process, and never if a lone client waits for it.
Concurrent small writes are one batch already (see `write_group`). If the commit fails, each batch
is retried alone.

A commit rewrites about 20 tree pages whatever its size, so bulk batches form larger groups.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import Final, Protocol

from hive.errors import HiveError
from hive.protocol.ports import StoreReader, Write, delta_count
from hive.store.memory_store import Done
from hive.wire.clock import MILLISECOND_US

HOLD_US_MAX: Final = 40 * MILLISECOND_US
"""The longest wait of a group, unless frames have a backlog."""
GROUP_SIZE_MAX: Final = 64
"""A group is committed once it has this many deltas or batches, apart from bulk batches."""
BULK_BATCH_SIZE: Final = 48
"""A batch of this many deltas is part of a bulk write or a catch-up. Gossip forms smaller ones."""
BULK_GROUP_SIZE_MAX: Final = 1_024
BULK_HOLD_US_MAX: Final = 250 * MILLISECOND_US
"""The longest wait of a group that has only bulk batches."""


class WritableStore(StoreReader, Protocol):
    """A store that takes writes from any thread."""

    def submit(self, writes: Sequence[Write], done: Done) -> None:
        """Queues one atomic batch. Calls `done` with None once it is durable, or with the error."""

    def hold(self) -> None:
        """Allows the store to delay the following batches until `release`."""

    def release(self) -> None:
        """Starts the commit of the delayed batches."""


class _Group:
    def __init__(self, now_us: int) -> None:
        self.opened_at_us = now_us
        self.batch_count = 0
        self.size = 0
        """The deltas of all but the bulk batches."""
        self.bulk_size = 0
        self.outcomes: list[HiveError | None] = []


class GroupCommit:
    """`wake` is called from any thread when a group is finished. The owner then calls `deliver`."""

    def __init__(self, store: WritableStore, wake: Callable[[], None]) -> None:
        self._store, self._wake = store, wake
        self._open: _Group | None = None
        self._finished: deque[tuple[Done, HiveError | None]] = deque()
        self.pending_count = 0
        """Batches that were submitted and not yet delivered."""

    def submit(self, writes: Sequence[Write], done: Done, now_us: int) -> None:
        """Adds a batch to the open group."""
        if self._open is None:
            self._open = _Group(now_us)
            self._store.hold()
        group = self._open
        self.pending_count += 1
        group.batch_count += 1
        if (count := delta_count(writes)) >= BULK_BATCH_SIZE:
            group.bulk_size += count
        else:
            group.size += count or 1

        def finished(error: HiveError | None) -> None:
            self._finished.append((done, error))
            group.outcomes.append(error)
            if error or len(group.outcomes) == group.batch_count:
                self._wake()

        self._store.submit(writes, finished)
        if group.size >= GROUP_SIZE_MAX or group.bulk_size >= BULK_GROUP_SIZE_MAX:
            self.release()

    def release_if_due(self, now_us: int, *, has_backlog: bool, hold_us: int) -> int | None:
        """Commits the open group, or returns the time at which to ask again.

        It waits only during a backlog of events, and no longer than `hold_us` in all, unless it has
        only bulk batches.
        """
        if (group := self._open) is None:
            return None
        due_us = group.opened_at_us + (hold_us if group.size else max(hold_us, BULK_HOLD_US_MAX))
        if has_backlog and due_us > now_us:
            return due_us
        self.release()
        return None

    def release(self) -> None:
        """Commits the open group, if there is one."""
        if self._open is not None:
            self._open = None
            self._store.release()

    @property
    def is_open(self) -> bool:
        """Whether batches wait for `release`."""
        return self._open is not None

    @property
    def held_bulk_count(self) -> int:
        """The deltas in the open group if it has only bulk batches, else 0."""
        return self._open.bulk_size if self._open and not self._open.size else 0

    @property
    def finished_count(self) -> int:
        return len(self._finished)

    def deliver(self) -> None:
        """Calls `done` for each finished batch, in the order in which they finished."""
        for _ in range(len(self._finished)):
            done, error = self._finished.popleft()
            self.pending_count -= 1
            done(error)
