"""Prints the CPU time of two listings of `HiveStore` at 100 and at 10,000 items.

It needs hive and langgraph in one environment. The node runs in this process, so its work counts.
With one namespace for each item, they take 0.9 and 3.3 ms at 10,000 items. A Postgres index scans
the matching rows for both.

The manual also reports the frameworks' own suites. LangGraph's tests ran with their first set of
parameters, since the others choose a connection or vector type. The suite's test of large batches
ran without a time limit. Its 6,000 calls, with a TTL of 6 s, caused 221 refresh requests on two
busy cores.
"""

import tempfile
import time
from functools import partial
from statistics import median
from timeit import repeat

from langgraph.store.base import PutOp

from hive import connect, initialise
from hive.client.adapters.langgraph import HiveStore


def costs_ms(store, count):
    calls = store.list_namespaces, partial(store.search, ("users",), offset=count - 10)
    return [median(repeat(x, timer=time.process_time, number=1, repeat=51)) * 1_000 for x in calls]


with tempfile.TemporaryDirectory() as folder:
    initialise(f"{folder}/home", listen="127.0.0.1:0")
    with connect(f"{folder}/home") as hive:
        for user_count in (5, 10_000):
            store, costs = HiveStore(hive, scope_id=f"{user_count}"), []
            for first, end in ((0, 100), (100, 10_000)):
                numbers = range(first, end)
                store.batch(
                    PutOp(("users", f"{n % user_count}"), f"{n}", {"n": n}) for n in numbers
                )
                costs.append(costs_ms(store, end))
            for name, few, many in zip(("list_namespaces", "last page"), *costs, strict=True):
                print(f"{user_count} users, {name}: {few:.2f} ms, {many:.2f} ms, {many / few:.1f}x")
