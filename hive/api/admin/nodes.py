"""Lists the federation's nodes with their roles and rights."""

from __future__ import annotations

from typing import Annotated, Literal, TypedDict

from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.charters import org_names
from hive.federation.cards import ORG_KEY, ROOT_KEY
from hive.federation.file import holds_root
from hive.node.monitoring.federation.recovery import unconfirmed_members
from hive.node.node import Node
from hive.protocol.roster.nodes import RosterEntry
from hive.trust.capability import ISSUE_AGENT
from hive.trust.identity.issuing import names_of
from hive.trust.identity.standbys import has_standby_mark, without_standby_mark
from hive.trust.records import NodeRecord


class NodeRight(TypedDict):
    """What a node may give its agents."""

    prefix: str
    actions: list[str]
    assertions: list[str]


class ListedNode(TypedDict):
    """A first node is a `standby` once it has one. The role is `unknown` without the record."""

    id: str
    name: str
    org: str
    state: Literal["active", "expired", "revoked", "retired"]
    role: Literal["node", "writer", "standby", "unknown"]
    region: str
    zone: str
    cell: str
    capabilities: list[NodeRight]


class OwnNode(TypedDict):
    """What this node can sign, and whether it knows enough to do so."""

    id: str
    org_id: str
    has_issuer_key: bool
    has_root_key: Annotated[bool, "Whether it can vote as a holder, or agree to become one."]
    restored_ms: Annotated[int, "When it was last restored, copied or reverted; 0 if never."]
    may_lack_revocations: bool


class NodeList(TypedDict):
    """Sorted by organisation and name."""

    nodes: list[ListedNode]
    own: OwnNode


@operation(read_only=True, cost=Cost.ANSWER)
async def node_list(call: Call) -> NodeList:
    """List the known nodes with their roles and rights, revoked and retired ones included."""
    node, names = call.node, org_names(call.node)
    await node.standbys.settled()
    listed = [_listed(call, tenure.entry, names) for tenure in node.roster.history()]
    listed.sort(key=lambda each: (each["org"], each["name"], each["id"]))
    return {"nodes": listed, "own": _own(node)}


def _listed(call: Call, entry: RosterEntry, orgs: dict[bytes, str]) -> ListedNode:
    member, trust = entry.member, call.node.trust
    listed: ListedNode = {
        "id": member.node.hex(),
        "name": member.name,
        "org": orgs.get(member.org, member.org.hex()[:12]),
        "state": entry.state(call.now_ms),
        "role": "unknown",
        "region": member.region,
        "zone": "",
        "cell": "",
        "capabilities": [],
    }
    chain = trust.node_chain(member.node)
    signed = trust.recalled(chain.leaf) if chain else None
    if signed is None or not isinstance(record := signed.record, NodeRecord):
        return listed
    is_writer = any(right.actions & ISSUE_AGENT for right in record.capabilities)
    listed["role"] = "writer" if is_writer else "node"
    if has_standby_mark(record.capabilities):
        listed["role"] = "standby"
    listed["zone"] = record.zone
    listed["cell"] = record.cell
    listed["capabilities"] = [
        NodeRight(
            prefix=right.prefix,
            actions=list(names_of(right.actions)),
            assertions=list(right.assertions),
        )
        for right in without_standby_mark(record.capabilities)
    ]
    return listed


def _own(node: Node) -> OwnNode:
    ledger, confirmation = node.identity.org_requests.ledger, node.access.confirmation
    if any(entry.holder == ledger.org_name for entry in ledger.founded.root.record.keys):
        has_root_key = holds_root(node.trust, node.keyring)
    else:
        has_root_key = {ROOT_KEY, ORG_KEY} <= set(node.keyring.names())
    is_in_doubt = confirmation.is_in_doubt(node.own.org) or node.revocation_state.is_in_doubt
    return {
        "id": node.own.inception.hex(),
        "org_id": node.own.org.hex(),
        "has_issuer_key": node.identity.issuer_service.is_open,
        "has_root_key": has_root_key,
        "restored_ms": confirmation.restored_ms,
        "may_lack_revocations": is_in_doubt or any(unconfirmed_members(node)),
    }
