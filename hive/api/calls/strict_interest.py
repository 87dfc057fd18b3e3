"""Tells a caller that a request went beyond this node's strict interest."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from hive.api.calls.call import Call
from hive.api.calls.operation import Operation
from hive.memory.namespaces import is_namespace
from hive.trust.capability import FORGET_ANY, FORGET_OWN, RECALL, SUPERSEDE

_ELSEWHERE: Final = "use a node that replicates them"
_FEDERATION: Final = "use --reach federation"


def interest_notice(call: Call, operation: Operation, arguments: Mapping[str, Any]) -> str:
    """Why a request may miss memories, and what to do; empty if the interest covers all of it."""
    is_lookup = operation.is_read or operation.needs & (FORGET_OWN | FORGET_ANY | SUPERSEDE)
    if not is_lookup or arguments.get("reach") == "federation":
        return ""
    can_reach = any(each.name == "reach" for each in operation.parameters)
    if operation.is_feed and not arguments.get("query"):  # only a watch can ask other nodes
        can_reach = False
    if arguments.get("key") is not None:  # keys are looked up only locally
        can_reach = False
    place = arguments.get("prefix") or arguments.get("namespace")
    if not place and operation.place == "namespace" and arguments.get("key"):
        place = call.default_namespace
    return notice_for(call, place, _FEDERATION if can_reach else _ELSEWHERE)


def notice_for(call: Call, place: object, remedy: str = _ELSEWHERE) -> str:
    """The notice for a search of the prefix `place`, or of everything if it is not a prefix."""
    is_outside = call.node.settings.is_outside_strict_interest
    if isinstance(place, str) and is_namespace(place):
        told = f"This node's strict interest does not cover all of {place}"
        is_partial = is_outside(place)
    else:
        told = "This node replicates only its strict interest"
        is_partial = call.sees_everything or any(map(is_outside, readable_prefixes(call)))
    return f"{told}, so memories may be missing or outdated; {remedy}." if is_partial else ""


def readable_prefixes(call: Call) -> list[str]:
    """Those of the caller's rights to read."""
    if call.caller.task:
        return [call.caller.task.prefix]
    return [each.prefix for each in call.chain.capabilities if each.actions & RECALL]
