"""Copies of a node's data that return later: backups, which `hive restore` puts back in place, and
evidence bundles, which a node imports. Neither may revive what was erased meanwhile."""

from __future__ import annotations

import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from hive.node.inventory.restoring import stage_backup, swap_in_staged
from hive.node.monitoring.federation.recovery import unconfirmed_members
from hive.wire.ids import DeltaId

from .. import homes
from ..reference.model import Write
from ..script import FOUNDER, Step
from ..session import Session
from .clients import Answer, answer_of
from .properties import logged_target
from .reads import Reader
from .voters import ends_quorum, recover_quorum, voters_of


class Backups:
    def __init__(self, session: Session) -> None:
        self._session, self._world, self._observer = session, session.world, session.observer
        self._bundle = ""
        self.reverted: set[Write] = set()
        """Writes that a revert destroyed. Nobody withdrew them, so a backup may return them."""

    async def pass_bundle(self, step: Step) -> str:
        """Imports the bundle of the previous such step, and exports the target's namespace."""
        session, node = self._session, step.node
        if self._bundle:
            answer = await answer_of(session, node, "take_bundle", bundle=self._bundle)
            self._expect_done(step, answer)
            await Reader(session, node).check_listing()
        if (target := logged_target(session, step)) is None:
            return "skipped"
        place = {"namespace": target.namespace, "children": bool(step.number % 2)}
        answer = await answer_of(session, node, "bundle", **place)
        self._expect_done(step, answer)
        self._bundle = answer.result.get("bundle", "")
        return answer.outcome

    def _expect_done(self, step: Step, answer: Answer) -> None:
        if self._session.is_calm or answer.outcome != "unavailable":
            check = f"outcome of bundle: {answer.detail}"
            self._session.expect("L1", step.node, check, answer.outcome, "done")

    def _folder(self, node: str) -> Path:
        return self._world.machines[node].home.path.with_name(f"{node}-backup")

    def has_backup(self, node: str) -> bool:
        return self._folder(node).exists()

    def _policies(self, node: str) -> set[tuple[int, str]]:
        versions = self._world.node(node).access.policies.versions
        return {(each.epoch, each.policy.namespace) for each in versions if each.activated_at_ms}

    def discard(self, node: str) -> None:
        shutil.rmtree(self._folder(node), ignore_errors=True)

    async def back_up(self, node: str) -> None:
        """Replaces the node's last backup."""
        self.discard(node)
        await self._session.call(node, "backup", path=str(self._folder(node)))

    async def restore(self, node: str) -> None:
        """`hive restore`. The operator deletes the previous store, which can have texts that the
        model no longer counts."""
        async with self.new_identity(node):
            shutil.rmtree(await self.replace_store(node))
            await self._world.restart(node)

    async def replace_store(self, node: str) -> Path:
        """Stops the node, and returns its previous store. It also ends the other faults, because
        the restored node needs its issuer."""
        world = self._world
        home = world.machines[node].home.path
        await world.stop(node)
        world.heal()
        for other in (each for each in world.names if each != node):
            await world.restart(other)
        await self._confirm_issuer(node)
        homes.mark_as_original(world.machines[node])
        stage_backup(home, self._folder(node), lambda message: None)
        previous = swap_in_staged(home)
        assert previous is not None
        return previous

    async def _confirm_issuer(self, node: str) -> None:
        """A reverted issuer re-enrols nobody until its revocations are confirmed.

        Without a partner, only its operator can do that, as `hive doctor` says.
        """
        issuer = self._world.issuer_of(node)
        if issuer == node or self._session.deployment.has_partners:
            return
        waiting_nodes, _ = unconfirmed_members(self._world.node(issuer))
        if waiting_nodes:
            await self._session.call(issuer, "confirm_revocations")

    @asynccontextmanager
    async def new_identity(self, node: str) -> AsyncIterator[None]:
        """The block restores or copies a running node, and starts it again. What the node had
        forgotten, or had queued a forget of, must stay forgotten, and its policies stay."""
        world = self._world
        self._session.is_calm = False
        before = self._observer.model(node).seen_by(None)
        known = set(self._observer.writes.values())
        voters = voters_of(self._session, node)
        policies = self._policies(node)
        identity = self._session.note_lost(node)
        self._session.key_changes[node] += 1
        self._observer.expired_before_restore[node] = self._expired_and_removed(node)
        yield
        lost = sorted(policies - self._policies(node))
        self._session.expect("P6", node, "policies lost in a restore", lost, [])
        await world.snapshot(node)  # an older image has the node's former identity
        after = self._observer.model(node).seen_by(None)
        revived = sorted(each.id for each in before.forgotten & after.readable)
        self._session.expect("P11", node, "forgotten writes after a restore", revived, [])
        # A write that was sent since the backup is queued again, until a peer returns it.
        sent = {id for each in before.stored.kept for id in each.origins}
        again = after.holdings.outbox & known - before.holdings.outbox - self.reverted
        returned = sorted(each.id for each in again if each.id not in sent)
        self._session.expect("P11", node, "erased queued writes after a restore", returned, [])
        if ends_quorum(self._session, identity, voters):
            await recover_quorum(self._session, node if voters == [identity] else FOUNDER)
        owners = self._session.deployment.owners
        self._session.keys.doubt(write for write in known if owners(write.namespace) == [node])
        await Reader(self._session, node).check_listing()

    def _expired_and_removed(self, node: str) -> set[Write]:
        """The expired writes whose bodies the node has removed. A restore keeps these erased."""
        model, found = self._observer.model(node), set[Write]()
        for each in sorted(model.expired & model.holdings.logged):
            held = self._world.node(node).store.delta(DeltaId(bytes.fromhex(each.id)))
            if held and not held.delta.body:
                found.add(each)
        return found
