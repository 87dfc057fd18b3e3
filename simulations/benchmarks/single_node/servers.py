"""The latency that each server adds to a recall of ten hits on the control socket.

The interfaces take turns on one node. MCP is measured with a minimal JSON-RPC client, because the
time that an SDK spends validating results belongs to the host.

The node has 1,000 memories, and the goal is at most 3 ms. MCP over HTTP adds the most, because each
call passes through both the HTTP server and the MCP SDK.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import asdict, dataclass
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from statistics import median
from typing import IO, Any, Final

from hive.batches import batched
from hive.client.client import connect
from hive.errors import StateError
from hive.node.home import initialise

from ..fixtures.sample_texts import memories

ADDED_GOAL_MS: Final = 3.0
BASELINE: Final = "control socket"
BATCH_COUNT: Final = 1_000
SETTLE_S: Final = 0.003
"""Lets a server finish its work after the response, so that it is not charged to the next call."""
REVISION: Final = "2025-11-25"

Exchange = Callable[[bytes], bytes]


@dataclass(frozen=True, slots=True)
class ServersReport:
    """The result of `hive bench servers`."""

    p50_ms: dict[str, float]
    cpu_ms: dict[str, float]
    """Median CPU time of the node and `hive mcp` per call, which depends less on other load."""

    @property
    def added_ms(self) -> dict[str, float]:
        """Each median, less the control socket's."""
        return {name: value - self.p50_ms[BASELINE] for name, value in self.p50_ms.items()}

    @property
    def goal_met(self) -> bool:
        """Whether every interface meets the target."""
        return max(self.added_ms.values()) <= ADDED_GOAL_MS

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "added_ms": self.added_ms, "goal_met": self.goal_met}

    def text(self) -> str:
        """The report as a table."""
        base = self.p50_ms[BASELINE]
        rows = (
            f"{name:16}{ms:7.2f} ms {self.added_ms[name]:+7.2f} ms {ms / base:6.2f} x"
            f"{self.cpu_ms[name]:7.2f} ms"
            for name, ms in self.p50_ms.items()
        )
        return "\n".join(
            [f"recall p50, added (target {ADDED_GOAL_MS} ms), ratio, server CPU", *rows]
        )


def measure(memories_count: int = 1_000, queries_count: int = 300) -> ServersReport:
    """Sends each query through every interface, in rotating order."""
    texts, queries = memories(memories_count, queries_count)
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder, ExitStack() as stack:
        recalls, pids = _interfaces(stack, Path(folder) / "home", texts)
        names = list(recalls)
        times_ms: dict[str, list[float]] = {name: [] for name in names}
        used_ms: dict[str, list[float]] = {name: [] for name in names}
        for query in queries:
            names.append(names.pop(0))
            for name in names:
                used, started = _cpu_ms(pids), time.perf_counter()
                recalls[name](query)
                times_ms[name].append(1_000 * (time.perf_counter() - started))
                time.sleep(SETTLE_S)
                used_ms[name].append(_cpu_ms(pids) - used)
    return ServersReport(*({n: median(v) for n, v in each.items()} for each in (times_ms, used_ms)))


def _cpu_ms(pids: list[int]) -> float:
    """Reads the clocks of clock_getcpuclockid(3), because /proc counts in steps of 10 ms."""
    return 1_000 * sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def _interfaces(
    stack: ExitStack, home: Path, texts: list[str]
) -> tuple[dict[str, Callable[[str], Any]], list[int]]:
    initialise(home, listen="127.0.0.1:0")
    node, _, output = stack.enter_context(_process(home, "up", "--http", "127.0.0.1:0"))
    if not output.readline():
        raise StateError("the benchmark's node did not start")
    url = output.readline().split()[-1].decode().removesuffix("/mcp")
    operator = stack.enter_context(connect(home))
    for batch in batched(texts, BATCH_COUNT):
        operator.remember_many([{"text": text} for text in batch])
    operator.recall(texts[0])
    token = operator.call("token_create")["token"]
    bridge, requests, responses = stack.enter_context(_process(home, "mcp"))
    http = stack.enter_context(closing(HTTPConnection(url.removeprefix("http://"))))
    headers = {
        "Authorization": f"Bearer {token}",
        "Content-Type": "application/json",
        "Accept": "application/json, text/event-stream",
        "MCP-Protocol-Version": REVISION,
    }

    def over_stdio(request: bytes) -> bytes:
        requests.write(request + b"\n")
        requests.flush()
        return responses.readline()

    def over_http(request: bytes) -> bytes:
        http.request("POST", "/mcp", request, headers)
        return http.getresponse().read()

    about = {"name": "bench", "version": "1"}
    _request(over_stdio, "initialize", protocolVersion=REVISION, capabilities={}, clientInfo=about)
    requests.write(b'{"jsonrpc": "2.0", "method": "notifications/initialized"}\n')
    return {
        BASELINE: stack.enter_context(connect(home, token=token)).recall,
        "HTTP": stack.enter_context(connect(url, token=token)).recall,
        "MCP stdio": partial(_recall, over_stdio),
        "MCP HTTP": partial(_recall, over_http),
    }, [node, bridge]


def _recall(exchange: Exchange, query: str) -> None:
    _request(exchange, "tools/call", name="memory_recall", arguments={"context": query})


def _request(exchange: Exchange, method: str, **params: object) -> None:
    request = {"jsonrpc": "2.0", "id": time.perf_counter_ns(), "method": method, "params": params}
    response = json.loads(exchange(json.dumps(request).encode()) or "{}")
    if "result" not in response or response["result"].get("isError"):
        raise StateError(f"{method} failed: {response}")


@contextmanager
def _process(home: Path, *arguments: str) -> Iterator[tuple[int, IO[bytes], IO[bytes]]]:
    command = [sys.executable, "-P", "-m", "hive.cli", *arguments, "--home", str(home)]
    env = {name: value for name, value in os.environ.items() if not name.startswith("HIVE_")}
    pipe = subprocess.PIPE
    with subprocess.Popen(
        command, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL, env=env
    ) as child:
        assert child.stdin
        assert child.stdout
        try:
            yield child.pid, child.stdin, child.stdout
        finally:
            child.terminate()
