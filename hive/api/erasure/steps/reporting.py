"""Step 4 of a forget: its result."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from hive.api.calls.call import Call
from hive.api.calls.results import Entry, Forgotten, Written
from hive.api.erasure.steps.plan import Fate, Plan, Target
from hive.api.watches.entries import entry
from hive.node.concurrency.pacing import paced_map


async def describe(call: Call, plan: Plan, *, dry_run: bool) -> Forgotten:
    """What the plan takes and leaves. Call it while the targets are readable."""
    shown = [target for target in plan.targets if target.fate is not Fate.DROP_PENDING]
    entries = await paced_map(partial(_entry_of, call), shown)
    leftovers = plan.selection.left
    left = await leftovers.report(plan.except_for(Fate.ERASE_OWNERLESS))
    result = Forgotten(dry_run=dry_run, targets=entries, forgets=[], left=left)
    gone = {held.delta.id for held, _ in shown}
    copies, denied = await leftovers.report_copies(plan.ended, gone)
    if copies:
        result["copies"] = copies
    if denied:
        result["copies_denied"] = denied
    if pending := plan.having(Fate.DROP_PENDING):
        result["pending_writes"] = [held.delta.id.hex() for held in pending]
    if own_copies := plan.own_copies:
        result["own_copies"] = [held.delta.id.hex() for held in own_copies]
    return result


def add_outcome(call: Call, result: Forgotten, forgets: list[Written]) -> None:
    """Completes the result of `describe`, once the forgets are written or queued."""
    result["forgets"] = forgets
    bodies = (queued.body for queued in call.queued.values())
    waiting = {id.hex() for body in bodies for id in getattr(body, "targets", ())}
    for target in result["targets"]:
        target["state"] = "forget_queued" if target["id"] in waiting else "forgotten"


def _entry_of(call: Call, target: Target) -> Entry:
    """It has no text if the agent may forget the target, but may not read it."""
    held, fate = target
    if fate is Fate.ERASE_OWNERLESS:
        return entry(call, replace(held, delta=replace(held.delta, body=b"")))
    shown = entry(call, held)
    if fate is Fate.DISCARD_QUEUED:
        call.disclose(held.delta.header.namespace, [held.delta.id])
        if held.delta.id not in call.memories.writes:
            shown["text"] = ""
    return shown
