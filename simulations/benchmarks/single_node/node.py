"""The resident memory and CPU use of an idle node with 10^4 memories.

The node is a separate process and gets no requests. The figures are read from /proc.
"""

from __future__ import annotations

import tempfile
import threading
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from hive.client.client import Client, connect
from hive.node import clocks
from hive.node.home import initialise

from ..fixtures.homes import running
from ..fixtures.program import cpu_s, resident_bytes

MEMORY_COUNT: Final = 10_000
BATCH_COUNT: Final = 1_000
SETTLE_S: Final = 6.0
"""The time after the start that is not counted, while indexes and caches load."""
REST_S: Final = 15.0
RESIDENT_GOAL_BYTES: Final = 150 << 20
IDLE_GOAL_SHARE: Final = 0.01


@dataclass(frozen=True, slots=True)
class NodeAtRest:
    """The cost of an idle node."""

    memory_count: int
    resident_bytes: int
    idle_share: float
    """The fraction of one core."""

    @property
    def goal_met(self) -> bool:
        """Whether memory and processor stay within the goals."""
        is_small = self.resident_bytes <= RESIDENT_GOAL_BYTES
        return is_small and self.idle_share <= IDLE_GOAL_SHARE

    def as_dict(self) -> dict[str, object]:
        """The figures and their goals, for `--json`."""
        return {
            **asdict(self),
            "resident_goal_bytes": RESIDENT_GOAL_BYTES,
            "idle_goal_share": IDLE_GOAL_SHARE,
            "goal_met": self.goal_met,
        }

    def text(self) -> str:
        """What was measured, beside the goals."""
        resident, goal = self.resident_bytes / (1 << 20), RESIDENT_GOAL_BYTES / (1 << 20)
        return (
            f"an idle node with {self.memory_count:,} memories\n"
            f"resident   {resident:6.1f} MiB   goal {goal:.0f}\n"
            f"CPU        {self.idle_share:6.2%} of a core   goal {IDLE_GOAL_SHARE:.0%}"
        )


def measure(memory_count: int = MEMORY_COUNT, rest_s: float = REST_S) -> NodeAtRest:
    """Fills a single node, restarts it, and measures it while it is idle."""
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        home = Path(folder) / "home"
        initialise(home, listen="127.0.0.1:0")
        with connect(home) as hive:
            _fill(hive, memory_count)
        with running(home) as pid:
            return _at_rest(pid, memory_count, rest_s)


def _fill(hive: Client, memory_count: int) -> None:
    for first in range(0, memory_count, BATCH_COUNT):
        many = range(first, min(first + BATCH_COUNT, memory_count))
        hive.remember_many([{"text": f"memory {n}: otter {n * 7919 % 9973}"} for n in many])


def _at_rest(pid: int, memory_count: int, rest_s: float) -> NodeAtRest:
    threading.Event().wait(SETTLE_S)
    began, used = clocks.read().monotonic_us, cpu_s(pid)
    threading.Event().wait(rest_s)
    elapsed_s = (clocks.read().monotonic_us - began) / 1e6
    return NodeAtRest(memory_count, resident_bytes(pid), (cpu_s(pid) - used) / elapsed_s)
