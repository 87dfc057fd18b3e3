"""Gives agents a namespace that their organisation gained after they were issued."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.api.admin.agents import admit_own
from hive.api.admin.moving import all_agents
from hive.api.calls.call import Call
from hive.errors import HiveError
from hive.memory.sharing import Decision, Sharing
from hive.node.issuer.own_machines import personal_namespace
from hive.node.node import Node
from hive.node.trust import signing
from hive.trust.capability import (
    ALL_ACTIONS,
    CAPABILITY_COUNT_MAX,
    ISSUE_AGENT,
    RECALL,
    covers_namespace,
)
from hive.trust.identity.issuing import renew_agent
from hive.trust.links import issuable_of

_AGENT_ACTIONS: Final = ALL_ACTIONS & ~ISSUE_AGENT


def can_grant(node: Node, namespace: str) -> bool:
    """Whether this node can give its agents a right in a namespace."""
    parent = node.identity.issuer_service.agent_parent()
    issuable = issuable_of(parent[0].record) if parent else ()
    return any(covers_namespace(right.prefix, namespace) for right in issuable)


async def extend_agents(call: Call, personal: str, namespace: str, only: str = "") -> list[str]:
    """Extends those that have every right in the personal namespace, and returns their names."""
    node = call.node
    parent = node.identity.issuer_service.require_agent_parent()
    extended = []
    for agent in await all_agents(node):
        if only not in ("", agent["name"]):
            continue
        if agent["revoked"] or agent["origin"] or not (signed := node.agents.signed(agent["name"])):
            continue
        held = signed.record.capabilities
        full = [right for right in held if right.actions & _AGENT_ACTIONS == _AGENT_ACTIONS]
        model = next((right for right in full if covers_namespace(right.prefix, personal)), None)
        if model is None or any(covers_namespace(right.prefix, namespace) for right in held):
            continue
        if len(held) >= CAPABILITY_COUNT_MAX:
            call.warnings.append(f"{agent['name']} has too many capabilities to gain {namespace}.")
            continue
        wider = replace(signed.record, capabilities=(*held, replace(model, prefix=namespace)))
        renewed = await signing.run(
            renew_agent,
            *parent,
            replace(signed, record=wider),
            not_before_ms=max(signing.now_ms(), wider.not_before_ms + 1),
            life_ms=wider.not_after_ms - wider.not_before_ms,
        )
        await admit_own(node, [renewed.to_bytes()])
        extended.append(agent["name"])
    call.reload_agent()
    return extended


async def follow_first_machine(call: Call, sharing: Sharing) -> None:
    """Lets a further machine's hosts use a project that the person accepted after it joined."""
    node = call.node
    if sharing.decision != Decision.SHARED or sharing.is_decided_here or not sharing.bound:
        return
    own = node.trust.chain_of(node.own.record)
    personal = personal_namespace(own.capabilities) if own else ""
    if not personal or node.store.is_read_only or not can_grant(node, sharing.bound):
        return
    try:
        if call.allows(RECALL, personal) and not call.allows(RECALL, sharing.bound):
            await extend_agents(call, personal, sharing.bound)
    except HiveError as error:  # hosts write privately, and their next call tries again
        node.log.write("warning", "agents_not_extended", reason=str(error))
