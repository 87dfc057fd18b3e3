"""Says whether a write would be accepted now, and names the nodes that a refusal depends on.

Doctor, status, the dashboard, `capabilities` and `/readyz` all ask `write_refusal`, which runs the
write path's own checks on a memory that is never signed or stored.

`hive doctor` puts an unsigned sample through the checks of a real write, as the default agent, in
up to 32 namespaces: the default one, the agent's prefixes and those with a policy. `writes` in
`hive status` and the dashboard show the same result.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from hive.errors import StateError
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Head
from hive.memory.namespaces import is_namespace
from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.concurrency.waiting import until
from hive.node.memories.admission import require_interest
from hive.node.monitoring.federation.lost_voters import lease_remedy
from hive.node.presentation.labels import NodeLabels, listed_names
from hive.node.presentation.views import View
from hive.protocol import refusals
from hive.protocol.authoring import PARKED_US_MAX
from hive.protocol.refusals import Fault, Reason, Refusal
from hive.trust.capability import REMEMBER
from hive.trust.records import IssuerRecord
from hive.wire.clock import SECOND_US, is_too_far_ahead
from hive.wire.ids import Inception

NAMESPACE_COUNT_MAX: Final = 32
POLL_S: Final = 0.01

COPIED_STORE: Final = Reason(
    "copied_store",
    11,
    Fault.OURSELVES,
    "This store was restored or copied; the original may have signed later entries.",
    "Run `hive up` while your organisation's issuer is reachable. If the original node was "
    "revoked, the issuer refuses: `hive join` with a new invite in a new home, and give this home "
    "to `hive retire NAME --from HOME` on the first node or a standby.",
)
EXCLUDED_BY_SETTING: Final = Reason(
    "excluded_by_setting",
    5,
    Fault.NOBODY,
    "A setting of this node, or of another node of its pool, excludes the namespace.",
    "Correct that setting, or write in another namespace. `namespace` in config.toml sets the "
    "default one.",
)
INTENDED: Final = (
    EXCLUDED_BY_SETTING,
    refusals.NOT_COVERED,
    refusals.NOT_A_HOLDER,
    refusals.NAMESPACE_RETIRED,
    refusals.LAW_DENIED,
    refusals.APPROVAL_REQUIRED,
    refusals.OUTSIDE_RESIDENCY,
    refusals.OUTSIDE_POLICY_REGIONS,
)
"""Refusals that somebody configured, as opposed to outages."""


def write_refusal(node: NodeParts, agent: Inception, namespace: str) -> Refusal | None:
    """Why a short `remember` would be refused now. Call it on the event loop."""
    if node.is_copy:
        return Refusal(COPIED_STORE)
    refusal = _setting_refusal(node, namespace) or node.writes.refusal(agent, namespace)
    if refusal is None and (usage := node.store.usage()).is_full:
        return Refusal(refusals.STORE_FULL, f"{usage.bytes_used} bytes used")
    return refusal and with_nodes(node, refusal, namespace)


def _setting_refusal(node: NodeParts, namespace: str) -> Refusal | None:
    """The checks of a write that precede ingress, and depend only on settings."""
    others = node.pool.voting.settings.of_others() if node.pool else ()
    try:
        require_interest(node, (node.settings, *others), namespace, [Kind.MEMORY])
        if node.pool:
            node.pool.require_allowed_region(namespace)
    except StateError as error:
        return Refusal(EXCLUDED_BY_SETTING, f"{namespace}: {error.hint}")
    return None


def default_writes(node: NodeParts, *, namespaces: Sequence[str] = ()) -> dict[str, Refusal | None]:
    """The default agent's outcome by namespace; empty without an agent.

    Without `namespaces`, it tries the default one first, and then the agent's prefixes.
    """
    now_ms = clocks.read().wall_us // 1_000
    agent = node.agents.find(node.settings.agent)
    record = node.agents.record_of(agent) if agent else None
    chain = node.trust.chain_of(record) if record else None
    if agent is None or chain is None:
        return {}
    others = (*(each.prefix for each in chain.capabilities), *node.facades.policies.prefixes)
    allowed = (each for each in others if chain.allows(REMEMBER, each, node.own.region, now_ms))
    wanted = namespaces or (node.settings.namespace, *allowed)
    names = list(filter(is_namespace, dict.fromkeys(wanted)))
    return {name: write_refusal(node, agent, name) for name in names[:NAMESPACE_COUNT_MAX]}


def writes_status(node: NodeParts) -> View:
    """The `writes` section of `hive status`."""
    outcomes = default_writes(node)
    return {
        "accepted_in": [name for name, refusal in outcomes.items() if refusal is None],
        "refused": [
            {"namespace": name, "reason": refusal.reason.code, "detail": refusal.detail}
            for name, refusal in outcomes.items()
            if refusal
        ],
    }


async def await_first_lease(node: NodeParts) -> None:
    """Waits for the first lease, as a write would, if this node is offline and the only voter."""
    voters = node.governance.status().configuration.electorate
    if node.address or node.is_copy or voters != (node.own.peer,):
        return
    names, gate = (node.settings.namespace, *node.facades.policies.prefixes), node.access.gate
    await until(
        lambda: gate.is_unavailable or all(gate.has_lease(each, clocks.read()) for each in names),
        POLL_S,
        PARKED_US_MAX / SECOND_US,
    )


def logs_ahead(node: NodeParts) -> list[Head]:
    """This node's logs that end in the future, because its clock was ahead."""
    wall_us = clocks.read().wall_us
    if not is_too_far_ahead(node.store.newest_hlc(), wall_us):
        return []
    own = node.writes.own_heads().values()
    return [head for heads in own for head in heads if is_too_far_ahead(head.hlc, wall_us)]


