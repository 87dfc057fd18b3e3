"""Step 2 of a forget: decides each target's fate, and checks every forget before any effect."""

from __future__ import annotations

from dataclasses import replace

from hive.api import outbox
from hive.api.calls.call import Call
from hive.api.calls.drafts import forgetting
from hive.api.erasure.copies import takes_forgets
from hive.api.erasure.filtering import queued_forget_of
from hive.api.erasure.rights import require_task_may_forget
from hive.api.erasure.steps.plan import Fate, Plan, Selection, Target
from hive.api.erasure.steps.related import pending_targets, with_related
from hive.api.erasure.steps.unseen import without_unseen
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.forget_marks import ending, holding
from hive.memory.deltas.log import Held
from hive.memory.relocation import WITHDRAWN
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.wire.ids import DeltaId


async def plan_forget(call: Call, selection: Selection, reason: str) -> Plan:
    """Raises `NotPermitted` if the agent may not forget an entry that must go too."""
    entries = await without_unseen(call, selection, await with_related(call, selection))
    erased_before = await _targets_of_earlier_forgets(call)
    if call.earlier.ids:  # a repeat spares what was written after the first request
        first_hlc = call.require_stored(call.earlier.ids[0]).delta.header.hlc
        entries = [
            held
            for held in entries
            if held.delta.header.hlc < first_hlc and held.delta.id not in erased_before
        ]
    for held in entries:
        require_task_may_forget(call, held)
    pending = await pending_targets(call, selection)
    ownerless = {held.delta.id: held for held in selection.ownerless}
    targets = [
        *(Target(held, Fate.ALREADY_ERASED) for held in erased_before.values()),
        *(Target(held, _fate_of(call, selection, held)) for held in entries),
        *(Target(held, Fate.DROP_PENDING) for held in pending),
        *(Target(held, Fate.ERASE_OWNERLESS) for held in ownerless.values()),
    ]
    queued_forgets = filter(None, (queued_forget_of(call, held) for held in entries))
    plan = Plan(selection, targets, {forget.id: forget for forget in queued_forgets})
    plan.drafts = _drafts(plan, reason)
    return plan


async def check(call: Call, plan: Plan, *, dry_run: bool) -> None:
    """Raises what a right, a policy or a limit would raise for any of the forgets."""
    if dry_run:
        await call.check_dry_run(plan.drafts)
    else:
        plan.drafts = await call.check_all(plan.drafts)


def _fate_of(call: Call, selection: Selection, held: Held) -> Fate:
    namespace = held.delta.header.namespace
    if outbox.is_queued(call.node, held.delta.id):
        return Fate.DISCARD_QUEUED
    if queued_forget_of(call, held):
        return Fate.ALREADY_QUEUED
    if held.delta.id in selection.withdrawn:
        return Fate.WITHDRAW
    if not call.node.access.exit_refusal(namespace):
        return Fate.ERASE
    return Fate.ERASE_OWN_COPY_AND_QUEUE if takes_forgets(call, namespace) else Fate.ERASE_OWN_COPY


def _drafts(plan: Plan, reason: str) -> list[tuple[str, Draft]]:
    erased = plan.having(Fate.ERASE, Fate.ERASE_OWN_COPY_AND_QUEUE, Fate.DROP_PENDING)
    unmarked = forgetting(erased, reason)
    drafts = [(namespace, _marked(plan.selection, draft)) for namespace, draft in unmarked]
    if withdrawn := plan.having(Fate.WITHDRAW):
        drafts += forgetting(withdrawn, f"{WITHDRAWN}: {reason}" if reason else WITHDRAWN)
    on_conflict = plan.selection.on_conflict
    return [(namespace, replace(draft, on_conflict=on_conflict)) for namespace, draft in drafts]


def _marked(selection: Selection, forget: Draft) -> Draft:
    if selection.holds_late_edits:
        return holding(forget)
    return forget if selection.spares_late_edits else ending(forget)


async def _targets_of_earlier_forgets(call: Call) -> dict[DeltaId, Held]:
    bodies = (views.body_of(call.require_stored(id).delta) for id in call.earlier.ids)
    ids = [id for body in bodies if isinstance(body, ForgetBody) for id in body.targets]
    return {held.delta.id: held for held in await paced_map(call.get, ids) if held}
