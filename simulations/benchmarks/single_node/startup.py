"""CPU time of `recall`, `list` and `remember` without a node, and of `hive up --http`.

Whole processes are measured, in user and system CPU time. The programs take turns five times a
second. Each uses a home that it created, with one memory; `remember` runs last, and adds another in
each round. `hive up` counts until it has answered `/healthz`. FastAPI and the MCP SDK are loaded by
the first request that needs them. The goals are relative to `--baseline`, which also adds the
Python calls. `hive --version` shows what starting Python and the command line costs.
"""

from __future__ import annotations

import http.client
import itertools
import tempfile
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final

from hive.errors import StateError
from hive.testbed.loopback import free_addresses

from ..fixtures.program import cpu_s, init_home, programs, run
from ..fixtures.python_calls import Counts, call_lines, count_calls
from ..fixtures.turns import Finished, run_in_turns, started, take_turns, text_of

GOAL: Final = 1.0
"""A command must cost no more than the baseline's."""
UP_GOAL: Final = 1.1
"""A node must start no slower than the baseline's. The tenth allows for noise."""
MEMORY: Final = "Water boils at 100 degrees"
_SAMPLES: Final = itertools.count()

Programs = Mapping[str, Sequence[str]]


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
    python_calls: Counts = field(default_factory=dict)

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
            "python_calls": self.python_calls,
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
        return "\n".join(lines + call_lines(self.python_calls))


def _lines(command: str, times: dict[str, float]) -> list[str]:
    return [command, *(f"  {name:10}{used:.2f} CPU s" for name, used in times.items())]


def _figures(times: dict[str, float], goal: float) -> dict[str, object]:
    return {"cpu_s": times, "ratio": _ratio(times), "goal": goal}


def _ratio(times: dict[str, float]) -> float | None:
    return times["hive"] / times["baseline"] if "baseline" in times else None


def measure(round_count: int = 9, *, baseline: Path | None = None) -> StartupReport:
    compared = programs(baseline)
    report = measure_times(compared, round_count)
    calls = count_calls(compared, with_nodes=False) if baseline else {}
    return replace(report, python_calls=calls)


def measure_times(compared: Programs, round_count: int) -> StartupReport:
    """The programs take turns, each in a home of its own with one indexed memory."""
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as temporary:
        folder = Path(temporary)
        for name, program in compared.items():
            init_home(program, folder / name)
            run(program, folder / name, "remember", MEMORY)

        def medians(timed: Callable[[Programs, Path], dict[str, float]]) -> dict[str, float]:
            rounds = [timed(compared, folder) for _ in range(1 + round_count)]
            return {name: median(each[name] for each in rounds[1:]) for name in compared}

        return StartupReport(
            cpu_s=medians(partial(_read_s, ("recall", "boil"))),
            up_cpu_s=medians(_up_s),
            list_cpu_s=medians(partial(_read_s, ("list",))),
            remember_cpu_s=medians(_remember_s),
            version_cpu_s=medians(_version_s),
        )


def _up_s(compared: Programs, folder: Path) -> dict[str, float]:
    addresses = dict(zip(compared, free_addresses(len(compared)), strict=True))
    used_s = {}
    with ExitStack() as stack:
        outputs = {name: stack.enter_context(tempfile.TemporaryFile()) for name in compared}
        errors = {name: stack.enter_context(tempfile.TemporaryFile()) for name in compared}
        nodes = {}
        for name, program in compared.items():
            command = ["env", "HIVE_UDP_PORT=0", "HIVE_TLS_PORT=0", *program, "up"]
            command += ["--http", addresses[name], "--home", str(folder / name)]
            nodes[name] = stack.enter_context(started(command, outputs[name], errors[name]))

        def is_up(name: str) -> bool:
            program = compared[name][0]
            if nodes[name].poll() is not None:
                reason = text_of(errors[name]).strip()
                raise StateError(f"`{program} up --http` did not start: {reason}")
            if not text_of(outputs[name]):
                return False
            with closing(http.client.HTTPConnection(addresses[name], timeout=60)) as probe:
                probe.request("GET", "/healthz")
                if (status := probe.getresponse().status) != 200:
                    raise StateError(f"{program} answered /healthz with {status}")
            used_s[name] = cpu_s(nodes[name].pid)
            nodes[name].terminate()
            nodes[name].wait()
            return True

        take_turns(nodes, is_up)
    return used_s


def _read_s(arguments: Sequence[str], compared: Programs, folder: Path) -> dict[str, float]:
    finished = _run(arguments, compared, folder)
    for name, (output, _) in finished.items():
        if MEMORY not in output:
            message = f"{compared[name][0]} did not {arguments[0]} the memory"
            raise StateError(message, hint="is it a hive program?")
    return _cpu_s(finished)


def _remember_s(compared: Programs, folder: Path) -> dict[str, float]:
    """Each text is new, so that every round stores a memory."""
    return _cpu_s(_run(("remember", f"Ice melted in sample {next(_SAMPLES)}"), compared, folder))


def _version_s(compared: Programs, folder: Path) -> dict[str, float]:
    return _cpu_s(run_in_turns({name: [*each, "--version"] for name, each in compared.items()}))


def _run(arguments: Sequence[str], compared: Programs, folder: Path) -> dict[str, Finished]:
    return run_in_turns(
        {
            name: [*program, *arguments, "--home", str(folder / name)]
            for name, program in compared.items()
        }
    )


def _cpu_s(finished: Mapping[str, Finished]) -> dict[str, float]:
    return {name: each.cpu_s for name, each in finished.items()}
