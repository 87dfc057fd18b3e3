"""What a call costs among 200 and among 20,000 agents, and the start of a node with 50,000.

Two node processes are filled through the public API, with one namespace and memory per agent. They
then take turns, so that a change in the machine's speed affects both. A figure is the node's CPU
time per call, including its background work; the median of the rounds counts.

Writes and recalls go over HTTP with the agent's token, except the recall by an agent that may read
all namespaces, which is the operator's call. The goal is a ratio of at most 1.3. The larger node is
then given 50,000 agents and restarted. An idle agent is one row on disk and its trust records. A
namespace takes memory for its search index, its quota and its digests.
"""

from __future__ import annotations

import tempfile
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import asdict, dataclass
from functools import partial
from itertools import count
from pathlib import Path
from statistics import median
from typing import Final

from hive.testbed.member import Member

from ..fixtures import agent_load as load
from ..fixtures.agent_load import PATIENCE_S, Agent, Connection, Restart, say
from ..fixtures.homes import found_homes
from ..fixtures.program import cpu_s

SMALL_COUNT: Final = 200
RATIO_GOAL: Final = 1.3
START_GOAL_S: Final = 3
HEAP_GOAL_MB: Final = 300


@dataclass(frozen=True, slots=True)
class ScaleReport:
    """The result of `hive bench scale`."""

    namespace_count: int
    call_cpu_ms: dict[str, tuple[float, float]]
    """On the small node, and on the large one."""
    agent_count: int
    restart: Restart
    small_restart: Restart
    serving_heap_mb: int
    """After a recall, so with the search index and its model."""

    @property
    def goal_met(self) -> bool:
        is_flat = all(large <= RATIO_GOAL * small for small, large in self.call_cpu_ms.values())
        is_lean = self.restart.cpu_s <= START_GOAL_S and self.serving_heap_mb <= HEAP_GOAL_MB
        return is_flat and is_lean

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """The figures beside their goals."""
        lines = [f"CPU per call among {SMALL_COUNT} and {self.namespace_count:,} agents:"]
        lines += [
            f"{name:20}{small:6.2f} ms{large:6.2f} ms  {large / small:.2f} x (goal {RATIO_GOAL})"
            for name, (small, large) in self.call_cpu_ms.items()
        ]
        start = self.restart
        lines += [
            f"start with {self.agent_count:,} agents: {start.cpu_s} s CPU (goal {START_GOAL_S}), "
            f"{start.wall_s} s wall, {start.heap_mb} MB heap",
            f"start of the small node: {self.small_restart.cpu_s} s CPU",
            f"after a recall: {self.serving_heap_mb} MB heap (goal {HEAP_GOAL_MB})",
        ]
        return "\n".join(lines)


def measure(
    namespace_count: int = 20_000,
    agent_count: int = 50_000,
    call_count: int = 100,
    round_count: int = 5,
) -> ScaleReport:
    """The large node has `namespace_count` agents in the rounds, and `agent_count` at its start."""
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder, ExitStack() as stack:
        small = _filled(stack, Path(folder) / "small", SMALL_COUNT)
        large = _filled(stack, Path(folder) / "large", namespace_count)
        rounds = [[_round(each, call_count) for each in (small, large)] for _ in range(round_count)]
        costs = {
            name: tuple(round(median(pair[side][name] for pair in rounds), 3) for side in (0, 1))
            for name in rounds[0][0]
        }
        member, issued = large[0].member, namespace_count + call_count * round_count
        say(f"issuing up to {agent_count:,} agents")
        issued += len(list(load.issue(member, max(0, agent_count - issued), namespace_count)))
        _stop(member)
        restart = load.restart(member)
        load.for_each(large[:1], load.recall, "recall", Counter())
        heap_mb = load.heap_mb(member.pid)
        _stop(small[0].member)
        baseline = load.restart(small[0].member)
        pairs = {name: (each[0], each[1]) for name, each in costs.items()}
        return ScaleReport(namespace_count, pairs, issued, restart, baseline, heap_mb)


def _filled(stack: ExitStack, folder: Path, agent_count: int) -> list[Agent]:
    folder.mkdir()
    (home,) = found_homes(folder, ("acme",))
    member = Member("acme", "acme", "eu-west", home.path)
    load.serve_http(member)
    stack.callback(_stop, member)
    load.restart(member)
    agents = list(load.issue(member, agent_count))
    load.for_each(agents, load.remember, f"{folder.name} node", Counter())
    load.for_each(agents[-1:], load.recall, "recall", Counter())  # waits for the index
    return agents


def _stop(member: Member) -> None:
    member.terminate()
    member.stop(PATIENCE_S)


_NUMBERS: Final[Iterator[int]] = count()


def _round(agents: list[Agent], call_count: int) -> dict[str, float]:
    """The same number of agents call on both nodes, spread over all of them."""
    member = agents[0].member
    callers = [agents[at * len(agents) // call_count] for at in range(call_count)]
    with load.operator(member) as client, closing(Connection(member, Counter())) as connection:

        def issue(agent: Agent) -> None:
            name = f"single-{next(_NUMBERS)}"
            client.call("agent_issue", name=name, capabilities=load.rights(member.org, name))

        calls: dict[str, Callable[[Agent], object]] = {
            "issue": issue,
            "write": partial(load.remember, connection),
            "recall": partial(load.recall, connection),
            "recall, may read all": lambda agent: client.recall("report", prefix=agent.namespace),
        }
        costs = {}
        for name, call in calls.items():
            before = cpu_s(member.pid)
            for agent in callers:
                call(agent)
            costs[name] = 1_000 * (cpu_s(member.pid) - before) / call_count
        return costs
