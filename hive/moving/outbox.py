"""Puts the old home's outbox into the new one, whose usual sender sends or refuses each write.

A write keeps its time, its batch, its condition and any refusal. Only its names and ids change.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from hive.api.admin.own_entries import OwnEntries
from hive.memory.deltas.authoring import OnConflict
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.life_cycle import may_follow_ended
from hive.memory.moved import moved_draft
from hive.memory.reissue import first_signed_ms
from hive.moving.reissues import Reissues
from hive.node.outbox.sender import EXPIRED_CONFLICT
from hive.node.presentation import views
from hive.protocol.policy.queued_writes import Queued, QueuedWrite
from hive.wire.ids import DeltaId


class Delayed(NamedTuple):
    """A write for the new outbox. The other fields are those of `QueuedWrite`."""

    delta: Delta
    batch: int
    on_conflict: int
    overwrites_until_ms: int
    refusal: str

    @classmethod
    def of_stored(cls, delta: Delta, refusal: str = "") -> Delayed:
        """A stored entry that the new federation lacks is like a put that was queued then."""
        header = delta.header
        return cls(delta, header.hlc, int(OnConflict.OVERWRITE), first_signed_ms(header), refusal)


async def carry_outbox(reissues: Reissues, entries: OwnEntries, stored: Sequence[Delayed]) -> None:
    """Call it after the copying. What cannot be sent now stays in the new outbox."""
    queued = (_delayed(reissues, entries, x) for x in entries.queued if x.id not in entries.erased)
    new, carried, last_hlc = reissues.new, dict[DeltaId, Queued](), 0
    writes = sorted([*stored, *queued], key=lambda each: each.delta.header.hlc)
    for each in writes:
        if sent := reissues.of(each.delta.id):  # by an interrupted run
            reissues.new_ids[each.delta.id] = sent.delta.id
        elif write := await _translated(reissues, each, carried):
            last_hlc = max(write.after_hlc, last_hlc + 1)
            write = replace(write, after_hlc=last_hlc)
            carried[each.delta.id] = Queued.of(new.federation, new.own.org, write)
    await new.outbox.adopt(list(carried.values()))
    await new.outbox_sender.send_due(is_online=False)  # the move has already caught up
    reissues.new_ids |= {id: held.delta.id for id in carried if (held := reissues.of(id))}


def _delayed(reissues: Reissues, entries: OwnEntries, queued: Queued) -> Delayed:
    """The sender cannot see that a version has ended if that version was never reissued."""
    write, base = queued.write, queued.base and reissues.old.outbox.real_id(queued.base)
    has_ended = base in entries.missed.ended or base in entries.ended
    is_conflict = has_ended and queued.content and not may_follow_ended(write.overwrites_until_ms)
    refusal = write.refusal or (EXPIRED_CONFLICT if is_conflict else "")
    return Delayed(
        queued.held.delta, write.batch, write.on_conflict, write.overwrites_until_ms, refusal
    )


async def _translated(
    reissues: Reissues, delayed: Delayed, carried: dict[DeltaId, Queued]
) -> QueuedWrite | None:
    """None for a forget or a removal of something that was not reissued."""
    real_id, header = reissues.old.outbox.real_id, delayed.delta.header

    def new_id(id: DeltaId) -> DeltaId:
        return carried[id].id if id in carried else reissues.new_ids.get(real_id(id), id)

    draft, call = moved_draft(delayed.delta, new_id), await reissues.author(header)
    content = views.content_in(delayed.delta)
    if isinstance(body := views.body_of(delayed.delta), ForgetBody):
        if targets := [x for id in body.targets if (x := reissues.of(real_id(DeltaId(id))))]:
            call = await reissues.forgetter(targets)
            body = replace(body, targets=tuple(each.delta.id for each in targets))
        elif not delayed.refusal:
            return None
        draft = replace(draft, body=body)
    elif content and content.is_removal and draft.kind == Kind.MEMORY:
        return None
    return QueuedWrite(
        after_hlc=header.hlc - 1,
        batch=delayed.batch,
        namespace=reissues.plan.namespace(header.namespace),
        author=call.chain.identity,
        writer=reissues.new.own.inception,
        leaf=call.chain.leaf,
        kind=int(draft.kind),
        body=draft.body.to_body(),
        parents=draft.parents,
        on_conflict=delayed.on_conflict,
        overwrites_until_ms=delayed.overwrites_until_ms,
        refusal=delayed.refusal,
    )
