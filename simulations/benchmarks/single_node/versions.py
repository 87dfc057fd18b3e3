"""The CPU time of reading and writing a key with a long history, beside one with a short one.

Keys with 1,000 and with 10 versions are compared in one process, as medians of 30 rounds. The goal
is a ratio of 1.3. The reads are `get` by key or by first id, a page of `history`, `list` and
`recall`. The writes are a put with or without a TTL, and an update of tags. A forget, a query with
`as_of`, a later page of `history` and an update that the client signs still read every version.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from itertools import count
from pathlib import Path
from statistics import median
from typing import Final

from hive.client.client import connect
from hive.node.home import initialise

GOAL: Final = 1.3
FEW_COUNT: Final = 10
CALL_COUNT: Final = 3
"""Calls of each kind in a round. More writes would lengthen the history that should stay short."""


@dataclass(frozen=True, slots=True)
class VersionsReport:
    """The result of `hive bench versions`. Times and ratios are medians over the rounds."""

    version_count: int
    few_ms: dict[str, float]
    ratios: dict[str, float]

    @property
    def goal_met(self) -> bool:
        return max(self.ratios.values()) <= GOAL

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal": GOAL, "goal_met": self.goal_met}

    def text(self) -> str:
        """The figures beside the goal."""
        rows = "".join(
            f"{name:16}{ms:6.2f} ms at {FEW_COUNT} versions, "
            f"{self.ratios[name]:.2f} x that at {self.version_count:,}\n"
            for name, ms in self.few_ms.items()
        )
        return f"{rows}goal: {GOAL} x"


def measure(version_count: int = 1_000, round_count: int = 30) -> VersionsReport:
    """Each key has a namespace of its own, and each round starts a new short history."""
    with tempfile.TemporaryDirectory() as folder:
        initialise(Path(folder) / "home")
        with connect(Path(folder) / "home") as hive:
            numbers, first = count(), dict[str, str]()

            def put(name: str, ttl_s: int | None = None) -> None:
                text = f"The state is {next(numbers)}"
                done = hive.call("remember", text=text, key="state", namespace=name, ttl_s=ttl_s)
                first.setdefault(name, done["id"])

            calls: dict[str, Callable[[str], object]] = {
                "get by key": lambda name: hive.get(key="state", namespace=name),
                "get by first id": lambda name: hive.get(first[name]),
                "history page": lambda name: hive.history(first[name], count=FEW_COUNT),
                "list": lambda name: hive.list(prefix=name),
                "recall": lambda name: hive.recall("state", prefix=name),
                "put": put,
                "put with TTL": lambda name: put(name, 86_400),
                "update of tags": lambda name: hive.update(first[name], tags=[str(next(numbers))]),
            }
            for _ in range(version_count):
                put("home/many")
            times: dict[str, list[tuple[float, float]]] = {name: [] for name in calls}
            for turn in range(round_count):
                for _ in range(FEW_COUNT):
                    put(few := f"home/few{turn}")
                order = (few, "home/many") if turn % 2 else ("home/many", few)
                for name, call in calls.items():
                    used = {each: _cpu_ms(call, each) for each in order}
                    times[name].append((used[few], used["home/many"]))
    return VersionsReport(
        version_count,
        {name: median(few for few, _ in each) for name, each in times.items()},
        {name: median(many / few for few, many in each) for name, each in times.items()},
    )


def _cpu_ms(call: Callable[[str], object], namespace: str) -> float:
    """The node runs in this process. The first call indexes what was written before it."""
    call(namespace)
    began = time.process_time()
    for _ in range(CALL_COUNT):
        call(namespace)
    return (time.process_time() - began) * 1_000 / CALL_COUNT
