"""Names the way out when a write lacks a lease and waiting for the voters would not help."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from hive.federation.file import holds_root
from hive.node.assembly.parts import NodeParts
from hive.node.identity.lone_node import nodes_of_lone_org
from hive.node.monitoring.federation.recovery import own_identities
from hive.node.presentation.labels import full_label, listed_names
from hive.trust.identity.clones import clones_in, sources_of
from hive.trust.records import NodeRecord

if TYPE_CHECKING:
    from hive.protocol.certified_log.entries import Voter

NO_LOG_REMEDY: Final = (
    "This node has no copy of the governance log. Start a node that has one. If a restore or a "
    "revert has lost every copy, the root's holders run `hive governance enable`."
)


def lease_remedy(node: NodeParts, namespace: str, default: str) -> str:
    if not node.governance.is_enabled:
        return NO_LOG_REMEDY
    return (_voter_remedy(node) or default) + _restored_issuer_remedy(node, namespace)


def is_lone_copy_of_voter(node: NodeParts) -> bool:
    """Whether the federation has only this home, and a former identity of it has the vote."""
    former = own_identities(node) - {node.own.inception}
    voters = {voter.node for voter in node.governance.voters.members}
    if not voters or not voters <= former or node.network.connected_count:
        return False
    nodes = {record.inception for record in nodes_of_lone_org(node.store)}
    return bool(nodes) and nodes <= {*former, node.own.inception}


def _voter_remedy(node: NodeParts) -> str:
    voters = node.governance.voters
    if voters.configuration.electorate == (node.own.peer,) and node.retention.clock_jump()[0] > 0:
        return "This voter's clock has jumped. Correct it, or run `hive confirm-clock`."
    lost = {each.peer: loss for each in voters.members if (loss := _loss_of(node, each))}
    left = [each.peer for each in voters.members if each.peer not in lost]
    if not lost or voters.configuration.is_quorum(left):
        return ""
    return f"The voters have no quorum: {listed_names(lost.values())}. {_reset(node)}"


def _loss_of(node: NodeParts, voter: Voter) -> str:
    if (chain := node.trust.node_chain(voter.node)) and node.trust.is_revoked(chain):
        return f"{voter.name} is revoked"
    if voter.peer == node.own.peer or node.network.is_connected(voter.peer):
        return ""
    if is_replaced(node, voter.org, voter.node):
        return f"{voter.name} was restored or copied, and only the original can vote"
    return ""


def is_replaced(node: NodeParts, org: bytes, identity: bytes) -> bool:
    """Whether a valid node has enrolled from a clone or backup of this identity's home."""
    sources = (each for copy in clones_in(node.trust, org) for each in sources_of(copy))
    return any(each.inception == identity for each in sources)


def _reset(node: NodeParts) -> str:
    assert node.trust.root is not None
    root = node.trust.root.record
    holders = listed_names(each.holder for each in root.keys)
    if root.threshold > 1:
        return f"Run `hive governance reset -o FILE`, for {root.threshold} of {holders} to sign."
    if holds_root(node.trust, node.keyring):
        if is_lone_copy_of_voter(node):
            return "Run `hive confirm-revocations` or `hive governance reset` here."
        return "Run `hive governance reset` here."
    return (
        f"A root holder ({holders}) must run `hive governance reset` on the node with its root "
        "key, or with `--dir DIR` if that key is offline."
    )


def _restored_issuer_remedy(node: NodeParts, namespace: str) -> str:
    """Until its former identity is revoked, that one could have confirmed a policy in its place."""
    own, access = node.trust.signed(node.own.record), node.access
    if not (own and isinstance(own.record, NodeRecord) and node.identity.issuer_service.is_open):
        return ""
    if not access.is_private(namespace) or access.policies.of(namespace).active.needs_lease:
        return ""
    for each in sources_of(own.record):
        if not node.trust.is_ever_revoked(node.own.org, each.inception):
            label = full_label(node.own.name, each.inception)
            return (
                " To write private memories without the voters, retire this home's former "
                f"identity: `hive retire {label}`."
            )
    return ""
