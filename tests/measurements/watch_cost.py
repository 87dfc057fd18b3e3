"""Measures what open streams cost a Linux node: `python watch_cost.py [STREAMS [TOPICS]]`.

Each stream has its own agent, which may read its own namespace and `home/all`. The first TOPICS
agents also read `home/notes`, and each watches another query. The texts are from Python's manual.
Each write there shares a word with a fifth of the queries. A second node without streams is the
baseline.
"""

import asyncio
import json
import pydoc_data.topics
import resource
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlencode

import numpy as np

from hive import connect, initialise
from hive.node import clocks
from hive.node.concurrency.connections import raise_file_limit
from hive.testbed.loopback import free_addresses

WORDS = " ".join(pydoc_data.topics.topics.values()).split()
PARTS = ("turbine", "pump", "valve", "boiler", "compressor")
FAULTS = ("corrosion", "vibration", "overheating", "leakage")
CALL_COUNT = 100
GROUP_COUNT = 1_000
MATCH_COUNT = 2_000


def seconds():
    return clocks.read().monotonic_us / 1e6


class Run:
    def __init__(self, hive, process, port):
        self.hive = hive
        self.folder = Path(f"/proc/{process.pid}")
        self.port = port
        self.random = np.random.default_rng(1)
        self.heard_at = []
        self.tasks = []

    def cpu_s(self):
        return time.clock_gettime((~int(self.folder.name) << 3) | 2)  # the process's CPU clock

    def memory_kb(self):
        return int((self.folder / "statm").read_text().split()[1]) * resource.getpagesize() / 1e3

    def text(self, count=12):
        return " ".join(WORDS[at] for at in self.random.integers(len(WORDS), size=count))

    def recall(self):
        self.hive.recall(self.text(6), prefix="home/docs")

    def write(self, namespace, word=""):
        self.hive.remember(f"{self.text()} {word}", namespace=namespace)

    async def open_stream(self, token, arguments, gate):
        async with gate:
            reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
            writer.write(
                f"GET /v1/changes/stream?{urlencode(arguments)} HTTP/1.1\r\n"
                f"Host: localhost\r\nAuthorization: Bearer {token}\r\n\r\n".encode()
            )
            await reader.readuntil(b"checkpoint")
        self.tasks.append((writer, asyncio.create_task(self.listen(reader))))

    async def listen(self, reader):
        while chunk := await reader.read(65_536):
            self.heard_at += [seconds()] * chunk.count(b"event: change")

    async def fan_out(self, namespace, count):
        self.heard_at.clear()
        before_s = self.cpu_s()
        began = seconds()
        await asyncio.to_thread(self.hive.remember, "For everyone", namespace=namespace)
        waits_s = []
        while not waits_s or len(self.heard_at) < count:
            asked = seconds()
            await asyncio.to_thread(self.recall)
            waits_s.append(seconds() - asked)
            await asyncio.sleep(0.5)
        return {
            "count": count,
            "elapsed_s": self.heard_at[-1] - began,
            "cpu_s": self.cpu_s() - before_s,
            "recall_median_ms": statistics.median(waits_s) * 1e3,
        }


def compare(run, control, call):
    """Makes the same calls on both nodes in turn. The CPU time includes the heartbeats."""
    latencies_s = {run: [], control: []}
    before_s = {node: node.cpu_s() for node in latencies_s}
    for _ in range(CALL_COUNT):
        for node, latencies in latencies_s.items():
            began = seconds()
            call(node)
            latencies.append(seconds() - began)
            time.sleep(0.005)
    return {
        name: {
            "cpu_ms": (node.cpu_s() - before_s[node]) / CALL_COUNT * 1e3,
            "median_ms": statistics.median(latencies_s[node]) * 1e3,
        }
        for name, node in (("beside", run), ("alone", control))
    }


def issue_tokens(hive, count, topic_count):
    items = []
    for number in range(count):
        prefixes = [f"home/users/a{number}", "home/all"]
        prefixes += ["home/notes"] * (number < topic_count)
        prefixes += ["home/group"] * (number >= count - GROUP_COUNT)
        rights = [{"prefix": prefix, "actions": ["recall"]} for prefix in prefixes]
        items.append({"name": f"a{number}", "capabilities": rights})
    return [
        agent["token"]
        for first in range(0, count, 1_000)
        for agent in hive.agent_issue_many(items=items[first:][:1_000], tokens=True)["agents"]
    ]


