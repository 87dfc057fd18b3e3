"""An access review: who can read a namespace now."""

from __future__ import annotations

from typing import Annotated, Final, TypedDict

from hive.api.calls.arguments import require_namespace
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Warned
from hive.api.charters import org_names
from hive.api.erasure.holders import Holders
from hive.api.roster_gaps import warn_of_roster_gaps
from hive.errors import StateError
from hive.memory.deltas.delta import Header
from hive.node.concurrency.pacing import paced_map
from hive.node.identity.agent_table import AgentFilter
from hive.protocol.roster.members import Member
from hive.trust.capability import covers_namespace
from hive.trust.identity.departures import departures
from hive.trust.records import AgentRecord
from hive.trust.verification.chain import Chain
from hive.wire.clock import HLC_MAX, Hlc
from hive.wire.ids import Inception

PAGE_COUNT: Final = 256
AGENT_COUNT_MAX: Final = 10_000
_REMOVED: Final = ("revoked", "retired")


class OrgAccess(TypedDict):
    """An organisation with rights in the namespace, or in a part of it."""

    org: str
    org_name: str
    roles: Annotated[list[str], "Any of `owner`, `holder`, `reader` and `aggregates`."]
    namespace: str


class NodeAccess(TypedDict):
    """A node that may store the namespace. Its operator can read all that it stores."""

    node: str
    node_name: str
    org_name: str
    region: str
    state: Annotated[str, "`active` (it may be off), `expired`, `revoked` or `retired`."]


class AgentAccess(TypedDict):
    """An agent that passes the read check."""

    agent: str
    agent_name: str
    org_name: str
    namespaces: Annotated[list[str], "The namespace, or the parts of it that the agent may read."]
    assertions: list[str]
    local: Annotated[bool, "It is an agent of this node."]


class Access(Warned):
    """Who can read a namespace. Agents of other nodes appear if this node has their records."""

    namespace: str
    audited: bool
    orgs: list[OrgAccess]
    nodes: list[NodeAccess]
    former_nodes: Annotated[list[NodeAccess], "Revoked or retired. They keep what they stored."]
    agents: list[AgentAccess]
    truncated: bool


@operation(read_only=True, cost=Cost.ANSWER)
async def audit_access(call: Call, namespace: str) -> Access:
    """List the organisations, nodes and agents that can read a namespace or a part of it."""
    require_namespace(namespace)
    node, access = call.node, call.node.access
    if not access.may_hold(node.own.peer, namespace):
        raise StateError(
            f"this node may not hold {namespace}, so it cannot tell who can read it",
            hint="check the name, and run this on a node of an owner, in a permitted region",
        )
    below = [name for name in access.rules.holder_prefixes() if covers_namespace(namespace, name)]
    parts = sorted({namespace, *below})
    await warn_of_roster_gaps(call, {org for name in parts for org in access.holders.of(name)})
    nodes = node.roster.local_members()
    holding = _holding_nodes(call, parts)
    agents = await _agents(call, parts, nodes)
    orgs = _orgs(call, parts)
    if excluded := await _excluded_nodes(call, namespace, parts, holding):
        call.warnings.append(
            f"a policy has excluded {', '.join(excluded)}. Such a node keeps what it stored until "
            "it has run and handed that over: see `hive status` there"
        )
    if len(nodes) > 1:
        call.warnings.append(
            "agents of other nodes are listed only if this node has their records; "
            "each organisation above can issue more"
        )
    call.warnings += [
        f"{each}; it keeps what it wrote here, and has not proved that it erased the rest"
        for org, each in departures(node.trust).items()
        if any(org in access.holders.of(name) for name in parts)
    ]
    return {
        "namespace": namespace,
        "audited": access.policies.of(namespace).audits_reads,
        "orgs": orgs,
        "nodes": [row for row in holding if row["state"] not in _REMOVED],
        "former_nodes": [row for row in holding if row["state"] in _REMOVED],
        "agents": agents[:AGENT_COUNT_MAX],
        "truncated": len(agents) > AGENT_COUNT_MAX,
    }


def _former_partners(call: Call) -> set[Inception]:
    """This organisation still reads its own namespaces after its exit (P19)."""
    return set(departures(call.node.trust)) - {call.node.own.org}


def _holding_nodes(call: Call, parts: list[str]) -> list[NodeAccess]:
    """The member organisations' nodes, in any state, whose region may store one of the parts."""
    access = call.node.access
    names = org_names(call.node)
    departed = _former_partners(call)
    rows = []
    for tenure in call.node.roster.history():
        member = tenure.entry.member
        may_store = any(
            member.org in access.holders.of(name) and access.may_be_in((member.region,), name)
            for name in parts
        )
        if may_store and member.org not in departed:
            rows.append(
                NodeAccess(
                    node=member.node.hex(),
                    node_name=member.name,
                    org_name=names.get(member.org, member.org.hex()),
                    region=member.region,
                    state=call.node.roster.without_own_exit(tenure.entry).state(call.now_ms),
                )
            )
    return sorted(rows, key=lambda row: (row["org_name"], row["node_name"]))


