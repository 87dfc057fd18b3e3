"""Reads what a home's organisation wrote, and asks the life cycle what of it a move keeps."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import field
from typing import NamedTuple

import trio

from hive.api import outbox, projects
from hive.api.calls.call import Call
from hive.api.coordination.listings import displaced_ids
from hive.api.erasure.requests import is_message
from hive.api.outbox.erasure import erased_by
from hive.api.projects.erasure import all_copies
from hive.errors import DAMAGED_HINT, StoreDamaged
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import PERMANENT_KINDS, Kind
from hive.memory.deltas.expiry import has_expired
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import with_provisional
from hive.memory.namespaces import prefixes_of
from hive.memory.reissue import is_relocated
from hive.node.coordination.outcomes import is_removed
from hive.node.coordination.requests import is_coordinated
from hive.node.coordination.table import key_of
from hive.node.node import Node
from hive.node.presentation import views
from hive.protocol.ports import is_dropped
from hive.wire.ids import DeltaId, RecordId


class Missed(NamedTuple):
    """What the organisation's other nodes knew when they moved, and this one may not."""

    forgotten: frozenset[DeltaId] = frozenset()
    ended: frozenset[DeltaId] = frozenset()
    retired: frozenset[str] = frozenset()
    to_hold: frozenset[DeltaId] = frozenset()
    """Those of `forgotten` that are late edits to keep for review (`hive.memory.held_edits`)."""


NOTHING_MISSED = Missed()


class Summary(NamedTuple):
    hlc: int
    namespace: str
    kind: int


@dataclass(slots=True)
class OwnEntries:
    """The deltas that a home's organisation wrote. `erased` includes the other sets."""

    queued: list[outbox.Queued]
    """The outbox, oldest first."""
    missed: Missed
    stored: dict[DeltaId, Summary] = field(default_factory=dict)
    """Oldest first."""
    erased: set[DeltaId] = field(default_factory=set)
    """The stored and queued ones that do not move, even if they still have their bodies."""
    forgotten: set[DeltaId] = field(default_factory=set)
    to_be_forgotten: set[DeltaId] = field(default_factory=set)
    """The targets of queued forgets, and the remaining copies of forgotten memories."""
    ended: set[DeltaId] = field(default_factory=set)
    """Ended everywhere, by a later version's expiry, a policy's retention or a key's removal."""
    without_effect: set[DeltaId] = field(default_factory=set)
    """Uncommitted, displaced or of an ended memory, as far as this node knows."""
    foreign_count: int = 0

    def moving(self) -> list[Summary]:
        """The stored and queued content that moves."""
        return list(self.moving_by_id().values())

    def moving_by_id(self) -> dict[DeltaId, Summary]:
        queued = {
            x.id: Summary(x.version.hlc, x.write.namespace, x.write.kind) for x in self.queued
        }
        return {
            id: entry
            for id, entry in (self.stored | queued).items()
            if id not in self.erased and entry.kind not in PERMANENT_KINDS
        }


async def read_own_entries(call: Call, missed: Missed = NOTHING_MISSED) -> OwnEntries:
    """Reads every delta. Raises `StoreDamaged` if a move would lose one."""
    node, keys = call.node, dict[str, dict[str, None]]()
    entries = OwnEntries(list(outbox.queued_writes(node).values()), missed)
    for each in (each for each in entries.queued if not each.write.refusal):
        targets = getattr(each.body, "targets", ())
        entries.to_be_forgotten.update(outbox.real_id(node, target) for target in targets)
    entries.erased |= entries.to_be_forgotten
    relocated: list[Held] = []
    for count, held in enumerate(_own_deltas(node, entries)):
        if not count % 128:
            await trio.lowlevel.checkpoint()
        id, header = held.delta.id, held.delta.header
        entries.stored[id] = Summary(header.hlc, header.namespace, header.kind)
        if header.kind in PERMANENT_KINDS:  # forgets and read logs stay among the originals
            continue
        if is_relocated(header) or projects.has_copies(call, header.namespace):
            relocated.append(held)
        if _note_erasure(node, entries, held):
            entries.erased.add(id)
        elif views.body_of(held.delta) is None:
            raise StoreDamaged(f"the content of {id.hex()[:12]} is unreadable", hint=DAMAGED_HINT)
        elif is_coordinated(node, header.namespace) and (key := key_of(node, held)) is not None:
            keys.setdefault(header.namespace, {})[key] = None
    entries.stored = dict(sorted(entries.stored.items(), key=lambda x: (x[1].hlc, x[0])))
    await node.key_order.settle(node.store.namespaces())
    void = [id for id in entries.stored if id in node.graph.uncommitted]
    for namespace, names in keys.items():
        void += await displaced_ids(call, namespace, list(names))
    await _leave_ended_copies(call, entries, relocated)
    await _apply_life_cycle(node, entries, void)
    await _review_queued(call, entries)
    return entries


