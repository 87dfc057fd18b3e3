"""What happens to people's machines and memberships, and the recovery from it.

The methods that take a step return whether it ran.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Final

from hive.errors import HiveError
from hive.node.concurrency.waiting import until
from hive.node.inventory.files import backing_up_files, restore_missing_files
from hive.node.monitoring.federation.clones import unkept_restore
from hive.node.projects.relocator import RETRY_MS

from .. import homes, operators
from ..deployments.faults import striking
from ..deployments.hand_overs import HandOvers
from ..deployments.setup import enrol
from ..deployments.steps import DeploymentSteps
from ..life_cycle.proofs import markers_in, markers_on_disk
from ..life_cycle.settling import SWEEP_S
from ..pools.templates import await_ready
from ..script import FOUNDER, MEMBERS_SECOND, Step
from ..session import Session
from ..world import NotSettled
from .checks import Checks
from .hosts import enable_outbox, install_host
from .model import SharingModel

POLL_S: Final = 0.1
WAIT_S_MAX: Final = 120
RELOCATION_S_MAX: Final = RETRY_MS / 1_000 + SWEEP_S
"""By then a node has tried again to write the copies that a fault had delayed."""


async def _wait_until(condition: Callable[[], bool], what: str) -> None:
    if not await until(condition, POLL_S, WAIT_S_MAX):
        raise NotSettled(f"waited {WAIT_S_MAX} s until {what}")


class Machines:
    def __init__(self, session: Session, model: SharingModel, checks: Checks) -> None:
        self._checks = checks
        self._session = session
        self._world = session.world
        self._model = model
        self._former_identities: dict[str, str] = {}
        """By restored or replaced machine, the identity that is still to be retired."""
        self._restored_since_backup: set[str] = set()
        self.deployment = DeploymentSteps(session, self.settle)
        self._hand_overs = HandOvers(session, self, enable_outbox)

    def texts_at(self, node: str) -> set[str]:
        """The model's texts that are on a machine's disk. A pool counts as one machine."""
        pool = self._session.deployment.pool
        names = pool if node in pool else (node,)
        markers = {marker for name in names for marker in markers_on_disk(self._session, name)}
        return {text for text in self._model.authors if markers_in([text]) & markers}

    def must_meet(self, step: Step) -> bool:
        """Whether a person's machines must meet before one decides. With `apart` they need not.

        A start could bring concurrent edits into one namespace, which the model leaves out.
        """
        if self._model.has_concurrent_edits and step.verb != "project-undo":
            return True
        is_behind = self._model.has_unsent_decisions(step.org)
        if is_behind and "apart" in step.options:
            self._session.report.counts["decisions apart"] += 1
            return False
        return is_behind

    async def connect(self, step: Step, *others: str) -> None:
        """Ends the faults, unless they concern only machines that a command does not need."""
        is_connected = all(self._world.reaches(step.node, other) for other in others)
        if self._former_identities or not is_connected or self.must_meet(step):
            await self.settle()

    async def run_command(self, step: Step, command: Callable[[], Awaitable[object]]) -> None:
        """If the step's `strike` makes a command fail, the faults end and the person repeats it."""
        has_succeeded = False
        if outage := step.options.get("strike"):
            async with striking(self._session, step.node, outage, int(step.options.get("ms", 0))):
                with suppress(HiveError):
                    await command()
                    has_succeeded = True
            if has_succeeded:
                return
            self._session.report.counts["steps repeated"] += 1
            await self.settle()
        await command()

    def is_recovering(self, node: str) -> bool:
        return node in self._former_identities

    async def converge(self) -> None:
        """Waits until the members have sent their outboxes and have equal replicas."""
        world = self._world
        await world.settle(full_mesh_wait_s=0)
        for _ in range(WAIT_S_MAX):
            outboxes = (world.node(node).outbox.entries.values() for node in world.members)
            if all(queued.write.refusal for outbox in outboxes for queued in outbox):
                break
            await world.advance(0.5)
            await world.settle(full_mesh_wait_s=0)
        for node in world.members:
            if world.node(node).outbox.entries:
                entries = (await self._session.call(node, "outbox_list"))["entries"]
                unsent = [(entry["id"], entry["state"], entry["reason"]) for entry in entries]
                self._session.expect("P9", node, "writes that are never sent", unsent, [])
        if not self._former_identities:
            self._model.replicate()

    async def settle(self) -> None:
        """Ends all faults, and does what `hive doctor` advises after a restore."""
        if self._session.is_calm:
            return
        world = self._world
        world.heal()
        for node in (*world.names, *self._session.retired):
            world.repair_disk(node)
            await world.restart(node)
        for node, identity in sorted(self._former_identities.items()):
            await self._retire(node, identity)
            await self._keep_restored(node)
        self._former_identities.clear()
        await self.converge()
        await self.deployment.invite_restored_standbys()
        await world.advance(SWEEP_S)
        relocators = [world.node(node).relocator for node in world.members]
        await until(lambda: not any(each.failure for each in relocators), POLL_S, RELOCATION_S_MAX)
        await await_ready(world, self._session.deployment.pool)
        await self.converge()
        self._session.is_calm = True
        await self.deployment.guarantees.check_settled()
        for node in self._model.replicas:  # now, because a later command may share the same text
            self._checks.check_disclosure(node)

    async def _retire(self, node: str, identity: str) -> None:
        world = self._world
        call = self._session.call
        if node == FOUNDER:  # it was the only voter
            draft = await call(node, "governance_draft", action="reset")
            await call(node, "governance_apply", charter=draft["charter"])
        await self.converge()
        if not world.node(world.issuer_of(node)).trust.named(identity, world.now_ms):
            return  # it enrolled after the backup, and no partner has returned its record
        retire = partial(
            call, world.issuer_of(node), "revoke", name=identity, reason="retired", wait_s=1
        )
        is_issuer = node == world.issuer_of(node)  # it always keeps itself
        await retire(keep=[] if is_issuer else (await retire(dry_run=True))["copies"])

    async def _keep_restored(self, node: str) -> None:
        """Runs the command that `hive doctor` gives after a second restore from one backup."""
        if finding := unkept_restore(self._world.node(node)):
            (label,) = re.findall(r"`hive revoke (\S+) --reason retired`", finding["remedy"])
            await self._session.call(node, "revoke", name=label, reason="retired", wait_s=1)

    async def run_erasure_passes(self) -> None:
        for node in self._world.running:
            await self._session.call(node, "compact")

    async def approve_request(self, name: str, fingerprint: str) -> None:
        for _ in range(WAIT_S_MAX):
            if fingerprint in str(await self._session.call(FOUNDER, "org_requests")):
                break
            await self._world.advance(0.5)
        await self._session.call(FOUNDER, "org_approve", name=name, fingerprint=fingerprint)

    async def await_ownership(self, person: str, namespace: str) -> None:
        org = self._world.node(f"{person}-1").own.org
        nodes = [
            self._world.node(name)
            for name in self._world.members
            if self._world.reaches(FOUNDER, name)
        ]
        await _wait_until(
            lambda: all(org in node.access.holders.owners(namespace) for node in nodes),
            f"{person} owns {namespace}",
        )

    async def interrupt(self, step: Step) -> bool:
        """A crashed machine starts again for its next step. An offline one queues shared writes."""
        self._note_fault(step)
        if step.verb != "crash":
            self._world.partition(step.node)
        if step.verb != "partition":
            await self._world.crash(step.node)
        return True

    def _note_fault(self, step: Step) -> None:
        self._session.is_calm = False
        self._session.note_fault(step.verb)

    async def back_up(self, step: Step) -> bool:
        machine = self._world.machines[step.node]
        with backing_up_files(machine.home.path, homes.backup_folder(machine)):
            await homes.back_up(machine)
        replica = self._model.replicas[step.node]
        replica.backup = dict(replica.memories)
        self._restored_since_backup.discard(step.node)
        return True

    def needs_new_backup(self, node: str) -> bool:
        """Whether the backup has the key of a retired identity, which another issuer refuses."""
        deployment = self._session.deployment
        has_other_issuer = node in deployment.own_nodes and deployment.issuers != (node,)
        return has_other_issuer and node in self._restored_since_backup

    async def restore(self, step: Step) -> bool:
        """Restores in place, or onto a new disk. A first machine stays behind its partition."""
        world = self._world
        replica = self._model.replicas[step.node]
        if replica.backup is None or step.org in self._model.former_members:
            return False
        await self._end_identity(step)
        is_in_place = step.verb == "restore-backup"
        restore = homes.restore_in_place if is_in_place else homes.lose_disk
        machine = world.machines[step.node]
        await restore(machine)
        self._restored_since_backup.add(step.node)
        restore_missing_files(homes.backup_folder(machine), machine.home.path)
        await world.restart(step.node)
        self._model.restore(replica, keeps_forgets=is_in_place)
        self.deployment.guarantees.note_lost_disk(step.node, is_restored_in_place=is_in_place)
        return True

    async def replace(self, step: Step) -> bool:
        """A further machine is lost, and a new one joins. `cut` disconnects it at once."""
        world = self._world
        if step.node not in self._session.deployment.own_nodes[1:]:
            return False
        await self._end_identity(step)
        machine = world.machines[step.node]
        shutil.rmtree(machine.home.path)
        name = f"{step.org}-n{step.number}"
        await enrol(world, self._session.deployment, step.node, step.node, name)
        if "cut" in step.options:
            world.partition(step.node)
        await install_host(world, step.node)
        enable_outbox(world, step.node)
        await world.stop(step.node)
        await world.restart(step.node)
        replica = self._model.replicas[step.node]
        replica.backup = None
        replica.is_new = True
        self._model.restore(replica, keeps_forgets=False)
        self.deployment.guarantees.note_lost_disk(step.node)
        return True

    async def add_second(self, step: Step) -> bool:
        """A member who is not the founder invites a standby."""
        world = self._world
        if step.org in self._model.former_members or MEMBERS_SECOND in world.machines:
            return False
        await self.settle()
        machine = world.add(MEMBERS_SECOND)
        with machine.command():
            await operators.enrol_standby(world.machines[step.node], machine)
        await install_host(world, MEMBERS_SECOND)
        enable_outbox(world, MEMBERS_SECOND)
        await world.stop(MEMBERS_SECOND)
        self._model.add_machine(MEMBERS_SECOND, self._model.replicas[step.node])
        self._note_fault(step)
        await self.settle()
        return True

    async def lose_second(self, step: Step) -> bool:
        """`hive retire --from` with the disconnected machine's home, and `cut-off restore`."""
        world = self._world
        if MEMBERS_SECOND not in self._model.replicas:
            return False
        if self._model.replicas[MEMBERS_SECOND].queued:  # a retirement takes over no outbox
            await self.settle()
        await world.remove(MEMBERS_SECOND)
        self._note_fault(step)
        self._model.lose_unsent(step.org)
        sources = [str(world.machines[MEMBERS_SECOND].home.store)]
        call = partial(self._session.call, step.node)
        await call("retire", name=MEMBERS_SECOND, sources=sources, accept_losses=True)
        await call("cut_off_restore", all=True)
        self._model.remove_machine(MEMBERS_SECOND)
        await self.settle()
        return True

    async def hand_over(self, step: Step) -> bool:
        """`hive retire`. The successor must have the memories and obey the decisions."""
        node = self._hand_overs.node_of(step)
        if node is None or self._world.org_of(node) in self._model.former_members:
            return False
        await self.settle()
        self.deployment.guarantees.note_hand_over(node, step.options["kill"])
        await self._hand_overs.run(step, node, partial(install_host, self._world, node))
        replica = self._model.replicas[node]
        replica.backup = None
        replica.is_new = True
        replica.conversations.clear()
        replica.queued.clear()
        if node in self._session.deployment.writers:  # its switches are its own
            replica.is_off.clear()
        return True

    async def run_deployment_step(self, step: Step) -> bool:
        had_residency = self._session.has_residency
        outcome = await self.deployment.run(step)
        is_new_rule = self._session.has_residency and not had_residency
        if is_new_rule or step.verb == "roll-setting":
            for node in self._session.deployment.own_nodes:
                self._model.replicas[node].backup = None  # it has the former rules
        elif step.verb == "rotate-issuer":
            self._model.replicas[FOUNDER].backup = None  # it lacks the key that its node made
        return outcome != "skipped"

    async def _end_identity(self, step: Step) -> None:
        """Kills the node. No machine could obey a decision that is lost with it, so none is."""
        world = self._world
        if self._former_identities or self._model.has_unsent_decisions(step.org):
            await self.settle()
        if not self._session.is_calm:
            self._model.lose_unsent(step.org)
        self._note_fault(step)
        self._former_identities[step.node] = world.node(step.node).own.inception.hex()
        await world.crash(step.node)
        if (issuer := world.issuer_of(step.node)) != step.node:
            await world.restart(issuer)
            world.put_beside(step.node, issuer)

    async def end_membership(self, step: Step) -> bool:
        """The machine's person leaves, or the founder expels them."""
        world = self._world
        if step.org in (world.org_of(FOUNDER), *self._model.former_members):
            return False
        await self.settle()
        if step.verb == "person-leaves":
            await self.run_erasure_passes()
            await self._session.call(step.node, "org_leave")
            await self._await_exit(step)
        else:
            await self.expel(step)
        return True

    async def expel(self, step: Step) -> None:
        """Partitions end after the founder has sealed the person's logs."""
        await self._session.call(FOUNDER, "org_expel", name=step.org, wait_s=1)
        await self._world.stop(step.node)  # a running node takes much longer to find out
        self._world.heal()
        await self._world.restart(step.node)
        await self._await_exit(step)

    async def _await_exit(self, step: Step) -> None:
        departure = self._world.node(step.node).identity.departure
        await _wait_until(lambda: departure.is_erased, f"{step.node} has erased the others' data")
        self._session.note_fault(step.verb)
        self._model.end_membership(step.org)
