"""Full peers that share many namespaces cache their list, and drop it when access changes."""

import pytest

from hive.protocol.reconciliation import dialogue, reconciler, replica
from tests.support.policy.policy_world import Governed, holds

FEW = 2


@pytest.fixture
def world(monkeypatch):
    for module in (dialogue, reconciler, replica):
        monkeypatch.setattr(module, "FEW_NAMESPACES", FEW)
    for module in (dialogue, replica):
        monkeypatch.setattr(module, "RANGE_NAMESPACES", FEW)
    world = Governed()
    for number in range(4 * FEW):
        world.write(world.eu, f"commons/n{number}")
    return world


def test_a_new_holder_gets_a_namespace_that_the_cached_list_left_out(world):
    ids = world.write(world.eu, "acme/x").ids
    world.run(30)
    assert not holds(world.bell, ids)
    world.enact("acme/x", 'holders = ["bell"]')
    world.until(lambda: holds(world.bell, ids))
