"""Steps that need particular faults around them. Each returns whether it ran."""

from __future__ import annotations

from typing import Final

from hive.trust.roles import SERVER_PREFIX

from ..pools.templates import await_ready
from ..script import FOUNDER, Step
from ..session import Session
from .checks import Checks
from .hosts import Host
from .machines import Machines
from .model import PRIVATE, Memory, SharingModel
from .project_steps import ProjectSteps

SERVER: Final = "cora-1"
DELIVERY_S: Final = 6


class TeamSteps:
    def __init__(
        self,
        session: Session,
        model: SharingModel,
        checks: Checks,
        machines: Machines,
        projects: ProjectSteps,
    ) -> None:
        self._session = session
        self._world = session.world
        self._model = model
        self._checks = checks
        self._machines = machines
        self._projects = projects

    async def decide_through_server(self, step: Step, host: Host) -> bool:
        """The first machine stops or resumes. The second must obey, although they never meet."""
        world = self._world
        model = self._model
        deployment = self._session.deployment
        node = deployment.second_machine
        if step.node != FOUNDER or node is None:
            return False
        await self._machines.settle()
        decisions = model.decisions[step.org, host.project]
        namespace = next(filter(None, reversed(decisions)), PRIVATE)
        second = model.replicas[node]
        is_carried = world.org_of(SERVER) in model.audiences[namespace] - model.former_members
        if not is_carried or host.project in second.without_rights:
            return False
        await self._appoint_server()
        await self._checks.host(node, host.project).find_project()
        await world.stop(node)
        decide = self._projects.undo if step.verb == "server-undo" else self._projects.resume
        await decide(step, host)
        await world.advance(DELIVERY_S)
        self._session.is_calm = False
        for other in deployment.own_nodes:
            if other != node:
                world.cut(other, node)
        await world.restart(node)
        await world.advance(2 * DELIVERY_S)
        second.decision_index[host.project] = len(decisions) - 1
        await self._checks.check_destination(self._checks.host(node, host.project))
        return True

    async def _appoint_server(self) -> None:
        world = self._world
        name = world.org_of(SERVER)
        if name not in world.node(FOUNDER).networking.servers.by_name():
            role = SERVER_PREFIX + world.machines[SERVER].listen
            await self._session.call(FOUNDER, "org_grant", name=name, assertions=[role])
            await self._machines.converge()

    async def expel_and_restore(self, step: Step, host: Host) -> bool:
        """An expulsion cuts off a write that the founder lacks. A holder restores it as its own."""
        world = self._world
        model = self._model
        founder = world.org_of(FOUNDER)
        deployment = self._session.deployment
        node = deployment.second_machine or deployment.own_nodes[-1]
        if step.org in (founder, *model.former_members) or node == FOUNDER:
            return False
        await self._machines.settle()
        author = model.replicas[step.node]
        holder = model.replicas[node]
        namespace = model.certain_share(author, host.project)
        is_shared = namespace and namespace == model.certain_share(holder, host.project)
        if not is_shared or host.project in holder.without_rights:
            return False
        world.partition(FOUNDER, *(member for member in deployment.pool if member != node))
        await host.call("remember", text=step.text, namespace=namespace, queue=False)
        await world.advance(1)
        await self._machines.expel(step)
        await self._machines.converge()
        await await_ready(world, deployment.pool)
        for shared, audience in sorted(model.audiences.items()):
            if step.org in audience and founder not in audience:
                # The founder has no copy and reached no holder, so its seal keeps none of the log.
                await self._checks.check_cut_off(step.org, shared)
                model.cut_off(step.org, shared)
        done = await self._session.call(node, "cut_off_restore", author=step.org)
        self._session.expect("P8", node, "restored entries", done["restored_count"], 1)
        for replica in (holder, author):
            memory = Memory(person=replica.person, project=host.project, subject="nobody")
            model.write(replica, memory, step.text)
            if replica is author:
                memory.published.clear()
        return True
