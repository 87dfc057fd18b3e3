"""Locating a peer: first ask the contact that mentioned it, then do a full DHT lookup."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import pytest

from hive.protocol.discovery.contact import pointer_to
from hive.protocol.discovery.events import (
    ContactSuspected,
    PeerSought,
    RecordFound,
    RecordRequested,
    SearchCancelled,
)
from hive.protocol.discovery.messages import Find, Found, decode_message_untrusted, encode_message
from hive.protocol.machine import Received, Send, Token
from hive.protocol.settings.discovery import DiscoveryConfig
from tests.protocol.discovery.discovery_world import Resident, World, make_contact, peer_record


@dataclass
class Scene:
    """A network in which `newcomer` knows only `teller` and is looking for `sought`."""

    world: World
    newcomer: Resident
    teller: Resident
    sought: Resident
    answer: Callable[[Resident, Received], list[Send] | None] = lambda resident, event: None
    """Overrides a peer's reply. None means that the peer answers honestly."""

    def seek(self) -> tuple[RecordFound, int]:
        """Runs the search, and returns its result and the number of requests sent."""
        asked = []

        def hear(resident: Resident, event: Received) -> list[Send] | None:
            if event.sender == self.newcomer.peer:
                asked.append(resident)
            return self.answer(resident, event)

        self.world.liar = hear
        effect, _ = self.world._command(
            self.newcomer, lambda token: PeerSought(token, self.sought.peer, self.teller.peer)
        )
        assert isinstance(effect, RecordFound)
        return effect, len(asked)

    @property
    def is_met(self) -> bool:
        return self.newcomer.machine.table.contact(self.sought.peer) is not None


@pytest.fixture
def scene() -> Scene:
    world = World(3)
    people = world.populate(60)
    sought = people[20]
    world.publish(sought, peer_record(sought))
    newcomer = world.add(60)
    teller = next(one for one in people if one.machine.table.contact(sought.peer))
    world.acquaint(newcomer, teller)
    return Scene(world, newcomer, teller, sought)


def test_only_the_contact_that_mentioned_a_peer_is_queried(scene: Scene) -> None:
    found, question_count = scene.seek()
    assert scene.is_met
    assert found.records == ()
    assert question_count == 1


@pytest.mark.parametrize("says", ["nobody", "a wrong place", "nothing"])
def test_a_full_lookup_follows_if_the_contact_gives_no_working_address(
    scene: Scene, says: str
) -> None:
    teller, sought = scene.teller, scene.sought
    ghost = pointer_to(make_contact(999).peer, make_contact(999).addresses[0])

    def lie(resident: Resident, event: Received) -> list[Send] | None:
        message = decode_message_untrusted(event.untrusted_payload)
        if resident is not teller or not isinstance(message, Find):
            return None
        if says == "nothing":
            return []
        pointers = (sought.contact.pointer,) if says == "a wrong place" else (ghost,)
        return [Send(event.sender, encode_message(Found(message.request, pointers, False)))]

    scene.answer = lie
    sought.is_up = says != "a wrong place"  # the address from the teller is dead
    found, question_count = scene.seek()
    assert [each.record for each in found.records] == [peer_record(sought)]
    assert question_count > 20


def test_a_second_search_for_the_same_peer_is_not_started(scene: Scene) -> None:
    first, again = (
        scene.newcomer.machine.handle(
            PeerSought(Token(number), scene.sought.peer, scene.teller.peer), scene.world.clock()
        )
        for number in (1001, 1002)
    )
    assert [type(effect) for effect in first] == [Send]
    assert again == [RecordFound(Token(1002), ())]


def test_cancelling_a_search_answers_its_running_and_waiting_reads_and_no_others(scene):
    machine, peer, now = scene.newcomer.machine, scene.sought.peer, scene.world.clock()
    tokens = [Token(1_000 + number) for number in range(DiscoveryConfig().lookups_max + 2)]
    for token in tokens:
        machine.handle(RecordRequested(token, peer), now)
    machine.handle(RecordRequested(Token(2_000), scene.teller.peer), now)
    effects = machine.handle(SearchCancelled(peer), now)
    assert sorted(each.token for each in effects if isinstance(each, RecordFound)) == tokens
    assert not machine.is_reading(peer)
    assert any(isinstance(each, Send) for each in effects), "the other read takes a free place"
    assert machine.is_reading(scene.teller.peer)


def test_searches_are_limited_to_two_per_source_and_do_not_delay_other_reads(scene):
    world, newcomer = scene.world, scene.newcomer
    queries, running = newcomer.machine._queries, []

    def watch(resident, event):
        running.append([query.spec.told_by for query in queries._queries.values()])

    world.liar = watch
    tokens = [Token(1_000 + number) for number in range(8)]
    for token in tokens:
        world.tell(newcomer, PeerSought(token, make_contact(token).peer, scene.teller.peer))
    world.run(until_us=world.now_us + 500_000)
    found, _ = world._command(newcomer, lambda token: RecordRequested(token, scene.sought.peer))
    assert found.records
    assert not all(token in world.finished for token in tokens)
    world.run(until_us=world.now_us + 60_000_000)
    assert all(token in world.finished for token in tokens)
    assert max(sources.count(scene.teller.peer) for sources in running) == 2


def test_a_find_also_returns_a_known_peer_that_is_not_in_the_routing_table(scene: Scene) -> None:
    kept, stranger = scene.teller, make_contact(777)
    kept.machine._service.contact_of = lambda peer: stranger if peer == stranger.peer else None
    asked = Find(request=5, target=stranger.peer, skip=0)
    received = Received(scene.newcomer.peer, encode_message(asked))
    (answer,) = kept.machine.handle(received, scene.world.clock())
    assert isinstance(answer, Send)
    found = decode_message_untrusted(answer.payload)
    assert isinstance(found, Found)
    assert found.pointers[0] == stranger.pointer


def test_a_find_does_not_return_a_suspected_peer_from_outside_the_routing_table(
    scene: Scene,
) -> None:
    kept, sought = scene.teller.machine, scene.sought
    kept._service.contact_of = lambda peer: sought.contact if peer == sought.peer else None
    kept.handle(ContactSuspected(sought.peer), scene.world.clock())
    asked = Received(scene.newcomer.peer, encode_message(Find(5, sought.peer, 0)))
    (answer,) = kept.handle(asked, scene.world.clock())
    assert isinstance(answer, Send)
    found = decode_message_untrusted(answer.payload)
    assert isinstance(found, Found)
    assert found.pointers
    assert sought.contact.pointer not in found.pointers
