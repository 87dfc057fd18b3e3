"""The replacement of a machine by a new one."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hive.protocol.events import Endpoint

from ..world.nodes import Node
from ..world.simulation import World
from .catalogue import OtherDisk, register


@dataclass(frozen=True, slots=True, kw_only=True)
class Replacement(OtherDisk):
    """A node stops for good, without notice. When the fault ends, a new node joins in its zone.

    The new node has its own identity and address, and an empty disk. It takes over the old one's
    agent, and the issuer's key if the old one had it. Nobody revokes the old node.
    """

    def strike(self, world: World, node: Node) -> None:
        OtherDisk.strike(self, world, node)
        world.links.remove(node)
        old = node.identity.endpoint
        node.identity = replace(node.identity, endpoint=Endpoint(old.host, old.port + 1))
        world.links.add(node)


register(Replacement)
