"""Whether the caller may forget a memory."""

from __future__ import annotations

from collections.abc import Iterable

from hive.api.calls.call import Call
from hive.api.calls.drafts import require_forgettable
from hive.errors import NotPermitted
from hive.memory.deltas.log import Held
from hive.trust.capability import FORGET_ANY, FORGET_OWN


def forgettable(call: Call, versions: list[Held]) -> list[Held]:
    """Raises `NotPermitted` unless the agent may forget all of them."""
    for held in versions:
        require_forgettable(call.node, call.agent, call.chain.leaf, held)
        require_task_may_forget(call, held)
    return versions


def may_forget(call: Call, versions: Iterable[Held]) -> bool:
    try:
        forgettable(call, list(versions))
    except NotPermitted:
        return False
    return True


def require_task_may_forget(call: Call, held: Held) -> None:
    task = call.caller.task
    header = held.delta.header
    action = FORGET_OWN if header.author == call.agent else FORGET_ANY
    if task and not task.allows(action, header.namespace):
        raise task.refusal(f"forget {held.delta.id.hex()[:12]}")
