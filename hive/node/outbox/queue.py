"""Adds and removes queued writes, and erases those that a forget, an expiry or a retirement
has reached."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Container, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final

import trio

from hive.errors import StateError, StoreError
from hive.memory.deltas.authoring import Draft, OnConflict
from hive.memory.deltas.bodies import TARGET_COUNT_MAX, ForgetBody
from hive.memory.deltas.delta import SALT_BYTES, Kind
from hive.memory.deltas.expiry import has_expired
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import late_edits
from hive.memory.namespaces import prefixes_of
from hive.memory.reissue import is_copy_of
from hive.node import clocks
from hive.node.approvals.held_review import Reviewing
from hive.node.erasure.remains import has_forgotten_text, is_ended, may_be_update
from hive.node.erasure.split_items import text_of_part, texts_listed_by
from hive.node.erasure.withdrawals import is_withdrawn
from hive.node.outbox.families import Families
from hive.policy.actions import Proposal
from hive.protocol.commands import Declined
from hive.protocol.erasure.receipts import erasable
from hive.protocol.policy.held_outcomes import NOTE_BYTES_MAX
from hive.protocol.policy.held_writes import DropWrite
from hive.protocol.policy.queued_writes import ChangeOutbox, Queued, QueuedWrite
from hive.truncation import truncate_utf8
from hive.trust.verification.chain import Chain
from hive.wire.ids import DeltaId, FederationId, Inception, RecordId

QUEUED_COUNT_MAX: Final = 4_096
QUEUED_BYTES_MAX: Final = 32 * 2**20
FORGET_RESERVE: Final = 2
"""Forgets may fill the outbox to this multiple of its limits."""
FORGOTTEN_CONFLICT: Final = "conflict: the memory was forgotten, and this version has a new text"
RETIRED: Final = "the namespace was retired, so the writes that were queued in it are erased"


class Outbox:
    """`entries` has the durable writes by provisional id, oldest first."""

    def __init__(self, node: Reviewing, federation: FederationId) -> None:
        self._node, self._federation, self._lock = node, federation, trio.Lock()
        self.entries = node.approvals.drafts.queued
        self.changed = trio.Event()
        """Set and replaced after each change."""
        self._compared: tuple[int, trio.Event] | None = None
        """The store's last row and `changed` when the writes were last compared with the store."""

    async def add(
        self,
        agent: Chain,
        namespace: str,
        drafts: Sequence[Draft],
        before_queueing: Callable[[Sequence[DeltaId]], Awaitable[None]] | None = None,
    ) -> tuple[Queued, ...]:
        """Queues all drafts durably, or raises a `HiveError` and queues none."""
        async with self._lock:
            bodies = [each.body.to_body() for each in drafts]
            self.require_room(bodies, all(each.kind == Kind.FORGET for each in drafts))
            now_ms = clocks.read().wall_us // 1_000
            first = self._next_hlc(now_ms)
            added = []
            for number, (draft, body) in enumerate(zip(drafts, bodies, strict=True)):
                write = QueuedWrite(
                    after_hlc=first + number,
                    batch=first,
                    namespace=namespace,
                    author=agent.identity,
                    writer=self._node.own.inception,
                    leaf=agent.leaf,
                    kind=int(draft.kind),
                    body=body,
                    parents=draft.parents,
                    on_conflict=int(draft.on_conflict),
                    overwrites_until_ms=now_ms if draft.on_conflict is OnConflict.OVERWRITE else 0,
                )
                added.append(self._decoded(write))
                await trio.lowlevel.checkpoint()
            if before_queueing:
                await before_queueing([queued.id for queued in added])
            await self._commit(ChangeOutbox(tuple(added)))
        return tuple(added)

    async def adopt(self, writes: Sequence[Queued]) -> None:
        """Takes over another home's writes. They were acknowledged, so no limit refuses them."""
        async with self._lock:
            await self._commit(ChangeOutbox(tuple(writes)))

    async def keep_late_edits(self, proposal: Proposal, drafts: Sequence[Draft]) -> None:
        """Keeps drafts of a dropped action as refused writes, for a person to retry or discard.

        No limit refuses them. A repeat after a crash adds nothing.
        """
        async with self._lock:
            known = {queued.write.body for queued in self.entries.values()}
            first = self._next_hlc(clocks.now_ms())
            writes = (
                QueuedWrite(
                    after_hlc=hlc,
                    batch=hlc,
                    namespace=proposal.namespace,
                    author=Inception(proposal.author),
                    writer=self._node.own.inception,
                    leaf=proposal.record,
                    kind=int(draft.kind),
                    body=draft.body.to_body(),
                    parents=draft.parents,
                    on_conflict=int(OnConflict.FAIL),
                    refusal=FORGOTTEN_CONFLICT,
                )
                for hlc, draft in enumerate(drafts, first)
            )
            new = tuple(self._decoded(write) for write in writes if write.body not in known)
            await self._commit(ChangeOutbox(new))

    def _next_hlc(self, now_ms: int) -> int:
        return max([now_ms << 16, *(x.write.after_hlc + 1 for x in self.entries.values())])

    def _decoded(self, write: QueuedWrite) -> Queued:
        return Queued.of(self._federation, self._node.own.org, write)

    def require_room(self, bodies: Sequence[bytes], are_forgets: bool) -> None:
        sizes = [*map(len, bodies), *(len(each.write.body) for each in self.entries.values())]
        factor = FORGET_RESERVE if are_forgets else 1
        if len(sizes) > factor * QUEUED_COUNT_MAX or sum(sizes) > factor * QUEUED_BYTES_MAX:
            raise StateError(
                f"the outbox is limited to {QUEUED_COUNT_MAX:,} writes and "
                f"{QUEUED_BYTES_MAX // 2**20} MiB; nothing was queued",
                hint="reconnect the node, or make room: see `hive outbox list`",
            )

    async def amend(self, writes: Iterable[Queued], **fields: Any) -> None:
        """Changes fields that are not part of the id, in those writes that are still queued."""
        async with self._lock:
            present = filter(None, (self.entries.get(each.id) for each in writes))
            put = tuple(replace(x, write=replace(x.write, **fields)) for x in present)
            await self._commit(ChangeOutbox(put))

    async def follow_action(self, earlier: bytes, action: bytes) -> None:
        """Has the writes that waited for one approval wait for the one that replaces it."""
        if writes := [queued for queued in self.entries.values() if queued.write.action == earlier]:
            await self.amend(writes, action=action)

    async def refuse(self, writes: Iterable[Queued], reason: str) -> None:
        """Keeps writes that cannot be sent, and reports them."""
        if writes := [each for each in writes if each.id in self.entries]:
            reason = truncate_utf8(reason, NOTE_BYTES_MAX)
            await self.amend(writes, refusal=reason, action=b"")
            id = writes[0].id.hex()[:12]
            self._node.log.write("warning", "queued_write_refused", id=id, reason=reason)

    async def discard(
        self, ids: Iterable[DeltaId], *, is_certified: bool = False, keeps_successors: bool = False
    ) -> list[Queued]:
        """Erases writes and, by default, the later versions that build on them. Returns all."""
        async with self._lock:
            if keeps_successors:
                removed = [self.entries[id] for id in ids if id in self.entries]
            else:
                removed = self.with_successors(ids)
            await self._erase(removed, is_certified=is_certified)
        return removed

    def with_successors(self, ids: Iterable[DeltaId]) -> list[Queued]:
        """The writes that have these ids or build on them, oldest first."""
        reached = set(ids)
        for each in self.entries.values():
            if each.base and not reached.isdisjoint((each.base, self.real_id(each.base))):
                reached.add(each.id)
        return [each for each in self.entries.values() if each.id in reached]

    async def _erase(
        self, removed: Sequence[Queued], put: Sequence[Queued] = (), *, is_certified: bool = False
    ) -> None:
        actions = dict.fromkeys(x.write.action for x in removed if x.write.action)
        for action in actions:
            await self._node.driver.ask(DropWrite(action, "it was removed from the outbox"))
        ids = {each.id for each in removed}
        rest = [  # of a dropped action: they need a new one
            replace(each, write=replace(each.write, action=b""))
            for each in self.entries.values()
            if each.write.action in actions and each.id not in ids
        ]
        await self._commit(ChangeOutbox((*put, *rest), tuple(removed), True, is_certified))

    async def _commit(self, change: ChangeOutbox) -> None:
        if not (change.put or change.removed):
            return
        with trio.CancelScope(shield=True):  # the lock must be held until `entries` is current
            answer = await self._node.driver.ask(change)
        if isinstance(answer, Declined):
            reason = answer.refusal.reason
            raise StoreError(f"the outbox could not be stored: {reason.code}", hint=reason.remedy)
        self.changed.set()
        self.changed = trio.Event()

    def sent_as(self, id: DeltaId) -> Held | None:
        """The delta that a provisional id became. Other organisations' claims do not count."""
        node = self._node
        for held in filter(None, map(node.store.delta, node.store.reissues_of(id))):
            org = node.trust.org_of(RecordId(held.delta.header.leaf))
            is_in_log = org == node.own.org and held.state is not State.VOID
            if is_in_log and not is_copy_of(held.delta.header, id):
                return held
        return None

    def builds_on_hidden(self, queued: Queued) -> bool:
        """Whether this is a version of a memory that an early forget hides.

        That forget may prove void, so the version is neither shown, sent nor erased meanwhile.
        """
        base = queued.base if queued.content else None
        while base and base in self.entries:
            base = self.entries[base].base
        return bool(base and self._node.driver.facades.retention.is_hidden(self.real_id(base)))

    def real_id(self, id: DeltaId) -> DeltaId:
        """Maps the provisional id of a sent write to its delta's, and any other id to itself."""
        sent = None if self._node.store.has(id) else self.sent_as(id)
        return sent.delta.id if sent else id

    async def remove_sent(self, writes: Iterable[Queued]) -> None:
        """Removes those of the writes that are in a log."""
        async with self._lock:
            sent = [(each, held) for each in writes if (held := self.sent_as(each.id))]
            is_erasing = not all(held.delta.body for _, held in sent)
            await self._commit(ChangeOutbox((), tuple(each for each, _ in sent), is_erasing))

    async def review(self) -> None:
        """Removes what is sent, forgotten, expired or retired."""
        if not self.entries or self._node.store.is_read_only:
            return
        if (state := (self._node.store.last_row(), self.changed)) != self._compared:
            await self.remove_sent(list(self.entries.values()))
            await self.apply_forgets(list(self.entries.values()))
            self._compared = state
        async with self._lock:
            await self._retire(self._node.driver.facades.access.policies.retired)
            await self._expire()

    async def apply_missed(self, forgotten: Container[bytes], retired: Collection[str]) -> None:
        """Like `review`, for the forgets and retirements that a node learns of in a move."""
        await self.apply_forgets(list(self.entries.values()), forgotten)
        async with self._lock:
            await self._retire(retired)

    async def apply_forgets(self, writes: Sequence[Queued], missed: Container[bytes] = ()) -> None:
        """Erases the writes that a stored forget has reached, such as the edits that keep its text.

        So are its `late_edits`, unless it selected by content. An unconditional put is still sent,
        and any other new text is refused, which reports it. A withdrawal does not end the memory,
        so a new text or an invalidation stays for its private copy.
        """
        node = self._node
        based = [write for write in writes if write.base and not self.builds_on_hidden(write)]
        families = await Families(node.lives, node.own.org, based, missed=missed).all()
        erased = [each.id for each in writes if self._is_action_forgotten(each)]
        erased, overtaken = [each.id for each in self.with_successors(erased)], []
        wholes = {id(family): family.whole for family in families.values()}.values()
        has_ended = partial(is_ended, node.store)
        late = {
            edit
            for life in wholes
            for edit in late_edits(
                life.versions, has_ended, partial(may_be_update, node.store, self._get, life)
            )
        }
        reverted = {
            version.id
            for life in wholes
            if any(version.is_forgotten for version in life.versions)
            for version in life.versions
            if version.id in self.entries and has_forgotten_text(node.store, self._get, version)
        }
        for each in based:
            family, write = families[each.id], each.write
            base, version = family.base_of(each), family.whole.get(each.id)
            held = erasable(node.store, self.real_id(each.base)) if each.base else None
            is_gone = base.is_forgotten if base else held and held.state is State.FORGOTTEN
            is_gone = is_gone and not (held and is_withdrawn(node.store, held))
            is_gone = is_gone or (held and held.delta.id in missed) or each.base in reverted
            is_erased = version.is_forgotten if version else is_gone and not each.content
            if is_erased or each.id in late or each.id in reverted:
                erased.append(each.id)
            elif is_gone and not (write.overwrites_until_ms or write.refusal or write.action):
                overtaken.append(each)
        await self.refuse(overtaken, FORGOTTEN_CONFLICT)
        async with self._lock:
            ended = [self.entries[id] for id in dict.fromkeys(erased) if id in self.entries]
            await self._erase([*ended, *self._parts_of(ended)])

    def _parts_of(self, heads: Sequence[Queued]) -> list[Queued]:
        """The queued parts of split items that only these writes list."""
        if not (texts := texts_listed_by(head.held.delta for head in heads)):
            return []
        ids = {head.id for head in heads}
        others = [queued for queued in self.entries.values() if queued.id not in ids]
        texts -= texts_listed_by(queued.held.delta for queued in others)
        return [queued for queued in others if text_of_part(queued.held.delta) in texts]

    def _get(self, id: DeltaId) -> Held | None:
        return queued.held if (queued := self.entries.get(id)) else self._node.store.delta(id)

    def _is_action_forgotten(self, queued: Queued) -> bool:
        node, write = self._node, queued.write
        forgets = node.store.forgets_of(DeltaId(write.action)) if write.action else ()
        return any(
            each.author == write.author or (each.is_any and each.org == node.own.org)
            for each in forgets
            if each.namespace == write.namespace
        )

    async def _retire(self, retired: Collection[str]) -> None:
        """Erases the writes of retired namespaces. A refused forget of them is left as a report."""
        erased: list[Queued] = []
        by_log: dict[tuple[bytes, str], list[Queued]] = {}
        for each in self.entries.values() if retired else ():
            prefix = next((x for x in prefixes_of(each.write.namespace) if x in retired), None)
            if prefix and each.write.refusal != RETIRED:
                erased.append(each)
                if not each.is_forget:
                    by_log.setdefault((each.write.author, prefix), []).append(each)
        reports = [
            self._as_forget(
                writes[0], [x.id for x in writes], "retired", namespace=name, refusal=RETIRED
            )
            for (_, name), writes in by_log.items()
        ]
        await self._erase(erased, reports)
        for (_, name), writes in by_log.items():
            self._node.log.write(
                "warning", "queued_writes_erased", namespace=name, count=len(writes)
            )

    async def _expire(self) -> None:
        """An expiry also erases the earlier versions, so the stored ones get a queued forget.

        A version that an unexpired one builds on stays hidden in the outbox until both are sent.
        """
        node, now_ms = self._node, self._node.retention.confirmed_ms()
        needed, replaced = set[DeltaId | None](), set[DeltaId | None]()
        expired, forgets = [], []
        for each in reversed(list(self.entries.values())):
            header = each.held.delta.header
            if each.id in needed or not (each.id in replaced or node.retention.may_erase(header)):
                needed.add(each.base if each.content and not each.write.refusal else None)
                continue
            expired.append(each)
            if each.write.refusal or not (each.id in replaced or has_expired(header, now_ms)):
                continue
            replaced.add(each.base)
            if each.base and each.base not in self.entries:
                forgets += await self._forget_in_place_of(each, self.real_id(each.base))
        await self._erase(expired, forgets)

    async def _forget_in_place_of(self, expired: Queued, base: DeltaId) -> list[Queued]:
        """The forget is conditional: it is refused if the memory was changed elsewhere."""
        life = await self._node.lives.of(base, whole=True)
        if life.current is None or life.current.id != base:
            return []
        return [self._as_forget(expired, life.stored_ids, "expired")]

    def _as_forget(self, old: Queued, ids: Sequence[DeltaId], reason: str, **fields: Any) -> Queued:
        """A conditional forget that takes the slot of an erased write."""
        body = ForgetBody(clocks.entropy(SALT_BYTES), tuple(ids[-TARGET_COUNT_MAX:]), reason)
        write = replace(
            old.write,
            batch=old.write.after_hlc,
            kind=int(Kind.FORGET),
            body=body.to_body(),
            parents=(),
            on_conflict=int(OnConflict.FAIL),
            action=b"",
            **fields,
        )
        return self._decoded(write)
