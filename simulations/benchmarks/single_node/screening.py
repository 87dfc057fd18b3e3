"""The CPU time of credential screening, relative to that of the writes that it screens.

The CPU time of screening is divided by that of the same writes to an embedded node: single writes,
and batches of 256 short texts with and without a hash in each.
"""

from __future__ import annotations

import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hive.client.client import connect
from hive.memory.credentials import credential_in, texts_in
from hive.memory.deltas.bodies import Content, body_for
from hive.memory.deltas.delta import SALT_BYTES

from ..fixtures.program import init_home, programs

GOAL: Final = 0.03
SENTENCE: Final = "The night shift replaced the seal of the pump after it cracked in the frost. "
WORKLOADS: Final = {
    "prose": (SENTENCE * 3, 1),
    "prose with a hash": (SENTENCE * 3 + "3f9a1c77" * 5, 1),
    "4 kB of prose": (SENTENCE * 50, 1),
    "4 kB with a hash": (SENTENCE * 50 + "3f9a1c77" * 5, 1),
    "prose, batches": (SENTENCE * 3, 256),
    "prose with a hash, batches": (SENTENCE * 3 + "3f9a1c77" * 5, 256),
}
"""The text of a memory, and the memories in one call."""


@dataclass(frozen=True, slots=True)
class ScreeningReport:
    """The result of `hive bench screening`: the added share of CPU time, by workload."""

    added: dict[str, float]

    @property
    def goal_met(self) -> bool:
        return max(self.added.values()) <= GOAL

    def as_dict(self) -> dict[str, object]:
        return {"added": self.added, "goal": GOAL, "goal_met": self.goal_met}

    def text(self) -> str:
        return "\n".join(f"{name:28}{x:.1%} (goal {GOAL:.0%})" for name, x in self.added.items())


def measure(memory_count: int = 512) -> ScreeningReport:
    """Writes through the embedded client, the cheapest route, then screens the same bodies."""
    added = {}
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        init_home(programs(None)["hive"], home := Path(folder, "home"))
        with connect(home) as client:
            client.remember("3f9a1c77" * 5)  # loads the code and the patterns
            for name, (text, batch_count) in WORKLOADS.items():
                texts = [f"{number} {text}" for number in range(memory_count)]
                bodies = [body_for(Content(each), bytes(SALT_BYTES)).to_body() for each in texts]
                started_s = time.process_time()
                for at in range(0, memory_count, batch_count):
                    items = [{"text": each} for each in texts[at : at + batch_count]]
                    client.call("remember_many", items=items)
                writing_s, started_s = time.process_time() - started_s, time.thread_time()
                for body in bodies:
                    credential_in(texts_in(body))
                screening_s = time.thread_time() - started_s
                added[name] = screening_s / (writing_s - screening_s)
    return ScreeningReport(added)
