"""A wrapper that alters a peer's effects; the base of Byzantine peers and mutants."""

from __future__ import annotations

from hive.protocol import events as ev
from hive.protocol.core import Core, Effects
from hive.protocol.membership.hierarchy import Hierarchy
from hive.protocol.peer import Peer
from hive.wire.clock import MonotonicUs, Now

from .nodes import Node
from .simulation import World


class Wrapped:
    """A machine with something around it."""

    def __init__(self, peer: Peer, node: Node, world: World) -> None:
        self.peer = peer
        self.node = node
        self.world = world

    @property
    def core(self) -> Core:
        """The peer's."""
        return self.peer.core

    @property
    def hierarchy(self) -> Hierarchy:
        """The peer's."""
        return self.peer.hierarchy

    @property
    def deadline(self) -> MonotonicUs | None:
        """The peer's."""
        return self.peer.deadline

    def recover(self, now: Now) -> None:
        """The peer recovers."""
        self.peer.recover(now)

    def handle(self, event: ev.Event, now: Now) -> Effects:
        """The peer's effects, twisted."""
        return self.twist(self.peer.handle(event, now))

    def twist(self, effects: Effects) -> Effects:
        """What becomes of the effects."""
        return effects
