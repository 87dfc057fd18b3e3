"""Coordinated attacks: Sybils around a key, record floods, brute-forced ids and replays.

Where it is cheap, a control test shows that the attack succeeds without the defence.
"""

from __future__ import annotations

from itertools import count

import pytest

from hive.protocol.discovery.contact import Contact, subnet_of
from hive.protocol.discovery.events import ContactVerified
from hive.protocol.discovery.messages import (
    Read,
    Records,
    Store,
    Stored,
    decode_message_untrusted,
    encode_message,
)
from hive.protocol.discovery.queries import Queries
from hive.protocol.discovery.reading import Reading
from hive.protocol.discovery.records import provider_key
from hive.protocol.discovery.storage import StoreVerdict
from hive.protocol.discovery.table import Table
from hive.protocol.machine import Received, Send, Ticked, Verified, Verify
from hive.protocol.peer_records import Address, SignedRecord
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.ids import PeerId, digest
from hive.wire.randomness import Stream
from tests.protocol.discovery.discovery_world import (
    Book,
    Resident,
    World,
    identity,
    make_contact,
    peer_record,
    provider_record,
    signed,
)
from tests.protocol.discovery.test_hostile import collude

K = 20


def distance(peer: bytes, key: bytes) -> int:
    return int.from_bytes(peer, "big") ^ int.from_bytes(key, "big")


def crowd_around(
    world: World, people: list[Resident], key: bytes, size: int, org_count: int
) -> list[Resident]:
    """Adds Sybils nearer to the key than any honest peer, each known to 12 of `people`."""
    limit = distance(world.nearest(key, 1)[0], key)
    sybils: list[Resident] = []
    for number in count():
        org = f"evil {number % org_count}"
        name = f"sybil {number} {key.hex()[:6]}"
        if distance(identity(name, org)[2], key) < limit:
            sybils.append(world.add(1_000 + number % 5_000, org, name))
        if len(sybils) == size:
            break
    stream = Stream(b"crowd", "known", key)
    for sybil in sybils:
        for other in stream.sample(people, 12):
            world.introduce(other, sybil)
    return sybils


def namespace_key(name: bytes) -> tuple[bytes, bytes]:
    namespace = digest("test/namespace", name)
    return namespace, provider_key(namespace)


# Disjoint paths, in a network too large for one path.


def nearest_honest_share(paths: int) -> float:
    world = World(60, config=DiscoveryConfig(refresh_paths=paths))
    people = world.settle(1_000)
    honest = [one for one in people if one.index % 10 >= 2]
    colluders = [one for one in people if one.index % 10 < 2]
    stream = Stream(b"d", "disjoint")
    targets = [stream.bits(160).to_bytes(20, "big") for _ in range(3)]
    truth = [world.nearest(target, 400) for target in targets]
    for target in targets:
        colluders += crowd_around(world, honest[:200], target, 45, 30)
    collude(world, colluders)
    alive = {one.peer: one for one in honest}
    hits = asked = 0
    for target, nearest in zip(targets, truth, strict=True):
        wanted = next(peer for peer in nearest if peer in alive)
        for reader in stream.sample(honest[200:], 6):
            finished = world.lookup_all(reader, target)
            hits += wanted in finished
            asked += 1
    return hits / asked


@pytest.mark.slow
@pytest.mark.release
def test_four_disjoint_paths_find_a_peer_that_one_path_misses() -> None:
    one, four = nearest_honest_share(1), nearest_honest_share(4)
    print(f"\nN=1000, 20 % colluders and 45 nearest: asked the nearest honest d=1 {one} d=4 {four}")
    assert one <= 0.7
    assert four >= 0.99


@pytest.mark.slow
@pytest.mark.release
def test_the_nearest_honest_peer_is_found_with_half_of_the_network_colluding() -> None:
    world = World(61, config=DiscoveryConfig(refresh_paths=4))
    people = world.settle(1_000)
    honest = [one for one in people if one.index % 2]
    collude(world, [one for one in people if one.index % 2 == 0])
    stream = Stream(b"half", "colluders")
    for reader in stream.sample(honest, 8):
        target = stream.bits(160).to_bytes(20, "big")
        nearest = min(honest, key=lambda one: distance(one.peer, target))
        finished, _ = world.lookup(reader, target)
        assert nearest.peer in [contact.peer for contact in finished.contacts]


# Sybils around a key.


def share_read(world: World, people: list[Resident], size: int, org_count: int) -> float:
    namespace, key = namespace_key(b"eclipsed")
    sybils = crowd_around(world, people, key, size, org_count)
    collude(world, sybils)
    author = people[3]
    world.publish(author, provider_record(author, namespace))
    readers = [reader for reader in people[::19] if reader is not author]
    return sum(len(world.read(one, key)[0].records) for one in readers) / len(readers)


