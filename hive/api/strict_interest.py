"""Tells a caller that a read went beyond this node's strict interest."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from hive.api.call import Call
from hive.api.operation import Operation
from hive.memory.namespaces import is_namespace
from hive.trust.capability import RECALL

_ELSEWHERE: Final = "ask a node that replicates them"
_FEDERATION: Final = "use --reach federation"


def interest_notice(call: Call, operation: Operation, arguments: Mapping[str, Any]) -> str:
    """Why a read may lack memories, and what to do; empty if the interest covers all of it."""
    is_read = operation.read_only and operation.needs & RECALL
    if not is_read or arguments.get("reach") == "federation":
        return ""
    can_reach = any(each.name == "reach" for each in operation.parameters)
    if operation.is_feed and not arguments.get("query"):  # only a watch can ask other nodes
        can_reach = False
    remedy = _FEDERATION if can_reach else _ELSEWHERE
    is_outside = call.node.settings.is_outside_strict_interest
    place = arguments.get("prefix") or arguments.get("namespace")
    if not place and operation.place == "namespace" and arguments.get("key"):
        place = call.default_namespace
    if isinstance(place, str) and is_namespace(place):
        told = f"This node's strict interest does not cover all of {place}"
        is_partial = is_outside(place)
    else:
        told = "This node replicates only its strict interest"
        is_partial = call.sees_everything or any(map(is_outside, _readable_prefixes(call)))
    return f"{told}, so memories may be missing or outdated; {remedy}." if is_partial else ""


def _readable_prefixes(call: Call) -> list[str]:
    if call.caller.task:
        return [call.caller.task.prefix]
    return [each.prefix for each in call.chain.capabilities if each.actions & RECALL]
