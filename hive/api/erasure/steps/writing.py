"""Step 3 of a forget: all of its effects."""

from __future__ import annotations

from collections.abc import Sequence

from hive.api import outbox
from hive.api.calls.call import Call
from hive.api.calls.results import Written
from hive.api.erasure.copies import write_forget
from hive.api.erasure.passages import record_passages
from hive.api.erasure.steps.plan import Fate, Plan
from hive.api.outbox.erasure import discard_queued, require_room
from hive.errors import Refused
from hive.memory.deltas.authoring import Draft
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.protocol.refusals import APPROVAL_REQUIRED


async def write(call: Call, plan: Plan) -> list[Written]:
    """Carries out a checked plan, and returns its forgets.

    If some forgets await approval, it does everything else and then raises `Refused`.
    """
    node = call.node
    await record_passages(call, plan.ended)
    call.queued |= plan.queued_forgets
    async with plan.selection.removal:
        forgets, awaiting_approval = await _write_forgets(call, plan.drafts)
        if queued := plan.having(Fate.DISCARD_QUEUED):
            await discard_queued(node, [held.delta.id for held in queued])
        if own_copies := plan.own_copies:
            await node.kinds.abandoned.erase(own_copies)
        if awaiting_approval:
            raise awaiting_approval
    await node.held_review.drop_forgotten()
    return forgets


async def _write_forgets(
    call: Call, drafts: Sequence[tuple[str, Draft]]
) -> tuple[list[Written], Refused | None]:
    """Returns the forgets, and the error to raise if some await approval."""
    made = [call.written(id) for id in call.earlier.ids]
    waiting = list[Refused]()
    for namespace, draft in await _outages_first(call, drafts):
        try:
            made += map(call.written, await write_forget(call, namespace, draft))
        except Refused as error:
            if error.reason != APPROVAL_REQUIRED.code:
                error.hint += f" Forgets already done: {len(made)}." if made else ""
                raise
            waiting.append(error)  # the other targets must not be dropped
    if waiting:
        if len(drafts) > 1:
            waiting[0].hint += f" Forgets pending: {len(waiting)}; already done: {len(made)}."
        waiting[0].hint += "".join(f" Warning: {warning}." for warning in call.warnings)
    return made, next(iter(waiting), None)


async def _outages_first(
    call: Call, drafts: Sequence[tuple[str, Draft]]
) -> Sequence[tuple[str, Draft]]:
    """The namespaces that an outage affects go first, so that its refusal precedes every effect.

    If their forgets are queued instead, all of them must fit in the outbox.
    """
    if len(drafts) <= 1:
        return drafts
    writable = await paced_map(lambda placed: _is_writable(call, placed[0]), drafts)
    blocked = [placed for placed, is_open in zip(drafts, writable, strict=True) if not is_open]
    if blocked and call.may_queue:
        require_room(call.node, [draft for _, draft in blocked])
    return [drafts[at] for at in sorted(range(len(drafts)), key=writable.__getitem__)]


def _is_writable(call: Call, namespace: str) -> bool:
    is_offline = outbox.outage_refusal(call, namespace) is not None
    return not is_offline and call.node.access.gate.has_lease(namespace, clocks.read())
