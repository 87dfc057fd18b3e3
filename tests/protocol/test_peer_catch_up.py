"""Writes that are too old for a push spread by comparisons, without waiting for routine rounds."""

import pytest

from hive.protocol import events as ev
from hive.protocol.commands import Greet
from hive.protocol.dissemination.messages import IHave
from hive.protocol.machine import Ticked
from hive.protocol.reconciliation.messages import Probe
from hive.wire.schema import label_of_untrusted
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World

pytestmark = pytest.mark.slow

ORGS = ("acme", "bell", "corp")
TOO_OLD_S = 31


class RecordingWorld(World):
    def __init__(self, federation):
        super().__init__(federation)
        self.sent = []

    def _perform_one(self, node, effect):
        if isinstance(effect, ev.SendFrame):
            self.sent.append((node, label_of_untrusted(effect.payload)))
        super()._perform_one(node, effect)

    def tick(self, node):
        self._put(0, node.peer.core.own.peer, Ticked())


@pytest.fixture(scope="module")
def two_cells():
    """Twenty nodes are too many for a mesh. The last is cut off with its writes."""
    federation = found(*ORGS)
    world = RecordingWorld(federation)
    agent = federation.orgs["bell"].agent("scribe")
    *others, writer = (
        world.add(
            ORGS[number % 3],
            f"node-{number}",
            agents=(agent,) if number == 19 else (),
            is_issuer=number < len(ORGS),
            cell=f"rhine/{'ab'[number % 2]}",
        )
        for number in range(20)
    )
    world.join_all(*others, writer)
    world.run(30)
    world.partition([writer], others)
    old = world.remember(writer, agent, "the lock at Basel is open")
    world.run(TOO_OLD_S)
    recent = world.remember(writer, agent, "the lock at Kembs is closed")
    world.run(1)
    return world, writer, others, [writer.answers[each].ids[0] for each in (old, recent)]


def test_missed_writes_cross_two_cells_within_seconds_of_the_first_fetch(two_cells):
    world, writer, others, ids = two_cells
    world.heal()
    world.sent.clear()

    world.ask(writer, Greet(tuple(node.peer.core.own.peer for node in others)))
    world.run_until(lambda: any(node.store.delta(ids[0]) for node in others), 20)
    world.run(5)

    assert all(node.store.delta(id) is not None for node in others for id in ids)
    assert IHave.LABEL not in {label for _, label in world.sent}  # the recent one went with the old


def test_a_steady_supply_of_old_writes_causes_few_comparisons(two_cells):
    world, _, others, _ = two_cells
    node = others[4]
    tree = node.peer.replication.disseminator.tree
    world.sent.clear()

    for _ in range(20):
        tree.has_unannounced = True
        world.tick(node)
        world.run(1)

    assert len(tree.links) <= world.sent.count((node, Probe.LABEL)) <= 7 * len(tree.links)
