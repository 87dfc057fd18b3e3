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
from hive.wire.clock import MILLISECOND_US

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


def quiet_us(replicating_count: int) -> int:
    """How long a group waits for its next write, while so many wait for storage receipts."""
    return min(max(1, replicating_count) * QUIET_US_PER_WRITE, QUIET_US_MAX)


class WriteGroup:
    """The open group, if there is one. Times are on the monotonic clock."""

    def __init__(self) -> None:
        self.count = 0
        """The writes in the open group; 0 without one."""
        self.due_us = 0
        """When the latest group is or was due."""
        self._opened_at_us = 0

    def add(self, now_us: int, *, wait_us: int, in_progress_count: int) -> bool:
        """Adds a write, after which the group waits `wait_us` for the next.

        Returns true if the driver must wake, because the group is new or is due sooner than before.
        """
        is_new = not self.count
        if is_new:
            self._opened_at_us = now_us
        self.count += 1
        age_us = min(max(AGE_US_MIN, in_progress_count * AGE_US_PER_WRITE), AGE_US_MAX)
        due_us = min(now_us + wait_us, self._opened_at_us + age_us)
        if self.count >= BATCH_COUNT_MAX:
            due_us = min(now_us, self.due_us)
        is_sooner = due_us < self.due_us
        self.due_us = due_us
        return is_new or is_sooner

    def close(self, now_us: int) -> None:
        """Ends the wait. The next write opens a new group."""
        self.count = 0
        self.due_us = min(self.due_us, now_us)
