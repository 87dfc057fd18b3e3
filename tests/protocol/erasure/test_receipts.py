"""Erasure receipts between full peers: who may learn of them (P7, P15), and which ones count."""

import pytest

from hive.policy.rules import CapabilityRules
from hive.protocol import events as ev
from hive.protocol.erasure.receipts import AskHolder, ErasureQuery, ErasureReport, Progress
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World


class Scene:
    """A memory that acme has forgotten, a second holder, and a node that may not hold it."""

    def __init__(self, namespace="acme/board", org="bell", region="eu"):
        federation = found("acme", "bell", threshold=1)
        self.world = world = World(federation)
        law, ann = CapabilityRules({"commons/eu": ("eu",)}), federation.orgs["acme"].agent("ann")
        self.acme = world.add("acme", "acme-1", agents=(ann,), is_issuer=True, law=law)
        self.twin = world.add("acme", "acme-2", law=law)
        self.outsider = world.add(org, "outsider", region, law=law)
        self.twin.peer.erasure.on_disk = lambda held: Progress.ERASED
        self.heard = []
        self.outsider.peer.erasure.received = lambda message, *_: self.heard.append(message) or []
        world.join_all(*world.nodes.values())
        world.run(10)
        request = world.remember(self.acme, ann, "forgotten", "kept", namespace=namespace)
        world.run(1)
        self.id, self.kept = self.acme.answers[request].ids
        world.forget(self.acme, ann, self.id, namespace=namespace)
        world.run(1)

    def ask(self, node, id):
        command = AskHolder(node.peer.core.own.peer, self.acme.store.delta(id), 2_000_000)
        request = self.world.ask(self.acme, command)
        self.world.run(3)
        return self.acme.answers[request]

    def pry(self, namespace):
        query = ErasureQuery(namespace, self.id).to_body()
        frame = ev.FrameReceived(self.outsider.peer.core.own.peer, query)
        self.world._put(0, self.twin.peer.core.own.peer, frame)
        self.world.run(1)


@pytest.mark.parametrize("place", [("acme/board", "bell", "eu"), ("commons/eu", "acme", "us")])
def test_a_node_that_may_not_hold_the_namespace_learns_nothing(place):
    scene = Scene(*place)
    assert scene.ask(scene.twin, scene.id).receipt.target == scene.id
    assert scene.ask(scene.outsider, scene.id).state == "no_answer"
    scene.pry(place[0])
    assert scene.heard == []
    scene.pry("commons/notes")
    assert scene.heard == [ErasureReport(scene.id, Progress.NOT_STORED)]


def test_a_live_memory_gets_no_receipt_and_a_receipt_for_another_does_not_count():
    scene = Scene()
    assert scene.ask(scene.twin, scene.kept).state == "not_forgotten"
    real, holder = scene.ask(scene.twin, scene.id), scene.twin.peer.erasure
    reused = ErasureReport(scene.kept, 0, real.receipt.at_ms, real.signature)
    holder.received = lambda query, sender, now: holder.send(sender, reused)
    answer = scene.ask(scene.twin, scene.kept)
    assert (answer.state, answer.receipt) == ("invalid_receipt", None)


def test_holders_in_other_cells_are_reached_without_an_open_stream():
    federation = found("acme", threshold=1)
    world, ann = World(federation), federation.orgs["acme"].agent("ann")
    nodes = [
        world.add("acme", f"n{n}", agents=(ann,), is_issuer=not n, cell=f"rhine/c{n % 2}")
        for n in range(10)
    ]
    world.join_all(*nodes)
    world.run(30)
    asker = min(nodes, key=lambda node: len(node.peer.core.connected))
    request = world.remember(asker, ann, "otters")
    world.run(3)
    held = asker.store.delta(asker.answers[request].ids[0])
    assert len(asker.peer.core.connected) < 9
    asks = [world.ask(asker, AskHolder(peer, held, 5_000_000)) for peer in world.nodes]
    world.run(6)
    assert {asker.answers[each].state for each in asks} == {"not_forgotten"}
