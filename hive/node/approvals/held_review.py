"""Checks this node's held writes against the memories as they are now.

An approval binds the exact bytes of a write, so a write cannot be adapted to later changes. It is
either carried out or dropped. A forget is carried out, and the versions that were added meanwhile
get a follow-up action.

The protocol's `HeldWrites` drops the drafts that a forget reaches. The checks here need the
versions of a memory, which the protocol does not know. The last check and the write happen under
the lock that updates and puts take. Earlier checks only spare the approvers a pointless decision.

When each kind of action is dropped:

- Any write: its expiry, which counts from the request, has passed; its agent is revoked or no
  longer allowed; a revert of the node lost it; or a forget reaches it. If that forget selected by
  content, a new text goes to the outbox first, as a refused write (`hive.memory.held_edits`).
- Any write but a forget: its project has stopped or paused its sharing there since the request.
- Put without a condition: only in those cases. Otherwise it replaces whatever the key holds.
- `update`; put with `if_version`: the version that it was based on is no longer current.
- Put with `if_absent`: the key has a memory. With `once`, only that item is left out.
- `kg_invalidate`: the target is gone, or has a new text. A change of other fields does not count.
- `dispute`, `confirm`: the target is gone.
- Restore of a cut-off entry: the entry is erased, or its memory has a newer version.
- Forget with `if_version`: the key has a newer version.

An approval also binds the node's identity. A node that was restored or cloned has a new one, so it
requests an approved write of its former identity again, unless that identity carries it out.

The log cannot withdraw an action that is already approved. Such a write shows as `stale` on its
node, and as `done` without `ids` on the others.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import replace
from typing import Final, Protocol

import trio

from hive.batches import batched
from hive.errors import HiveError, NotPermitted
from hive.graph.marks import stance_of
from hive.memory.deltas.authoring import Draft, OnConflict
from hive.memory.deltas.bodies import (
    TARGET_COUNT_MAX,
    Content,
    ForgetBody,
    InvalidateBody,
    LinkBody,
    LinkBodyV2,
    content_of,
)
from hive.memory.deltas.delta import SALT_BYTES, Kind
from hive.memory.deltas.log import Held
from hive.memory.reissue import origins_in
from hive.node import clocks
from hive.node.approvals.pending_writes import Proposing, request_approval, written_by
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.erasure.remains import remains_of, versions_of
from hive.node.erasure.split_items import Memories
from hive.node.facades.approvals import Approvals
from hive.node.facades.history import History
from hive.node.facades.retention import Retention
from hive.node.identity.agents import Agents
from hive.node.memories.admission import Naming, Sharer, SharingStopped, require_open
from hive.node.reporting.logs import Log
from hive.policy.actions import Proposal, WriteRef
from hive.protocol import refusals
from hive.protocol.commands import Declined
from hive.protocol.core import OwnNode
from hive.protocol.policy.held_outcomes import HeldOutcome
from hive.protocol.policy.held_writes import DropWrite, ReleaseWrite, Waiting
from hive.trust.capability import FORGET_ANY, FORGET_OWN
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, Inception

REVIEW_S: Final = 1.0
"""The shortest pause between two background reviews."""
REVIEW_SHARE: Final = 20
"""The pause after a slow background review, as a multiple of its duration."""
RETRIES: Final = delays_s(5, 60)
FORMER_IDENTITY_WAIT_MS: Final = 20_000
"""The time after an approval in which the original of a clone can carry the write out."""
_LASTING_REFUSALS: Final = (refusals.REVOKED, refusals.NOT_COVERED, refusals.LAW_DENIED)


class Reviewing(Memories, Proposing, Sharer, Protocol):
    """The parts of a node that the review needs."""

    own: OwnNode
    log: Log
    agents: Agents
    approvals: Approvals
    history: History
    retention: Retention
    editing: trio.Lock


class HeldReview:
    """Drops the held writes that no longer apply, and releases the others once approved."""

    def __init__(
        self,
        node: Reviewing,
        requested_again: Callable[[bytes, bytes], Awaitable[None]],
        keep_late_edits: Callable[[Proposal, Sequence[Draft]], Awaitable[None]],
    ) -> None:
        """`requested_again` is told of an action, and of the one that takes its place."""
        self._requested_again = requested_again
        self._keep_late_edits = keep_late_edits
        self._node, self._held = node, node.approvals.drafts
        self._lock, self._wake = trio.Lock(), trio.Event()
        self._request_failures, self._request_at_s = Failures(), -math.inf

    def wake(self) -> None:
        self._wake.set()

    async def run(self) -> None:
        """Reviews and releases held writes until cancelled."""
        review_at, failures = trio.current_time(), Failures()
        while True:
            await self._wake.wait()
            self._wake = trio.Event()
            try:
                for id in self._held.due():
                    await self._release(id)
                if (began := trio.current_time()) >= review_at:
                    await self.review()
                    review_at = began + max(REVIEW_S, REVIEW_SHARE * (trio.current_time() - began))
            except HiveError as error:
                self._node.log.write("error", "held_writes_not_reviewed", reason=str(error))
                await failures.pause(RETRIES)
            else:
                failures.reset()

    async def review(self) -> None:
        """Drops the held writes that can no longer be carried out."""
        if not self._held.held or self._node.store.is_read_only:
            return
        async with self._lock:
            for id in list(self._held.held):
                waiting = self._held.waiting(id)
                applies = waiting and await self._check(waiting, is_final=False) is not None
                if waiting and applies and self._is_stranded(waiting):
                    await self._request_again(waiting)

    def _is_stranded(self, waiting: Waiting) -> bool:
        """Whether a write was approved for this node's former identity, which has not made it."""
        if waiting.proposal.node == self._node.own.inception or not waiting.drafts:
            return False
        action, now_ms = (
            self._node.approvals.action(waiting.proposal.id),
            clocks.read().wall_us // 1_000,
        )
        if action is None or action.state != "approved":
            return False
        return now_ms >= action.changed_at_ms + FORMER_IDENTITY_WAIT_MS

    async def _request_again(self, waiting: Waiting) -> None:
        if trio.current_time() < self._request_at_s:
            return
        node, first = self._node, waiting.proposal
        durability, drafts = self._held.held[first.id].write.durability, [*waiting.drafts.values()]
        try:
            await node.agents.use(Inception(first.author))
            record = node.agents.record_of(Inception(first.author))
            if not (agent := node.trust.chain_of(record) if record else None):
                raise NotPermitted("its agent has no valid record")
            action = await request_approval(
                node,
                agent,
                first.namespace,
                drafts,
                durability,
                first.orgs,
                waiting.requested_at_ms,
            )
        except HiveError as error:
            node.log.write("warning", "write_not_requested_again", reason=str(error))
            self._request_at_s = trio.current_time() + self._request_failures.next_pause_s(RETRIES)
            return
        self._request_failures.reset()
        await self._requested_again(first.id, action)
        reason = f"its node has a new identity: approve action {action.hex()[:16]} instead"
        await node.driver.ask(DropWrite(first.id, reason))

    async def drop_forgotten(self) -> None:
        """Drops the writes that a forget has reached, without waiting for the peer's next tick."""
        for id, reason in self._held.forgotten().items():
            await self._node.driver.ask(DropWrite(id, reason))

    async def before_erasure(self) -> None:
        """Drops what an erasure pass should remove. A failing index must not prevent the pass."""
        await self.drop_forgotten()
        try:
            await self.review()
        except HiveError as error:
            self._node.log.write("error", "held_writes_not_reviewed", reason=str(error))

    async def _release(self, id: bytes) -> None:
        node = self._node
        async with node.editing, self._lock:
            await node.driver.wait_for_writes()
            waiting = self._held.waiting(id)
            if waiting is None or (omitted := await self._check(waiting, is_final=True)) is None:
                return
            await node.agents.use(Inception(waiting.proposal.author))
            outcome = HeldOutcome.load(node.store, id) or await self._follow_up(waiting)
            answer = await node.driver.ask(ReleaseWrite(id, tuple(omitted), outcome))
            if isinstance(answer, Declined) and answer.refusal.reason in _LASTING_REFUSALS:
                reason = f"its agent may no longer write it: {answer.refusal.explanation}"
                await node.driver.ask(DropWrite(id, reason))

    async def _check(self, waiting: Waiting, *, is_final: bool) -> list[WriteRef] | None:
        """Returns the drafts to leave out, or None if it dropped the whole write."""
        omitted, reason = [], waiting.erasure or self._stop_of_sharing(waiting)
        if self._node.driver.facades.policies.is_retired(waiting.proposal.namespace):
            reason = "its namespace was retired"
        for ref, draft in () if reason else waiting.drafts.items():
            if reason := self._expiry(draft):
                break
            if not is_final and self._node.retention.clock_jump()[0] > 0:
                continue  # the memory that it changes may only seem to have expired
            if draft.on_conflict is not OnConflict.OMIT:
                if reason := await self._conflict(waiting, draft, is_final=is_final):
                    break
            elif is_final and await self._conflict(waiting, draft, is_final=True):
                omitted.append(ref)
        if not reason:
            return omitted
        if waiting.late_edits:
            await self._keep_late_edits(waiting.proposal, waiting.late_edits)
            reason += "; `hive outbox list` on its node has the new text"
        await self._node.driver.ask(DropWrite(waiting.proposal.id, reason))
        return None

    def _stop_of_sharing(self, waiting: Waiting) -> str:
        namespace = waiting.proposal.namespace
        kinds = [draft.kind for draft in waiting.drafts.values()]
        try:
            require_open(self._node, namespace, kinds, Naming(namespace, waiting.requested_at_ms))
        except SharingStopped as error:
            return f"{error}; {error.hint}"
        return ""

    def _expiry(self, draft: Draft) -> str:
        content, now_ms = content_of(draft.body), self._node.retention.confirmed_ms()
        return "its expiry has passed" if content and 0 < content.expires_at_ms <= now_ms else ""

    async def _conflict(self, waiting: Waiting, draft: Draft, *, is_final: bool) -> str:
        """Why a draft no longer applies; empty if it does."""
        body = draft.body
        if content := content_of(body):
            return await self._version_conflict(waiting.proposal, draft, content, is_final)
        if isinstance(body, InvalidateBody):
            return await self._text_conflict(DeltaId(body.target), waiting.proposal.at_ms)
        if isinstance(body, LinkBody | LinkBodyV2):
            if stance_of(body.relation, body.object) is None:
                return ""
            target = self._node.store.delta(DeltaId(bytes.fromhex(body.object)))
            return _gone(target.delta.id) if target and not self._is_live(target) else ""
        if isinstance(body, ForgetBody) and draft.on_conflict is OnConflict.FAIL:
            added = await self._added(waiting, body.targets, with_edits=True)
            return _changed(added[-1].delta.id) if added else ""
        return ""

    async def _version_conflict(
        self, proposal: Proposal, draft: Draft, content: Content, is_final: bool
    ) -> str:
        node, base = self._node, content.supersedes
        base = base and node.history.current_id(base)
        is_put = content.key is not None and not origins_in(draft.parents)
        if is_put and node.driver.facades.policies.of(proposal.namespace).coordination:
            return "the namespace has become coordinated, where a key cannot wait for approval"
        if draft.on_conflict is OnConflict.OVERWRITE:
            replaced = (await node.lives.of(base)).get(base) if base else None
            return _gone(replaced.id) if replaced and replaced.is_forgotten else ""
        if content.key is not None:
            (life,) = await node.lives.keyed(proposal.namespace, node.own.org, [content.key])
        elif base:
            life = await node.lives.of(base)
        else:
            return ""
        current = life.current
        if origins_in(draft.parents):  # a reissue need not follow the current version
            if current and hlc_wall_ms(current.hlc) > proposal.at_ms:
                return _changed(current.id)
            return ""
        if current is None:
            return _gone(base) if base else ""
        may_become_absent = current.expires_at_ms and not (base or is_final)
        return "" if current.id == base or may_become_absent else _changed(current.id)

    async def _text_conflict(self, target: DeltaId, since_ms: int) -> str:
        """An invalidation is about a text, so it survives an edit of other fields."""
        id = self._node.history.current_id(target)
        life = await self._node.lives.of(id)
        if (named := life.get(id)) is None:
            link = self._node.store.delta(id)
            return "" if link and self._is_live(link) else _gone(target)
        if life.current is None:
            return _gone(target)
        newer = [
            x
            for x in life.heads
            if x.text_id != named.text_id and hlc_wall_ms(x.text_hlc) > since_ms
        ]
        return _changed(newer[-1].id) if newer else ""

    def _is_live(self, held: Held) -> bool:
        return bool(held.delta.body) and not self._node.retention.may_erase(held.delta.header)

    async def _added(
        self, forget: Waiting, targets: Iterable[bytes], *, with_edits: bool
    ) -> list[Held]:
        """What a forget would name now, and did not. A target may be a pending write.

        An edit that keeps the text of a target is erased with that target, named or not.
        """
        node, ids = self._node, list[DeltaId]()
        actions = {each.id: each.proposal for each in node.approvals.actions()}
        for id in targets:
            ids += await written_by(node.store, actions[id]) if id in actions else [DeltaId(id)]
        versions = await versions_of(node, ids)
        covered = set(self._held.forget_targets(forget.requested_at_ms))
        if not with_edits:
            texts = {each.text_id for id, each in versions.items() if id in covered}
            covered |= {id for id, x in versions.items() if x.is_forgotten or x.text_id in texts}
        remains = await remains_of(node, [*ids, *versions])
        return [each for each in remains if each.delta.id not in covered]

    async def _follow_up(self, waiting: Waiting) -> HeldOutcome | None:
        """Proposes to forget the versions that an approved forget does not name."""
        bodies = [x.body for x in waiting.drafts.values() if isinstance(x.body, ForgetBody)]
        if not bodies or waiting.proposal.departed:
            return None
        targets = [id for body in bodies for id in body.targets]
        if not (added := await self._added(waiting, targets, with_edits=False)):
            return None
        left = f"the versions that were added while this forget waited ({len(added)}) remain"
        try:
            action = await self._request_forget(waiting.proposal, added, bodies[0])
        except HiveError as error:  # it must not hold up the approved forget
            first = added[0].delta.id.hex()[:12]
            return HeldOutcome(f"{left}, such as {first}: forget them again ({str(error)[:200]})")
        return HeldOutcome(f"{left} until action {action.hex()[:16]} is approved", follow_up=action)

    async def _request_forget(
        self, first: Proposal, added: Sequence[Held], like: ForgetBody
    ) -> bytes:
        node, named = self._node, self._held.forget_targets()
        if not (ids := [each.delta.id for each in added if each.delta.id not in named]):
            return named[added[0].delta.id]
        record = node.agents.record_of(Inception(first.author))
        agent = node.trust.chain_of(record) if record else None
        is_own = all(each.delta.header.author == first.author for each in added)
        needed, now_ms = FORGET_OWN if is_own else FORGET_ANY, clocks.read().wall_us // 1_000
        if not (agent and agent.allows(needed, first.namespace, node.own.region, now_ms)):
            raise NotPermitted("the requesting agent may not forget them")
        drafts = [
            Draft(Kind.FORGET, replace(like, salt=clocks.entropy(SALT_BYTES), targets=some))
            for some in batched(tuple(ids), TARGET_COUNT_MAX)
        ]
        return await request_approval(node, agent, first.namespace, drafts, "")


def _gone(id: DeltaId) -> str:
    return f"{id.hex()[:12]} is forgotten, expired or cut off"


def _changed(current: DeltaId) -> str:
    return f"the memory has changed, and is at version {current.hex()[:12]}"