def _own_deltas(node: Node, entries: OwnEntries) -> Iterator[Held]:
    for head in (head for name in node.store.namespaces() for head in node.store.heads(name)):
        last = node.store.delta(head.delta)
        org = node.trust.org_of(RecordId(last.delta.header.leaf)) if last else node.own.org
        if org is None:
            raise StoreDamaged(f"an author in {head.namespace} is unknown", hint=DAMAGED_HINT)
        if org != node.own.org:
            entries.foreign_count += head.sequence
            continue
        count = 0
        for held in views.log_of(node.store, head):
            count += 1
            if held.state is not State.VOID:
                yield held
        if count != head.sequence:
            raise StoreDamaged(f"a log in {head.namespace} is damaged", hint=DAMAGED_HINT)


def _note_erasure(node: Node, entries: OwnEntries, held: Held) -> bool:
    """Whether a delta stays behind whatever its other versions say. Records the cause."""
    id, header, missed = held.delta.id, held.delta.header, entries.missed
    policies = node.access.policies
    if (
        held.state is State.FORGOTTEN
        or id in missed.forgotten
        or node.retention.has_early_forget(id)
    ):
        entries.forgotten.add(id)
        return True
    has_ended = node.retention.has_ended(header)
    # What has ended under this node's own retention setting may still be wanted elsewhere.
    is_by_policy = has_ended and policies.of(header.namespace).active.retention_ms
    if (is_by_policy and node.retention.may_erase(header)) or is_removed(node.store, held.delta):
        entries.ended.add(id)
        return True
    prefixes = prefixes_of(header.namespace)
    is_retired = any(each in missed.retired or each in policies.retired for each in prefixes)
    is_erased = id in entries.erased or id in missed.ended or is_dropped(node.store, held)
    return has_ended or is_retired or is_erased or is_message(held.delta)


async def _leave_ended_copies(call: Call, entries: OwnEntries, relocated: list[Held]) -> None:
    """A home that has left its federation cannot erase a memory's copies in shared namespaces."""
    for copies in await all_copies(call, relocated):
        ids = {version.id for _, version in copies.memory.to_erase()}
        entries.erased |= ids
        if not copies.memory.has_expired:
            entries.to_be_forgotten |= ids


async def _apply_life_cycle(node: Node, entries: OwnEntries, void: Iterable[DeltaId]) -> None:
    """An expiry or a forget may be about to erase other versions too."""
    updates = {id for id, each in entries.stored.items() if each.kind == Kind.SUPERSEDE}
    forgets, left_out = entries.missed.forgotten | entries.to_be_forgotten, set(void)
    while updates:
        life = with_provisional(await node.lives.of(updates.pop(), whole=True), (), forgets)
        has_current = any(each.id not in entries.erased for each in life.unreplaced)
        left_out.update(set(life.stored_ids).difference(life.history() if has_current else ()))
        entries.ended.update(id for id in map(DeltaId, life.expired_ids()) if id in entries.stored)
        updates.difference_update(each.id for each in life.versions)
    entries.without_effect = left_out - entries.erased
    entries.erased |= left_out | entries.ended


async def _review_queued(call: Call, entries: OwnEntries) -> None:
    """A write that has passed its own expiry moves, because it also ends the earlier versions."""
    node, forgets = call.node, entries.forgotten | entries.to_be_forgotten
    entries.erased |= await erased_by(node, entries.queued, forgets)
    for each in entries.queued:
        header = each.held.delta.header
        if node.retention.has_ended(header) and not has_expired(header, call.now_ms):
            entries.erased.add(each.id)
