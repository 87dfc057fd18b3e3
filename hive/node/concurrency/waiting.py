"""How the node's tasks wait: with backoff after a failure, and by polling for the peer's state."""

from __future__ import annotations

import math
from collections.abc import Callable

import trio

from hive.node.concurrency import turns
from hive.protocol.limits.backoff import Delays
from hive.wire.clock import SECOND_US


def delays_s(first_s: float, longest_s: float) -> Delays:
    """`Delays` from seconds."""
    return Delays(int(first_s * SECOND_US), int(longest_s * SECOND_US))


class Failures:
    """Counts a task's failures in a row, and gives the pause before its next attempt."""

    def __init__(self) -> None:
        self._count = 0

    def next_pause_s(self, delays: Delays) -> float:
        """Counts a failure. The pause doubles with each one."""
        self._count += 1
        return delays.after(self._count - 1) / SECOND_US

    async def pause(self, delays: Delays) -> None:
        """Counts a failure, and sleeps until the next attempt is due."""
        await trio.sleep(self.next_pause_s(delays))

    def reset(self) -> None:
        """Records a success."""
        self._count = 0


async def until(
    condition: Callable[[], object], poll_s: float, timeout_s: float = math.inf
) -> bool:
    """Polls until the condition holds. Returns False if the time ran out first."""
    with trio.move_on_after(timeout_s):
        while not condition():  # the sans-I/O peer has no events to wait on
            await turns.sleep(poll_s)
        return True
    return False
