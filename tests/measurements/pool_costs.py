"""Prints the nodes' CPU time for a recall and a write, with and without a pool. Needs Linux.

    python -m tests.measurements.pool_costs [HIVE]

HIVE is the command of the release to compare with, by default this one. Rounds alternate between
the set-ups, so that other load affects them alike. The idle cost is part of each figure.
"""

import os
import subprocess
import sys
import tempfile
import threading
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

import httpx2

from hive import connect
from hive.client.http import http_options
from hive.node import clocks
from hive.testbed.loopback import free_addresses

ROUND_COUNT = 6
CALL_COUNT = 90
WORDS = Path(__file__).parents[2].joinpath("docs/internals/architecture.md").read_text().split()


def words(number, count):
    start = number * 7 % (len(WORDS) - count)
    return f"note {' '.join(WORDS[start : start + count])}"


class Nodes:
    def __init__(self, stack, program, count, pool=""):
        self.program = program
        self.environment = os.environ | ({"HIVE_HTTP_POOL": pool} if pool else {})
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.homes = [folder / f"n{number}" for number in range(count)]
        self.clients = []
        self.http = []
        self.addresses = []
        for home in self.homes:
            listen, http = free_addresses(2)
            if self.clients:
                role = "--standby" if pool else "--writer"
                invite = self.hive(self.homes[0], "invite", home.name, role)
                self.hive(home, "join", invite, "--listen", listen)
            else:
                self.hive(home, "init", "--org", "acme", "--listen", listen)
            self.hive(home, "up", "--detach", "--http", http)
            stack.callback(self.hive, home, "down")
            self.addresses.append(http)
            token = self.hive(home, "token", "create")
            self.clients.append(stack.enter_context(connect(f"http://{http}", token=token)))
            options = http_options(f"http://{http}", token, None, None)
            self.http.append(stack.enter_context(httpx2.Client(**options)))

    def hive(self, home, *line):
        command = [self.program, *line, "--home", home]
        return subprocess.check_output(command, env=self.environment, text=True).strip()

    def cpu_ms(self, home):
        fields = Path(f"/proc/{int((home / 'node.pid').read_text())}/stat").read_text().split()
        return (int(fields[13]) + int(fields[14])) * 1_000 / os.sysconf("SC_CLK_TCK")

    def recall_ms(self, numbers):
        began_ms = self.cpu_ms(self.homes[-1])
        for number in numbers:
            self.clients[-1].recall(words(number, 5))
        return self.cpu_ms(self.homes[-1]) - began_ms

    def write_ms(self, numbers, is_idempotent=False, **options):
        began_ms = sum(map(self.cpu_ms, self.homes))
        for number in numbers:
            key = f"{'i' if is_idempotent else 'k'}{number}"
            headers = {"Idempotency-Key": key} if is_idempotent else {}
            write = {"text": words(number, 20), "key": key, **options}
            self.http[number % 3].post(
                "/v1/remember", json=write, headers=headers
            ).raise_for_status()
        return sum(map(self.cpu_ms, self.homes)) - began_ms


def main(other="hive"):
    with ExitStack() as stack:
        pool = Nodes(stack, "hive", 3, "web")
        plain = Nodes(stack, other, 3)
        lone = Nodes(stack, "hive", 1)
        for nodes in (pool, plain, lone):
            nodes.clients[0].remember_many([{"text": words(at, 20)} for at in range(2_000)])
            for client in nodes.clients:
                client.recall("warm up")
        threading.Event().wait(10)
        began_us = clocks.read().monotonic_us
        idle = {nodes: sum(map(nodes.cpu_ms, nodes.homes)) for nodes in (pool, plain)}
        threading.Event().wait(10)
        for name, nodes in (("pool", pool), ("no pool", plain)):
            used_us = 1_000 * (sum(map(nodes.cpu_ms, nodes.homes)) - idle[nodes]) / 3
            print(
                f"idle, {name}: {used_us / (clocks.read().monotonic_us - began_us):.1%} of a core"
            )
        rounds = [range(at * CALL_COUNT, (at + 1) * CALL_COUNT) for at in range(ROUND_COUNT)]
        totals = Counter()
        for numbers in rounds:
            totals["recall, pool"] += pool.recall_ms(numbers)
            totals["recall, lone node"] += lone.recall_ms(numbers)
        for numbers in rounds:
            totals["write, pool"] += pool.write_ms(numbers)
            totals["write, pool, Idempotency-Key"] += pool.write_ms(numbers, is_idempotent=True)
            totals["write, quorum:3"] += plain.write_ms(numbers, durability="quorum:3")
        for name, total_ms in totals.items():
            print(f"{name}: {total_ms / ROUND_COUNT / CALL_COUNT:.2f} CPU ms", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
