"""Many agents of several organisations on node processes in three regions, with governance.

Each organisation has an issuer node and, in another region, a node with `issue_agent`. The agents
are spread evenly over the nodes. `active_count` of them make calls, and 0 means all. Each node's
share of those is drawn at random. Everything goes through the public API, with default settings:

1. The operator issues the agents in batches, each with a token and a namespace of its own. It
   also issues and revokes one more for every thousand, so that the writes follow revocations.
2. Each active agent writes a private memory over HTTP with `quorum:2`, so the call returns only
   with the second holder's signed receipt. Then 500 of them write to `commons`, but at least one
   in a hundred and at most one in ten.
3. The node with the most agents, an issuer and voter, is killed. On each other node, as many new
   agents write to `commons`. Then it is started again, and timed until it has answered a recall.
4. Each active agent recalls its memory.
5. For every thousand enrolled, an active agent is revoked, and its next write must be refused.
   One node revokes at a time.
6. The two nodes of each organisation must hold the same, and all nodes the same `commons`.

If some agents are idle, step 1 pauses at `baseline_count` agents. Up to 5,000 of the idle ones then
write and recall in the same way, as the baseline. A call's cost is the CPU time of all nodes during
its phase, background work included. Keep the machine's other load constant between the two.

With `keep`, a later run starts the same nodes again and goes on after the last finished stage.

The run fails unless every active agent recalls its memory, every revoked one is refused, and the
replicas agree. A refusal that a client would retry is retried and counted. All nodes are on
loopback, so no latency between regions is included. An `org_count` is refused if its nodes would
not fit in memory at 100 MB each.

With idle agents, the goals are 1.3 times the baseline's costs, 500 MB resident on every node, and
an answer within 10 s of the restart. With all active, the goal is 10^5 agents in 20 minutes on two
cores, and 10^6 in two hours.

With `working_s`, the active agents instead work at the same time, for at least that long. They form
teams with one member on each node. Each keeps a change stream open for its team's results. Nine
actions in ten are a recall among `memory_count` shared memories of 30 random words. The tenth is a
task: two members of different organisations claim it at once, and the winner writes its result.

Actions start at random times, at a rate that doubles from step to step and is then bisected. A step
takes a twelfth of the time. Its rate is sustained if 99% of the calls take at most 2 s, retries
included, and 99% of the results reach the watchers of other organisations within 5 s of the call.
The last quarter runs at half the highest such rate. In it, the node that orders the claims is
killed, and started again after a twentieth of `working_s`. The goals are that every watcher gets
every result of its team, and that all nodes list the same single result for each task.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from hive.batches import batched
from hive.errors import ConfigError, StateError
from hive.node import clocks
from hive.testbed.federation import COMMONS, ORGS, Federation, enable_governance, placement
from hive.testbed.member import Member
from hive.testbed.task_sharing import coordinate

from ..fixtures import agent_load as load
from ..fixtures.agent_load import PATIENCE_S, SHARED, Agent, Connection, say
from ..fixtures.program import cpu_s, peak_resident_bytes
from ..fixtures.team_work import TASKS
from .fleet_plan import Progress, Sizes, draw_callers
from .fleet_report import FULL_COUNT, CallCost, FleetReport, Phase, WorkReport, restart_text, table
from .fleet_work import Work, fill_library, require_open_files

BASELINE_COUNT: Final = 10_000
MEMORY_COUNT: Final = 20_000
STAGE_AGENT_COUNT: Final = 5_000
"""Agents that call in one stage. A resumed run repeats the stage that was interrupted."""
SHARING_COUNT: Final = 500
"""Fixed over a range of sizes, so that their crashes fall in the same burst."""
REVOKED_STEP: Final = 1_000
CONNECTION_COUNT: Final = 4
"""Calls at once on each node."""
PEER_COUNT_MIN: Final = 4
"""A node is ready with this many connections. In a region of four nodes, one may have no more."""
NODE_BYTES_MIN: Final = 100 * 10**6
"""A low estimate of the memory that one node needs."""
COMPARE_PAUSE_S: Final = 2
ROWS_WAIT_S: Final = 120
"""The longest wait for equal row counts before the digests are compared anyway."""


class _Meter:
    """Records the time of phases and the peak memory, over processes that come and go."""

    def __init__(self, federation: Federation, progress: Progress) -> None:
        self._federation = federation
        self._progress = progress
        self._cpu_by_pid: dict[int, float] = {}

    def node_cpu_s(self) -> float:
        for member in self._federation:
            if member.process and member.process.poll() is None:
                self._cpu_by_pid[member.pid] = cpu_s(member.pid)
        return sum(self._cpu_by_pid.values())

    def sample_memory(self) -> None:
        progress = self._progress
        for member in self._federation:
            load.require_running(member)
            resident_mb = peak_resident_bytes(member.pid) // 10**6
            progress.peak_resident_mb = max(progress.peak_resident_mb, resident_mb)
            progress.peak_heap_mb = max(progress.peak_heap_mb, load.heap_mb(member.pid))

    @contextmanager
    def phase(self, name: str) -> Iterator[None]:
        """Adds the time of the block to that of the phase."""
        began = time.perf_counter()
        own_before_s = time.process_time()
        nodes_before_s = self.node_cpu_s()
        try:
            yield
        finally:
            earlier = self._progress.phases.get(name, Phase(0, 0))
            nodes_s = self.node_cpu_s() - nodes_before_s
            self._progress.phases[name] = Phase(
                round(earlier.wall_s + time.perf_counter() - began, 3),
                round(earlier.cpu_s + time.process_time() - own_before_s + nodes_s, 3),
                round(earlier.node_cpu_s + nodes_s, 3),
            )
        self.sample_memory()


def measure(
    agent_count: int = FULL_COUNT,
    connection_count: int = CONNECTION_COUNT,
    keep: Path | None = None,
    org_count: int = len(ORGS),
    active_count: int = 0,
    baseline_count: int = BASELINE_COUNT,
    working_s: int = 0,
    memory_count: int = MEMORY_COUNT,
) -> FleetReport | WorkReport:
    """Runs the steps above. If it fails or is interrupted, it prints what it has measured."""
    if active_count > agent_count:
        raise ConfigError(
            f"{active_count:,} agents cannot be active if {agent_count:,} are enrolled",
            hint="lower active_count or raise agent_count",
        )
    sizes = Sizes(agent_count, active_count or agent_count, baseline_count, org_count)
    _check_memory(sizes.node_count)
    if working_s:
        require_open_files(sizes.active_count)
    orgs = (*ORGS, *(f"org{number}" for number in range(len(ORGS) + 1, org_count + 1)))
    with ExitStack() as stack:
        folder = keep or Path(stack.enter_context(TemporaryDirectory(prefix="hive-bench-")))
        folder.mkdir(parents=True, exist_ok=True)
        federation = Federation(folder, orgs=orgs)
        progress = Progress.load(folder, sizes)
        stack.callback(federation.stop)
        try:
            run = _Run(federation, progress, connection_count)
            return run.work(working_s, memory_count) if working_s else run.finish()
        except BaseException:
            say("\n".join(["stopped after these:", *table(progress.phases)]))
            raise


def _check_memory(node_count: int) -> None:
    needed = node_count * NODE_BYTES_MIN
    installed = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    if needed > installed:
        raise ConfigError(
            f"{node_count:,} nodes need over {needed / 1e9:,.1f} GB of memory, "
            f"and this machine has {installed / 1e9:,.1f} GB",
            hint="lower org_count; each organisation runs two nodes",
        )


class _Run:
    """The steps of one run. They consist of stages, and a finished stage is never repeated."""

    def __init__(self, federation: Federation, progress: Progress, connection_count: int) -> None:
        self._federation = federation
        self._progress = progress
        self._sizes = progress.sizes
        self._callers = draw_callers(progress.sizes)
        self._meter = _Meter(federation, progress)
        self._for_each = partial(
            load.for_each,
            retries=progress.retries,
            connection_count=connection_count,
            used_cpu_s=self._meter.node_cpu_s,
        )

    def work(self, working_s: int, memory_count: int) -> WorkReport:
        federation = self._federation
        self._start_nodes()
        self._stage("tasks", "tasks", partial(coordinate, federation, PATIENCE_S, TASKS))
        self._enrol(range(self._sizes.agent_count))
        fill = partial(fill_library, federation, memory_count)
        self._stage("library", f"library {memory_count:,}", fill)
        agents = self._agents(self._callers.active)
        return Work(federation, agents, self._meter.node_cpu_s).measure(working_s)

    def finish(self) -> FleetReport:
        if "tasks" in self._progress.stages:
            hint = "set working_s, or keep this run in another directory"
            raise ConfigError("this fleet was set up for working agents", hint=hint)
        self._start_nodes()
        enrolled_count = 0
        if self._callers.baseline:
            enrolled_count = self._sizes.baseline_count
            self._enrol(range(enrolled_count))
            self._measure_baseline()
        self._enrol(range(enrolled_count, self._sizes.agent_count))

        active = self._agents(self._callers.active)
        largest = self._federation.members[0]
        stride = min(100, max(10, len(active) // SHARING_COUNT))
        sharing = active[::stride]
        survivors = [agent for agent in active[1::stride] if agent.member is not largest]
        revoked = active[: -(-self._sizes.agent_count // REVOKED_STEP)]
        caller = next(agent for agent in reversed(active) if agent.member is largest)
        self._stage("revoke", "retire", partial(self._retire, len(revoked)))
        self._in_stages("write", active, self._write)
        self._stage("commons", "commons", partial(self._for_each, sharing, _share, "commons"))
        self._stage("kill", "kill", partial(self._crash, caller, survivors))
        self._in_stages("recall", active, self._recall)
        self._stage("revoke", "revoke", partial(self._revoke_all, revoked, "revoke"))
        writers = active + self._agents(self._callers.warm_up + self._callers.baseline)
        with self._meter.phase("converge"):
            status = _converge(self._federation, writers, 2 * len(revoked))
        return self._report(status, len(sharing) + len(survivors), 2 * len(revoked))

    def _stage(self, phase: str, title: str, work: Callable[[], None]) -> None:
        progress = self._progress
        if title in progress.stages:
            return
        with self._meter.phase(phase):
            work()
        progress.stages.append(title)
        progress.save(self._federation.folder)
        used = progress.phases[phase]
        say(
            f"{title}: done; {used.wall_s:.1f} s and {used.cpu_s:.1f} s CPU in this phase; "
            f"at most {progress.peak_resident_mb} MB resident, {progress.peak_heap_mb} MB heap"
        )

    def _in_stages(
        self, phase: str, agents: Sequence[Agent], work: Callable[[Sequence[Agent], str], None]
    ) -> None:
        by_node = sorted(agents, key=lambda agent: agent.member.name)  # equal shares in each stage
        count = -(-len(agents) // STAGE_AGENT_COUNT)
        for number in range(count):
            title = f"{phase} {number + 1}/{count}"
            self._stage(phase, title, partial(work, by_node[number::count], title))

    def _place(self, number: int) -> tuple[Member, str]:
        """An agent's node and name."""
        position, node = divmod(number, self._sizes.node_count)
        member = self._federation.members[node]
        return member, load.agent_name(member, position)

    def _agents(self, numbers: Sequence[int]) -> list[Agent]:
        tokens = self._progress.tokens
        return [Agent(member, name, tokens[name]) for member, name in map(self._place, numbers)]

    def _start_nodes(self) -> None:
        stages = self._progress.stages
        if not stages:
            say(f"found: starting {self._sizes.node_count} nodes")
            self._stage("found", "found", partial(_start, self._federation))
            return
        say(f"resume: the last finished stage is {stages[-1]}")
        with self._meter.phase("resume"):
            _resume(self._federation)
            if "warm-up" in stages:
                self._write(self._agents(self._callers.warm_up), "warm-up")

    def _enrol(self, numbers: range) -> None:
        """Issues these agents, with one batch for each node in a stage."""
        callers = self._callers.active + self._callers.warm_up + self._callers.baseline
        wanted = {name for _, name in map(self._place, callers)}
        stage_size = load.BATCH_COUNT * self._sizes.node_count
        for part in batched(numbers, stage_size):
            self._stage("issue", f"issue {part.stop:,}", partial(self._issue_part, part, wanted))

    def _issue_part(self, numbers: range, wanted: set[str]) -> None:
        members = self._federation.members

        def issue(node: int) -> dict[str, str]:
            count_before = len(range(node, numbers.start, len(members)))
            count_after = len(range(node, numbers.stop, len(members)))
            return load.issue_missing(members[node], range(count_before, count_after), wanted)

        with ThreadPoolExecutor(len(members)) as pool:
            for tokens in pool.map(issue, range(len(members))):
                self._progress.tokens |= tokens

    def _measure_baseline(self) -> None:
        warm_up = self._agents(self._callers.warm_up)
        self._stage("warm-up", "warm-up", partial(self._write, warm_up, "warm-up"))
        agents = self._agents(self._callers.baseline)
        self._in_stages("baseline write", agents, self._write)
        self._in_stages("baseline recall", agents, self._recall)

    def _write(self, agents: Sequence[Agent], title: str) -> None:
        """Ends with one recall on each node, so that indexing counts towards the writes."""
        self._for_each(agents, partial(load.remember, durability="quorum:2"), title)
        last_writers = {agent.member.name: agent for agent in agents}
        self._recall(list(last_writers.values()), title)

    def _recall(self, agents: Sequence[Agent], title: str) -> None:
        self._for_each(agents, load.recall, title)

    def _retire(self, count: int) -> None:
        # A resumed stage needs new agent names, because revoked ones cannot be issued again.
        first = clocks.read().wall_us
        self._revoke_all(_issue(self._federation.members, count, first), "retire")

    def _revoke_all(self, agents: Sequence[Agent], title: str) -> None:
        """The nodes take turns, as the manual advises for revoking in bulk."""
        for member in self._federation:
            own = [agent for agent in agents if agent.member is member]
            self._for_each(own, _revoke, f"{title} on {member.name}", connection_count=1)

    def _crash(self, caller: Agent, survivors: Sequence[Agent]) -> None:
        """Kills the caller's node, and starts it again after the survivors have written."""
        progress = self._progress
        member = caller.member
        member.kill()
        self._for_each(survivors, _write_during_outage, "outage")
        launched = time.perf_counter()
        progress.restart = load.restart(member)
        self._recall([caller], "first answer")
        progress.first_answer_s = round(time.perf_counter() - launched, 2)
        say(f"kill: {member.name}; {restart_text(progress.restart, progress.first_answer_s)}")

    def _call_cost(self, call: str) -> CallCost:
        def cpu_ms(phase: str, callers: Sequence[int]) -> float:
            return round(1_000 * self._progress.phases[phase].node_cpu_s / len(callers), 3)

        baseline = self._callers.baseline
        baseline_ms = cpu_ms(f"baseline {call}", baseline) if baseline else None
        return CallCost(cpu_ms(call, self._callers.active), baseline_ms)

    def _report(
        self, status: dict[str, Any], sharing_count: int, revoked_count: int
    ) -> FleetReport:
        progress = self._progress
        sizes = self._sizes
        largest = self._federation.members[0]
        with load.operator(largest) as client:
            entry_count = client.call("governance_status")["index"]
        assert progress.restart is not None
        return FleetReport(
            agent_count=sizes.agent_count,
            sharing_count=sharing_count,
            revoked_count=revoked_count,
            phases=progress.phases,
            retries=dict(progress.retries),
            largest_agent_count=-(-sizes.agent_count // sizes.node_count),
            largest_namespace_count=len(status["store"]["namespaces"]),
            restart=progress.restart,
            final_heap_mb=load.heap_mb(largest.pid),
            store_mb=status["store"]["bytes_used"] // 10**6,
            governance_entry_count=entry_count,
            active_count=sizes.active_count,
            node_count=sizes.node_count,
            baseline_count=sizes.baseline_count,
            baseline_caller_count=len(self._callers.baseline),
            call_costs={call: self._call_cost(call) for call in ("write", "recall")},
            first_answer_s=progress.first_answer_s,
            peak_heap_mb=progress.peak_heap_mb,
            peak_resident_mb=progress.peak_resident_mb,
        )


def _resume(federation: Federation) -> None:
    for number in (1, 2):
        for org, region in placement(federation.orgs, number):
            name = f"{org}-{number}"
            federation.members.append(Member(org, name, region, federation.folder / name))
    _launch(federation.members)  # calls are retried until the nodes have connected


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
    return bool(status["peers"]["connected"] >= PEER_COUNT_MIN and status["freshness"]["is_fresh"])


def _issue(members: Sequence[Member], count: int, first: int) -> list[Agent]:
    def issue(at: int) -> list[Agent]:
        return list(load.issue(members[at], len(range(at, count, len(members))), first))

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
    """Waits for equal row counts, which are cheap to poll. Replicas can also agree without them."""
    give_up_at, shown = time.perf_counter() + ROWS_WAIT_S, dict[str, int]()
    org_count = len({each.org for each in members})
    while time.perf_counter() < give_up_at:
        counts = {each.name: _row_count(each) for each in members}
        if len({(each.org, counts[each.name]) for each in members}) == org_count:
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
        if len(digests) == len(federation.orgs) and len(shared) == 1:
            break
        if time.perf_counter() > give_up_at:
            raise StateError(f"the replicas still differ after {PATIENCE_S} s")
        say("converge: the replicas still differ")
        time.sleep(COMPARE_PAUSE_S)
    for member, each in zip(members, found, strict=True):
        expected = {agent.namespace for agent in agents if agent.member.org == member.org}
        if set(each["store"]["namespaces"]) != {SHARED, *expected}:
            raise member.failure("does not hold exactly its organisation's namespaces")
        if each["federation"]["revocations"] < revoked_count:
            raise member.failure("does not know every revocation")
    return found[0]
