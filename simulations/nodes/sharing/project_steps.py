"""The forms of `hive mcp share` and `hive mcp off`. Each step returns whether it ran."""

from __future__ import annotations

from functools import partial
from typing import Any

from hive.memory.namespaces import COMMONS
from hive.node.projects.planning import IMPORTED_ELSEWHERE

from ..script import FOUNDER, MEMBERS_SECOND, Step
from ..session import Session
from .hosts import Host
from .machines import Machines
from .model import PRIVATE, SharingModel


class ProjectSteps:
    def __init__(self, session: Session, model: SharingModel, machines: Machines) -> None:
        self._session = session
        self._model = model
        self._machines = machines
        self._offers: dict[tuple[str, str], str] = {}
        """By invitee and project, the namespace of the latest offer."""

    async def offer(self, step: Step, host: Host) -> bool:
        """`hive mcp share NAME`, and the founder's approval."""
        invitee = step.options["to"]
        is_issuer = step.node not in self._session.deployment.writers
        if invitee == step.org or {invitee, step.org} & self._model.former_members or not is_issuer:
            return False
        if step.node == MEMBERS_SECOND:
            return False
        await self._machines.connect(step, FOUNDER, f"{invitee}-1")
        namespace = await self._consent(host, "project_invite", name=invitee)
        invite = await host.command("project_invite", name=invitee)
        self._model.audiences[namespace] |= {step.org, invitee}
        self._consent_to_arrivals(host, namespace)
        if fingerprint := invite.get("fingerprint"):
            await self._machines.approve_request(invitee, fingerprint)
        self._offers[invitee, host.project] = namespace
        await self._machines.await_ownership(invitee, namespace)
        return True

    async def accept(self, step: Step, host: Host) -> bool:
        """`hive mcp share INVITE`."""
        namespace = self._offers.get((step.org, host.project))
        return namespace is not None and await self._bind(step, host, namespace)

    async def publish(self, step: Step, host: Host) -> bool:
        """`hive mcp share --namespace commons/PROJECT`."""
        namespace = f"{COMMONS}/{host.project}"
        self._model.audiences[namespace] = set(
            map(self._session.world.org_of, self._model.replicas)
        )
        return await self._bind(step, host, namespace)

    async def resume(self, step: Step, host: Host) -> bool:
        """Shares in the last namespace again, after a stop, a restore or on a new machine."""
        shared = [name for name in self._model.decisions[step.org, host.project] if name != PRIVATE]
        return bool(shared) and await self._bind(step, host, shared[-1])

    async def transfer(self, step: Step, host: Host) -> bool:
        """The clone gets a new origin, and the person continues the project as the hook says."""
        model = self._model
        replica = model.replicas[step.node]
        if step.org in model.former_members or host.project in replica.unconfirmed:
            return False
        await self._machines.settle()
        namespace = await host.namespace()
        replica.transfer_counts[host.project] += 1
        host = Host(self._session, step.node, host.project, replica.transfer_counts[host.project])
        if model.certain_share(replica, host.project):
            model.share(replica, host.project, namespace, self._machines.texts_at(step.node))
        else:
            model.decide(replica, host.project, PRIVATE)
        await host.command("project_bind", namespace=namespace)
        return True

    async def _bind(self, step: Step, host: Host, namespace: str) -> bool:
        model = self._model
        writers = self._session.deployment.writers
        others = [model.replicas[node] for node in writers if node.startswith(step.org)]
        is_foreign = namespace.partition("/")[0] not in (step.org, COMMONS)
        if step.org in model.former_members or (is_foreign and step.node in writers):
            return False
        needs_peers = self._machines.is_recovering(step.node) or (is_foreign and others)
        if needs_peers or self._machines.must_meet(step):
            await self._machines.settle()
        await self._consent(host, "project_bind", namespace=namespace)

        async def bind() -> None:
            await host.command("project_bind", namespace=namespace)
            await host.command("project_copied")

        await self._machines.run_command(step, bind)
        self._consent_to_arrivals(host, namespace)
        for other in others if is_foreign else ():
            other.without_rights.add(host.project)
        return True

    async def _consent(self, host: Host, operation: str, **arguments: Any) -> str:
        """The person agrees to a dry run's plan, whose namespace this returns.

        A first plan must count all that will move. It is made again if a delta arrived meanwhile.
        """
        store = self._session.world.node(host.node).store
        last_row = store.last_row()
        plan = await host.command(operation, dry_run=True, **arguments)
        namespace: str = plan["namespace"]
        replica = self._model.replicas[host.node]
        if namespace not in self._model.decisions[replica.person, host.project]:
            own = (row for row in await host.read("list") if not row["foreign"])
            if store.last_row() != last_row:
                return await self._consent(host, operation, **arguments)
            moving = [row for row in own if row["namespace"] not in (namespace, replica.person)]
            announced = sum(plan["preview"]["relocated"].values())
            announced += plan["preview"]["staying"].get(IMPORTED_ELSEWHERE, 0)
            self._session.expect("P15", host.node, "memories in a preview", announced, len(moving))
        self._model.share(replica, host.project, namespace, self._machines.texts_at(host.node))
        return namespace

    def _consent_to_arrivals(self, host: Host, namespace: str) -> None:
        """A command also takes along what has reached the machine since its dry run."""
        replica = self._model.replicas[host.node]
        self._model.consent(replica, host.project, namespace, self._machines.texts_at(host.node))

    async def undo(self, step: Step, host: Host) -> bool:
        """`hive mcp share --undo`."""
        if self._machines.must_meet(step):
            await self._machines.settle()
        if not self._session.is_calm:
            await self._cancel_pending_copies(step, host)
        await self._machines.run_command(step, partial(host.command, "project_unshare"))
        self._model.decide(self._model.replicas[step.node], host.project, PRIVATE)
        return True

    async def withdraw(self, step: Step, host: Host) -> bool:
        """A stop and its forget. The person keeps every version, and the namespace keeps none."""
        model = self._model
        session = self._session
        await self._machines.settle()
        shared = model.certain_share(model.replicas[step.node], host.project)
        if not shared:
            return False
        own = [row for row in await host.read("list") if not row["foreign"]]
        ids = [row["id"] for row in own if not row.get("expires_at_ms")]
        before = [await _history(host, id) for id in ids]
        await self.undo(step, host)
        await self._machines.settle()
        await session.call(step.node, "forget_matching", prefix=shared, org=step.org, links=True)
        for memory in model.memories_of(step.org, host.project):
            memory.published.pop(shared, None)
        after = [await _history(host, id) for id in ids]
        session.expect("P8", step.node, "versions after a withdrawal", after, before)
        left = await session.call(step.node, "list", prefix=shared, org=step.org)
        session.expect("P11", step.node, "memories after a withdrawal", left["memories"], [])
        for memory in model.memories:
            if memory.project == host.project and memory.person != step.org:
                model.withdraw_disputes(step.org, memory)
        return True

    async def _cancel_pending_copies(self, step: Step, host: Host) -> None:
        """A stop cancels the shared copies that a disconnected machine could not write yet."""
        status = await host.command("project_status")
        if status["pending_count"]:
            for memory in self._model.memories_of(step.org, host.project):
                memory.published.pop(status["namespace"], None)

    async def switch(self, step: Step, host: Host) -> bool:
        """`hive mcp off`, and its `--undo`."""
        is_off = step.verb == "project-off"
        await self._machines.run_command(
            step, partial(host.command, "project_switch", is_off=is_off)
        )
        issuers = self._session.deployment.issuers
        nodes = issuers if step.node in issuers else (step.node,)
        for node in nodes:
            switches = self._model.replicas[node].is_off
            if self._session.is_calm or len(nodes) == 1 or (is_off and node == step.node):
                switches[host.project] = is_off
            else:  # the standbys may not have heard of each other's switches
                switches.pop(host.project, None)
        return True


async def _history(host: Host, id: str) -> list[str]:
    return [version["text"] for version in (await host.call("history", id=id))["memories"]]
