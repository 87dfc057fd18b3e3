"""Measures what open streams cost a Linux node: `python watch_cost.py [STREAMS [TOPICS]]`.

Each stream has its own agent, which may read its own namespace and `home/all`. The first TOPICS
agents also read `home/notes`, and each watches another query. The texts are from Python's manual.
"""

import asyncio
import pydoc_data.topics
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from urllib.parse import urlencode

import numpy as np

from hive import connect, initialise
from hive.node import clocks
from hive.testbed.loopback import free_addresses

WORDS = " ".join(pydoc_data.topics.topics.values()).split()
PARTS = ("turbine", "pump", "valve", "boiler", "compressor")
FAULTS = ("corrosion", "vibration", "overheating", "leakage")
CALL_COUNT = 100
GROUP_COUNT = 1_000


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

    def cost_ms(self, call):
        """The node's mean CPU time for each call, and the median latency."""
        before_s = self.cpu_s()
        latencies_s = []
        for _ in range(CALL_COUNT):
            began = seconds()
            call()
            latencies_s.append(seconds() - began)
            time.sleep(0.01)
        time.sleep(0.3)
        cpu_ms = (self.cpu_s() - before_s) / CALL_COUNT * 1e3
        return f"{cpu_ms:.1f} CPU ms, median {statistics.median(latencies_s) * 1e3:.1f} ms"

    def recall(self):
        self.hive.recall(self.text(6), prefix="home/docs")

    def report_costs(self, title):
        remember = self.hive.remember
        calls = {
            "recall": self.recall,
            "write that none may read": lambda: remember(self.text(), namespace="home/other"),
            "write among topics": lambda: remember(self.text(), namespace="home/notes"),
            "the same, sharing a word with a fifth": lambda: remember(
                f"{self.text()} pump", namespace="home/notes"
            ),
        }
        for name, call in calls.items():
            print(f"{title}, {name}: {self.cost_ms(call)}", flush=True)

    async def open_stream(self, token, query, gate):
        async with gate:
            reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
            writer.write(
                f"GET /v1/changes/stream?{urlencode({'query': query})} HTTP/1.1\r\n"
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
        waits_s = [0.0]
        while len(self.heard_at) < count:
            asked = seconds()
            await asyncio.to_thread(self.recall)
            waits_s.append(seconds() - asked)
            await asyncio.sleep(0.1)
        print(
            f"a change for {count}: {self.heard_at[-1] - began:.2f} s, "
            f"{self.cpu_s() - before_s:.2f} CPU s; slowest recall {max(waits_s) * 1e3:.0f} ms"
        )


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


async def measure(run, count=5_000, topic_count=1_000):
    tokens = issue_tokens(run.hive, count, topic_count)
    run.hive.remember_many([{"text": run.text()} for _ in range(1_000)], namespace="home/docs")
    run.cost_ms(run.recall)
    run.report_costs("alone")
    queries = [f"{FAULTS[at % 4]} of {PARTS[at % 5]} T{at}" for at in range(topic_count)]
    queries += [""] * (count - topic_count)
    gate = asyncio.Semaphore(16)
    before_kb = run.memory_kb()
    before_s = run.cpu_s()
    await asyncio.gather(*map(run.open_stream, tokens, queries, [gate] * count))
    print(f"opening {count} streams: {run.cpu_s() - before_s:.1f} CPU s")
    await asyncio.sleep(1)
    before_s = run.cpu_s()
    await asyncio.sleep(15)
    print(f"idle: {(run.cpu_s() - before_s) / 15:.1%} of a core")
    print(f"memory: {(run.memory_kb() - before_kb) / count:.1f} kB each")
    await asyncio.to_thread(run.report_costs, "beside streams")
    print(f"events from those writes: {len(run.heard_at)}")
    await run.fan_out("home/group", min(GROUP_COUNT, count - topic_count))
    await run.fan_out("home/all", count - topic_count)
    began = seconds()
    await asyncio.to_thread(run.hive.token_revoke, id=tokens[-1])
    await asyncio.wait([task for _, task in run.tasks], return_when=asyncio.FIRST_COMPLETED)
    print(f"a revoked token ends its stream in {seconds() - began:.2f} s")


def main():
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with tempfile.TemporaryDirectory() as top:
        home = Path(top, "home")
        initialise(home, listen="127.0.0.1:0", upgraded=True)
        (http,) = free_addresses(1)
        command = [sys.executable, "-P", "-m", "hive.cli", "up", "--home", home, "--http", http]
        log = Path(top, "log")
        with log.open("w") as lines, subprocess.Popen(command, stderr=lines) as process:
            try:
                while '"ready"' not in log.read_text():
                    assert process.poll() is None, log.read_text()
                    time.sleep(0.2)
                with connect(home, opens_store=False) as hive:
                    run = Run(hive, process, int(http.rpartition(":")[2]))
                    asyncio.run(measure(run, *map(int, sys.argv[1:])))
            finally:
                process.kill()


if __name__ == "__main__":
    main()
