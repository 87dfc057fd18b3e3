"""Retries to an unresponsive peer back off, so that they do not keep it overloaded."""

from __future__ import annotations

from collections import Counter

import pytest

from hive.protocol import events as ev
from hive.protocol.discovery.messages import Find, Read, decode_message_untrusted
from hive.wire.clock import MonotonicUs, Now, WallUs
from hive.wire.ids import PeerId
from simulations.peers.world.federation import Federation
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World

MINUTES = 10


def id_of(node: Node) -> PeerId:
    return node.peer.core.own.peer


class Busy(World):
    """Drops some kinds of one node's datagrams, and counts them by minute and by lookup target."""

    def __init__(self, federation: Federation) -> None:
        super().__init__(federation)
        self.unheard: Node | None = None
        self.kinds: tuple[int, ...] = ()
        self.said: Counter[tuple[int, bytes]] = Counter()

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        is_lost = isinstance(effect, ev.SendDatagram) and node is self.unheard
        if not is_lost or effect.kind not in self.kinds:
            super()._perform_one(node, effect)
            return
        about = b""
        if effect.kind == ev.DISCOVERY:
            match decode_message_untrusted(effect.payload):
                case Find(target=about) | Read(key=about):
                    pass
                case _:
                    return
        self.said[self.now_us // 60_000_000, about] += 1

    def count(self, about: bytes = b"") -> list[int]:
        """The datagrams sent in each minute; for discovery, those about one peer."""
        return [self.said[minute, about] for minute in range(MINUTES)]


@pytest.fixture(scope="module")
def deaf() -> tuple[Busy, Node, Node]:
    """A cell of three. The first node never met the third, and loses its discovery datagrams."""
    world = Busy(found("acme", "bell", "corp"))
    one, other, hidden = (world.add(org, f"{org}-1") for org in ("acme", "bell", "corp"))
    world.partition([one], [hidden])
    world.unheard, world.kinds = one, (ev.DISCOVERY,)
    world.join_all(other, one, hidden)
    world.run(60 * MINUTES)
    return world, one, hidden


def test_lookups_of_a_peer_that_gossip_keeps_naming_back_off(deaf) -> None:
    world, _, hidden = deaf
    asked = world.count(id_of(hidden))
    assert asked[0] > 0
    assert sum(asked[5:]) <= 20


def test_rejoining_discovery_backs_off_without_answers(deaf) -> None:
    world, one, _ = deaf
    asked = world.count(id_of(one))
    assert asked[0] > 0
    assert sum(asked[5:]) <= 20


def test_requests_for_a_missing_peer_record_back_off() -> None:
    """Its answers are lost, which has the same effect as answering too late."""
    world = Busy(found("acme", "bell"))
    one, other = (world.add(org, f"{org}-1") for org in ("acme", "bell"))
    world.unheard, world.kinds = other, (ev.INTRODUCTION,)
    world.join_all(other, one)
    world.run(60 * MINUTES)
    answered = world.count()
    assert answered[0] >= 5
    assert 0 < sum(answered[5:]) <= 10


def test_greetings_to_unresponsive_seeds_back_off() -> None:
    """The seeds may be overloaded, and each greeting costs them a handshake."""
    node = World(found("acme")).add("acme", "acme-1")
    seed = ev.Endpoint("198.51.100.7", 9)
    greetings = node.peer.bootstrap
    second = 1_000_000
    greetings.begin([seed], Now(MonotonicUs(0), WallUs(0)))
    greeted_at = []
    for at in range(1, 60 * MINUTES):
        now = Now(MonotonicUs(at * second), WallUs(0))
        if greetings.is_due(now) and greetings.next(now):
            greeted_at.append(at)
    assert greeted_at[:4] == [1, 2, 3, 4]  # a seed that starts late is found quickly
    assert sum(at >= 60 * (MINUTES - 5) for at in greeted_at) <= 20
