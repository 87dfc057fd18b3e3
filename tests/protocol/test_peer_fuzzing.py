"""No well-formed message from a member crashes a peer or stops its work (P13).

The peer is in a cell, both rings and two DHTs. It receives messages of every type from its
contacts, built from real traffic, and its rate limits admit them all.
"""

from __future__ import annotations

import pytest

from hive.policy.rules import CapabilityRules
from hive.protocol import events as ev
from hive.protocol.config import PeerConfig
from hive.protocol.discovery.scoped import Scope
from hive.protocol.limits.rate_limits import BudgetConfig
from hive.protocol.settings.dissemination import DisseminationConfig, ViewConfig
from hive.protocol.state.place import Level
from hive.wire.randomness import Stream
from simulations.benchmarks.fixtures.mutation import Mutator
from simulations.benchmarks.fixtures.random_messages import RandomMessages
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World

PATIENT = PeerConfig(
    budget=BudgetConfig(health_permille_min=1_000, verifications_per_second=10**8),
    dissemination=DisseminationConfig(cell=ViewConfig(mesh_max=0)),
)
LAW = CapabilityRules({"commons/bound": ("eu",)})


class VictimAndNeighbours(World):
    """The victim, a member of its cell, a node of its cluster, and one of another cluster."""

    def __init__(self, seed: int) -> None:
        super().__init__(found("acme", "bell", threshold=1))
        self.damage = Mutator(Stream(seed.to_bytes(4, "big"), "nonsense"))
        self.nonsense = RandomMessages(self.damage, Scope(("eu",), lambda peer: None).tag)
        self.agent = self.federation.orgs["acme"].agent("ann")
        alike = {"config": PATIENT, "law": LAW, "is_issuer": True, "agents": (self.agent,)}
        self.victim = self.add("acme", "victim", cell="rhine/a", **alike)
        self.others = [
            self.add("bell", f"of {cell}", cell=cell, config=PATIENT, law=LAW)
            for cell in ("rhine/a", "rhine/b", "elbe/a")
        ]
        self.join_all(self.victim, *self.others)
        self.run(20)

    def _deliver(self, node: Node, event: ev.Event) -> None:
        if isinstance(event, ev.DatagramOpened | ev.FrameReceived) and node is not self.victim:
            self.nonsense.overhear(event.untrusted_payload)
        super()._deliver(node, event)

    def babble(self, rounds: int) -> None:
        for number in range(rounds):
            self.remember(self.victim, self.agent, f"memory {number}")
            sender = self.damage.pick(self.others).peer.core.own.peer
            for _ in range(100):
                self._deliver(self.victim, ev.DatagramOpened(sender, *self.nonsense.datagram()))
                self._deliver(self.victim, ev.FrameReceived(sender, self.nonsense.frame()))
                self.run(0.005)


@pytest.mark.slow
def test_random_well_formed_messages_raise_nothing_and_lose_nothing() -> None:
    world = VictimAndNeighbours(1)
    assert all(map(world.victim.peer.hierarchy.is_in_ring, (Level.CLUSTER, Level.REGION)))
    world.babble(40)
    world.run(5)
    (head,) = world.victim.store.heads("commons/notes")
    assert head.sequence == 40