@pytest.mark.slow
@pytest.mark.parametrize(("size", "org_count"), [(45, 3), (45, 45), (150, 5), (150, 75)])
def test_sybils_around_a_key_block_under_one_percent_of_reads(size: int, org_count: int) -> None:
    """Threat (hostile organisation): Eclipsing a DHT key.
    Defence: Four disjoint paths; lookups do not stop early.
    """
    world = World(62)
    share = share_read(world, world.settle(300), size, org_count)
    print(f"\n{size} Sybils of {org_count} orgs nearest to the key: {share:.3f} of reads right")
    assert share >= 0.99


@pytest.mark.slow
@pytest.mark.release
def test_without_region_and_diversity_rules_sybils_block_most_reads(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(Queries, "_thoroughness", lambda self, spec: None)
    world = World(62)
    assert share_read(world, world.settle(300), 150, 75) <= 0.1


def test_a_read_of_a_key_surrounded_by_sybils_sends_a_bounded_number_of_messages() -> None:
    world = World(63)
    people = world.settle(300)
    namespace, key = namespace_key(b"contested")
    collude(world, crowd_around(world, people, key, 150, 75))
    world.publish(people[1], provider_record(people[1], namespace))
    before = world.sent_count
    found, _ = world.read(people[50], key)
    assert len(found.records) == 1
    assert world.sent_count - before <= 2 * (4 * DiscoveryConfig().queries_max)


# The routing table.


def test_brute_forced_ids_gain_at_most_two_entries_per_bucket() -> None:
    victim = make_contact(0)
    table = Table(victim.peer, DiscoveryConfig())
    for index in range(1, 400):
        table.add_contact(make_contact(index))
    ground: list[tuple[int, PeerId]] = []
    org = identity("evil", "evil")[1]
    for number in range(100_000):
        peer = PeerId(digest("test/ground", number.to_bytes(4, "big"))[:20])
        ground.append((distance(peer, victim.peer), peer))
    ground.sort()
    for _, peer in ground[:3_000] + ground[3_000::20]:
        table.add_contact(Contact(peer, org, (Address("198.51.100.9", 1, 1),)))
    of_org = [sum(c.org == org for c in b.get_nodes()) for b in table.buckets]
    subnets = [
        sum(subnet_of(c.ip) == "4:c63364" for c in bucket.get_nodes()) for bucket in table.buckets
    ]
    siblings = sum(contact.org == org for contact in table.siblings.values())
    print(f"\n10^5 ground ids: {sum(of_org)} places in {len(of_org)} buckets, {siblings} siblings")
    assert max(of_org) <= 2
    assert max(subnets) <= 2
    assert siblings <= DiscoveryConfig().siblings_per_org_max


# Record floods.


def flood_answers(
    world: World, liars: list[Resident], records: list[SignedRecord], page_max: int = 4
) -> None:
    names = {liar.peer: None for liar in liars}

    def answer(resident: Resident, event: Received) -> list[Send] | None:
        if resident.peer not in names:
            return None
        message = decode_message_untrusted(event.untrusted_payload)
        if not isinstance(message, Read):
            return None
        page = tuple(records[message.skip_records :][:page_max])
        more = message.skip_records + len(page) < len(records)
        return [Send(event.sender, encode_message(Records(message.request, page, (), more, False)))]

    world.liar = answer


@pytest.mark.parametrize("kind", ["forged", "unattested", "one org"])
def test_a_record_flood_does_not_hide_an_honest_record(kind: str) -> None:
    """Threat (malicious peer): Poisoning the DHT.
    Defence: Signed records, bounded per source; several candidates are tried.
    """
    world = World(64)
    people = world.populate(40)
    namespace, key = namespace_key(b"flooded")
    author, reader = people[7], people[30]
    world.publish(author, provider_record(author, namespace))
    junk: list[SignedRecord] = []
    for number in range(300):
        name = f"junk {number}"
        inception, org, _ = identity(name, "evil")
        ghost = Resident(0, inception, org, author.contact, author.machine)
        if kind != "unattested":
            world.book.orgs[inception] = org if kind == "one org" else author.org
        true = signed(provider_record(ghost, namespace))
        junk.append(true if kind != "forged" else SignedRecord(true.body, bytes(64)))
    liars = [one for one in people if one not in (author, reader)][:20]
    flood_answers(world, liars, junk)
    found, _ = world.read(reader, key)
    honest = [each for each in found.records if each.record.inception == author.inception]
    assert [each.is_attested for each in honest] == [True]
    assert len(found.records) <= 1 + 256


def test_one_liar_cannot_hide_the_record_of_an_unknown_signer() -> None:
    """The reader cannot verify these records, and anyone can forge a higher sequence number."""
    world = World(68)
    people = world.populate(24)
    author, reader = people[3], people[11]
    true = signed(peer_record(author, sequence=5))
    forged = [
        SignedRecord(peer_record(author, sequence=n).to_body(), bytes(64)) for n in range(90, 99)
    ]
    del world.book.orgs[author.inception]
    liar = next(one for one in people if one not in (author, reader))

    def answer(resident: Resident, event: Received) -> list[Send] | None:
        message = decode_message_untrusted(event.untrusted_payload)
        if not isinstance(message, Read):
            return None
        told = tuple(forged[:4]) if resident is liar else (true,)
        return [
            Send(event.sender, encode_message(Records(message.request, told, (), False, False)))
        ]

    world.liar = answer
    found, _ = world.read(reader, author.peer)
    assert found.records[0].signed == true
    assert len(found.records) == 2, "one vote per responder and slot"


def test_liars_that_answer_first_cannot_hide_an_unverifiable_provider() -> None:
    """Each liar invents as many providers as its limit allows, and repeats the others' too."""
    world = World(69)
    namespace, key = namespace_key(b"drowned")
    reading = Reading(key, Book(), world.config)
    people = [world.add(number) for number in range(400)]
    true, *junk = [signed(provider_record(each, namespace)) for each in people]
    share = world.config.records_per_key_max
    for number, liar in enumerate(people[:6]):
        reading.take(liar.peer, junk[number * share :], 0)
        reading.take(liar.peer, junk, 0)
    for holder in people[20:40]:
        reading.take(holder.peer, [true], 0)
    assert [each.signed for each in reading.newest()] == [true]


def test_a_record_with_no_verdict_is_not_stored_and_can_be_received_again() -> None:
    """Verification is skipped when the sender is over its budget. That must not hide the record."""
    world = World(67)
    author, reader = world.add(1), world.add(2)
    true = signed(peer_record(author))
    reading = Reading(author.peer, world.book, world.config)
    for bringer, verdicts in ((world.add(3), ()), (world.add(4), (True,))):
        checks, digests = reading.take(bringer.peer, (true,), world.clock().wall_us)
        assert len(checks) == 1
        assert not reading.newest()
        reading.take_verdicts(digests, verdicts)
    assert [each.is_attested for each in reading.newest()] == [True]
    store = encode_message(Store(1, true))
    (verify,) = reader.machine.handle(Received(author.peer, store), world.clock())
    assert isinstance(verify, Verify)
    (told,) = reader.machine.handle(Verified(verify.token, ()), world.clock())
    assert isinstance(told, Send)
    assert decode_message_untrusted(told.payload) == Stored(1, StoreVerdict.BUSY)
    assert reader.machine._service.store.get(author.peer) is None


# Rollback and replay.


def test_oversized_stale_and_foreign_values_are_never_returned_and_never_cached() -> None:
    world = World(65)
    people = world.populate(24)
    author, reader = people[2], people[9]
    world.publish(author, peer_record(author, sequence=5))
    stale = signed(peer_record(author, sequence=4))
    other = signed(peer_record(people[3], sequence=9))
    forged = SignedRecord(signed(peer_record(author, sequence=9)).body, bytes(64))
    oversized = SignedRecord(b"\x01" * 800, bytes(64))
    liars = [one for one in people if one not in (author, reader)][::2]
    flood_answers(world, liars, [stale, other, forged, oversized], 1)
    found, _ = world.read(reader, author.peer)
    assert [each.record for each in found.records] == [peer_record(author, sequence=5)]
    held = reader.machine._service.store.get(author.peer) or ()
    assert [kept.opened.record.sequence for kept in held] in ([], [5])


def state_of(resident: Resident) -> tuple[object, ...]:
    machine = resident.machine
    table = [
        (c.peer, c.addresses, c.sequence) for b in machine.table.buckets for c in b.nodes.values()
    ]
    records = [(key, kept.opened.signed) for key, kept in machine._service.store]
    return sorted(table), sorted(machine.table.siblings), sorted(map(repr, records))


def test_messages_replayed_after_a_restart_change_nothing() -> None:
    world = World(66)
    people = world.populate(20)
    victim, recorded = people[4], []
    tell = world.tell

    def record(resident: Resident, event: object) -> None:
        if resident is victim and isinstance(event, Received):
            recorded.append(event)
        tell(resident, event)  # type: ignore[arg-type]

    world.tell = record  # type: ignore[method-assign, assignment]
    for author in people[:10]:
        world.publish(author, peer_record(author))
        world.read(people[-1], author.peer)
    assert len(recorded) > 50
    again = world.add(victim.index)
    for other in people[5:12]:
        world.tell(again, ContactVerified(other.contact))
    world.publish(people[0], peer_record(people[0], sequence=2))
    before = state_of(again)
    for event in recorded:
        for effect in again.machine.handle(event, world.clock()):
            if not isinstance(effect, Send):
                world._perform_one(again, effect)
    again.machine.handle(Ticked(), world.clock())
    after = state_of(again)
    assert after[:2] == before[:2]
    newest = [kept for _, kept in again.machine._service.store]
    assert all(kept.opened.record.sequence <= 2 for kept in newest)
