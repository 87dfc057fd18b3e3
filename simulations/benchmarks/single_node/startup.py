"""CPU time of a whole `hive recall` process without a running node, beside another version."""

from __future__ import annotations

import resource
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Final

from hive.errors import StateError

from ..fixtures.program import programs, run

GOAL: Final = 0.5
"""Relative to the baseline."""
MEMORY: Final = "Water boils at 100 degrees"


@dataclass(frozen=True, slots=True)
class StartupReport:
    """The result of `hive bench startup`: median CPU seconds by program."""

    cpu_s: dict[str, float]

    @property
    def ratio(self) -> float | None:
        """This version's time relative to the baseline's, if there is one."""
        return self.cpu_s["hive"] / self.cpu_s["baseline"] if "baseline" in self.cpu_s else None

    @property
    def goal_met(self) -> bool:
        """Whether the goal was not missed."""
        return self.ratio is None or self.ratio <= GOAL

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        goal_met = None if self.ratio is None else self.goal_met
        return {"cpu_s": self.cpu_s, "ratio": self.ratio, "goal": GOAL, "goal_met": goal_met}

    def text(self) -> str:
        """The figures beside the goal."""
        times = "".join(f"{name:10}{used:.2f} CPU s\n" for name, used in self.cpu_s.items())
        if self.ratio is None:
            return f"{times}The goal was not checked: it needs --baseline."
        return f"{times}{'ratio':10}{self.ratio:.2f} (goal {GOAL})"


def measure(round_count: int = 9, *, baseline: Path | None = None) -> StartupReport:
    """The programs take turns, each in a home of its own with one indexed memory."""
    compared = programs(baseline)
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        for name, program in compared.items():
            run(program, Path(folder, name), "init")
            run(program, Path(folder, name), "remember", MEMORY)
        rounds = [
            {name: _recall_s(program, Path(folder, name)) for name, program in compared.items()}
            for _ in range(1 + round_count)
        ]
    return StartupReport({name: median(each[name] for each in rounds[1:]) for name in compared})


def _recall_s(program: Sequence[str], home: Path) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    if MEMORY not in run(program, home, "recall", "boil"):
        raise StateError(f"{program[0]} did not recall the memory", hint="is it a hive program?")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
