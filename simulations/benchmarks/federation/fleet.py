"""10^5 agents of three organisations on six node processes in three regions, with governance.

Each organisation has an issuer node and, in another region, a node with `issue_agent`. The agents
are spread evenly over the six. Everything goes through the public API, with default settings:

1. The operator issues the agents in batches, each with a token and a namespace of its own.
2. Each agent writes a private memory over HTTP with `quorum:2`, so the call returns only with the
   second holder's signed receipt. One in a hundred also writes to `commons`.
3. The node with the most agents, an issuer and voter, is killed. Agents of the other nodes go on
   writing, and then it is started again.
4. Each agent recalls its memory.
5. One agent in a thousand is revoked, and its next write must be refused.
6. The two nodes of each organisation must hold the same, and all six the same `commons`.
"""

from __future__ import annotations

import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from hive.errors import StateError
from hive.testbed.federation import COMMONS, ORGS, Federation, enable_governance
from hive.testbed.member import Member

from ..fixtures import agent_load as load
from ..fixtures.agent_load import PATIENCE_S, SHARED, Agent, Connection, Restart, say
from ..fixtures.program import cpu_s

FULL_COUNT: Final = 100_000
WALL_GOAL_S: Final = 20 * 60
SHARING_STEP: Final = 100
REVOKED_STEP: Final = 1_000
CONNECTION_COUNT: Final = 4
"""Calls at once on each node."""
COMPARE_PAUSE_S: Final = 2
ROWS_WAIT_S: Final = 120
"""The longest wait for equal row counts before the digests are compared anyway."""


@dataclass(frozen=True, slots=True)
class Phase:
    """`cpu_s` is that of all nodes and of the load generator."""

    wall_s: float
    cpu_s: float


@dataclass(frozen=True, slots=True)
class FleetReport:
    """The result of `hive bench fleet`. A failed check raises instead."""

    agent_count: int
    sharing_count: int
    revoked_count: int
    phases: dict[str, Phase]
    retries: dict[str, int]
    largest_agent_count: int
    largest_namespace_count: int
    restart: Restart
    final_heap_mb: int
    store_mb: int
    governance_entry_count: int

    @property
    def total(self) -> Phase:
        return _total(self.phases)

    @property
    def goal_met(self) -> bool:
        return self.total.wall_s <= WALL_GOAL_S

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "total": asdict(self.total), "goal_met": self.goal_met}

    def text(self) -> str:
        """The figures beside their goals."""
        return "\n".join(
            [
                f"{self.agent_count:,} agents; {self.sharing_count:,} wrote to commons, "
                f"{self.revoked_count:,} were revoked (goal: {FULL_COUNT:,} in {WALL_GOAL_S} s)",
                *_table(self.phases, self.agent_count),
                f"largest node: {self.largest_agent_count:,} agents, "
                f"{self.largest_namespace_count:,} namespaces, {self.store_mb} MB store, "
                f"{self.final_heap_mb} MB heap at the end",
                _restart_text(self.restart),
                f"governance log: {self.governance_entry_count:,} entries; "
                f"retried calls: {self.retries or 'none'}",
            ]
        )


def _total(phases: dict[str, Phase]) -> Phase:
    done = phases.values()
    return Phase(sum(each.wall_s for each in done), sum(each.cpu_s for each in done))


def _table(phases: dict[str, Phase], agent_count: int) -> list[str]:
    return [
        f"{name:10}{each.wall_s:8.1f} s{each.cpu_s:8.1f} s CPU"
        f"{1_000 * each.cpu_s / agent_count:8.2f} ms per agent"
        for name, each in {**phases, "total": _total(phases)}.items()
    ]


def _restart_text(restart: Restart) -> str:
    return f"its restart: {restart.wall_s} s, {restart.cpu_s} s CPU, {restart.heap_mb} MB heap"


class _Meter:
    """Times phases, and adds up the CPU time of processes that come and go."""

    def __init__(self, federation: Federation) -> None:
        self._federation = federation
        self._cpu_by_pid: dict[int, float] = {}
        self.phases: dict[str, Phase] = {}

    def cpu_s(self) -> float:
        """Call it before killing a node."""
        running = (m for m in self._federation if m.process and m.process.poll() is None)
        self._cpu_by_pid |= {each.pid: cpu_s(each.pid) for each in running}
        return time.process_time() + sum(self._cpu_by_pid.values())

    @contextmanager
    def phase(self, name: str) -> Iterator[None]:
        began, before = time.perf_counter(), self.cpu_s()
        try:
            yield
        finally:
            done = Phase(round(time.perf_counter() - began, 1), round(self.cpu_s() - before, 1))
            self.phases[name] = done
        heap_mb = max(load.heap_mb(each.pid) for each in self._federation)
        say(f"{name}: done in {done.wall_s} s, {done.cpu_s} s CPU; largest heap {heap_mb} MB")


def measure(agent_count: int = FULL_COUNT, connection_count: int = CONNECTION_COUNT) -> FleetReport:
    """Runs the six steps above. If it fails or is interrupted, it prints what it has measured."""
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        federation = Federation(Path(folder))
        meter = _Meter(federation)
        try:
            return _run(federation, meter, agent_count, connection_count)
        except BaseException:
            say("\n".join(["stopped in the last of these:", *_table(meter.phases, agent_count)]))
            raise
        finally:
            federation.stop()