def with_nodes(node: NodeParts, refusal: Refusal, namespace: str) -> Refusal:
    """Adds to a refusal the names of this node and of the nodes that it is waiting for."""
    match refusal.reason:
        case refusals.NOT_FRESH:
            nodes = _silent_issuers(node) + _own_issuer_note(node, namespace)
            remedy = f"{refusal.reason.remedy} {_issuer_remedy(node)}"
            refusal = replace(refusal, reason=replace(refusal.reason, remedy=remedy))
        case refusals.NO_LEASE:
            nodes = describe_voters(node)
            remedy = lease_remedy(node, namespace, refusal.reason.remedy)
            refusal = replace(refusal, reason=replace(refusal.reason, remedy=remedy))
        case refusals.REPLICATION_LAG | refusals.DURABILITY_NOT_MET:
            nodes = describe_holders(node, namespace)
        case refusals.CLOCK_AHEAD:
            nodes = f"check the clock of node {node.own.name}"
        case _:
            return refusal
    return replace(refusal, detail="; ".join(filter(None, (refusal.detail, nodes))))


def describe_voters(node: NodeParts) -> str:
    return node.governance.describe_voters()


def describe_holders(node: NodeParts, namespace: str) -> str:
    """The other holders of a namespace, unreachable ones first."""
    others = [each for each in node.writes.holders(namespace) if each.peer != node.own.peer]
    labels, names = NodeLabels(node.trust), []
    for holder in sorted(others, key=lambda each: (each.is_reachable, each.peer)):
        chain = node.trust.node_chain(holder.node)
        name = labels.of(chain) if chain else holder.peer.hex()[:12]
        names.append(name if holder.is_reachable else f"{name} [unreachable]")
    described = f"holders besides node {node.own.name}: {listed_names(names)}"
    if unknown := node.governance.orgs_without(node.roster.local_members(), namespace):
        described += f"; no node of {listed_names(unknown)} is known here"
    return described


def _own_issuer_note(node: NodeParts, namespace: str) -> str:
    """For a private namespace, names the one issuer that the node must reach (P19)."""
    own = node.trust.chain_of(node.own.record)
    if own is None or not node.access.is_private(namespace) or node.network.is_fresh_within_org():
        return ""
    return f"; for the private namespace {namespace}, the issuer node of {own.org_name} is enough"


def _issuer_remedy(node: NodeParts) -> str:
    """How to get through the absence of an issuer, and how to prevent the next outage."""
    trust = node.trust
    holders = sorted({each.holder for each in trust.root.record.keys}) if trust.root else []
    remedy = "If an issuer's node is down, start it or its standby, or restore it from a backup."
    if len(holders) > 1:
        action = "voters" if node.governance.is_enabled else "enable"
        return (
            f"{remedy} If it is gone for good, the root's holders name others with "
            f"`hive governance {action} --issuer ORG`."
        )
    prevention = "add a standby (`hive invite NAME --standby`)"
    if trust.org_count > 1:
        prevention += " or share the root (`hive org holders ORG ORG ORG --threshold 2`)"
    return f"{remedy} To outlive that node, {listed_names(holders)} should then {prevention}."


def _silent_issuers(node: NodeParts) -> str:
    """Names the organisations whose freshness statements are missing.

    No record says which node holds an issuer's key, so all their known nodes are listed.
    """
    trust = node.trust
    silent = node.network.silent_issuers()
    issuers = [*filter(None, (trust.chain_of(each.id) for each in trust.records_of(IssuerRecord)))]
    known = {chain.identity for chain in issuers}
    orgs = {chain.org: chain.org_name for chain in issuers if chain.identity in silent}
    names: dict[bytes, list[str]] = {}
    for member in node.roster.members():
        if member.node != node.own.inception:
            names.setdefault(member.org, []).append(member.name)
    who = [
        name + (f" [{listed_names(names[org])}]" if org in names else "")
        for org, name in orgs.items()
    ]
    if not known.issuperset(silent) and trust.root:  # a new node lacks other issuers' records
        holders = listed_names(each.holder for each in trust.root.record.keys)
        who.append(f"an organisation that the root names (its holders: {holders})")
    text = f"node {node.own.name} has not heard from the issuer node of {listed_names(who)}"
    # Other nodes' records are not stored until those nodes write, so the names may be incomplete.
    addresses = node.networking.peer_cache.greeted
    return f"{text}; peer addresses: {listed_names(addresses)}" if addresses else text
