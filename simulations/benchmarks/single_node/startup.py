"""CPU time of `recall`, `list` and `remember` without a node, and of `hive up --http`.

Whole processes are measured, in user and system CPU time, and the programs take turns. Each uses a
home that it created, with one memory; `remember` runs last, and adds another in each round.
`hive up` counts until it has answered `/healthz`. FastAPI and the MCP SDK are loaded by the first
request that needs them. The goals are relative to `--baseline`.
`hive --version` shows what starting Python and the command line costs.
"""

from __future__ import annotations

import http.client
import itertools
import resource
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from typing import Final

from hive.errors import StateError
from hive.testbed.loopback import free_addresses

from ..fixtures.program import cpu_s, environment, init_home, programs, run

GOAL: Final = 1.0
"""A command must cost no more than the baseline's."""
UP_GOAL: Final = 1.1
"""A node must start no slower than the baseline's. The tenth allows for noise."""
MEMORY: Final = "Water boils at 100 degrees"
_SAMPLES: Final = itertools.count()


@dataclass(frozen=True, slots=True)
class StartupReport:
    """The result of `hive bench startup`: median CPU seconds by program."""

    cpu_s: dict[str, float]
    """A whole `hive recall` process."""
    up_cpu_s: dict[str, float] = field(default_factory=dict)
    """`hive up --http`, until it has answered a health probe."""
    list_cpu_s: dict[str, float] = field(default_factory=dict)
    """A whole `hive list` process."""
    remember_cpu_s: dict[str, float] = field(default_factory=dict)
    """A whole `hive remember` process."""
    version_cpu_s: dict[str, float] = field(default_factory=dict)
    """`hive --version`, which opens no home. It has no goal."""

    def _rows(self) -> list[tuple[str, dict[str, float], float]]:
        """Each command, with its times and its goal."""
        return [
            ("hive recall", self.cpu_s, GOAL),
            ("hive list", self.list_cpu_s, GOAL),
            ("hive remember", self.remember_cpu_s, GOAL),
            ("hive up --http", self.up_cpu_s, UP_GOAL),
        ]

    @property
    def ratio(self) -> float | None:
        """The time of `hive recall` relative to the baseline's, if there is one."""
        return _ratio(self.cpu_s)

    @property
    def goal_met(self) -> bool:
        """Whether no goal was missed."""
        return all((_ratio(times) or 0) <= goal for _, times, goal in self._rows())

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {
            "cpu_s": self.cpu_s,
            "ratio": self.ratio,
            "goal": GOAL,
            "up": _figures(self.up_cpu_s, UP_GOAL),
            "list": _figures(self.list_cpu_s, GOAL),
            "remember": _figures(self.remember_cpu_s, GOAL),
            "version": {"cpu_s": self.version_cpu_s},
            "goal_met": None if self.ratio is None else self.goal_met,
        }

    def text(self) -> str:
        """The figures beside the goals."""
        lines = []
        for command, times, goal in self._rows():
            lines += _lines(command, times)
            if (ratio := _ratio(times)) is not None:
                lines.append(f"  {'ratio':10}{ratio:.2f} (goal {goal})")
        lines += _lines("hive --version", self.version_cpu_s)
        if self.ratio is None:
            lines.append("The goals were not checked: they need --baseline.")
        return "\n".join(lines)


def _lines(command: str, times: dict[str, float]) -> list[str]:
    return [command, *(f"  {name:10}{used:.2f} CPU s" for name, used in times.items())]


def _figures(times: dict[str, float], goal: float) -> dict[str, object]:
    return {"cpu_s": times, "ratio": _ratio(times), "goal": goal}


def _ratio(times: dict[str, float]) -> float | None:
    return times["hive"] / times["baseline"] if "baseline" in times else None


def measure(round_count: int = 9, *, baseline: Path | None = None) -> StartupReport:
    """The programs take turns, each in a home of its own with one indexed memory."""
    compared = programs(baseline)
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        for name, program in compared.items():
            init_home(program, Path(folder, name))
            run(program, Path(folder, name), "remember", MEMORY)
        medians = []
        for timed in (_recall_s, _up_s, _list_s, _remember_s, _version_s):
            rounds = [
                {name: timed(program, Path(folder, name)) for name, program in compared.items()}
                for _ in range(1 + round_count)
            ]
            medians.append({name: median(each[name] for each in rounds[1:]) for name in compared})
    return StartupReport(*medians)


def _up_s(program: Sequence[str], home: Path) -> float:
    address, log = free_addresses(1)[0], home.with_suffix(".log")
    command = [*program, "up", "--http", address, "--home", str(home)]
    with (
        log.open("wb") as errors,
        subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=errors,
            env=environment() | {"HIVE_UDP_PORT": "0", "HIVE_TLS_PORT": "0"},
        ) as node,
    ):
        try:
            if not (node.stdout and node.stdout.readline()):
                reason = log.read_text(encoding="utf-8").strip()
                raise StateError(f"`{program[0]} up --http` did not start: {reason}")
            with closing(http.client.HTTPConnection(address, timeout=60)) as probe:
                probe.request("GET", "/healthz")
                if (status := probe.getresponse().status) != 200:
                    raise StateError(f"{program[0]} answered /healthz with {status}")
            return cpu_s(node.pid)
        finally:
            node.terminate()
            node.communicate()


def _recall_s(program: Sequence[str], home: Path) -> float:
    return _read_s(program, home, "recall", "boil")


def _list_s(program: Sequence[str], home: Path) -> float:
    return _read_s(program, home, "list")


def _read_s(program: Sequence[str], home: Path, command: str, *arguments: str) -> float:
    before_s = _children_cpu_s()
    if MEMORY not in run(program, home, command, *arguments):
        message = f"{program[0]} did not {command} the memory"
        raise StateError(message, hint="is it a hive program?")
    return _children_cpu_s() - before_s


def _remember_s(program: Sequence[str], home: Path) -> float:
    """Each text is new, so that every round stores a memory."""
    before_s = _children_cpu_s()
    run(program, home, "remember", f"Ice melted in sample {next(_SAMPLES)}")
    return _children_cpu_s() - before_s


def _version_s(program: Sequence[str], home: Path) -> float:
    before_s = _children_cpu_s()
    subprocess.run([*program, "--version"], check=True, capture_output=True, env=environment())
    return _children_cpu_s() - before_s


def _children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