def _run(
    federation: Federation, meter: _Meter, agent_count: int, connection_count: int
) -> FleetReport:
    retries = Counter[str]()
    for_each = partial(
        load.for_each, retries=retries, connection_count=connection_count, used_cpu_s=meter.cpu_s
    )
    with meter.phase("found"):
        _start(federation)
    with meter.phase("issue"):
        agents = _issue(federation.members, agent_count)
    with meter.phase("write"):
        for_each(agents, partial(load.remember, durability="quorum:2"), "write")
        for_each(agents[::SHARING_STEP], _share, "commons")
    largest = federation.members[0]
    with meter.phase("kill"):
        meter.cpu_s()
        largest.kill()
        others = [each for each in agents[1::SHARING_STEP] if each.member is not largest]
        for_each(others, _write_during_outage, "outage")
        restart = load.restart(largest)
        say(f"kill: {largest.name} was killed; {_restart_text(restart)}")
    with meter.phase("recall"):
        for_each(agents, load.recall, "recall")
    with meter.phase("revoke"):
        revoked = agents[::REVOKED_STEP]
        for_each(revoked, _revoke, "revoke", connection_count=1)
    with meter.phase("converge"):
        status = _converge(federation, agents, len(revoked))
        with load.operator(largest) as client:
            entry_count = client.call("governance_status")["index"]
    return FleetReport(
        agent_count=len(agents),
        sharing_count=len(agents[::SHARING_STEP]) + len(others),
        revoked_count=len(revoked),
        phases=meter.phases,
        retries=dict(retries),
        largest_agent_count=sum(each.member is largest for each in agents),
        largest_namespace_count=len(status["store"]["namespaces"]),
        restart=restart,
        final_heap_mb=load.heap_mb(largest.pid),
        store_mb=status["store"]["bytes_used"] // 10**6,
        governance_entry_count=entry_count,
    )


def _start(federation: Federation) -> None:
    federation.found()
    _launch(federation.enrol_first_nodes())
    actions = ["issue_agent", "remember", "recall"]
    second = federation.enrol_second_nodes(
        lambda org: [{"prefix": each, "actions": actions} for each in (org, COMMONS)]
    )
    _launch(second)
    federation.wait(_is_ready, federation.members, "to connect", PATIENCE_S, 0.5)
    enable_governance(federation, PATIENCE_S)


def _launch(members: Sequence[Member]) -> None:
    for member in members:
        load.serve_http(member)
        member.answer_s = PATIENCE_S
        member.start()
    for member in members:
        member.await_ready(PATIENCE_S)


def _is_ready(member: Member) -> bool:
    status = member.call("status")
    return bool(status["peers"]["connected"] == 5 and status["freshness"]["is_fresh"])


def _issue(members: Sequence[Member], count: int) -> list[Agent]:
    def issue(at: int) -> list[Agent]:
        return list(load.issue(members[at], len(range(at, count, len(members)))))

    with ThreadPoolExecutor(len(members)) as pool:
        return [agent for agents in pool.map(issue, range(len(members))) for agent in agents]


def _share(connection: Connection, agent: Agent) -> None:
    connection.call(agent, "remember", text=f"{agent.name} is on duty.", namespace=SHARED)


def _write_during_outage(connection: Connection, agent: Agent) -> None:
    connection.call(agent, "remember", text="A node is down.", namespace=agent.namespace)
    _share(connection, agent)


def _revoke(connection: Connection, agent: Agent) -> None:
    with load.operator(agent.member) as client:
        client.call("revoke", name=agent.name, reason="retired")
    try:
        _share(connection, agent)
    except load.CallRefused as refusal:
        if "revoked" in str(refusal):
            return
        raise
    raise StateError(f"{agent.name} could still write after its revocation")


def _row_count(member: Member) -> int:
    with load.operator(member) as client:
        lines: list[str] = client.call("exposition")["text"].splitlines()
    line = next(each for each in lines if each.startswith("hive_store_rows_total "))
    return round(float(line.split()[1]))


def _await_equal_rows(members: Sequence[Member]) -> None:
    """Equal row counts are a much cheaper hint than a status, but replicas can agree without."""
    give_up_at, shown = time.perf_counter() + ROWS_WAIT_S, dict[str, int]()
    while time.perf_counter() < give_up_at:
        counts = {each.name: _row_count(each) for each in members}
        if len({(each.org, counts[each.name]) for each in members}) == len(ORGS):
            return
        if counts != shown:
            say(f"converge: rows {counts}")
        shown = counts
        time.sleep(COMPARE_PAUSE_S)


def _converge(
    federation: Federation, agents: Sequence[Agent], revoked_count: int
) -> dict[str, Any]:
    """Waits until the replicas agree, checks what each holds, and returns the first's status."""

    def status(member: Member) -> dict[str, Any]:
        with load.operator(member) as client:
            return client.call("status")

    members, give_up_at = federation.members, time.perf_counter() + PATIENCE_S
    while True:
        _await_equal_rows(members)
        with ThreadPoolExecutor(len(members)) as pool:
            found = list(pool.map(status, members))
        digests = {(m.org, each["replica_digest"]) for m, each in zip(members, found, strict=True)}
        shared = {(each["shared_digest"], each["federation"]["revocations"]) for each in found}
        if len(digests) == len(ORGS) and len(shared) == 1:
            break
        if time.perf_counter() > give_up_at:
            raise StateError(f"the replicas still differ after {PATIENCE_S} s")
        say("converge: the replicas still differ")
        time.sleep(COMPARE_PAUSE_S)
    for member, each in zip(members, found, strict=True):
        expected = {agent.namespace for agent in agents if agent.member.org == member.org}
        if set(each["store"]["namespaces"]) != {SHARED, *expected}:
            raise member.failure("does not hold exactly its organisation's namespaces")
        if each["federation"]["revocations"] != revoked_count:
            raise member.failure("does not know every revocation")
    return found[0]
