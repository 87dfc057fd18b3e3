"""Gives agents a namespace that their organisation gained after they were issued."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.api.calls.call import Call
from hive.errors import HiveError, StateError
from hive.federation.file import remedy_of
from hive.memory.sharing import Sharing
from hive.node.identity.agent_table import AgentFilter
from hive.node.issuer.own_machines import personal_namespace
from hive.node.node import Node
from hive.node.standbys.agents.identities import SharedAgents
from hive.node.standbys.agents.keys import SharedKeyFiles
from hive.node.standbys.agents.rights import SharedRights
from hive.node.trust import signing
from hive.trust.capability import (
    CAPABILITY_COUNT_MAX,
    DEFAULT_ACTIONS,
    RECALL,
    covers_namespace,
)
from hive.trust.envelope import Signed
from hive.trust.identity.issuing import renew_agent
from hive.trust.links import issuable_of
from hive.trust.records import AgentRecord

_PAGE_COUNT: Final = 256


def can_grant(node: Node, namespace: str) -> bool:
    """Whether this node can give its agents a right in a namespace."""
    parent = node.identity.issuer_service.agent_parent()
    issuable = issuable_of(parent[0].record) if parent else ()
    return any(covers_namespace(right.prefix, namespace) for right in issuable)


async def extend_agents(call: Call, personal: str, namespace: str, only: str = "") -> list[str]:
    """Extends those with the default rights in the personal namespace. Returns their names."""
    node = call.node
    parent = node.identity.issuer_service.require_agent_parent()
    extended = []
    for name, signed in await _local_agents(node, only):
        held = signed.record.capabilities
        full = [right for right in held if right.actions & DEFAULT_ACTIONS == DEFAULT_ACTIONS]
        model = next((right for right in full if covers_namespace(right.prefix, personal)), None)
        if any(right.prefix == namespace for right in held):
            _send_to_standbys(node, signed.record)  # a crash may have kept an earlier call from it
        if model is None or any(covers_namespace(right.prefix, namespace) for right in held):
            continue
        if len(held) >= CAPABILITY_COUNT_MAX:
            call.warnings.append(f"{name} has too many capabilities to gain {namespace}.")
            continue
        wider = replace(signed.record, capabilities=(*held, replace(model, prefix=namespace)))
        renewed = await signing.run(
            renew_agent,
            *parent,
            replace(signed, record=wider),
            not_before_ms=max(signing.record_time_ms(), wider.not_before_ms + 1),
            life_ms=wider.not_after_ms - wider.not_before_ms,
        )
        (outcome,) = await node.admit([renewed.to_bytes()])
        if outcome != "admitted":
            raise StateError(
                f"the record of {name} was refused: {outcome}", hint=remedy_of(outcome)
            )
        extended.append(name)
        _send_to_standbys(node, wider)
    call.reload_agent()
    return extended


def _send_to_standbys(node: Node, agent: AgentRecord) -> None:
    # The first two carry the record at once.
    for kind in (SharedKeyFiles, SharedAgents, SharedRights):
        node.standbys.changed(kind.name, [agent.inception])


async def _local_agents(node: Node, only: str) -> list[tuple[str, Signed[AgentRecord]]]:
    """The unrevoked agents that were issued on this node."""
    found = []
    after = ""
    while True:
        page, after = await node.agents.page(AgentFilter(after=after, prefix=only), _PAGE_COUNT)
        for row, signed, _ in page:
            node.trust.load(signed.id, signing.record_time_ms())
            if only in ("", row.name) and not (row.origin or node.records.is_revoked(signed.id)):
                found.append((row.name, signed))
        if not after:
            return found


async def follow_first_machine(call: Call, sharing: Sharing) -> None:
    """Lets a further machine's hosts use a project that the person accepted after it joined."""
    node = call.node
    if not (namespace := sharing.started_elsewhere):
        return
    own = node.trust.chain_of(node.own.record)
    personal = personal_namespace(own.capabilities) if own else ""
    if not personal or node.store.is_read_only or not can_grant(node, namespace):
        return
    try:
        if call.allows(RECALL, personal) and not call.allows(RECALL, namespace):
            await extend_agents(call, personal, namespace)
    except HiveError as error:  # hosts write privately, and their next call tries again
        node.log.write("warning", "agents_not_extended", reason=str(error))
