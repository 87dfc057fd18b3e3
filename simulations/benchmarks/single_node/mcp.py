"""What each MCP profile costs a model's context, and how soon `hive mcp` answers its host.

It counts characters over stdio: the compact JSON of `tools/list`, and the text of results. The ten
hits are 40-character memories. The largest result is the longest of a recall, a list and a graph
query with `limit` 1,000, and a `memory_get`, over 40 memories of 60 kB and 500 links. With
`--baseline`, the two programs start in turn, and the medians count. A further start counts their
Python calls.
"""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from statistics import median
from typing import Any, Final

from hive.client.client import connect
from hive.server.mcp.fitting import to_json

from ..fixtures.call_counter import CallCounter
from ..fixtures.mcp_host import connected, handshake_s
from ..fixtures.program import BASELINE_GOAL, init_home, programs, run
from ..fixtures.python_calls import Counts, call_lines

LEAN_GOALS: Final = {"definitions": 6_900, "ten_hits": 1_600, "largest": 20_000}
PARTS: Final = (
    "seal",
    "valve",
    "motor",
    "filter",
    "gauge",
    "hose",
    "rotor",
    "shaft",
    "pin",
    "belt",
)


@dataclass(frozen=True, slots=True)
class McpReport:
    """The result of `hive bench mcp`."""

    characters: dict[str, dict[str, int]]
    """By profile: `tools/list`, a recall of ten one-line memories, and the largest read."""
    handshake_s: dict[str, float]
    """By program: the median time from its launch to its answer to `tools/list`."""
    handshake_cpu_s: dict[str, float]
    python_calls: Counts = field(default_factory=dict)

    @property
    def ratio(self) -> float | None:
        """This version's CPU time relative to the baseline's, if there is one."""
        times = self.handshake_cpu_s
        return times["hive"] / times["baseline"] if "baseline" in times else None

    @property
    def goal_met(self) -> bool:
        """Whether no goal was missed."""
        is_lean = all(self.characters["lean"][name] <= goal for name, goal in LEAN_GOALS.items())
        return is_lean and (self.ratio is None or self.ratio <= BASELINE_GOAL)

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "ratio": self.ratio, "goal_met": self.goal_met}

    def text(self) -> str:
        """The figures beside the goals."""
        rows: dict[str, dict[str, Any]] = {"characters": {name: name for name in LEAN_GOALS}}
        rows |= self.characters | {"lean goal": LEAN_GOALS}
        lines = [f"{n:12}" + "".join(f"{v:>13}" for v in row.values()) for n, row in rows.items()]
        lines += [
            f"handshake of {name}: {used:.2f} s, {self.handshake_cpu_s[name]:.2f} CPU s"
            for name, used in self.handshake_s.items()
        ]
        ratio = [f"CPU ratio {self.ratio:.2f} (goal {BASELINE_GOAL})"] if self.ratio else []
        return "\n".join(lines + ratio + call_lines(self.python_calls))


def measure(round_count: int = 7, *, baseline: Path | None = None) -> McpReport:
    """Each program has a running node of its own, and the programs take turns."""
    compared = programs(baseline)
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        homes = {name: Path(folder, name) for name in compared}
        started = []
        try:
            for name, program in compared.items():
                init_home(program, homes[name], "--listen", "127.0.0.1:0")
                run(program, homes[name], "up", "--detach")
                started.append(name)
            rounds = [
                {name: handshake_s(compared[name], homes[name]) for name in compared}
                for _ in range(round_count)
            ]
            calls: Counts = {}
            if baseline:
                calls["handshake"] = {name: _calls(compared[name], homes[name]) for name in homes}
            characters = _characters(compared["hive"], homes["hive"])
        finally:
            for name in started:
                run(compared[name], homes[name], "down")
    wall_s, cpu_s = (
        {name: median(each[name][at] for each in rounds) for name in compared} for at in (0, 1)
    )
    return McpReport(characters, wall_s, cpu_s, calls)


def _calls(program: Sequence[str], home: Path) -> int:
    counter = CallCounter(program, home.with_suffix(".calls"))
    handshake_s(counter.program, home)
    return counter.total()


def _characters(program: Sequence[str], home: Path) -> dict[str, dict[str, int]]:
    with connect(home) as client:
        lines = [
            {"text": f"The {part} of pump {n} is checked weekly"} for n, part in enumerate(PARTS)
        ]
        client.remember_many(lines, namespace="home/short")
        pages = [{"text": f"Section {n} of the pump manual. " * 2_000} for n in range(40)]
        first = client.remember_many(pages, namespace="home/long")[0]
        links = [{"subject": "pump", "relation": "has", "object": f"part {n}"} for n in range(500)]
        client.call("link_many", links=links)
    found = {}
    for profile in ("lean", "core"):
        with connected(program, home, profile) as host:
            found[profile] = {
                "definitions": len(to_json(host.request("tools/list")["tools"])),
                "ten_hits": len(host.call("recall", context="pump", namespace="home/short")),
                "largest": max(
                    len(host.call("recall", context="pump manual", limit=1_000)),
                    len(host.call("list", limit=1_000)),
                    len(host.call("kg_query", entity="pump", limit=1_000)),
                    len(host.call("get", id=first)),
                ),
            }
    return found
