"""Runs a script in which people share projects, until a check fails.

While there is no fault, the nodes converge after each step. During a fault a step may be refused as
unavailable. The faults then end and the person repeats it, which must succeed.

acme's machines form any of the deployments. Their steps and six checks run beside the model's.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass, replace
from itertools import chain, islice

from hive.errors import QuorumNotMet, Refused
from hive.node.pool.service import PoolUnavailable

from .. import homes
from ..deployment_shapes import Deployment
from ..deployments.self_reports import SelfReports
from ..deployments.setup import add_nodes, first_nodes
from ..life_cycle.clients import UNAVAILABLE
from ..life_cycle.moves import check_inventory
from ..life_cycle.settling import SWEEP_S
from ..pools.templates import await_ready
from ..runner import STEP_S, run_checked
from ..script import CHOICES, DEPLOYMENT_VERBS, Step
from ..session import Report, Session
from ..world import World
from .checks import Checks
from .hosts import Host, enable_outbox, install_host
from .invariants import Invariants
from .machines import Machines
from .memory_steps import MemorySteps
from .model import SharingModel
from .project_steps import ProjectSteps
from .team_steps import TeamSteps


def run_sharing(seed: int, script: Iterable[Step]) -> Report:
    rest = iter(script)
    first = list(islice(rest, 1))
    deployment = replace(Deployment.of(first), partners="follow")
    return run_checked(
        seed,
        lambda session: _Runner(session).run(chain(first, rest)),
        _SetUp(deployment),
        first_nodes(deployment),
        deployment,
    )


@dataclass(frozen=True, slots=True)
class _SetUp:
    deployment: Deployment

    async def __call__(self, world: World) -> None:
        await add_nodes(world, self.deployment)
        await world.await_first_catch_ups()
        for node in self.deployment.nodes:
            await install_host(world, node)
            enable_outbox(world, node)


class _Runner:
    def __init__(self, session: Session) -> None:
        self._session = session
        self._world = session.world
        self._model = SharingModel(
            {node: World.org_of(node) for node in session.deployment.nodes}, CHOICES["project"]
        )
        self._nodes = self._model.replicas.keys()
        self._moving: set[str] = set()
        """The people who move their homes to a new federation in the end."""
        self._checks = Checks(session, self._model)
        self._invariants = Invariants(session, self._model)
        self._machines = Machines(session, self._model, self._checks)
        self._self_reports = SelfReports(session, self._machines.deployment.guarantees)
        self._memories = MemorySteps(session, self._model, self._checks, self._machines)
        projects = ProjectSteps(session, self._model, self._machines)
        team = TeamSteps(session, self._model, self._checks, self._machines, projects)
        self._host_steps: dict[str, Callable[[Step, Host], Awaitable[bool]]] = {
            "host-store": self._memories.store,
            "host-update": self._memories.update,
            "host-dispute": self._memories.dispute,
            "host-forget": self._memories.forget,
            "host-import": self._memories.import_notes,
            "host-capture": self._memories.capture,
            "erase-subject": self._memories.erase_subject,
            "project-offer": projects.offer,
            "project-accept": projects.accept,
            "project-publish": projects.publish,
            "project-resume": projects.resume,
            "project-transfer": projects.transfer,
            "project-undo": projects.undo,
            "project-withdraw": projects.withdraw,
            "project-off": projects.switch,
            "project-on": projects.switch,
            "server-undo": team.decide_through_server,
            "server-resume": team.decide_through_server,
            "person-cut-off": team.expel_and_restore,
        }

    async def run(self, script: Iterable[Step]) -> None:
        counts = self._session.report.counts
        await await_ready(self._world, self._session.deployment.pool)
        for drawn in script:
            counts["steps"] += 1
            step = await self._route(drawn)
            if step is None or not await self._step(step):
                counts["steps skipped"] += 1
                continue
            counts["steps done"] += 1
            if self._session.is_calm:
                await self._machines.converge()
            else:
                await self._world.advance(STEP_S)
            self._invariants.check_writes()
            await self._self_reports.check()
            if self._is_serving(step.node):
                with self._excusing_an_unready_pool():
                    for host in self._checks.hosts_on(step.node):
                        await self._checks.check_read(host)
                        await self._checks.check_destination(host)
                        await self._invariants.check_homes(host)
        await self._conclude()

    def _excusing_an_unready_pool(self) -> AbstractContextManager[None]:
        """After a fault, a pool's node refuses reads until it has caught up."""
        return nullcontext() if self._session.is_calm else suppress(PoolUnavailable)

    async def _route(self, drawn: Step) -> Step | None:
        """Starts the step's machine. In a pool, the step goes to a node that can take it."""
        if drawn.node not in self._nodes:
            return None
        await self._world.restart(drawn.node)
        step = self._session.balanced(drawn)
        if not self._is_serving(step.node):
            await self._machines.settle()
        return step

    def _is_serving(self, node: str) -> bool:
        """A pool with a lost member serves again once the operator has retired that."""
        pool = self._session.deployment.pool
        is_recovering = node in pool and any(map(self._machines.is_recovering, pool))
        return self._session.is_serving(node) and not is_recovering

    async def _step(self, step: Step) -> bool:
        """Returns whether it ran."""
        match step.verb:
            case verb if verb in DEPLOYMENT_VERBS:
                return await self._machines.run_deployment_step(step)
            case "hand-over":
                return await self._machines.hand_over(step)
            case "settle":
                await self._check_settled()
            case "wait":
                await self._world.advance(int(step.options["seconds"]))
            case "read":
                with self._excusing_an_unready_pool():
                    await self._check_all_reads(step.node)
            case "crash" | "partition" | "offline":
                return await self._machines.interrupt(step)
            case "backup" | "restore-backup" | "new-disk":
                if step.verb == "new-disk" and self._machines.needs_new_backup(step.node):
                    await self._machines.settle()
                    await self._step(replace(step, verb="backup"))
                run = self._machines.back_up if step.verb == "backup" else self._machines.restore
                if not await run(step):
                    return False
                self._memories.follow_import_history(step)
            case "new-machine":
                return await self._machines.replace(step)
            case "second-machine":
                return await self._machines.add_second(step)
            case "second-lost":
                return await self._machines.lose_second(step)
            case "home-move":
                self._moving.add(step.org)
            case "person-leaves" | "person-expelled":
                return await self._machines.end_membership(step)
            case _:
                return await self._host_step(step)
        return True

    async def _host_step(self, step: Step) -> bool:
        project = self._memories.project_of(step)
        if project is None or project in self._model.replicas[step.node].without_rights:
            return False
        counts = self._session.report.counts
        host = self._checks.host(step.node, project)
        try:
            has_run = await self._host_steps[step.verb](step, host)
        except (Refused, QuorumNotMet) as error:
            is_unavailable = not isinstance(error, Refused) or error.reason in UNAVAILABLE
            if self._session.is_calm or not is_unavailable:
                raise
            counts["steps repeated"] += 1
            await self._machines.settle()
            has_run = await self._host_steps[step.verb](step, host)
        counts[step.verb] += has_run
        return has_run

    async def _check_all_reads(self, node: str) -> None:
        for host in self._checks.hosts_on(node):
            for operation in ("list", "recall", "context"):
                await self._checks.check_read(host, operation)
            await self._checks.check_ids(host)

    async def _check_settled(self) -> None:
        await self._machines.settle()
        for node in self._nodes:
            self._checks.check_disclosure(node)
            await self._checks.check_single_versions(node)
            for host in self._checks.hosts_on(node):
                await self._checks.check_destination(host)
                await self._checks.check_read(host)
                await self._checks.check_partners_memories(host)
                await self._invariants.check_homes(host)
        self._invariants.check_writes()

    async def _conclude(self) -> None:
        await self._check_settled()
        settled_ms = self._world.now_ms
        await self._world.advance(SWEEP_S)
        for node in self._nodes:
            self._checks.check_disclosure(node)
        await self._machines.run_erasure_passes()
        for node in self._nodes:
            self._checks.check_erasure(node, settled_ms)
            check_inventory(self._session, node)
            await self._check_all_reads(node)
        for node, replica in self._model.replicas.items():
            if replica.person not in self._model.former_members and not replica.without_rights:
                await self._check_certificates(node)
        await self._machines.deployment.conclude()
        for person in sorted(self._model.former_members | self._moving):
            await self._become_independent(person)

    async def _check_certificates(self, node: str) -> None:
        replica = self._model.replicas[node]
        for memory, known in replica.memories.items():
            for id in replica.ids_of(memory) if known.is_forgotten else ():
                await self._checks.check_certificate(node, memory, id)

    async def _become_independent(self, person: str) -> None:
        """After `hive init --move`, and `hive join --move` on a standby, hosts read the same."""
        world = self._world
        deployment = self._session.deployment
        for other in (*self._nodes, *self._session.retired):
            await world.stop(other)
        own = [node for node in self._nodes if World.org_of(node) == person]
        first, *standbys = (node for node in own if node not in deployment.writers)
        if person not in self._model.former_members:
            self._model.end_membership(person)
        for node in (first, *standbys):
            world.machines[node].home.watchers.clear()
        await homes.found_and_move(world.machines[first])
        for node in standbys:
            await homes.follow(world.machines[first], world.machines[node], "standby")
        await world.advance(SWEEP_S)
        for node in (first, *standbys):
            for host in self._checks.hosts_on(node):
                await self._checks.check_read(host)
