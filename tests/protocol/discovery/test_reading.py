from __future__ import annotations

from tests.protocol.discovery.discovery_world import Book, peer_record, signed
from tests.protocol.discovery.test_kademlia import small, store_at


def test_a_record_from_an_unknown_signer_is_read_as_unattested_and_not_cached() -> None:
    world, people = small(12)
    author, reader = people[1], people[2]
    world.publish(author, peer_record(author))
    reader.machine._service.store.__init__(reader.peer, world.config)
    strangers = Book({i: o for i, o in world.book.orgs.items() if i != author.inception})
    for part in (reader.machine, reader.machine._service, reader.machine._queries):
        part._key_book = strangers
    found, _ = world.read(reader, author.peer)
    assert [f.is_attested for f in found.records] == [False]
    assert len(reader.machine._service.store) == 0


def test_reading_an_attested_record_does_not_cache_it() -> None:
    world, people = small(40)
    author = people[1]
    world.publish(author, peer_record(author))
    for reader in people:
        before = len(reader.machine._service.store)
        found, _ = world.read(reader, author.peer)
        assert [f.is_attested for f in found.records] == [True]
        assert len(reader.machine._service.store) == before


def test_newest_sequence_wins_a_read() -> None:
    world, people = small(12)
    author, reader = people[1], people[2]
    for index, holder in enumerate(people[3:]):
        store_at(world, holder, author, signed(peer_record(author, sequence=1 + index % 4)))
    found, _ = world.read(reader, author.peer)
    assert [f.record.sequence for f in found.records] == [4]
