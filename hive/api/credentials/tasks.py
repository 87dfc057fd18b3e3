"""The operation with which an agent creates a token for a short-lived task."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, NotRequired, TypedDict

from hive.api.calls.arguments import require_namespace
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import ECHO_MAX, Range
from hive.errors import ConfigError, NotPermitted
from hive.memory.deltas.tasks import TASK_NAME
from hive.node.credentials.task_tokens import TASK_LIFETIME_S_MAX, TaskClaims
from hive.trust.capability import ACTIONS, FORGET_ANY, FORGET_OWN, RECALL
from hive.trust.identity.issuing import names_of


class TaskToken(TypedDict):
    """The node keeps no copy."""

    token: str
    task: str
    agent: str
    prefix: str
    actions: list[str]
    expires_at_ms: Annotated[int, "No later than the expiry of the caller's own credential."]
    warnings: NotRequired[list[str]]


# Read-only, because it stores nothing. An Idempotency-Key must not put the token on disk either.
@operation(agents=True, read_only=True, cost=Cost.ANSWER)
async def task_token(
    call: Call,
    task: Annotated[str, "The task's name or run id. It is recorded on what the task writes."],
    prefix: Annotated[str, "The task may use only this namespace and those below it."] = "",
    actions: Annotated[Sequence[str], Range(1, len(ACTIONS))] = ("remember", "recall"),
    expires_in_s: Annotated[int, Range(1, TASK_LIFETIME_S_MAX)] = 900,
) -> TaskToken:
    """Create an expiring token that acts as this agent, with fewer rights."""
    if not TASK_NAME.fullmatch(task):
        raise ConfigError(
            f"invalid task name {task[:ECHO_MAX]!r}",
            hint="use up to 64 letters, digits and . _ : / -, starting with a letter or digit",
        )
    require_namespace(prefix := prefix or call.default_namespace)
    wanted = 0
    for name in actions:
        wanted |= _held_action(call, name, prefix)
    if wanted & FORGET_ANY:
        wanted |= FORGET_OWN
    caller, expires_at_ms = call.caller, call.now_ms + expires_in_s * 1_000
    parent = call.shared.tokens.require(caller.token_hash) if caller.token_hash else None
    parent_expiry_ms = parent["expires_at_ms"] if parent else caller.expires_at_ms
    expires_at_ms = min(expires_at_ms, parent_expiry_ms or expires_at_ms)
    claims = TaskClaims(
        call.agent.hex(), caller.token_hash, caller.rule, expires_at_ms, task, prefix, wanted
    )
    return {
        "token": call.shared.task_tokens.seal(claims),
        "task": task,
        "agent": call.chain.name,
        "prefix": prefix,
        "actions": list(names_of(wanted)),
        "expires_at_ms": expires_at_ms,
    }


def _held_action(call: Call, name: str, prefix: str) -> int:
    """The bit of an action that the agent itself may perform under the prefix."""
    if (action := ACTIONS.get(name)) is None:
        raise ConfigError(f"unknown action {name[:ECHO_MAX]!r}", hint=f"use {', '.join(ACTIONS)}")
    if not (call.allows(action, prefix) or (action == RECALL and call.may_read(prefix))):
        raise NotPermitted(
            f"agent {call.chain.name} may not {name} in {prefix}, so its task may not either",
            hint="`capabilities` lists the agent's prefixes and actions",
        )
    return action
