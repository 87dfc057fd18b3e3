"""Measures what sharing a project costs: `python tests/measurements/project_cost.py [COUNT]`.

One node in this process stores docstrings of the standard library in two projects. One stays
private. The other is previewed and shared in `commons`, which copies every memory, and is later
stopped. Each hook is the two calls that it makes, without the start of its process. The projects
take turns, and each figure is the median CPU time of all threads. No partner is connected.
"""

import json
import statistics
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

from hive import connect
from hive.node.home import initialise
from hive.testbed.docstrings import docstrings

HOOKS = {"opening": {}, "prompt": {"prompt": "read the file and return its lines as a list"}}
TURN_COUNT = 9
SHOP, CONTROL = (
    {"name": name, "folder": name, "path": digit, "origin": digit * 16}
    for name, digit in (("shop", "a"), ("control", "b"))
)


def cpu_s(work):
    began = time.process_time()
    work()
    return time.process_time() - began


def run_hook(client, repository, arguments):
    name = client.call("project", repository=repository)["name"]
    client.call("context", prefix="home", project=name, count=76, **arguments)


def await_indexes(client):
    client.call("recall", text="file")
    client.call("kg_query", entity="file")


def hook_costs(client):
    await_indexes(client)
    costs = {}
    for hook, arguments in HOOKS.items():
        calls = [partial(run_hook, client, repository, arguments) for repository in (SHOP, CONTROL)]
        turns = [list(map(cpu_s, calls)) for _ in range(TURN_COUNT)]
        measured, control = map(statistics.median, zip(*turns, strict=True))
        costs[hook] = {"cpu_ms": 1_000 * measured, "private_cpu_ms": 1_000 * control}
    return costs


def measure(client, count=2_000):
    items = [{"text": docstring.sentence} for docstring in docstrings(count)]
    for repository in (SHOP, CONTROL):
        namespace = client.call("project", repository=repository)["namespace"]
        client.remember_many(items, namespace=namespace)
    share = partial(client.call, "project_bind", repository=SHOP, namespace="commons/shop")
    return {
        "memory_count": len(items),
        "before": hook_costs(client),
        "preview_cpu_s": cpu_s(partial(share, dry_run=True)),
        "share_cpu_s": cpu_s(share),
        "shared": hook_costs(client),
        "stop_cpu_s": cpu_s(partial(client.call, "project_unshare", repository=SHOP)),
        "stopped": hook_costs(client),
    }


def main():
    with tempfile.TemporaryDirectory() as top:
        home = Path(top, "home")
        initialise(home)
        with connect(home) as client:
            print(json.dumps(measure(client, *map(int, sys.argv[1:])), indent=1))


if __name__ == "__main__":
    main()
