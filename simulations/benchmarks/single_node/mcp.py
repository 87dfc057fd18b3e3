"""What each MCP profile costs a model's context, and how soon `hive mcp` answers its host."""

from __future__ import annotations

import json
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median
from typing import Any, Final

from hive.client.client import connect
from hive.errors import StateError
from hive.server.mcp.fitting import to_json

from ..fixtures.program import environment, programs, run

LEAN_GOALS: Final = {"definitions": 6_000, "ten_hits": 1_600, "largest": 20_000}
HANDSHAKE_GOAL: Final = 0.6
"""Relative to the baseline."""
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

    @property
    def ratio(self) -> float | None:
        """This version's CPU time relative to the baseline's, if there is one."""
        times = self.handshake_cpu_s
        return times["hive"] / times["baseline"] if "baseline" in times else None

    @property
    def goal_met(self) -> bool:
        """Whether no goal was missed."""
        is_lean = all(self.characters["lean"][name] <= goal for name, goal in LEAN_GOALS.items())
        return is_lean and (self.ratio is None or self.ratio <= HANDSHAKE_GOAL)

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
        ratio = [f"CPU ratio {self.ratio:.2f} (goal {HANDSHAKE_GOAL})"] if self.ratio else []
        return "\n".join(lines + ratio)


class _Host:
    """A minimal MCP client."""

    def __init__(self, server: subprocess.Popen[bytes]) -> None:
        self._server = server

    def send(self, **message: object) -> None:
        assert self._server.stdin
        self._server.stdin.write(json.dumps({"jsonrpc": "2.0", **message}).encode() + b"\n")
        self._server.stdin.flush()

    def request(self, method: str, **params: object) -> Any:
        assert self._server.stdout
        self.send(id=time.perf_counter_ns(), method=method, params=params)
        response = json.loads(self._server.stdout.readline() or "{}")
        if "result" not in response or response["result"].get("isError"):
            raise StateError(f"{method} failed: {response}")
        return response["result"]

    def characters(self, tool: str, **arguments: object) -> int:
        result = self.request("tools/call", name=f"memory_{tool}", arguments=arguments)
        return len(result["content"][0]["text"])

    @property
    def cpu_s(self) -> float:
        """The server's clock, as clock_getcpuclockid(3) names it."""
        return time.clock_gettime(~self._server.pid << 3 | 2)


def measure(round_count: int = 7, *, baseline: Path | None = None) -> McpReport:
    """Each program has a running node of its own, and the programs take turns."""
    compared = programs(baseline)
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        homes = {name: Path(folder, name) for name in compared}
        started = []
        try:
            for name, program in compared.items():
                run(program, homes[name], "init", "--listen", "127.0.0.1:0")
                run(program, homes[name], "up", "--detach")
                started.append(name)
            rounds = [
                {name: _handshake(compared[name], homes[name]) for name in compared}
                for _ in range(round_count)
            ]
            characters = _characters(compared["hive"], homes["hive"])
        finally:
            for name in started:
                run(compared[name], homes[name], "down")
    times = (
        {name: median(each[name][at] for each in rounds) for name in compared} for at in (0, 1)
    )
    return McpReport(characters, *times)


def _handshake(program: Sequence[str], home: Path) -> tuple[float, float]:
    start = time.perf_counter()
    with _connected(program, home, "core") as host:
        host.request("tools/list")
        return time.perf_counter() - start, host.cpu_s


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
        with _connected(program, home, profile) as host:
            found[profile] = {
                "definitions": len(to_json(host.request("tools/list")["tools"])),
                "ten_hits": host.characters("recall", context="pump", namespace="home/short"),
                "largest": max(
                    host.characters("recall", context="pump manual", limit=1_000),
                    host.characters("list", limit=1_000),
                    host.characters("kg_query", entity="pump", limit=1_000),
                    host.characters("get", id=first),
                ),
            }
    return found


@contextmanager
def _connected(program: Sequence[str], home: Path, profile: str) -> Iterator[_Host]:
    command = [*program, "mcp", "--home", str(home), "--profile", profile]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment()
    ) as server:
        host, about = _Host(server), {"name": "bench", "version": "1"}
        host.request("initialize", protocolVersion="2025-11-25", capabilities={}, clientInfo=about)
        host.send(method="notifications/initialized")
        yield host
