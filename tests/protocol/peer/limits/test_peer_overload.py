"""Who is too busy to answer is asked ever less often, or it would stay busy with questions."""

from __future__ import annotations

from collections import Counter

import pytest

from hive.protocol import events as ev
from hive.protocol.discovery.messages import Find, Read, decode_message_untrusted
from hive.wire.clock import MonotonicUs, Now, WallUs
from hive.wire.ids import PeerId
from simulations.world.federation import Federation
from tests.protocol.peer.peer_federation import found
from tests.protocol.peer.peer_world import Node, World

MINUTES = 10


def id_of(node: Node) -> PeerId:
    return node.peer.core.own.peer


class Busy(World):
    """Whatever one node says in datagrams of some kinds is lost. It is counted by minute, and of
    discovery by whom it asks about."""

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
        """What was said in each minute, of discovery about somebody."""
        return [self.said[minute, about] for minute in range(MINUTES)]


@pytest.fixture(scope="module")
def deaf() -> tuple[Busy, Node, Node]:
    """Three in a cell, of whom one never met the third and is not heard in discovery."""
    world = Busy(found("acme", "bell", "corp"))
    one, other, hidden = (world.add(org, f"{org}-1") for org in ("acme", "bell", "corp"))
    world.partition([one], [hidden])
    world.unheard, world.kinds = one, (ev.DISCOVERY,)
    world.join_all(other, one, hidden)
    world.run(60 * MINUTES)
    return world, one, hidden


def test_a_peer_of_whom_gossip_speaks_on_is_sought_ever_less_often(deaf) -> None:
    world, _, hidden = deaf
    asked = world.count(id_of(hidden))
    assert asked[0] > 0
    assert sum(asked[5:]) <= 20


def test_whoever_gets_no_answer_enters_discovery_anew_ever_less_often(deaf) -> None:
    world, one, _ = deaf
    asked = world.count(id_of(one))
    assert asked[0] > 0
    assert sum(asked[5:]) <= 20


def test_who_does_not_say_where_it_listens_is_asked_ever_less_often() -> None:
    """Its answers are lost, as those are that come too late."""
    world = Busy(found("acme", "bell"))
    one, other = (world.add(org, f"{org}-1") for org in ("acme", "bell"))
    world.unheard, world.kinds = other, (ev.INTRODUCTION,)
    world.join_all(other, one)
    world.run(60 * MINUTES)
    answered = world.count()
    assert answered[0] >= 5
    assert 0 < sum(answered[5:]) <= 10


def test_who_reaches_nobody_greets_its_seeds_ever_less_often() -> None:
    """They may be too busy to let it in: each greeting costs them a handshake."""
    node = World(found("acme")).add("acme", "acme-1")
    seed = ev.Endpoint("198.51.100.7", 9)
    greetings = node.peer.neighbours.bootstrap
    second = 1_000_000
    greetings.begin([seed], Now(MonotonicUs(0), WallUs(0)))
    greeted_at = []
    for at in range(1, 60 * MINUTES):
        now = Now(MonotonicUs(at * second), WallUs(0))
        if greetings.is_due(now) and greetings.next(now):
            greeted_at.append(at)
    assert greeted_at[:4] == [1, 2, 3, 4]  # a seed that starts at the same time is met at once
    assert sum(at >= 60 * (MINUTES - 5) for at in greeted_at) <= 20
