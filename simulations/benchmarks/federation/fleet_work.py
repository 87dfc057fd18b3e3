"""The part of `hive bench fleet` in which all agents are connected and work at the same time."""

from __future__ import annotations

import gc
import math
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

import numpy as np
import trio

from hive.addresses import parse_address
from hive.errors import ConfigError, StateError
from hive.node.concurrency.connections import file_limit, raise_file_limit
from hive.node.concurrency.waiting import until
from hive.node.home import Home
from hive.testbed.federation import Federation
from hive.testbed.member import Member
from hive.testbed.task_sharing import orderer

from ..fixtures import agent_load as load
from ..fixtures.agent_load import BATCH_COUNT, PATIENCE_S, Agent, say
from ..fixtures.connected_agent import ConnectedAgent
from ..fixtures.program import peak_resident_bytes
from ..fixtures.team_work import LIBRARY, TASKS, Samples, Task, Teams, Texts
from .fleet_report import KINDS, Audit, Latency, Step, WorkReport, highest_sustained

FIRST_PER_S: Final = 10.0
STEP_SHARE: Final = 1 / 12
OUTAGE_SHARE: Final = 1 / 4
"""Of the working time: each step of the search, and the last step, in which a node is killed."""
BACKLOG_S: Final = 5
"""A step of the search is cut short once the actions of so many seconds are unfinished."""
DELIVERY_S: Final = 60
"""How long a step waits for its events after its last call."""
POLL_S: Final = 0.2
SPARE_FILE_COUNT: Final = 2_000

Results = Mapping[str, Collection[str]]
"""The ids of the memories that one node lists under each key."""


def require_open_files(agent_count: int) -> None:
    raise_file_limit()
    if (needed := agent_count + SPARE_FILE_COUNT) > file_limit():
        raise ConfigError(
            f"{agent_count:,} connected agents need {needed:,} open files, "
            f"and this process may have {file_limit():,}",
            hint="lower agent_count or active_count, or raise `ulimit -Hn`",
        )


def fill_library(federation: Federation, memory_count: int) -> None:
    """The organisations write the missing memories in turn. Waits until every node has them."""
    writers = federation.writers
    stored_count = max(map(_library_count, federation))
    texts = Texts(stored_count)
    for number, first in enumerate(range(stored_count, memory_count, BATCH_COUNT)):
        items = [{"text": texts.draw(30)} for _ in range(min(BATCH_COUNT, memory_count - first))]
        writers[number % len(writers)].call("remember_many", items=items, namespace=LIBRARY)
    federation.wait(
        lambda member: _library_count(member) >= memory_count,
        federation.members,
        "to index the shared memories",
        PATIENCE_S,
        poll_s=1,
    )


def _library_count(member: Member) -> int:
    return sum(row["count"] for row in member.call("taxonomy", prefix=LIBRARY)["namespaces"])


def next_rate(steps: Sequence[Step]) -> float:
    """Doubles the rate until a step fails, and then bisects.

    A failure bounds only the next two steps, because a passing disturbance may have caused it.
    """
    best = highest_sustained(steps)
    if best is None:
        return steps[-1].actions_per_s / 2 if steps else FIRST_PER_S
    rate = best.actions_per_s
    if failed := [step.actions_per_s for step in steps[-2:] if step.actions_per_s > rate]:
        return math.sqrt(rate * min(failed))
    return rate * (2 if all(step.is_sustained for step in steps) else math.sqrt(2))


def audit(tasks: Collection[Task], listings: Sequence[Results]) -> Audit:
    """Compares the acknowledgements and events with the results that each node lists."""
    lost_count = 0
    missing_count = 0
    double_count = 0
    for task in tasks:
        listed = [listing.get(task.key, ()) for listing in listings]
        ids = task.acknowledged.union(*listed)
        missing_count += not all(listed)
        double_count += len(ids) > 1
        lost_count += sum((agent.name, id) not in task.seen for agent in task.team for id in ids)
    event_count = sum(len(task.team) for task in tasks)
    return Audit(len(tasks), event_count, lost_count, missing_count, double_count)


def _results(member: Member) -> Results:
    results = defaultdict(list)
    cursor = ""
    while True:
        page = member.call("list", prefix=TASKS, count=500, cursor=cursor)
        for memory in page["memories"]:
            results[memory["key"]].append(memory["id"])
        if not (cursor := page["cursor"]):
            return results


