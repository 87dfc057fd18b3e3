"""The two cases in which storing a memory depends on the outbox, beyond what `Call.write` does."""

from __future__ import annotations

from hive.api import outbox
from hive.api.calls.admission import decide
from hive.api.calls.call import Call
from hive.api.calls.idempotency import Statement, statement_of
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.policy.decisions import ALLOW
from hive.trust.capability import SUPERSEDE
from hive.wire.ids import DeltaId


def queued_statements(call: Call, namespace: str) -> dict[Statement, Held]:
    """The memories that wait in the outbox, which a put with `once` must not repeat."""
    return {
        statement_of(each.content, signed.parents): each.held
        for each in call.memories.writes.values()
        if each.content and each.write.namespace == namespace and not each.write.refusal
        for draft in [Draft(Kind(each.write.kind), each.body, each.write.parents)]
        for signed in [call.node.writes.as_signed(draft, namespace)]
    }


def repeat_or_warn(call: Call, namespace: str, stored: DeltaId, *, if_absent: bool) -> bool:
    """Whether an offline node queues a put although it equals the key's `stored` version.

    The key may have changed on another node. If the put cannot be queued, the caller is warned.
    """
    if stored in call.memories.writes:
        return False
    may_replace = call.allows(SUPERSEDE, namespace) and not if_absent
    may_replace &= decide(call, Kind.SUPERSEDE, namespace).effect == ALLOW
    if call.may_queue and may_replace:
        return True
    if outbox.STALE_WARNING not in call.warnings:
        call.warnings.append(outbox.STALE_WARNING)
    return False
