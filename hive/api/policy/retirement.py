"""The operation that retires a namespace."""

from __future__ import annotations

import json
from typing import Annotated, NotRequired, TypedDict

from hive.api.calls.arguments import require_namespace
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.policy.actions import WAIT_S, ActionView, Wait
from hive.api.policy.policies import check_proposal, policy_diff, policy_propose


class Retiring(TypedDict):
    """The deltas that this node holds in each affected namespace, and the proposal if made."""

    namespace: str
    deltas: dict[str, int]
    warnings: list[str]
    starts_log: Annotated[bool, "Whether proposing it here starts the governance log."]
    action: NotRequired[ActionView]


@operation(cost=Cost.NAMESPACE)
async def policy_retire(
    call: Call,
    namespace: Annotated[str, "The namespace to delete for ever, with all below it."],
    dry_run: Annotated[bool, "Only show what would be deleted."] = True,
    wait_s: Wait = WAIT_S,
) -> Retiring:
    """Propose and approve that every node purges a namespace and refuses writes there."""
    require_namespace(namespace)
    source, store = f"namespace = {json.dumps(namespace)}\nretired = true\n", call.node.store
    changes = await policy_diff(call, source)
    counts = {
        name: sum(head.sequence for head in store.heads(name))
        for name in store.namespaces(namespace)
    }
    found: Retiring = {
        "namespace": namespace,
        "deltas": counts,
        "warnings": changes["warnings"],
        "starts_log": changes["starts_log"],
    }
    if dry_run:
        await check_proposal(call, source)
    else:
        found["action"] = await policy_propose(call, source, approve=True, wait_s=wait_s)
    return found
