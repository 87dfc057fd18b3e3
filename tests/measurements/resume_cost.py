"""Measures how a killed Linux node resumes its streams: `python resume_cost.py`.

The node is like one of `hive bench fleet`: it has a library of memories, and the results of tasks
in a coordinated namespace. Every stream has missed the latest results, and all return at once.
Meanwhile another agent claims and recalls. The node is killed and started once for each kind of
watch.
"""

import asyncio
import json
import statistics
import sys
from urllib.parse import urlencode

from watch_cost import new_home, prepare_process, running, seconds

from hive import connect

STREAM_COUNT = 1_000
MEMORY_COUNT = 20_000
EARLIER_COUNT = 2_000
MISSED_COUNT = 400
TASKS = "home/tasks"


def result(run, number):
    key = f"team-{number % STREAM_COUNT}/task-{number}"
    return {"text": run.text(30), "key": key, "metadata": {"worker": number}}


def fill(home):
    """Returns each agent's token and cursor."""
    with running(home) as run:
        hive = run.hive
        hive.policy_propose(source=f'namespace = "{TASKS}"\ncoordinated = true', approve=True)
        for _ in range(MEMORY_COUNT // 1_000):
            items = [{"text": run.text(30)} for _ in range(1_000)]
            hive.remember_many(items, namespace="home/docs")
        for first in range(0, EARLIER_COUNT, 100):
            items = [result(run, first + offset) for offset in range(100)]
            hive.remember_many(items, namespace=TASKS)
        rights = [{"prefix": "home", "actions": ["recall"]}]
        items = [{"name": f"a{number}", "capabilities": rights} for number in range(STREAM_COUNT)]
        cursors = {}
        for agent in hive.agent_issue_many(items=items, tokens=True)["agents"]:
            with connect(home, token=agent["token"]) as client:
                cursors[agent["token"]] = client.call("changes", prefix="home")["cursor"]
        for number in range(MISSED_COUNT):
            hive.remember(**result(run, EARLIER_COUNT + number), namespace=TASKS)
        run.recall()
    return cursors


async def resume(run, token, arguments):
    """Returns the open connection, the events of its first page, and when that arrived."""
    reader, writer = await asyncio.open_connection("127.0.0.1", run.port, limit=2**22)
    writer.write(
        f"GET /v1/changes/stream?{urlencode(arguments)} HTTP/1.1\r\n"
        f"Host: localhost\r\nAuthorization: Bearer {token}\r\n\r\n".encode()
    )
    page = await reader.readuntil(b"event: checkpoint")
    return writer, page.count(b"event: change"), seconds()


async def measure(home, cursors, watch_of):
    launched = seconds()
    with running(home) as run:
        ready = seconds()
        streams = asyncio.gather(
            *(
                resume(run, token, {"prefix": "home", "cursor": cursor, **watch_of(run, number)})
                for number, (token, cursor) in enumerate(cursors.items())
            )
        )
        calls = {
            "claim": lambda: run.hive.call("claim", name=str(seconds()), namespace=TASKS, ttl_s=5),
            "recall": run.recall,
        }
        waits_s = {name: [] for name in calls}
        while not streams.done():
            for name, call in calls.items():
                await asyncio.sleep(0.2)
                began = seconds()
                await asyncio.to_thread(call)
                waits_s[name].append(seconds() - began)
        writers, event_counts, times = zip(*streams.result(), strict=True)
        figures = {
            "start_s": ready - launched,
            "resumed_s": max(times) - launched,
            "cpu_s": run.cpu_s(),
            "event_count": sum(event_counts),
        }
        for writer in writers:
            writer.close()
    for name, waits in waits_s.items():
        figures[name] = {"median_s": statistics.median(waits), "max_s": max(waits)}
    print(figures, file=sys.stderr)
    return figures


WATCHES = {
    "filters": lambda run, number: {"key_prefix": f"team-{number}/"},
    "queries": lambda run, number: {"query": f"{run.text(4)} T{1_000 + number}"},
}


def main():
    prepare_process()
    figures = {
        "stream_count": STREAM_COUNT,
        "memory_count": MEMORY_COUNT,
        "missed_count": MISSED_COUNT,
    }
    with new_home() as home:
        cursors = fill(home)
        for name, watch_of in WATCHES.items():
            figures[name] = asyncio.run(measure(home, cursors, watch_of))
    assert figures["filters"]["event_count"] == MISSED_COUNT
    print(json.dumps(figures, indent=1))


if __name__ == "__main__":
    main()