class Work:
    """One run on a federation that has its agents, its library and its coordinated namespace."""

    def __init__(
        self, federation: Federation, agents: Sequence[Agent], node_cpu_s: Callable[[], float]
    ) -> None:
        self._federation = federation
        self._node_cpu_s = node_cpu_s
        ports = {
            member.name: parse_address(Home(member.home).settings().http)[1]
            for member in federation
        }
        connected = [ConnectedAgent(agent, ports[agent.member.name]) for agent in agents]
        self._teams = Teams(connected)
        self._random = np.random.default_rng(0)
        self._reconnect_s = 0.0
        self._peak_resident_mb = 0

    def measure(self, working_s: int) -> WorkReport:
        try:
            return trio.run(self._measure, working_s)
        except BaseExceptionGroup as group:
            first: BaseException = group
            while isinstance(first, BaseExceptionGroup):
                first = first.exceptions[0]
            raise first from None
        finally:
            gc.unfreeze()

    async def _measure(self, working_s: int) -> WorkReport:
        async with trio.open_nursery() as nursery:
            await self._connect(nursery)
            began_at = trio.current_time()
            steps: list[Step] = []
            while trio.current_time() < began_at + (1 - OUTAGE_SHARE) * working_s:
                steps.append(await self._step(next_rate(steps), STEP_SHARE * working_s, Samples()))
            rate = (highest_sustained(steps) or steps[-1]).actions_per_s / 2
            outage = await self._outage(rate, OUTAGE_SHARE * working_s)
            worked_s = trio.current_time() - began_at
            listings = [
                await trio.to_thread.run_sync(_results, member) for member in self._federation
            ]
            nursery.cancel_scope.cancel()
        self._sample_memory()
        return WorkReport(
            agent_count=len(self._teams.agents),
            node_count=len(listings),
            memory_count=min(map(_library_count, self._federation)),
            working_s=round(worked_s, 1),
            search=steps,
            outage=outage,
            reconnect_s=self._reconnect_s,
            audit=audit(self._teams.tasks.values(), listings),
            peak_resident_mb=self._peak_resident_mb,
        )

    async def _connect(self, streams: trio.Nursery) -> None:
        """Opens all streams at once. Then loads each node's index, and appoints the orderer."""
        began_at = trio.current_time()
        self._teams.start_watching(streams)
        await self._await_watchers()
        say(f"connect: all agents watch after {trio.current_time() - began_at:.1f} s")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._teams.act, Samples(), began_at)
            for agent in {agent.member.name: agent for agent in self._teams.agents}.values():
                nursery.start_soon(self._teams.recall, agent, Samples(), began_at)
        gc.freeze()  # a full collection of the streams' objects would count as the nodes' latency

    async def _await_watchers(self) -> None:
        agents = self._teams.agents
        if not await until(lambda: all(agent.is_watching for agent in agents), POLL_S, PATIENCE_S):
            raise StateError(f"some agents have no stream after {PATIENCE_S} s")

    async def _step(self, rate: float, duration_s: float, samples: Samples) -> Step:
        """Starts actions at random times, whether or not the earlier ones have ended."""
        began_at = trio.current_time()
        nodes_before_s = self._node_cpu_s()
        own_before_s = time.process_time()
        due_at = began_at
        is_complete = True
        async with trio.open_nursery() as nursery:
            while is_complete and due_at < began_at + duration_s:
                nursery.start_soon(self._teams.act, samples, due_at)
                due_at += self._random.exponential(1 / rate)
                await trio.sleep_until(min(due_at, began_at + duration_s))
                is_complete = bool(samples.excluded) or len(nursery.child_tasks) <= BACKLOG_S * rate
            offered_s = trio.current_time() - began_at
            nodes_s = self._node_cpu_s() - nodes_before_s
            own_s = time.process_time() - own_before_s
        await self._await_watchers()
        tasks = [task for task in self._teams.tasks.values() if task.samples is samples]
        await until(lambda: not any(task.unaware_count for task in tasks), POLL_S, DELIVERY_S)
        durations_s = samples.durations_s
        durations_s["delivery"] += [DELIVERY_S] * sum(task.unaware_count for task in tasks)
        step = Step(
            actions_per_s=round(rate, 2),
            duration_s=round(offered_s, 1),
            is_complete=is_complete,
            calls_per_s=round(samples.call_count / offered_s, 1),
            calls=Latency.of(
                durations_s["recall"] + durations_s["claim"] + durations_s["remember"]
            ),
            latencies={kind: Latency.of(durations_s[kind]) for kind in KINDS},
            retries=dict(samples.retries),
            node_cores=round(nodes_s / offered_s, 2),
            client_cores=round(own_s / offered_s, 2),
        )
        say(f"work: {step.text()}")
        return step

    async def _outage(self, rate: float, duration_s: float) -> Step:
        victim = orderer(self._federation, TASKS)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._kill_and_restart, victim, duration_s / 5)
            return await self._step(rate, duration_s, Samples(excluded=victim))

    async def _kill_and_restart(self, victim: Member, pause_s: float) -> None:
        await trio.sleep(pause_s)
        self._sample_memory()
        self._node_cpu_s()  # the last reading of this process
        victim.kill()
        await trio.sleep(pause_s)
        launched_at = trio.current_time()
        await trio.to_thread.run_sync(load.restart, victim)
        await self._await_watchers()
        self._reconnect_s = round(trio.current_time() - launched_at, 1)
        say(f"kill: the agents of {victim.name} watch again {self._reconnect_s} s after its launch")

    def _sample_memory(self) -> None:
        for member in self._federation:
            load.require_running(member)
            resident_mb = peak_resident_bytes(member.pid) // 10**6
            self._peak_resident_mb = max(self._peak_resident_mb, resident_mb)
