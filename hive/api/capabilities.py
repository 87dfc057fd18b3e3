"""The operation that tells a client what it can do here."""

from __future__ import annotations

from contextlib import suppress

from hive.api.admin.monitoring import becomes_fresh
from hive.api.calls.arguments import ITEM_COUNT_MAX
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Capabilities
from hive.api.memories.ranked_pages import RECALL_COUNT_MAX
from hive.api.registry import operations
from hive.errors import NotFound, Refused
from hive.memory.deltas.bodies import KEY_BYTES_MAX, TAG_COUNT_MAX, TEXT_BYTES_MAX
from hive.memory.deltas.metadata import METADATA_BYTES_MAX
from hive.memory.namespaces import COMMONS
from hive.node.monitoring.writes import await_first_lease, write_refusal
from hive.system import version
from hive.trust.capability import REMEMBER
from hive.trust.identity.issuing import names_of


@operation(agents=True, read_only=True, tool="memory_capabilities", cost=Cost.ANSWER)
async def capabilities(call: Call) -> Capabilities:
    """Report who the caller is, where it may read and write, its operations and the limits."""
    node, chain = call.node, None
    with suppress(NotFound, Refused):  # the operator of a node without a valid default agent
        chain = call.chain
    grants = [
        each
        for each in (chain.capabilities if chain else ())
        if each.allows(each.actions, each.prefix, call.node.own.region, call.now_ms)
    ]

    def has_any(actions: int) -> bool:
        return not actions or any(each.actions & actions for each in grants)

    blocked = await _write_block(call) if has_any(REMEMBER) else "no `remember` capability"
    return {
        "version": version(),
        "node": call.node.own.name,
        "online": node.address is not None,
        "embedder": node.settings.embedder,
        "operator": call.caller.is_operator,
        "agent": chain.name if chain else None,
        "org": chain.org_name if chain else None,
        "org_id": call.node.own.org.hex(),
        "default_namespace": call.default_namespace if chain else node.settings.namespace,
        "grants": [{"prefix": g.prefix, "actions": list(names_of(g.actions))} for g in grants],
        "can_write": not blocked,
        "write_blocked_by": blocked,
        "operations": [
            name
            for name, each in operations().items()
            if call.sees_everything or (each.agents and has_any(each.needs))
            if not call.caller.task or call.caller.task.may_call(name, each.needs)
        ],
        "limits": {
            "text_bytes": TEXT_BYTES_MAX,
            "metadata_bytes": METADATA_BYTES_MAX,
            "key_bytes": KEY_BYTES_MAX,
            "tags": TAG_COUNT_MAX,
            "batch_items": ITEM_COUNT_MAX,
            "results": RECALL_COUNT_MAX,
        },
    }


async def _write_block(call: Call) -> str:
    if call.node.records.live_chain(call.chain.leaf) is None:
        return "the agent's record is overdue for renewal"
    names = (call.default_namespace, *(each.prefix for each in call.chain.capabilities))
    namespace = next((each for each in names if each and call.allows(REMEMBER, each)), COMMONS)
    await becomes_fresh(call)
    await await_first_lease(call.node)
    refusal = write_refusal(call.node, call.agent, namespace)
    return f"{refusal.reason.code}: {refusal.detail or refusal.reason.cause}" if refusal else ""
