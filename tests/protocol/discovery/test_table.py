"""The routing table: its neighbours, diversity rules and bounds."""

from __future__ import annotations

from dataclasses import replace

import pytest
from kademlia.node import Node

from hive.protocol.discovery.contact import Contact
from hive.protocol.discovery.table import Table
from hive.protocol.peer_records import Address
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.ids import Inception, PeerId
from hive.wire.randomness import Stream
from tests.protocol.discovery.discovery_world import make_contact
from tests.protocol.discovery.helpers import CONFIG, OWN, bucket, contact


def random_table(count: int, config: DiscoveryConfig = CONFIG) -> tuple[Table, list[Contact]]:
    contacts = [make_contact(index) for index in range(count)]
    table = Table(make_contact(10_000).peer, config)
    for one in contacts:
        table.add_contact(one)
    return table, contacts


def test_distance_is_exclusive_or() -> None:
    one, two = make_contact(1), make_contact(2)
    assert one.distance_to(two) == int(one.peer.hex(), 16) ^ int(two.peer.hex(), 16)


# Rules that hive adds.


@pytest.mark.parametrize("count", [20, 200, 600])
def test_neighbours_are_exactly_the_nearest_contacts_in_the_table(count: int) -> None:
    table, _ = random_table(count)
    held = [one for each in table.buckets for one in each.get_nodes()]
    held += [one for one in table.siblings.values() if one not in held]
    stream = Stream(b"t", "targets")
    for _ in range(30):
        target = Node(stream.bits(160).to_bytes(20, "big"))
        truth = sorted(held, key=target.distance_to)[: CONFIG.k]
        assert [one.peer for one in table.find_neighbors(target, CONFIG.k)] == [
            one.peer for one in truth
        ]


def test_known_contact_is_refreshed_in_order_and_address() -> None:
    small = bucket(0, 100, 3)
    for number in (1, 2, 3):
        small.add_node(contact(number))
    moved = replace(contact(1), addresses=(Address("192.0.2.1", 1, 1),), sequence=1)
    assert small.add_node(moved) is True
    assert [one.peer[-1] for one in small.get_nodes()] == [2, 3, 1]
    assert small.get_nodes()[-1].ip == "192.0.2.1"


def test_an_older_record_does_not_restore_an_old_address() -> None:
    table = Table(OWN, CONFIG)
    table.add_contact(replace(contact(9), sequence=5, addresses=(Address("192.0.2.5", 1, 1),)))
    table.add_contact(replace(contact(9), sequence=4, addresses=(Address("192.0.2.4", 1, 1),)))
    known = table.contact(contact(9).peer)
    assert known is not None
    assert known.ip == "192.0.2.5"


def test_no_org_and_no_subnet_holds_more_than_its_share_of_a_bucket() -> None:
    for held in ({"org": 7}, {"subnet": 7}):
        whole = bucket(0, 2**160 - 1, 20)
        for number in range(1, 100):
            whole.add_node(contact(number, **held))
        assert len(whole) == 2
        assert len(whole.replacement_nodes) <= 2


def test_brute_forcing_ids_gains_one_org_no_more_than_its_share_of_a_table() -> None:
    table, _ = random_table(300)
    attacker = Inception(b"\xee" * 32)
    stream = Stream(b"g", "grind")
    for index in range(5_000):
        peer = PeerId(stream.bits(160).to_bytes(20, "big"))
        host = f"10.200.{index % 250}.{index // 250}"
        table.add_contact(Contact(peer, attacker, (Address(host, 1, 1),)))
    for each in table.buckets:
        assert sum(one.org == attacker for one in each.get_nodes()) <= 2
    of_siblings = sum(one.org == attacker for one in table.siblings.values())
    assert of_siblings <= CONFIG.siblings_per_org_max


LAN = DiscoveryConfig.for_lan()


def on_lan(table: Table, org: int, position: int) -> None:
    """Adds a contact in the single subnet of a LAN."""
    peer, at = PeerId(position.to_bytes(20, "big")), Address("10.0.0.1", 1, 1)
    table.add_contact(Contact(peer, Inception(org.to_bytes(32, "big")), (at,)))


@pytest.mark.parametrize("is_first", [True, False])
def test_brute_forced_ids_gain_no_more_than_an_orgs_share_on_a_lan(is_first: bool) -> None:
    table, stream, evil = Table(OWN, LAN), Stream(b"g", "lan"), 99
    ground = sorted(stream.bits(160) for _ in range(20_000))[:3_000]
    honest = [(number % 12, stream.bits(160)) for number in range(120)]
    attack = [(evil, position) for position in ground]
    for org, position in [*attack, *honest] if is_first else [*honest, *attack]:
        on_lan(table, org, position)
    for each in table.buckets:
        assert sum(one.org[-1] == evil for one in each.get_nodes()) <= LAN.contacts_per_org_max
    siblings = [one.org[-1] for one in table.siblings.values()]
    assert siblings.count(evil) <= LAN.siblings_per_org_max
    assert len(siblings) == LAN.siblings_max, "other organisations fill the remaining slots"


@pytest.mark.parametrize("org_count", [1, 2])
def test_a_federation_of_one_or_two_organisations_fills_its_tables(org_count: int) -> None:
    table, stream = Table(OWN, LAN), Stream(b"f", "few")
    for number in range(400):
        on_lan(table, number % org_count, stream.bits(160))
    assert len(table.buckets[-1]) == LAN.k
    assert len(table.siblings) == LAN.siblings_max


def test_every_part_of_the_table_is_bounded() -> None:
    table, _ = random_table(3_000)
    assert len(table.siblings) <= CONFIG.siblings_max
    assert len(table.passers) <= CONFIG.passers_max
    for each in table.buckets:
        assert len(each) <= CONFIG.k
        assert len(each.replacement_nodes) <= CONFIG.k
    assert len(table.buckets) < 20


def test_siblings_are_the_nearest_contacts_overall() -> None:
    table, contacts = random_table(500)
    truth = sorted(contacts, key=table.own.distance_to)[: CONFIG.siblings_max]
    assert sorted(table.siblings) == sorted(one.peer for one in truth)


def test_only_consecutive_failures_evict_a_contact() -> None:
    table = Table(OWN, CONFIG)
    peer = contact(9).peer
    table.add_contact(contact(9))
    for _ in range(5):
        for _ in range(CONFIG.fails_max - 1):
            table.failed(peer)
        assert table.contact(peer) is not None
        table.heard(peer, 1)
    for _ in range(CONFIG.fails_max):
        table.failed(peer)
    assert table.contact(peer) is None


def test_a_full_bucket_offers_its_oldest_contact_for_a_ping_only_when_idle() -> None:
    config = replace(CONFIG, k=3, beta=1, alpha=1)
    table = Table(OWN, config)
    far = 2**159
    for number in range(3):
        assert table.add_contact(contact(far + number)) is None
    for number in range(1, 4):
        table.add_contact(contact(number))
    assert table.add_contact(contact(far + 7).heard(config.probe_idle_us - 1)) is None
    silent = table.add_contact(contact(far + 8).heard(config.probe_idle_us))
    assert silent is not None
    assert silent.peer == contact(far).peer