async def _excluded_nodes(
    call: Call, namespace: str, parts: list[str], listed: list[NodeAccess]
) -> list[str]:
    """The unlisted nodes that an earlier policy allowed a copy, as a certificate counts them."""
    node = call.node
    if not any(map(node.access.policies.of, parts)):
        return []
    headers: dict[object, Header] = {}  # one for all namespaces with the same rules

    def add_oldest_header(name: str) -> None:
        oldest = node.store.summaries(name, Hlc(0), Hlc(HLC_MAX), 1, b"")
        if oldest and (held := node.store.delta(oldest[0].id)):
            header = held.delta.header
            governing = tuple(part for part in parts if covers_namespace(part, name))
            headers[governing, header.epochs, header.residency] = header

    await paced_map(add_oldest_header, call.namespaces(namespace))
    names = org_names(node)
    shown = {row["node"] for row in listed}
    departed = departures(node.trust)
    allowed = await paced_map(Holders(call).of, list(headers.values()))
    return sorted(
        {
            f"{member.name} of {names.get(member.org, member.org.hex())}"
            for member in (entry.member for entries in allowed for entry in entries)
            if member.node.hex() not in shown and member.org not in departed
        }
    )


def _orgs(call: Call, parts: list[str]) -> list[OrgAccess]:
    """The member organisations' roles, omitting those inherited from a parent namespace."""
    access = call.node.access
    departed = _former_partners(call)
    found: list[OrgAccess] = []
    names = {org: name for org, name in org_names(call.node).items() if org not in departed}
    for name in parts:
        policy = access.policies.of(name)
        for org, org_name in sorted(names.items(), key=lambda each: each[1]):
            has = {
                "owner": org in access.holders.owners(name),
                "holder": org in policy.holders,
                "reader": all(org in each.readers for each in policy.in_force),
                "aggregates": all(each.grant(org) for each in policy.in_force),
            }
            roles = [role for role, is_held in has.items() if is_held]
            is_inherited = any(
                (each["org"], each["roles"]) == (org.hex(), roles)
                for each in found
                if covers_namespace(each["namespace"], name)
            )
            if roles and not is_inherited:
                found.append(
                    OrgAccess(org=org.hex(), org_name=org_name, roles=roles, namespace=name)
                )
    return found


async def _agents(call: Call, parts: list[str], nodes: list[Member]) -> list[AgentAccess]:
    node, found = call.node, dict[Inception, AgentAccess | None]()
    after: str | None = ""
    while after is not None:
        page, following = await node.agents.page(AgentFilter(after=after), PAGE_COUNT)
        for chain in filter(None, (node.trust.chain_of(each.signed.id) for each in page)):
            found[chain.identity] = _agent(call, chain, parts, {node.own.region}, is_local=True)
        after = following or None
    local = set(found)
    regions: dict[bytes, set[str]] = {}
    for each in nodes:
        regions.setdefault(each.org, set()).add(each.region)
    records = node.trust.records_of(AgentRecord)
    chains = await paced_map(lambda signed: node.records.live_chain(signed.id), records)
    newest = {each.identity: each for each in chains if each and each.identity not in local}

    def remote(chain: Chain) -> AgentAccess | None:
        return _agent(call, chain, parts, regions.get(chain.org, set()), is_local=False)

    listed = filter(None, (*found.values(), *await paced_map(remote, list(newest.values()))))
    return sorted(listed, key=lambda each: (each["org_name"], each["agent_name"]))


def _agent(
    call: Call, chain: Chain, parts: list[str], regions: set[str], *, is_local: bool
) -> AgentAccess | None:
    """What an agent may read, or None. An expired one counts, because its next call renews it."""
    if call.node.trust.is_locally_revoked(chain):
        return None
    at_ms, may_recall = min(call.now_ms, chain.not_after_ms), call.node.access.may_recall
    own = (each.prefix for each in chain.capabilities if covers_namespace(parts[0], each.prefix))
    readable: list[str] = []
    for name in sorted({*parts, *own}):
        is_new = not any(covers_namespace(each, name) for each in readable)
        if is_new and any(may_recall(chain, name, at_ms, region) for region in regions):
            readable.append(name)
    if not readable:
        return None
    return {
        "agent": chain.identity.hex(),
        "agent_name": chain.name,
        "org_name": chain.org_name,
        "namespaces": readable,
        "assertions": sorted({name for each in chain.capabilities for name in each.assertions}),
        "local": is_local,
    }
