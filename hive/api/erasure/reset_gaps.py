"""The writes that a governance reset cut off, and that a subject search here cannot read.

Their text reaches only their own organisation's nodes in the dropped policy's regions. A partner
has their headers. A node in another region has only the prefix, and can only warn if it never knew
the policy.
"""

from __future__ import annotations

from typing import Final

import trio

from hive.api.calls.call import Call
from hive.api.erasure.scope_gaps import Cause, Gap
from hive.memory.deltas.delta import PERMANENT_KINDS, Delta
from hive.memory.deltas.log import State
from hive.memory.reissue import drop_target
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation.views import log_of
from hive.policy.table import overlaps
from hive.protocol.persistence.cut_off import was_dropped
from hive.protocol.state.abandoned import excluded_prefixes, is_abandoned
from hive.trust.records import DAY_MS

AWAITED_MS: Final = 30 * DAY_MS
"""A gap then becomes a warning, because a holder can erase its copy without telling this node."""


async def reset_gaps(call: Call, prefix: str) -> list[Gap]:
    """Reads every header in the scope, if the log was ever reset."""
    node = call.node
    store = node.store
    if (reset := node.access.policies.last_reset()) is None:
        return []
    _warn_of_other_regions(call)
    names = call.namespaces(prefix)

    def void_deltas() -> list[Delta]:
        logs = (log_of(store, head) for name in names for head in store.heads(name))
        return [held.delta for log in logs for held in log if held.state is State.VOID]

    def gap_of(delta: Delta) -> Gap | None:
        is_unseen = _is_kept_elsewhere(call, delta)
        return Gap(delta.header.namespace, Cause.CUT_OFF_ELSEWHERE) if is_unseen else None

    found = await paced_map(gap_of, await trio.to_thread.run_sync(void_deltas))
    gaps = sorted({gap for gap in found if gap}.union(_other_region_gaps(call, prefix)))
    if call.now_ms < reset.at_ms + AWAITED_MS:
        return gaps
    call.warnings += [gap.warning for gap in gaps]
    return []


def _other_region_gaps(call: Call, prefix: str) -> list[Gap]:
    access = call.node.access
    excluded = excluded_prefixes(call.node.store, access.policies)
    names = [max(name, prefix, key=len) for name in excluded if overlaps(name, prefix)]
    return [Gap(name, Cause.OTHER_REGION) for name in names if access.is_holder(name)]


def _is_kept_elsewhere(call: Call, delta: Delta) -> bool:
    node = call.node
    header = delta.header
    if header.kind in PERMANENT_KINDS or not is_abandoned(node.access, node.trust, delta):
        return False
    if node.store.cut_off(delta.id) or node.history.restored_reissues(delta.id):
        return False
    forgets = (*node.store.forgets_of(delta.id), *node.store.forgets_of(drop_target(delta.id)))
    is_forgotten = any(forget.binds(header, node.trust.org_of) for forget in forgets)
    return not (is_forgotten or was_dropped(node.store, header))


def _warn_of_other_regions(call: Call) -> None:
    own = call.node.own
    members = call.node.roster.local_members()
    if regions := {member.region for member in members if member.org == own.org} - {own.region}:
        call.warnings.append(
            "the governance log was reset, so nodes in other regions may keep entries that this "
            f"node cannot see. If `hive doctor` in {', '.join(sorted(regions))} reports "
            "`writes_held`, repeat the request there"
        )
