"""What `hive doctor` says about nodes that cannot yet stand in for each other."""

from __future__ import annotations

from hive.memory.projects import is_unnamed_org
from hive.node.assembly.parts import NodeParts
from hive.node.home import ISSUER
from hive.node.issuer.own_machines import personal_namespace
from hive.node.issuer.standby import STANDBY_META
from hive.trust.identity.standbys import has_standby_mark
from hive.wire.ids import Inception


def promotion_step(node: NodeParts) -> str:
    """The commands that make this node a full standby, or give it the current keys."""
    return (
        f"run `hive invite {node.own.name} --standby` on the first node or a full standby, "
        "and `hive join INVITE` here"
    )


def advice(node: NodeParts) -> list[str]:
    """Offers the promotion. That is no finding, because it widens what a node holds."""
    own = node.trust.chain_of(node.own.record)
    if own is None or node.trust.is_locally_revoked(own):
        return []
    if not has_standby_mark(own.capabilities):
        if node.store.meta(STANDBY_META):
            cause = "This standby has the issuer key, but not the other nodes' agents and tokens."
            return [f"{cause} To share them, {promotion_step(node)}."]
        if personal_namespace(own.capabilities) or _serves_hosts_as_writer(node):
            cause = "This machine can only queue writes once your first one has been off for a day."
            return [f"{cause} To give it all your keys, {promotion_step(node)}."]
    return [
        f"{name} cannot stand in for this node. To give it the keys, agents and tokens, run "
        f"`hive invite {name} --standby` here, and `hive join INVITE` there."
        for name in (_candidates(node) if node.identity.issuer_service.is_open else ())
    ]


def _serves_hosts_as_writer(node: NodeParts) -> bool:
    """Whether it looks like a person's further machine, although its record has no mark."""
    is_unnamed = is_unnamed_org(node.settings.namespace)
    return is_unnamed and bool(node.projects.entries) and ISSUER not in node.keyring.names()


def _candidates(node: NodeParts) -> list[str]:
    """The person's other machines. No record says which nodes were given the issuer key."""
    names = []
    for member in node.roster.local_members():
        if member.org != node.own.org or member.name == node.own.name:
            continue
        chain = node.trust.node_chain(Inception(member.node))
        if (
            chain
            and not has_standby_mark(chain.capabilities)
            and personal_namespace(chain.capabilities)
        ):
            names.append(member.name)
    return sorted(names)
