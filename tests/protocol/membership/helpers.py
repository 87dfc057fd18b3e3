"""Helpers that several test files of this package use."""

from __future__ import annotations

from hive.protocol.machine import Received, Send, Sign, Ticked, Verify
from hive.protocol.membership.events import Joined, MemberDied
from hive.protocol.membership.messages import Gossip, Signed, Standing, message_from_untrusted
from hive.protocol.settings.membership import SwimConfig
from hive.protocol.state.place import Place
from hive.wire.ids import PeerId
from simulations.engine.harness import LockstepHarness
from tests.protocol.membership.hierarchy_network import HierarchyNetwork
from tests.protocol.membership.membership_network import SECOND, Identity, Network
from tests.support.protocol.builders import make_swim

PEERS = [PeerId(bytes([number]) * 20) for number in range(250)]


LAN = SwimConfig.for_lan()
MILLISECOND = 1_000


def cell_of(count: int, orgs: int = 1, config: SwimConfig = LAN) -> Network:
    network = Network(config)
    network.add_converged(count, orgs=orgs)
    return network


class Lone(LockstepHarness):
    """A single SWIM machine driven by the test. Its peers are identities with no machines."""

    def __init__(self, names: tuple[str, ...], config: SwimConfig = LAN, orgs: int = 1) -> None:
        self.own = Identity.named("own")
        self.others = [
            Identity.named(name, f"org{number % orgs}") for number, name in enumerate(names)
        ]
        self.swim = self.machine = make_swim(config, self.own.introduction, seed=b"seed")
        self.sent: list[tuple[object, object]] = []
        self.signs: list[Sign] = []
        self.news: list[object] = []
        self.feed(Ticked())
        for other in self.others:
            self.feed(Joined(other.introduction))
            self.tell(other, other.says(other.peer, Standing.ALIVE, 1))

    def feed(self, event: object) -> None:
        self._feed(self, event)

    def _all_hosts(self):
        return [self]

    def _holds(self, check):
        return True

    def _sign(self, host, effect):
        self.signs.append(effect)
        return self.own.signature(effect.label, effect.digest)

    def _perform_one(self, host, effect):
        if isinstance(effect, Send):
            self.sent.append((effect.receiver, message_from_untrusted(effect.payload)))
        elif isinstance(effect, Verify | Sign):
            super()._perform_one(host, effect)
        else:
            self.news.append(effect)

    def tell(self, sender: Identity, *statements: object) -> None:
        self.feed(Received(sender.peer, Gossip(tuple(statements)).to_body()))  # type: ignore[arg-type]

    def tick_until(self, at: int) -> None:
        self._run_to(at)

    def standing(self, other: Identity) -> Standing:
        member = self.swim.view.get(other.peer)
        assert member is not None
        return member.standing


def cell(count: int, **settings: int) -> Network:
    network = Network(LAN, **settings)  # type: ignore[arg-type]
    network.add_converged(count)
    return network


def tell(network: Network, to: str, sender: Identity, *statements: Signed) -> None:
    network.feed(to, Received(sender.peer, Gossip(statements).to_body()))


def all_see(network: Network, of: str, standing: Standing) -> bool:
    return {*network.standings(of).values()} == {standing}


def deaths(network: Network) -> int:
    return sum(
        isinstance(news, MemberDied) for node in network.nodes.values() for _, news in node.news
    )


CELLS = [Place("eu", "c1", "a"), Place("eu", "c1", "b"), Place("us", "c2", "a")]
MEMBERS = 5


def world(seed: bytes = b"seed", loss_per_mille: int = 0) -> HierarchyNetwork:
    """Three cells of five nodes, two of them in one cluster, run until they have converged."""
    network = HierarchyNetwork(seed, loss_per_mille)
    for cell, place in enumerate(CELLS):
        for number in range(MEMBERS):
            network.add(f"{cell}.{number}", place, f"org{number % 4}")
            network.introduce(f"{cell}.{number}", f"{cell}.0")
        network.introduce(f"{cell}.0", "0.0")
    for number in range(MEMBERS):
        network.introduce(f"0.{number}", f"1.{number}")
        network.introduce(f"0.{number}", f"2.{number}")
    network.run(60 * SECOND)
    return network


def speakers(network: HierarchyNetwork, cell: int) -> set[str]:
    return network.named(network.nodes[f"{cell}.0"].hierarchy.super_peers())
