"""Prints the recalls a second of a lone node, and of a pool of two. Needs two idle cores.

    python -m tests.measurements.pool_scaling

The callers share those cores, so they use plain HTTP and do not decode the answers.
"""

import http.client
import json
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from hive.node import clocks
from tests.measurements.pool_costs import Nodes, words

MEMORY_COUNT = 2_000
CALLER_COUNT = 8
ROUND_COUNT = 4
ROUND_S = 3


def count_recalls(address, token, caller):
    end_us = clocks.read().monotonic_us + ROUND_S * 10**6
    headers = {"Authorization": f"Bearer {token}"}
    count = 0
    with closing(http.client.HTTPConnection(address)) as connection:
        while clocks.read().monotonic_us < end_us:
            body = json.dumps({"text": words(count * CALLER_COUNT + caller, 5)})
            connection.request("POST", "/v1/recall", body.encode(), headers)
            response = connection.getresponse()
            answer = response.read()
            assert response.status == 200, answer
            count += 1
    return count


def prepare_callers(nodes):
    nodes.clients[0].remember_many([{"text": words(at, 20)} for at in range(MEMORY_COUNT)])
    for client in nodes.clients:
        client.recall("warm up")
    token = nodes.hive(nodes.homes[0], "token", "create")
    return [
        (nodes.addresses[caller % len(nodes.addresses)], token, caller)
        for caller in range(CALLER_COUNT)
    ]


def main():
    with ExitStack() as stack, ThreadPoolExecutor(CALLER_COUNT) as threads:
        setups = {
            "lone node": prepare_callers(Nodes(stack, "hive", 1)),
            "pool of two": prepare_callers(Nodes(stack, "hive", 2, "web")),
        }
        totals = Counter()
        for _ in range(ROUND_COUNT):
            for name, callers in setups.items():
                totals[name] += sum(threads.map(lambda caller: count_recalls(*caller), callers))
        for name, total in totals.items():
            print(f"{name}: {total / ROUND_COUNT / ROUND_S:.0f} recalls a second", flush=True)


if __name__ == "__main__":
    main()
