"""Delays a local write while a peer may hold more of its log than this node does.

A node cannot tell a revert from a restart, and waiting for unreachable peers would block writes on
an offline laptop. So it waits only for peers that are connected: for the first comparison after its
start, and for a fetch that this comparison has shown to be necessary. Both waits are bounded, since
peers can lie.

The first wait takes up to 1 s. The second lasts while the fetch makes progress every 5 s.
"""

from __future__ import annotations

from typing import Final

from hive.protocol.core import Core
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.reconciliation.reconciler import Reconciler
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import Digest

COMPARISON_US_MAX: Final = SECOND_US
"""The longest wait for the first comparison, from the first connection after the start."""
STALL_US_MAX: Final = 5 * SECOND_US
"""How long writes wait for a fetch that makes no progress."""
LOG_COUNT_MAX: Final = 4_096


class CatchUp:
    """Decides from the reconciler's state whether a write should wait. It sends nothing."""

    def __init__(self, core: Core, reconciler: Reconciler) -> None:
        self._core, self._reconciler = core, reconciler
        self._progress: BoundedMap[Digest, tuple[int, int]] = BoundedMap(LOG_COUNT_MAX)
        """For each log that was behind: its length, and until when the next delta is awaited."""

    def is_comparing(self, now: Now) -> bool:
        """Whether the first comparisons after the start are still awaited."""
        met_at_us = self._reconciler.first_met_us
        is_early = met_at_us is not None and now.monotonic_us < met_at_us + COMPARISON_US_MAX
        return is_early and bool(self._reconciler.uncompared)

    def is_behind(self, chain: Digest, now: Now) -> bool:
        """Whether extending this log now would probably fork it."""
        if not self._reconciler.is_fetching(chain):
            return self.is_comparing(now)
        head = self._core.pending.head(chain)
        length, now_us = head.sequence if head else 0, now.monotonic_us
        seen, until_us = self._progress.get(chain) or (-1, now_us)
        if now_us <= until_us and length != seen:
            self._progress.put(chain, (length, until_us := now_us + STALL_US_MAX))
        return now_us < until_us

    def reset(self, chain: Digest) -> None:
        """Clears a log's stall timer after a repair, so that writes wait for a fetch again."""
        self._progress.pop(chain)
