"""Helpers that several test files of this package use."""

from hive.protocol.durability.commands import AwaitDurable, MeasureLag
from tests.support.policy.policy_world import Governed

PRIVATE, SHARED = "acme/orders", "commons/orders"
APPROVAL = '\n[approval]\napprovers = ["bell"]\nthreshold = 1\nactions = ["write"]'


class World(Governed):
    """Writes come from acme's node in the EU."""

    def do(self, command, node=None):
        return self.answer(node or self.eu, self.ask(node or self.eu, command))

    def wait(self, ids, name="", namespace=PRIVATE):
        return self.do(AwaitDurable(namespace, ids, name, 3 * 10**6))

    def store(self, namespace=PRIVATE):
        return self.write(self.eu, namespace).ids

    def backlog(self):
        self.do(MeasureLag())
        lag = self.eu.peer.lag
        return lag.backlog(lag.own_heads()[PRIVATE], self.now(self.eu))


def approved_write(world, text="otter"):
    id = world.request_write(world.eu, PRIVATE, text)
    assert world.vote(world.bell, id) == ""
    world.run(3)
    return id
