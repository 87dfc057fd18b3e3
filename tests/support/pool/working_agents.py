"""Agents that keep calling a pool of real processes through its balancer."""

import http.client
import itertools
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from hive import connect
from tests.support.node.node_world import eventually
from tests.support.pool.processes import BALANCER, PATIENCE_S


class Agents:
    """Each agent in turn stores a key and reads it back through the balancer, with no retry."""

    def __init__(self, pool, tokens, pause_s):
        self.pool = pool
        self.tokens = tokens
        self.pause_s = pause_s
        self.stored = {}
        self.failures = []
        self.stale = []
        self._stored_at_s = []
        self.numbers = itertools.count()
        self.is_done = threading.Event()

    def work(self):
        while not self.is_done.wait(self.pause_s):
            number = next(self.numbers)
            token = self.tokens[number % len(self.tokens)]
            key = f"{len(self.tokens)}/{number}"
            status, body = self._call(token, "remember", text=f"Step {key}", key=key)
            if status == 200:
                self.stored[key] = body["id"]
                self._stored_at_s.append(time.perf_counter())
                status, body = self._call(token, "get", key=key)
            if status != 200:
                (self.stale if status == 404 else self.failures).append((status, body))

    def _call(self, token, operation, **arguments):
        try:
            return self.pool.call(token, operation, BALANCER, **arguments)
        except (OSError, http.client.HTTPException) as error:  # the balancer has cut the call
            return None, {"detail": repr(error)}

    @contextmanager
    def phase(self, name, *, may_fail=False):
        """Every agent gets a turn after the block. Prints what the agents saw."""
        self.failures.clear()
        self._stored_at_s = [time.perf_counter()]
        yield
        self.await_writes(len(self.tokens))
        times_s = list(self._stored_at_s)
        pause_s = max(later - earlier for earlier, later in itertools.pairwise(times_s))
        statuses = dict(Counter(status for status, _ in self.failures))
        print(f"{name}: {len(times_s) - 1} writes, paused {pause_s:.1f} s, failed {statuses}")
        assert self.stale == []
        assert may_fail or self.failures == []

    def await_writes(self, count):
        wanted = len(self.stored) + count
        eventually(lambda: len(self.stored) >= wanted, "writes go on", PATIENCE_S)

    @contextmanager
    def working(self, thread_count):
        with ThreadPoolExecutor(thread_count) as threads:
            workers = [threads.submit(self.work) for _ in range(thread_count)]
            try:
                yield
            finally:
                self.is_done.set()
        for worker in workers:
            worker.result()


def new_tokens(pool, count):
    rights = [{"prefix": "home/app", "actions": ["remember", "recall"]}]
    names = [f"worker-{count}-{number}" for number in range(count)]
    with connect(pool.folder / "n1") as operator:
        for name in names:
            operator.agent_issue(name=name, capabilities=rights)
        return [operator.token_create(agent=name)["token"] for name in names]
