"""Ends the faults of a run, and waits until nothing is left in progress."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final

from hive.errors import NotYetReplicated, QuorumNotMet, StateError
from hive.wire.ids import Inception

from ..pools.templates import await_ready
from ..reference.model import Holdings, Model
from ..script import FOUNDER
from ..session import LostNode, Session
from ..world import NotSettled
from .outboxes import Outboxes
from .reads import Reader

SWEEP_S: Final = 2.1
"""Enough for two of a node's sweeps for expired and forgotten bodies."""
ACTION_S_MAX: Final = 60
RETIREMENT_POLL_S: Final = 0.5
ORDERER_ATTEMPT_COUNT: Final = 4


class Settler:
    def __init__(self, session: Session, outboxes: Outboxes) -> None:
        self._session, self._world, self._outboxes = session, session.world, outboxes
        self._nodes = session.deployment.nodes
        self.on_converged: list[Callable[[], Awaitable[None]]] = []
        """What the operator does before a pool can be ready."""
        self.on_settled: list[Callable[[], Awaitable[None]]] = []
        self.revert_count = 0
        """The reverts and lost machines since the nodes last settled."""

    def note_lost_replica(self) -> None:
        """An orderer's table survives the loss of one replica, but not of two in a row."""
        self.revert_count += 1
        if self.revert_count > 1:
            self._session.keys.doubt(self._session.observer.writes.values())

    async def retire_lost_nodes(self) -> None:
        """Converges, and retires the lost identities as `hive doctor` advises.

        A reverted issuer may have lost a retirement, or may first have to fetch the node's record.
        """
        await self.converge()
        for identity, lost in reversed(self._session.lost.items()):
            node = Inception(bytes.fromhex(identity))
            for _ in range(ACTION_S_MAX):
                rosters = (self._world.node(each).roster for each in self._world.running)
                known = [x for each in rosters if (x := each.find(node))]
                if not all(each.is_retired for each in known):
                    await self.retire(identity)
                elif not known or self._is_in_every_history(node, lost):
                    break
                await self._world.advance(RETIREMENT_POLL_S)
                await self.converge()
            else:
                raise NotSettled(f"a lost identity of {lost.machine} is not retired everywhere")
            if not known:  # only its issuer knew of it, and a revert has destroyed that knowledge
                lost.held = frozenset()

    def _is_in_every_history(self, node: Inception, lost: LostNode) -> bool:
        names = (name for name in self._world.running if self._session.must_know(name, lost))
        histories = (self._world.node(name).roster.history() for name in names)
        return all(any(x.entry.member.node == node for x in each) for each in histories)

    async def retire(self, identity: str) -> None:
        """Retires a lost identity, if its issuer has its record. A restored node is kept."""
        world, machine = self._world, self._session.lost[identity].machine
        issuer, self._session.is_calm = world.issuer_of(machine), False
        if world.node(issuer).trust.named(identity, world.now_ms):
            keep = [world.node(machine).own.inception.hex()] if machine in world.running else []
            arguments = {"name": identity, "reason": "retired", "keep": keep, "wait_s": 1}
            await self._session.call(issuer, "revoke", **arguments)

    async def open_actions(self) -> list[dict[str, Any]]:
        return list((await self._session.call(FOUNDER, "policy_pending"))["actions"])

    async def vote(self, action: dict[str, Any], operation: str) -> None:
        """Votes for each organisation that the action still waits for."""
        call, id = self._session.call, action["id"]
        orgs = {org for each in action["needs"] for org in each["approvers"]}
        wait = {"wait_s": int(self._session.is_calm)} if operation == "policy_approve" else {}
        for org in sorted(orgs - {each["by"] for each in action["votes"]}):
            try:
                await call(f"{org}-1", operation, id=id, **wait)
            except StateError:  # right only if the action has ended meanwhile
                if (await call(FOUNDER, "policy_action", id=id))["state"] == "pending":
                    raise

    async def settle(self) -> None:
        """Also waits for approved actions, outboxes, missing bodies and orderers, and learns the
        policies in force."""
        session, queued_reads = self._session, await self._outboxes.read_as_authors()
        for _ in range(ACTION_S_MAX):
            await self.retire_lost_nodes()
            queued = self._queued()
            for repair in self.on_converged:
                await repair()
            await await_ready(self._world, session.deployment.pool)
            actions = await self.open_actions()
            running = [each for each in actions if each["state"] in ("prepared", "approved")]
            running = [each for each in running if not self._is_abandoned(each)]
            is_busy = running or self._unfetched() or self._late_edits()
            # A write that left an outbox after the replicas had converged may still be spreading.
            if not (is_busy or await self._outboxes.unsent() or queued - self._queued()):
                break
            await self._world.advance(1)
        stuck = [(each["kind"], each["state"], each["proposer"]) for each in running]
        session.expect("L1", FOUNDER, "approved actions that never end", stuck, [])
        session.expect("P9", "", "bodies that are never fetched", self._unfetched(), [])
        session.expect("L1", "", "updates that outlive a forget", self._late_edits(), [])
        session.expect("P9", "", "writes that are never sent", await self._outboxes.unsent(), [])
        await self._drop_held_edits()
        session.policies.learn((await session.call(FOUNDER, "policy_show"))["policies"], actions)
        was_calm, session.is_calm, self.revert_count = session.is_calm, True, 0
        session.without_orderer.clear()
        if not was_calm:
            await self.await_orderers()
        await self._outboxes.compare_with_sent(queued_reads)
        for node in session.retired:
            await self._world.restart(node)
        for check in self.on_settled:
            await check()

    def _queued(self) -> set[bytes]:
        outboxes = (self._world.node(name).outbox for name in self._world.running)
        return {id for outbox in outboxes for id in outbox.entries}

    async def approve_all(self) -> None:
        """Call it on settled nodes."""
        while actions := [x for x in await self.open_actions() if x["state"] == "pending"]:
            for action in actions:
                await self.vote(action, "policy_approve")
            await self.settle()

    def _is_abandoned(self, action: dict[str, Any]) -> bool:
        """Whether an action is of a lost identity, and no node has its drafts.

        Only that identity could complete it, so it stays `approved` until it expires.
        """
        id, nodes = bytes.fromhex(action["id"]), [self._world.node(each) for each in self._nodes]
        found = self._world.node(FOUNDER).approvals.action(id)
        if not (found and found.proposal.writes):
            return False
        is_former = found.proposal.node.hex() in self._session.lost
        return is_former and not any(each.approvals.drafts.waiting(id) for each in nodes)

    async def await_orderers(self) -> None:
        """Waits until every owner reaches the orderers, and reads the keys that are unknown."""
        session = self._session
        for prefix in sorted(session.keys.prefixes):
            for node in session.deployment.owners(prefix):
                for left in reversed(range(ORDERER_ATTEMPT_COUNT)):
                    try:
                        await Reader(session, node).check_key((prefix, "unused"))
                        break
                    except QuorumNotMet:
                        if not left:
                            raise
        for key in session.keys.unknown:
            with suppress(NotYetReplicated):  # a revocation has cut its version off
                await Reader(session, session.deployment.owners(key[0])[0]).check_key(key)

    async def converge(self) -> None:
        """Waits until all replicas agree. If they do not, a revocation may have cut off a forget
        that only the operator can repeat (docs/operate/cut-off.md), so this repeats those."""
        try:
            await self._world.settle()
        except NotSettled:
            if not any([await self._repeat_cut_off_forgets(x) for x in self._world.running]):
                raise
            await self._world.settle()

    async def _repeat_cut_off_forgets(self, node: str) -> bool:
        session = self._session
        listed = (await session.call(node, "cut_off_list", count=1_000))["entries"]
        own = [entry for entry in listed if not entry["expelled_org"]]
        if ids := [x["id"] for x in own if x["kind"] == "forget" and x["cause"] == "compromised"]:
            session.report.counts["cut-off forgets repeated"] += len(ids)
            await session.call(node, "cut_off_restore", ids=ids)
            for action in await self.open_actions():
                if (action["kind"], action["state"]) == ("forget", "pending"):
                    await self.vote(action, "policy_approve")
            await self._world.advance(SWEEP_S)
        return bool(ids)

    async def _drop_held_edits(self) -> None:
        """Each operator decides against them. That needs no agent, and so no approval."""
        session = self._session
        writes = session.observer.writes.values()
        for node in self._world.names:
            if not (held := session.observer.holdings(node).held_edits):
                continue
            logged = frozenset(write for write in writes if not write.is_provisional)
            by_content = logged - {write for write in logged if write.is_ending}
            uncovered = sorted(x.id for x in held - Model(Holdings(by_content), 0).after_forget)
            session.expect("L1", node, "edits held without a forget by content", uncovered, [])
            listed = await session.call(node, "cut_off_list", count=1_000, restored=True)
            if ids := [entry["id"] for entry in listed["entries"] if entry["cause"] == "forget"]:
                session.report.counts["held edits dropped"] += len(ids)
                await session.call(node, "cut_off_drop", ids=ids, local=True)

    def _late_edits(self) -> list[str]:
        """Those that still lack their own forget. An approver may keep it waiting."""
        if self._session.policies.may_hold_forgets:
            return []
        models = map(self._session.observer.model, self._nodes)
        return sorted({each.id for model in models for each in model.late_edits()})

    def _unfetched(self) -> list[tuple[str, str]]:
        """The bodies that one node lacks and another has. Replica digests do not cover them."""
        models = {node: self._session.observer.model(node) for node in self._nodes}
        readable = {write for model in models.values() for write in model.readable}
        return sorted(
            (x, each.id) for x in self._nodes for each in models[x].holdings.bodiless & readable
        )
