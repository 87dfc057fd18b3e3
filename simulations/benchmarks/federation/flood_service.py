"""The part of `hive bench flood` that measures recalls, overload and the cost of idle calls."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass
from functools import partial
from itertools import count
from pathlib import Path
from statistics import median
from typing import Final

import numpy as np
import trio

from hive.client.client import Client
from hive.errors import StateError
from hive.testbed.any_release import connect_any_release
from hive.testbed.docstrings import docstrings

from ..fixtures.call_counter import CallCounter
from ..fixtures.homes import found_homes
from ..fixtures.program import cpu_s, run
from ..fixtures.python_calls import calls_per_round
from ..fixtures.recall_load import RecallLoad

ANSWERED_GOAL: Final = 0.7
QUIET_GOAL: Final = 5.0
IDLE_COST_GOAL: Final = 1.1
AGENT_COUNT: Final = 4
BATCH_COUNT: Final = 1_000
QUIET_PER_S: Final = 4
TIMEOUT_S: Final = 30.0
NOTES: Final = "acme/notes"

_IDLE_CALLS: Final[Mapping[str, Callable[[Client, int], object]]] = {
    "get": lambda client, number: client.get(key="pump", namespace=NOTES),
    "recall": lambda client, number: client.recall(f"pump {number}", prefix=NOTES),
    "remember": lambda client, number: client.remember(f"valve {number}", namespace="acme/log"),
}


@dataclass(frozen=True, slots=True)
class Overload:
    """Recalls over HTTP among all memories."""

    capacity_per_s: float
    answered_at_2: float
    """Answers within a second at twice the capacity, as a share of the capacity."""
    answered_at_5: float
    quiet_ratio: float
    """A quiet agent's median recall beside a busy agent, relative to an idle node."""


@dataclass(frozen=True, slots=True)
class ServiceFigures:
    """The figures of this version."""

    idle_cpu_ms: dict[str, float]
    overload: Overload
    private_idle_ms: float
    """The median recall in a private namespace."""
    private_flooded_ms: float
    shared_flooded_ms: float
    """The median recall in the namespace that the partner floods."""

    @property
    def goal_met(self) -> bool:
        answered = min(self.overload.answered_at_2, self.overload.answered_at_5)
        return answered >= ANSWERED_GOAL and self.overload.quiet_ratio <= QUIET_GOAL

    def text(self) -> str:
        load = self.overload
        costs = ", ".join(f"{name} {ms:.2f}" for name, ms in self.idle_cpu_ms.items())
        return (
            f"  median recall: private {self.private_idle_ms:.1f} ms; under the flood private "
            f"{self.private_flooded_ms:.1f} ms, shared {self.shared_flooded_ms:.1f} ms\n"
            f"  of {load.capacity_per_s:.0f} recalls/s, answered in time at 2x "
            f"{load.answered_at_2:.0%}, at 5x {load.answered_at_5:.0%}   "
            f"goal >= {ANSWERED_GOAL:.0%}\n"
            f"  quiet agent beside a busy one x {load.quiet_ratio:.1f}   goal <= {QUIET_GOAL:.0f}\n"
            f"  CPU ms on an idle node: {costs}"
        )


