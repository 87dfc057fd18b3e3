"""The steps that change the fleet: nodes join, are retired or replaced, and rotate their keys."""

from __future__ import annotations

import re
import shutil
from collections.abc import Awaitable, Callable
from typing import Final

from hive.errors import HiveError
from hive.node.concurrency.waiting import until

from ..deployments.setup import enrol
from ..reference.model import Write
from ..script import FOUNDER, Step
from ..session import Session
from ..world import World
from .backups import Backups
from .reads import REMOTE_READER, Reader
from .settling import ACTION_S_MAX, Settler
from .voters import ends_quorum, recover_quorum, voters_of

CHURN_VERBS: Final = ("join", "retire-node", "replace", "rotate")


class Churn:
    """`set_up` gives a new node the scenario's agents and settings."""

    def __init__(
        self,
        session: Session,
        settler: Settler,
        backups: Backups,
        set_up: Callable[[World, str], Awaitable[None]],
    ) -> None:
        self._session, self._world, self._observer = session, session.world, session.observer
        self._settler, self._backups, self._set_up = settler, backups, set_up
        self.destroyed: set[Write] = set()
        """Writes whose only copy was on a machine that was replaced."""
        settler.on_settled.append(self._give_votes_to_pool)

    async def run(self, step: Step) -> str:
        """Returns the outcome."""
        session = self._session
        added = [node for node in self._world.names if node not in session.deployment.nodes]
        affected = self._observer.model(step.node).seen_by(None).readable
        if step.verb == "rotate":
            session.key_changes[step.node] += 1
            try:
                await session.call(step.node, "rotate", name="node")
            except HiveError:
                if session.is_calm:
                    raise
                return "unavailable"
            session.is_calm = False
            await self._world.snapshot(step.node)  # an older image has only the revoked key
        elif step.verb == "join" and step.node != REMOTE_READER:
            await self._join(f"{step.org}-n{step.number}")
        elif step.verb == "retire-node" and added:
            await self._destroy(added[0])
        elif step.verb == "replace" and step.node in session.deployment.own_nodes[1:]:
            await self._replace(step.node, f"{step.org}-n{step.number}")
        else:
            return "skipped"
        session.note_fault(step.verb)
        session.touch(affected, "join" if step.verb == "retire-node" else step.verb)
        return "done"

    async def _join(self, node: str) -> None:
        """Adds a holder, which no client calls. Of the faults, only its issuer's outage ends."""
        world = self._world
        await world.restart(world.issuer_of(node))
        world.add(node)
        world.put_beside(node, world.issuer_of(node))
        self._observer.watch(node)
        await self._enrol(node, node)

    async def _enrol(self, node: str, name: str) -> None:
        world, self._session.is_calm = self._world, False
        await enrol(world, self._session.deployment, node, node, name)
        await self._set_up(world, node)
        await world.stop(node)  # so that it reads the settings
        await world.restart(node)
        await world.snapshot(node)
        await Reader(self._session, node).check_listing()

    async def _destroy(self, node: str) -> None:
        """Kills a node for good, and retires it while the other faults go on."""
        await self._world.restart(node)
        identity = self._lose(node)
        await self._world.crash(node)
        await self._world.remove(node)
        await self._world.restart(self._world.issuer_of(node))
        await self._settler.retire(identity)

    def _lose(self, node: str) -> str:
        self._session.is_calm = False
        self._settler.note_lost_replica()
        return self._session.note_lost(node)

    async def _replace(self, node: str, name: str) -> None:
        """Loses a machine with all that it has not sent, and enrols an empty one at its address.

        The other faults end before it is retired, so that the seal cuts off nothing.
        """
        world, before = self._world, self._observer.holdings(node)
        voters = voters_of(self._session, node)
        identity = self._lose(node)
        await world.crash(node)
        shutil.rmtree(world.machines[node].home.path)
        self._backups.discard(node)
        self._observer.expired_before_restore.pop(node, None)
        with world.without(node):
            if ends_quorum(self._session, identity, voters):
                world.heal()
                for survivor in world.names:
                    await world.restart(survivor)
                await recover_quorum(self._session, FOUNDER)
            await self._settler.retire_lost_nodes()
            held = (self._observer.model(each).readable for each in world.running)
            self.destroyed |= (before.logged | before.outbox).difference(*held)
        await self._enrol(node, name)
        self._session.policies.doubt_all()
        deployment = self._session.deployment
        self._session.may_lack_voters |= node in deployment.pool and deployment.has_voting_pool

    async def _give_votes_to_pool(self) -> None:
        """Runs the command that `hive doctor` gives, since only the root's holders add a voter."""
        if not self._session.may_lack_voters:
            return
        self._session.may_lack_voters = False
        call = self._session.call
        for finding in (await call(FOUNDER, "doctor"))["findings"]:
            if finding["code"] == "pool_needs_voter":
                voters = re.findall(r"--voter (\w+)", finding["remedy"])
                drafted = await call(FOUNDER, "governance_draft", action="voters", voters=voters)
                await call(FOUNDER, "governance_apply", charter=drafted["charter"])
                has_vote = await until(self._do_all_members_vote, 0.25, ACTION_S_MAX)
                self._session.expect("C2", FOUNDER, "all members vote", has_vote, True)
                await self._settler.settle()

    def _do_all_members_vote(self) -> bool:
        for node in map(self._world.node, self._session.deployment.pool):
            configuration = node.governance.status().configuration
            if configuration.outgoing or node.own.peer not in configuration.voters:
                return False
        return True
