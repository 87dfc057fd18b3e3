"""Helpers that several test files of this package use."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import TypeGuard

from hive.protocol import events as ev
from hive.protocol.commands import Authored
from hive.protocol.settings.dissemination import DisseminationConfig, ViewConfig
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World

ORGS = ("acme", "bell", "corp")


def is_frame(effect: ev.Effect) -> TypeGuard[ev.SendFrame | ev.SendDatagram]:
    """Whether an event carries a frame, on a stream or in a datagram."""
    is_talk = isinstance(effect, ev.SendDatagram) and effect.kind == ev.SMALL_TALK
    return is_talk or isinstance(effect, ev.SendFrame)


class Overheard(World):
    """Counts frames, also those in datagrams, by label, sender and receiver, and can drop some."""

    def __init__(self) -> None:
        super().__init__(found(*ORGS))
        self.heard: Counter[tuple[str, PeerId, PeerId]] = Counter()
        self.lost: dict[tuple[str, PeerId, PeerId], None] = {}
        self.frame_count = 0
        """The frames that need a stream."""
        self.loses: Callable[[ev.Effect], bool] = lambda effect: False

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        if isinstance(effect, ev.SendFrame):
            self.frame_count += 1
        if self.loses(effect):
            return
        if is_frame(effect):
            key = (label_of_untrusted(effect.payload), node.peer.core.own.peer, effect.receiver)
            self.heard[key] += 1
            if key in self.lost:
                return
        super()._perform_one(node, effect)

    def count(self, label: str, receiver: Node | None = None) -> int:
        """The frames with a label; only those to one node if it is given."""
        id = receiver.peer.core.own.peer if receiver else None
        return sum(
            count for key, count in self.heard.items() if key[0] == label and id in (None, key[2])
        )


def mesh(
    node_count: int, *agents: str, world: Overheard | None = None
) -> tuple[Overheard, list[Node]]:
    """Nodes of three organisations in a full mesh that has been idle for a long time."""
    world = Overheard() if world is None else world
    held = [world.federation.orgs[ORGS[0]].agent(name) for name in agents]
    nodes = [
        world.add(ORGS[n % 3], f"node-{n}", is_issuer=n < 3, agents=() if n else held)
        for n in range(node_count)
    ]
    world.join_all(*nodes)
    world.run(60)
    world.heard.clear()
    return world, nodes


TIDES, LOCKS = "commons/tides", "commons/locks"
VIEWS = DisseminationConfig(cell=ViewConfig(mesh_max=0))


def written(world: World, node: Node, agent: object, namespace: str) -> bytes:
    request = world.remember(node, agent, f"of {namespace}", namespace=namespace)  # type: ignore[arg-type]
    world.run(1)
    answer = node.answers[request]
    assert isinstance(answer, Authored)
    return answer.ids[0]