class Pair:
    """A node of one version with private memories, and its partner. `stack` stops both."""

    def __init__(
        self,
        stack: ExitStack,
        program: Sequence[str],
        folder: Path,
        on_partner_cores: AbstractContextManager[None],
    ) -> None:
        home, partner = found_homes(folder, ("acme", "bell"))
        started = json.loads(
            run(program, home.path, "up", "--detach", "--http", "127.0.0.1:0", "--json")
        )
        stack.callback(run, program, home.path, "down")
        with on_partner_cores:
            run(program, partner.path, "up", "--detach")
        stack.callback(run, program, partner.path, "down")
        self.stack = stack
        self.pid: int = started["pid"]
        self.client = stack.enter_context(connect_any_release(home.path))
        self.partner = stack.enter_context(connect_any_release(partner.path))
        self._words = " ".join(docstring.rest for docstring in docstrings(500)).split()
        self._random = np.random.default_rng(0)
        port = int(started["http"].rpartition(":")[2])
        self._load = RecallLoad(port, (self._text(8) for _ in count()))
        self._tokens: list[str] = []

    def _text(self, word_count: int) -> str:
        positions = self._random.integers(len(self._words), size=word_count)
        return " ".join(self._words[position] for position in positions)

    def write_note(self) -> None:
        """Writes the one memory of the private namespace."""
        self.client.remember("Pump seven leaks at the flange", key="pump", namespace=NOTES)

    def fill(self, memories_count: int) -> None:
        """Writes and indexes the memories, and issues the agents that recall them."""
        for first in range(0, memories_count, BATCH_COUNT):
            items = [
                {"text": self._text(30)} for _ in range(min(BATCH_COUNT, memories_count - first))
            ]
            self.client.remember_many(items, namespace="acme/docs")
        for number in range(AGENT_COUNT):
            self.client.call("agent_issue", name=f"agent-{number}")
            self._tokens.append(self.client.call("token_create", agent=f"agent-{number}")["token"])
        self.client.recall("pump")

    def median_recall_ms(self, prefix: str, duration_s: float) -> float:
        """Recalls over the control socket, with pauses."""
        durations_s: list[float] = []
        end = time.perf_counter() + duration_s
        while (began := time.perf_counter()) < end or not durations_s:
            self.client.recall("pump flood", prefix=prefix)
            durations_s.append(time.perf_counter() - began)
            time.sleep(1 / QUIET_PER_S)
        return 1_000 * median(durations_s)

    async def overload(self, phase_s: int) -> Overload:
        """Measures the capacity with one client, and then offers more."""
        load = self._load
        quiet, busy = self._tokens[:2]
        idle_s = median(await load.offer([quiet], QUIET_PER_S, phase_s / 2, TIMEOUT_S))
        serial_s = [await load.recall_s(busy, TIMEOUT_S) for _ in range(12 * phase_s)]
        capacity = len(serial_s) / sum(serial_s)
        if not capacity:
            raise StateError("a recall failed on the idle node", hint="try a less busy machine")
        answered = {}
        for multiple in (2, 5):
            durations_s = await load.offer(self._tokens, multiple * capacity, phase_s, 1)
            answered[multiple] = sum(taken_s <= 1 for taken_s in durations_s) / (capacity * phase_s)
            await trio.to_thread.run_sync(self.client.recall, "pump")  # waits for abandoned calls
        async with trio.open_nursery() as nursery:
            nursery.start_soon(load.offer, [busy], 2 * capacity, phase_s, TIMEOUT_S)
            beside_s = median(await load.offer([quiet], QUIET_PER_S, phase_s, TIMEOUT_S))
        return Overload(capacity, answered[2], answered[5], min(beside_s, TIMEOUT_S) / idle_s)


def idle_calls(pair: Pair, counter: CallCounter) -> dict[str, int]:
    """The Python calls of each call. The pair must run the counter's program."""
    return {
        operation: calls_per_round([counter], partial(call, pair.client))[0]
        for operation, call in _IDLE_CALLS.items()
    }


def idle_cpu_ms(pairs: Mapping[str, Pair], call_count: int) -> dict[str, dict[str, float]]:
    """Each version's median CPU time for each call. The versions alternate, call by call."""
    medians: dict[str, dict[str, float]] = {version: {} for version in pairs}
    for operation, call in _IDLE_CALLS.items():
        samples: dict[str, list[float]] = {version: [] for version in pairs}
        for number in range(call_count):
            for version, pair in pairs.items():
                before_s = cpu_s(pair.pid)
                call(pair.client, number)
                time.sleep(0.001)  # the kernel updates another process's clock when that sleeps
                samples[version].append(cpu_s(pair.pid) - before_s)
        for version, used_s in samples.items():
            medians[version][operation] = 1_000 * median(used_s)
    return medians
