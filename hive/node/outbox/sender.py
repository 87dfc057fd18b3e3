"""Submits queued writes to ordinary ingress once the node can admit them.

Each log's writes go in their order. Conditions are checked again first, under the lock that updates
take. A write stays in the outbox until it is in a log, so a refusal, a conflict or a rejected
approval loses no text.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, Protocol

import trio

from hive.batches import batched
from hive.errors import (
    ConfigError,
    DeltaTooLarge,
    HiveError,
    NotPermitted,
    QuorumNotMet,
    Refused,
    StateError,
)
from hive.memory.deltas.authoring import Draft, OnConflict
from hive.memory.deltas.bodies import TARGET_COUNT_MAX, ForgetBody
from hive.memory.deltas.delta import SALT_BYTES, Kind
from hive.memory.deltas.version_hints import is_marked_update
from hive.memory.life_cycle import Version, is_overtaken
from hive.memory.moved import with_new_ends
from hive.memory.reissue import as_first_version, first_signed_ms, reissue_draft
from hive.node import clocks
from hive.node.approvals.held_review import Reviewing
from hive.node.approvals.pending_writes import request_approval
from hive.node.captures.capture_history import is_captured
from hive.node.captures.privacy import require_private
from hive.node.erasure.remains import covering_forgets, remains_of, versions_of
from hive.node.erasure.split_items import is_file
from hive.node.facades.network import Network
from hive.node.memories.admission import (
    Admitting,
    Naming,
    SharingStopped,
    require_admissible,
    require_open,
)
from hive.node.outbox.queue import FORGOTTEN_CONFLICT, Outbox
from hive.protocol import refusals
from hive.protocol.commands import Author, Declined, Refetch
from hive.protocol.durability.commands import CheckWrite
from hive.protocol.policy.queued_writes import Queued
from hive.protocol.refusals import Fault, Refusal
from hive.trust.verification.chain import Chain
from hive.wire.ids import DeltaId, Inception, PeerId

POLL_S: Final = 2.0
CATCH_UP_POLL_S: Final = 0.2
CATCH_UP_S_MAX: Final = 30
"""A peer that never ends its comparison, or always has more, cannot hold the outbox back longer."""
OFFLINE_REFUSALS: Final = frozenset(
    each.code
    for each in (
        refusals.NOT_FRESH,
        refusals.NO_LEASE,
        refusals.LEAF_NOT_VALID,
        refusals.WRITER_NOT_VALID,
        refusals.POLICY_UNKNOWN,
        refusals.LAW_CHANGED,
        refusals.REPLICATION_LAG,
        refusals.DURABILITY_NOT_MET,
    )
)
"""The refusals that a connection to other nodes can end."""
AFTER_EXIT: Final = "departed"
"""What a write to a shared namespace waits for after an exit. A move stores it privately."""
SHARING_STOPPED: Final = "sharing_stopped"
FORGET_NOT_STORED: Final = "a forget of this memory is not stored on this node yet"
EXPIRED_CONFLICT: Final = "conflict: the memory has changed, and has expired since"
_HOLDER_REFUSALS: Final = (refusals.REPLICATION_LAG, refusals.DURABILITY_NOT_MET)


class Sending(Reviewing, Admitting, Protocol):
    """The parts of a node that the sender needs."""

    network: Network
    outbox: Outbox
    is_copy: bool


class _Conflict(Exception):
    """A batch can no longer be written as it was queued."""


class OutboxSender:
    def __init__(self, node: Sending) -> None:
        self._node = node
        self._outbox = node.outbox
        self.waiting_for: dict[tuple[Inception, str], str] = {}
        """Why each log's writes could not be sent at the last attempt."""

    async def run(self, is_online: bool) -> None:
        """Sends writes until cancelled."""
        while True:
            if not self._outbox.entries:
                await self._outbox.changed.wait()
            await trio.sleep(POLL_S)
            await self.send_due(is_online)

    async def send_due(self, is_online: bool) -> None:
        """Sends all that can be sent. A failure is logged, and the writes stay queued."""
        try:
            await self._outbox.review()
            has_caught_up = not is_online
            # New writes queue behind the old ones, so a pause here would keep the outbox in use.
            while not self._node.is_copy and (before := set(self._outbox.entries)):
                await self._send_batches(is_online, has_caught_up)
                if before <= self._outbox.entries.keys():
                    break
                has_caught_up = True
        except HiveError as error:
            self._node.log.write("error", "outbox_not_sent", reason=str(error))

    async def _send_batches(self, is_online: bool, has_caught_up: bool) -> None:
        node, batches = self._node, dict[int, list[Queued]]()
        for each in self._outbox.entries.values():
            if not each.write.refusal:
                batches.setdefault(each.write.batch, []).append(each)
        waiting_for: dict[tuple[Inception, str], str] = {}
        for _, batch in sorted(batches.items()):
            write = batch[0].write
            log = write.author, write.namespace
            if write.action:
                await self._follow_approval(batch)
                continue
            if log in waiting_for and write.kind != Kind.FORGET:  # a forget needs no holders
                continue
            if is_online:
                await node.agents.use(write.author)
            if not (obstacle := self.obstacle(batch[0])):
                has_caught_up = has_caught_up or await self._catch_up()
                if not has_caught_up:
                    self.waiting_for[log] = refusals.STORE_FAILED.code
                    return
                await node.facades.writes.wait_for_log(*log)
                async with node.editing:
                    await node.driver.wait_for_writes()
                    obstacle = await self._send(batch)
            if obstacle:
                waiting_for[log] = obstacle
        self.waiting_for = waiting_for

    def obstacle(self, queued: Queued) -> str:
        """The code of the temporary refusal that the write would get now; empty if none."""
        node, write = self._node, queued.write
        refusal = node.facades.writes.refusal(write.author, write.namespace)
        if refusal and refusal == node.facades.access.exit_refusal(write.namespace):
            return AFTER_EXIT
        if refusal and _is_temporary(refusal):
            is_exempt = write.kind == Kind.FORGET and refusal.reason in _HOLDER_REFUSALS
            return "" if is_exempt else refusal.reason.code
        # A policy refuses before the lease is checked, although it may have been replaced.
        is_known = node.facades.access.gate.has_lease(write.namespace, clocks.read())
        is_revoked = refusal and refusal.reason is refusals.REVOKED
        return "" if is_known or is_revoked else refusals.NO_LEASE.code

    async def _catch_up(self) -> bool:
        """Reconciles, so that the checks see what the node has missed, such as a stop of sharing.

        Returns False if the disk failed meanwhile, because the node may still lack that.
        """
        node = self._node
        failure_count = node.network.store_failure_count
        await node.driver.ask(Refetch())
        with trio.move_on_after(CATCH_UP_S_MAX):
            await self._await_fetches()
        return failure_count == node.network.store_failure_count

    async def _await_fetches(self) -> None:
        """Waits until each linked peer has had nothing more to give at some moment, or until
        nothing has been fetched for `POLL_S`. What the peers write meanwhile is not awaited."""
        network = self._node.network
        fetched_from: set[PeerId] = set()
        fetched_count = network.catch_up()[0]
        began_s = progressed_s = trio.current_time()
        while True:
            await trio.sleep(CATCH_UP_POLL_S)
            now_s = trio.current_time()
            linked = network.linked_peers()
            fetched_from.update(filter(network.has_fetched_from, linked))
            is_storing = bool(self._node.facades.statistics.queues().delta_count)
            if (count := network.catch_up()[0]) != fetched_count:
                fetched_count = count
                progressed_s = now_s
            if network.is_comparing or is_storing or now_s - began_s < POLL_S:
                continue  # a node that has just reconnected may still be opening links
            if fetched_from.issuperset(linked) or now_s - progressed_s >= POLL_S:
                return

    async def _follow_approval(self, batch: Sequence[Queued]) -> None:
        node, id = self._node, batch[0].write.action
        action = node.approvals.action(id)
        if id in node.approvals.drafts.held or (action and action.is_open(clocks.now_ms())):
            return
        await self._outbox.remove_sent(batch)
        is_rejected = action and action.state in ("rejected", "withdrawn")
        ending = f"it was {action.state}" if action and is_rejected else "it has ended"
        note = node.approvals.outcome(id).note or ending
        await self._outbox.refuse(batch, f"action {id.hex()[:16]} was not carried out: {note}")

    async def _send(self, batch: Sequence[Queued]) -> str:
        """Returns what the log's later writes must wait for; empty if nothing."""
        outbox = self._outbox
        await outbox.remove_sent(batch)
        if any(map(outbox.builds_on_hidden, batch)):
            return FORGET_NOT_STORED
        if doubtful := [x for x in batch if x.base and not await self._is_unforgotten(x.base)]:
            await outbox.apply_forgets(doubtful)
        if not (batch := [outbox.entries[x.id] for x in batch if x.id in outbox.entries]):
            return ""
        if reason := max(each.write.refusal for each in batch):
            await outbox.refuse([each for each in batch if not each.write.refusal], reason)
            return ""
        earlier = [outbox.entries[id] for x in batch for id in named_by(x) if id in outbox.entries]
        if refused := next((each for each in earlier if each.write.refusal), None):
            await self._outbox.refuse(
                batch, f"it builds on {refused.id.hex()[:12]}, which was refused"
            )
        if earlier:
            return ""
        try:
            # A conflict in a namespace that the project has left must not prevent a private copy.
            write = batch[0].write
            naming = Naming(write.namespace, batch[0].at_ms)
            require_open(self._node, write.namespace, [each.write.kind for each in batch], naming)
            drafts = {each.id: await self._drafts(each) for each in batch}
            if omitted := [id for id, some in drafts.items() if not some]:
                await self._outbox.refuse(
                    [x for x in batch if x.id in omitted], "its key has a memory"
                )
            batch = [each for each in batch if drafts[each.id]]
            flat = [draft for some in drafts.values() for draft in some]
            return await self._submit(batch, flat) if batch else ""
        except SharingStopped:  # the relocator copies the batch privately, and then removes it
            return SHARING_STOPPED
        except (_Conflict, DeltaTooLarge) as error:
            await self._outbox.refuse(batch, str(error))
            return ""

    async def _is_unforgotten(self, id: DeltaId) -> bool:
        """A cheap test for the usual case, which does not load the memory's history."""
        version = (await self._node.lives.of(id := self._outbox.real_id(id))).get(id)
        return version is not None and version.has_body and not version.is_forgotten

    async def _submit(self, batch: Sequence[Queued], drafts: Sequence[Draft]) -> str:
        node, write = self._node, batch[0].write
        record = node.agents.record_of(write.author)
        try:  # the rules may be newer than the write. Ingress refuses an agent without a chain.
            if agent := node.facades.records.live_chain(record) if record else None:
                naming = Naming(write.namespace, batch[0].at_ms)
                await require_admissible(node, agent, write.namespace, drafts, naming=naming)
            if any(is_captured(node.store, each.id, each.content) for each in batch):
                require_private(node, write.namespace)
        except SharingStopped:
            raise
        except (ConfigError, NotPermitted, Refused, StateError) as error:
            raise _Conflict(str(error)) from None
        if write.kind != Kind.FORGET and node.facades.writes.depends_on_replicas(write.namespace):
            answer = await node.driver.ask(CheckWrite(write.namespace, ""))
            if isinstance(answer, Declined):
                return answer.refusal.reason.code
        answer = await node.driver.ask(Author(write.author, write.namespace, tuple(drafts)))
        await self._outbox.remove_sent(batch)
        if not isinstance(answer, Declined):
            return ""
        refusal = answer.refusal
        if _is_temporary(refusal) or answer.already:
            return refusal.reason.code
        if refusal.reason is not refusals.APPROVAL_REQUIRED:
            raise _Conflict(f"{refusal.reason.code}: {refusal.detail or refusal.reason.cause}")
        try:
            action = await request_approval(
                node, self._agent(batch[0]), write.namespace, drafts, ""
            )
        except (QuorumNotMet, StateError) as error:
            return str(error)
        await self._outbox.amend(batch, action=action)
        return ""

    def _agent(self, queued: Queued) -> Chain:
        record = self._node.agents.record_of(queued.write.author)
        if chain := self._node.trust.chain_of(record) if record else None:
            return chain
        raise _Conflict("its agent is no longer on this node")

    async def _drafts(self, queued: Queued) -> list[Draft]:
        """What to write now; nothing for an item that its condition omits. Raises `_Conflict`."""
        real_id, rule = self._outbox.real_id, OnConflict(queued.write.on_conflict)
        has_key = queued.content and queued.content.key is not None
        if has_key and self._node.facades.access.policies.of(queued.write.namespace).coordination:
            raise _Conflict("the namespace has become coordinated, so write the key again")
        base, current = queued.base and real_id(queued.base), await self._current(queued)
        known = (await self._node.lives.of(base)).get(base) if base and queued.content else None
        if is_overtaken(current, known, queued.write.overwrites_until_ms):
            if rule is OnConflict.OMIT:
                return []
            if current:
                raise _Conflict(_changed(current.id))
            raise _Conflict(
                FORGOTTEN_CONFLICT if known and known.is_forgotten else EXPIRED_CONFLICT
            )
        base = current.id if current else base
        draft = reissue_draft(
            queued.held.delta, lambda id: base if base and id == queued.base else real_id(id)
        )
        draft = replace(draft, body=with_new_ends(draft.body, real_id), on_conflict=rule)
        if isinstance(draft.body, ForgetBody):
            return [*await self._further_forgets(queued, draft.body), draft]
        is_update = not has_key or is_marked_update(queued.held.delta) or is_file(queued.held.delta)
        if is_update and known and not current and covering_forgets(self._node.store, known):
            # Its author has overridden the forget. As an update it would be a late edit again.
            return [as_first_version(draft, queued.held.delta.header)]
        return [draft]

    async def _current(self, queued: Queued) -> Version | None:
        node, content = self._node, queued.content
        if content and content.key is not None:
            (life,) = await node.lives.keyed(queued.write.namespace, node.own.org, [content.key])
            return life.current
        if content and content.supersedes:
            return (await node.lives.of(self._outbox.real_id(content.supersedes))).current
        return None

    async def _further_forgets(self, queued: Queued, body: ForgetBody) -> list[Draft]:
        """Names the versions that existed when the forget was queued, but had not arrived."""
        node, named = self._node, list(map(DeltaId, body.targets))
        remains = await remains_of(node, [*named, *await versions_of(node, named)])
        ids, until_ms = [], max(queued.at_ms, queued.write.overwrites_until_ms)
        newest = max((x.delta.header.hlc for x in remains if x.delta.id in named), default=0)
        for delta in (each.delta for each in remains if each.delta.id not in named):
            signed_ms = first_signed_ms(delta.header)
            is_new = delta.header.hlc > newest and signed_ms > queued.write.overwrites_until_ms
            if is_new and queued.write.on_conflict == OnConflict.FAIL:
                raise _Conflict(_changed(delta.id))
            if signed_ms <= until_ms:
                ids.append(delta.id)
        return [
            Draft(Kind.FORGET, replace(body, salt=clocks.entropy(SALT_BYTES), targets=some))
            for some in batched(tuple(ids), TARGET_COUNT_MAX)
        ]


def named_by(queued: Queued | Draft) -> list[DeltaId]:
    """The ids in a write's parents and at the ends of its link."""
    found = list(queued.parents if isinstance(queued, Draft) else queued.write.parents)

    def note(id: DeltaId) -> DeltaId:
        found.append(id)
        return id

    with_new_ends(queued.body, note)
    return found


def _is_temporary(refusal: Refusal) -> bool:
    return refusal.reason.code in OFFLINE_REFUSALS or refusal.reason.fault is Fault.OURSELVES


def _changed(current: DeltaId) -> str:
    return f"conflict: the memory has changed, and is at version {current.hex()[:12]}"
