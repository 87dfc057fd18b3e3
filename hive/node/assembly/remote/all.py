"""The order in which the remote services are built."""

from __future__ import annotations

from hive.node.assembly.parts import NodeParts
from hive.node.assembly.remote import identity, networking, standbys


def build_remote(node: NodeParts) -> None:
    """Needs every local service but `FirstCatchUp`."""
    networking.build_known_addresses(node)
    identity.build_clone_watch(node)
    networking.build_routing(node)
    standbys.build_exchange(node)
    identity.build_membership(node)
    identity.build_workloads(node)
    standbys.build_kinds(node)
