"""Builds the exchange between standbys, and lists the kinds of state that it carries."""

from __future__ import annotations

from hive.node.assembly.parts import NodeParts
from hive.node.standbys.channel import Channel
from hive.node.standbys.members import SharedMembers
from hive.node.standbys.service import Standbys


def build_exchange(node: NodeParts) -> None:
    """Needs the routing."""
    node.standbys = Standbys(
        node.facades,
        Channel(node.facades, node.signers, node.admit, node.identity.router.exchange),
        node.identity.relays,
        lambda: node.networking.org_peers.addresses(node.tls_address),
        node.admit,
        node.log,
    )
    node.standbys.add(SharedMembers(node.trust, node.own.org))
