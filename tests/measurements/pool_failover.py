"""Prints as JSON how long writes pause when the primary of a pool of three is killed or frozen.

    python -m tests.measurements.pool_failover

The nodes are processes on one machine. The time runs from the signal until another node has
acknowledged a write, which its client repeats without a pause.
"""

import json
import os
import signal
from contextlib import ExitStack, suppress
from functools import partial

from hive import HiveError, connect
from hive.node import clocks
from tests.compatibility.release import eventually
from tests.measurements.pool_costs import Nodes

ROUND_COUNT = 5


def ready_primary(nodes):
    """Its home, once all nodes are ready."""
    homes = {}
    for home in nodes.homes:
        with connect(home) as operator:
            status = operator.call("status")
        if not status["pool"]["is_ready"]:
            return None
        homes[status["node"]["name"]] = home
    return homes.get(status["pool"]["primary"])


def write(client, stored):
    with suppress(HiveError):
        stored.append(client.remember(f"Note {len(stored)}", once=True)["id"])
        return True
    return False


def pause_s(nodes, number, stored):
    home = eventually(partial(ready_primary, nodes))
    at = nodes.homes.index(home)
    client = nodes.clients[at - 1]
    eventually(partial(write, client, stored))
    pid = int((home / "node.pid").read_text())
    began_us = clocks.read().monotonic_us
    os.kill(pid, number)
    try:
        while not write(client, stored):
            assert clocks.read().monotonic_us - began_us < 60 * 10**6
        return round((clocks.read().monotonic_us - began_us) / 10**6, 2)
    finally:
        if number == signal.SIGSTOP:
            os.kill(pid, signal.SIGCONT)
        else:
            nodes.hive(home, "up", "--detach", "--http", nodes.addresses[at])


def main():
    stored = []
    with ExitStack() as stack:
        nodes = Nodes(stack, "hive", 3, "web")
        result = {
            name: sorted(pause_s(nodes, number, stored) for _ in range(ROUND_COUNT))
            for name, number in (("killed_s", signal.SIGKILL), ("frozen_s", signal.SIGSTOP))
        }
        kept = {memory["id"] for memory in nodes.clients[0].memories()}
        print(json.dumps({**result, "lost_count": len(set(stored) - kept)}), flush=True)


if __name__ == "__main__":
    main()
