"""Decides how long concurrent small writes wait for each other.

Calls start one at a time, so the peer would finish each write before it saw the next. Instead, the
writes of a *group* are signed and then wait in the peer's `LocalQueue`. When the group is due, they
pass ingress as one batch, and so share an admission receipt, a commit and a frame.

A group opens only while there are other writes, so a lone write never waits. It is due when it is
full, when it has stopped growing, or when it has reached an age that follows the load.
"""

from __future__ import annotations

from typing import Final

from hive.memory.deltas.delta import BATCH_COUNT_MAX
from hive.node.concurrency.turns import CallQueue
from hive.wire.clock import MILLISECOND_US

BESIDE_READS_COUNT_MAX: Final = 16
"""The size of a full group while agents read. All of a group's calls are answered in one pass of
the event loop, and their clients' next requests arrive together. A read would wait for both."""
NEXT_CALL_US: Final = 20 * MILLISECOND_US
"""How long a group waits for a write call that is about to start. That call may write nothing."""
QUIET_US_PER_WRITE: Final = 2 * MILLISECOND_US
QUIET_US_MAX: Final = 40 * MILLISECOND_US
"""Otherwise a group waits for the clients that are about to get their storage receipts."""
AGE_US_PER_WRITE: Final = 10 * MILLISECOND_US
AGE_US_MIN: Final = 40 * MILLISECOND_US
AGE_US_MAX: Final = 250 * MILLISECOND_US
"""The age limit follows the number of writes in progress, as does the time that each of them spends
queueing anyway."""


def quiet_us_for(replicating_count: int) -> int:
    """How long a group waits for its next write, while so many wait for storage receipts."""
    return min(max(1, replicating_count) * QUIET_US_PER_WRITE, QUIET_US_MAX)


class WriteGroup:
    """The open group, if there is one. Times are on the monotonic clock."""

    def __init__(self, calls: CallQueue) -> None:
        self.count = 0
        """The writes in the open group; 0 without one."""
        self.due_us = 0
        """When the latest group is or was due, unless `postpone` finds further writes."""
        self._calls = calls
        self._opened_at_us = 0
        self._ends_at_us = 0

    @property
    def expects_writes(self) -> bool:
        """Whether a group is open, or a write call is about to start."""
        return self.count > 0 or self._calls.starting_write_count > 0

    def add(self, now_us: int, *, quiet_us: int, in_progress_count: int) -> bool:
        """Adds a write, after which the group waits at least `quiet_us` for the next.

        Returns true if the driver must wake, because the group is new or is due sooner than before.
        """
        is_new = not self.count
        if is_new:
            self._opened_at_us = now_us
        else:  # calls that never write, such as invalid ones, must not hold up a single write
            in_progress_count += self._calls.starting_write_count
        self.count += 1
        age_us = min(max(AGE_US_MIN, in_progress_count * AGE_US_PER_WRITE), AGE_US_MAX)
        count_max = BESIDE_READS_COUNT_MAX if self._calls.expects_reads else BATCH_COUNT_MAX
        self._ends_at_us = now_us if self.count >= count_max else self._opened_at_us + age_us
        wait_us = max(quiet_us, NEXT_CALL_US if self._calls.starting_write_count else 0)
        was_due_us = self.due_us
        self.due_us = min(now_us + wait_us, self._ends_at_us)
        return is_new or self.due_us < was_due_us

    def postpone(self, now_us: int) -> None:
        """Keeps a due group open for the write calls that a busy node has yet to start."""
        if self.count and self.due_us <= now_us and self._calls.starting_write_count:
            self.due_us = min(now_us + NEXT_CALL_US, self._ends_at_us)

    def close(self, now_us: int) -> None:
        """Ends the wait. The next write opens a new group."""
        self.count = 0
        self.due_us = min(self.due_us, now_us)
