"""Paces a background task that has work only after a change, or at a deadline."""

from __future__ import annotations

import math
from typing import Final

import trio

from hive.node.concurrency.signal import Signal

INTERVAL_S: Final = 2
"""The least time between two passes of a task. A change waits at most this long for its pass."""
SOON: Final = -math.inf
"""The deadline of a task that has left work undone, and tries again after `INTERVAL_S`."""


class Passes:
    """Call `next` between the passes. A change that comes during a pass causes another."""

    def __init__(self, changed: Signal) -> None:
        self._changed = changed
        self._seen_count = changed.count

    async def next(self, deadline: float = math.inf) -> None:
        """Returns when a pass is due. It does not run at all until a change or the deadline.

        A pass starts a whole number of intervals after the last one ended. So a burst of changes
        shares a pass, and the pass does not compete with the call that made the change.
        """
        ended_s = trio.current_time()
        if deadline > ended_s:
            await self._changed.wait_after(self._seen_count, deadline)
        await trio.sleep(INTERVAL_S - (trio.current_time() - ended_s) % INTERVAL_S)
        self._seen_count = self._changed.count
