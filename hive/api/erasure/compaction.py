"""Operator operations that erase forgotten text from the disk and collect receipts for it."""

from __future__ import annotations

from typing import Final

import trio

from hive.api.calls.arguments import Id
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.cut_off.lookup import find_to_forget
from hive.api.erasure.certificates import report_digest
from hive.api.erasure.receipts import (
    RETIRED,
    Wait,
    collect_receipts,
    is_erased,
    issue_certificate,
    orgs_without_known_nodes,
    with_remains,
)
from hive.api.projects.erasure import all_copies, former_copies
from hive.errors import CustodyUnavailable, StateError
from hive.memory.deltas.log import State
from hive.node.concurrency.waiting import until
from hive.node.erasure.eraser import SWEEP_S_MAX
from hive.node.presentation.erased_scopes import shown_name
from hive.node.presentation.views import View
from hive.protocol.erasure.receipts import erasable
from hive.wire.ids import DeltaId

HIDDEN_WAIT_S: Final = 5
"""A read can report a memory as forgotten shortly before the node has stored the forget."""
POLL_S: Final = 0.1


@operation(cost=Cost.STORE)
async def compact(call: Call) -> View:
    """Remove forgotten and expired text from this node's files now, while it keeps running."""
    eraser = call.node.storage.eraser
    if not await until(lambda: not _stores_hidden_text(call), POLL_S, HIDDEN_WAIT_S):
        call.warnings.append(
            "some forgotten text is only hidden, because this node has not stored its forget yet; "
            "repeat this when it has caught up"
        )
    with trio.move_on_after(SWEEP_S_MAX) as sweep:
        await eraser.sweep_expired(is_requested=True)
    if sweep.cancelled_caught:
        call.warnings.append("expired text may remain: the sweep continues; repeat this later")
    elif eraser.may_keep_expired():
        call.warnings.append(f"expired text may remain, because {_why_sweep_waits(call)}")
    collected = await eraser.collect()
    if collected.obstacle:
        call.warnings.append(f"not all unused trust records were deleted: {collected.obstacle}")
    before, after = await eraser.erase(packs_all=True)
    return {"bytes_before": before, "bytes": after}


def _why_sweep_waits(call: Call) -> str:
    """The cause and its remedy. `hive confirm-clock` helps only after a jump of the clock."""
    jump_ms, _ = call.node.retention.clock_jump()
    if jump_ms:
        return "this node's clock has jumped; if it is right, run `hive confirm-clock` first"
    if call.node.network.is_clock_ahead():
        return "this node's clock is ahead of its peers'; correct it, and repeat this"
    return (
        "this node has no recent freshness statements, and may have missed a change of retention; "
        "repeat this while it runs and reaches its peers"
    )


def _stores_hidden_text(call: Call) -> bool:
    hidden = (call.node.store.delta(DeltaId(id)) for id in call.node.retention.hidden_ids())
    return any(held and held.delta.body for held in hidden)


@operation(cost=Cost.ANSWER)
async def forget_status(call: Call, id: Id, wait_s: Wait = 5) -> View:
    """List the holders that have signed a receipt for erasing a delta, and those that have not."""
    named, store = find_to_forget(call, id), call.node.store
    held = erasable(store, named.delta.id) or named
    id, namespace = held.delta.id.hex(), held.delta.header.namespace
    if not is_erased(store, held):
        raise StateError(f"{id[:12]} is not forgotten", hint=f"see `hive show {id[:12]}`")
    ids = [held.delta.id]
    copies = await all_copies(call, [held])
    # A memory outlives the expiry of an earlier version.
    if held.state is State.FORGOTTEN or (copies and not copies[0].current):
        ids = await with_remains(call, ids)
        ids += [old.delta.id for new in ids for old in former_copies(call, new)]
    others = filter(None, (erasable(store, other) for other in ids[1:]))
    erased = [held, *(other for other in others if is_erased(store, other))]
    receipts = await collect_receipts(call, erased, wait_s)
    rows: dict[str, View] = {}
    for node, row in (pair for answers in receipts.values() for pair in answers.items()):
        if node not in rows or "receipt" not in row:
            rows[node] = row
    listed = sorted(rows.values(), key=lambda row: (row["org_name"], row["name"], row["node"]))
    report: View = {
        "id": id,
        "namespace": shown_name(store, namespace),
        "confirmed": [row for row in listed if "receipt" in row],
        "unconfirmed": [x for x in listed if "receipt" not in x and x["state"] != RETIRED],
        "retired": [row for row in listed if row["state"] == RETIRED],
        "from_roster": call.node.governance.is_enabled,
        "orgs_without_known_nodes": orgs_without_known_nodes(call, namespace, rows),
    }
    if remaining_count := len(ids) - len(erased):
        call.warnings.append(
            f"{remaining_count} other versions remain: run `hive forget {id[:12]}` again"
        )
    try:
        report["certificate"] = await issue_certificate(
            call, ids, receipts, report_digest=report_digest(report)
        )
    except (CustodyUnavailable, StateError) as error:
        call.warnings.append(f"`hive verify` cannot check this report: {error}")
    return report
