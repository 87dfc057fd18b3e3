from __future__ import annotations

import pytest

from hive.protocol.discovery.events import RefreshRequested, WithdrawRequested
from hive.protocol.discovery.publications import Publications
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.clock import HOUR_US, SECOND_US
from tests.protocol.discovery.discovery_world import World, peer_record


def test_own_records_are_republished_and_a_withdrawn_one_expires() -> None:
    world = World(11, config=DiscoveryConfig(refresh_interval_us=100 * HOUR_US))
    people = world.populate(12)
    author, reader = people[3], people[10]
    world.publish(author, peer_record(author))
    world.run(until_us=world.now_us + 9 * HOUR_US)
    assert len(world.read(reader, author.peer)[0].records) == 1
    world.tell(author, WithdrawRequested(author.peer, author.inception))
    world.run(until_us=world.now_us + 5 * HOUR_US)
    assert world.read(reader, author.peer)[0].records == ()


@pytest.mark.parametrize("is_mutant", [False, True], ids=["product", "mutant"])
def test_the_first_nodes_record_is_republished_as_the_network_grows(
    is_mutant: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_mutant:
        monkeypatch.setattr(Publications, "contacts_changed", lambda *arguments: None)
    world = World(12)
    first, second = (world.add(index) for index in range(2))
    world.acquaint(first, second)
    world.publish(first, peer_record(first))
    for index in range(2, 60):
        newcomer = world.add(index)
        world.acquaint(newcomer, second)
        world.tell(newcomer, RefreshRequested())
        world.run(until_us=world.now_us + SECOND_US)
    world.run(until_us=world.now_us + 20 * SECOND_US)
    holders = [
        one for one in world.residents.values() if one.machine._service.store.get(first.peer)
    ]
    assert (len(holders) >= world.config.k) is not is_mutant


def test_the_first_node_publishes_again_in_a_network_smaller_than_k() -> None:
    world = World(12)
    first, second, *later = (world.add(index) for index in range(6))
    world.acquaint(first, second)
    world.publish(first, peer_record(first))
    for newcomer in later:
        world.acquaint(newcomer, second)
        world.tell(newcomer, RefreshRequested())
    world.run(until_us=world.now_us + 25 * SECOND_US)
    assert all(one.machine._service.store.get(first.peer) for one in later)
