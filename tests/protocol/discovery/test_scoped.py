"""The DHT of an admissible set exchanges no messages with peers outside the set."""

from __future__ import annotations

import pytest

from hive.protocol.connections.providers import name_digest
from hive.protocol.discovery.contact import pointer_to
from hive.protocol.discovery.events import PublishRequested, RecordFound, RecordRequested
from hive.protocol.discovery.messages import (
    Records,
    Store,
    decode_message_untrusted,
    encode_message,
)
from hive.protocol.discovery.records import ProviderRecord, provider_key
from hive.protocol.discovery.scoped import TAG_BYTES, Scope, ScopedDiscovery
from hive.protocol.machine import Received, Send, Token
from hive.protocol.peer_records import SignedRecord
from hive.transport.datagrams.packets import PAYLOAD_BYTES_MAX
from hive.wire.ids import Inception, PeerId
from hive.wire.randomness import Stream
from tests.protocol.discovery.discovery_world import WALL_START_US, Resident, World, signed

NAME = name_digest("acme/patients")


class Divided(World):
    """Thirty peers, every third outside the set. The first `met_count` know each other."""

    def __init__(self, seed: int, met_count: int = 30) -> None:
        super().__init__(seed)
        self.said: list[tuple[PeerId, Send]] = []
        self.people = [self.add(index) for index in range(30)]
        self.regions = {one.peer: "eu" if one.index % 3 else "us" for one in self.people}
        self.scope = Scope(("eu",), self.regions.get)
        for one in self.people:
            stream = Stream(bytes([seed]), "scoped", one.peer)
            one.machine = ScopedDiscovery(
                one.peer, self.config, self.book, stream, self.scope, contact_of=lambda peer: None
            )
        for one in self.people[:met_count]:
            for other in self.people[: one.index]:
                self.acquaint(one, other)

    def _send(self, resident: Resident, send: Send) -> None:
        self.said.append((resident.peer, send))
        super()._send(resident, send)

    @property
    def regions_told(self) -> set[str]:
        return {self.regions[send.receiver] for _, send in self.said}

    def provide(self, author: Resident) -> int:
        record = record_of(author).to_bytes()
        published, _ = self._command(author, lambda token: PublishRequested(token, record))
        return published.stored_count

    def providers(self, reader: Resident) -> list[Inception]:
        found, _ = self._command(reader, lambda token: RecordRequested(token, provider_key(NAME)))
        assert isinstance(found, RecordFound)
        return [each.record.inception for each in found.records if each.is_attested]


def record_of(author: Resident) -> SignedRecord:
    return signed(ProviderRecord(NAME, author.inception, author.org, 1, WALL_START_US + 10**11))


@pytest.fixture(params=[False, True], ids=["product", "mutant"])
def is_mutant(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> bool:
    if request.param:
        monkeypatch.setattr(Scope, "admits", lambda self, peer: True)
    return request.param


def test_members_find_a_provider_and_send_nothing_outside_the_set(is_mutant: bool) -> None:
    world = Divided(71)
    author, reader = world.people[1], world.people[20]
    assert world.provide(author) >= 15
    assert world.providers(reader) == [author.inception]
    assert ("us" in world.regions_told) == is_mutant
    assert max(len(send.payload) for _, send in world.said) <= PAYLOAD_BYTES_MAX


def test_an_outsider_can_neither_read_nor_store(is_mutant: bool) -> None:
    world = Divided(72)
    member, outsider = world.people[1], world.people[3]
    world.provide(member)
    assert bool(world.providers(outsider)) == is_mutant
    store = encode_message(Store(8, record_of(outsider))) + world.scope.tag
    assert bool(member.machine.handle(Received(outsider.peer, store), world.clock())) == is_mutant


def test_a_member_that_leaves_the_set_gets_no_more_messages(is_mutant: bool) -> None:
    world = Divided(73, met_count=12)
    moved = world.people[4].peer
    world.regions[moved] = "ap"
    world.provide(world.people[1])
    assert world.providers(world.people[7]) == [world.people[1].inception]
    assert ("ap" in world.regions_told) == is_mutant


def test_an_outsider_named_by_a_member_is_never_queried(is_mutant: bool) -> None:
    world = Divided(74, met_count=6)
    reader, outsider = world.people[1], world.people[9]
    effects = reader.machine.handle(RecordRequested(Token(1), provider_key(NAME)), world.clock())
    asked = next(effect for effect in effects if isinstance(effect, Send))
    request = decode_message_untrusted(asked.payload[:-TAG_BYTES]).request
    pointer = pointer_to(outsider.peer, outsider.contact.addresses[0])
    lie = encode_message(Records(request, (), (pointer,), False, False)) + world.scope.tag
    for effect in reader.machine.handle(Received(asked.receiver, lie), world.clock()):
        world._perform_one(reader, effect)
    world.run(until_us=world.now_us + 10_000_000)
    assert (outsider.peer in [send.receiver for _, send in world.said]) == is_mutant
    assert (reader.machine.table.contact(outsider.peer) is not None) == is_mutant


def test_a_message_tagged_for_another_set_is_ignored() -> None:
    world = Divided(75, met_count=3)
    one, other = world.people[1:3]
    store = encode_message(Store(8, record_of(other)))
    wider = Scope(("eu", "us"), world.regions.get)
    assert not one.machine.handle(Received(other.peer, store + wider.tag), world.clock())
    assert one.machine.handle(Received(other.peer, store + world.scope.tag), world.clock())
