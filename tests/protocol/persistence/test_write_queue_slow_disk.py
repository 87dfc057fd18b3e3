"""A slow disk fails one of several queued writes. Only what depends on that one is lost."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from hive.memory.deltas.receipt import Receipt
from hive.protocol import events as ev
from hive.protocol.commands import Answer, Authored, Declined
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord
from tests.support.protocol.peer_federation import Federation, found
from tests.support.protocol.peer_world import Node, World


class Behind(World):
    """Writes queue until the test commits or fails them, one at a time."""

    is_behind = False
    is_refusing_at_receipt = False

    def __init__(self, federation: Federation) -> None:
        super().__init__(federation)
        self.waiting: deque[Sequence[ev.Effect]] = deque()

    def _perform(self, node: Node, effects: Sequence[ev.Effect]) -> None:
        stores = [at for at, each in enumerate(effects) if isinstance(each, ev.Store)]
        if not self.is_behind or not stores:
            super()._perform(node, effects)
            return
        super()._perform(node, effects[: stores[0]])
        self.waiting.append(effects[stores[0] :])

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        is_receipt = isinstance(effect, ev.SignAs) and effect.label == Receipt.LABEL
        if is_receipt and self.is_refusing_at_receipt and self.waiting:
            self.carry_out(node, is_refused=True)
        super()._perform_one(node, effect)

    def carry_out(self, node: Node, *, is_refused: bool = False) -> None:
        """Takes the oldest queued write."""
        node.store_fails = is_refused
        super()._perform(node, self.waiting.popleft())
        node.store_fails = False

    def catch_up(self, node: Node) -> None:
        """Commits all queued writes, and those that follow from them."""
        while self.waiting:
            self.carry_out(node)
            self.run(0.01)


def behind(*names: str) -> tuple[Behind, Node, list[Signed[AgentRecord]]]:
    federation = found("acme")
    agents = [federation.orgs["acme"].agent(name) for name in names]
    world = Behind(federation)
    node = world.add("acme", "acme-1", agents=tuple(agents), is_issuer=True)
    world.run(1)
    world.is_behind = True
    return world, node, agents


def sequences(node: Node, answer: Answer) -> list[int]:
    assert isinstance(answer, Authored), answer
    held = [node.store.delta(id) for id in answer.ids]
    return [each.delta.header.sequence for each in held if each is not None]


def test_a_failed_write_does_not_affect_another_log() -> None:
    world, node, (ann, bob) = behind("ann", "bob")
    requests = []
    for agent in (ann, bob):
        requests.append(world.remember(node, agent, "first"))
        world.run(0.01)
    world.carry_out(node, is_refused=True)
    world.run(0.01)
    requests.append(world.remember(node, bob, "second"))
    world.run(0.01)
    world.catch_up(node)
    lost, first, second = (node.answers[request] for request in requests)
    assert isinstance(lost, Declined)
    assert sequences(node, first) + sequences(node, second) == [1, 2]


def test_a_write_after_a_failed_one_in_the_same_log_takes_its_position() -> None:
    world, node, (ann,) = behind("ann")
    long = world.remember(node, ann, *(f"text {number}" for number in range(65)))
    short = world.remember(node, ann, "short")
    world.is_refusing_at_receipt = True
    world.run(0.01)
    world.is_refusing_at_receipt = False
    world.catch_up(node)
    assert isinstance(node.answers[long], Declined)
    assert sequences(node, node.answers[short]) == [1]