async def measure(run, control, count=5_000, topic_count=1_000):
    """Yields the name and the value of each figure."""
    yield "stream_count", count
    yield "topic_count", topic_count
    tokens = issue_tokens(run.hive, count, topic_count)
    for node in (run, control):
        node.hive.remember_many(
            [{"text": node.text()} for _ in range(1_000)], namespace="home/docs"
        )
        for _ in range(20):
            node.recall()
    queries = [f"{FAULTS[at % 4]} of {PARTS[at % 5]} T{1_000 + at}" for at in range(topic_count)]
    watches = [{"query": query} for query in queries] + [{}] * (count - topic_count)
    before_kb = run.memory_kb()
    before_s = run.cpu_s()
    await asyncio.gather(
        *map(run.open_stream, tokens, watches, [asyncio.Semaphore(16)] * count, strict=False)
    )
    yield "opening_cpu_s", run.cpu_s() - before_s
    await asyncio.sleep(1)
    before_s = run.cpu_s()
    await asyncio.sleep(15)
    yield "idle_cores", (run.cpu_s() - before_s) / 15
    yield "memory_kb", (run.memory_kb() - before_kb) / count
    calls = {
        "recall": Run.recall,
        "unwatched_write": lambda node: node.write("home/other"),
        "write_among_topics": lambda node: node.write("home/notes", PARTS[0]),
    }
    for name, call in calls.items():
        yield name, await asyncio.to_thread(compare, run, control, call)
    yield "events_from_those_writes", len(run.heard_at)
    yield "to_group", await run.fan_out("home/group", min(GROUP_COUNT, count - topic_count))
    yield "to_all", await run.fan_out("home/all", count - topic_count)
    began = seconds()
    await asyncio.to_thread(run.hive.token_revoke, id=tokens[-1])
    await asyncio.wait([task for _, task in run.tasks], return_when=asyncio.FIRST_COMPLETED)
    yield "revocation_s", seconds() - began
    if topic_count:
        yield "many_matches", await many_matches(control)


async def many_matches(run):
    """The memory of a filter that keeps almost the most ids, on a node without other streams."""
    for first in range(0, MATCH_COUNT, 500):
        items = [{"text": run.text(), "key": f"task/{first + offset}"} for offset in range(500)]
        run.hive.remember_many(items, namespace="home/all")
    warm_up, *tokens = issue_tokens(run.hive, GROUP_COUNT + 1, 0)
    gate = asyncio.Semaphore(16)
    watch = {"key_prefix": "task/"}
    await run.open_stream(warm_up, watch, gate)
    before_kb = run.memory_kb()
    await asyncio.gather(*(run.open_stream(token, watch, gate) for token in tokens))
    return {"match_count": MATCH_COUNT, "memory_kb": (run.memory_kb() - before_kb) / len(tokens)}


@contextmanager
def running(home):
    """Starts a node, and kills it after the block."""
    (http,) = free_addresses(1)
    command = [sys.executable, "-P", "-m", "hive.cli", "up", "--home", home, "--http", http]
    log = home.with_suffix(".log")
    with (
        log.open("w") as lines,
        subprocess.Popen(command, stdout=sys.stderr, stderr=lines) as process,
    ):
        try:
            while '"ready"' not in log.read_text():
                assert process.poll() is None, log.read_text()
                time.sleep(0.2)
            with connect(home, opens_store=False) as hive:
                yield Run(hive, process, int(http.rpartition(":")[2]))
        finally:
            process.kill()


@contextmanager
def new_home():
    with tempfile.TemporaryDirectory() as top:
        home = Path(top, "home")
        initialise(home, listen="127.0.0.1:0")
        yield home


def prepare_process():
    raise_file_limit()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the nodes are stopped


async def main():
    prepare_process()
    figures = {}
    with new_home() as home, new_home() as other, running(home) as run, running(other) as control:
        async for name, value in measure(run, control, *map(int, sys.argv[1:])):
            figures[name] = value
            print(name, value, file=sys.stderr)
        for writer, task in run.tasks + control.tasks:
            writer.close()
            await task
    print(json.dumps(figures, indent=1))


if __name__ == "__main__":
    asyncio.run(main())
