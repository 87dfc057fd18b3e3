"""Message delivery between datagram machines on a simulated network."""

from __future__ import annotations

from hive.addresses import Address
from hive.protocol.machine import Ticked
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.events import (
    Arrived,
    ContactRetired,
    Drop,
    Outgoing,
    Transmit,
)
from hive.transport.datagrams.packets import PAYLOAD_BYTES_MAX
from hive.wire.clock import SECOND_US
from tests.support.transport.inspection import state_count
from tests.transport.datagram_world import KIND, World
from tests.transport.datagrams.helpers import can_talk, met, pair


def test_an_early_tick_does_nothing() -> None:
    world, alice, bob = pair()
    alice.dial(bob)
    sent = len(world.recorded)
    alice.handle(Ticked())
    assert len(world.recorded) == sent


# -- messages


def test_the_largest_payload_fits_one_datagram() -> None:
    world, alice, bob = met()
    alice.say(bob, bytes(PAYLOAD_BYTES_MAX))
    alice.say(bob, bytes(PAYLOAD_BYTES_MAX + 1))
    world.deliver()
    assert bob.heard == [bytes(PAYLOAD_BYTES_MAX)]
    assert alice.machine.drops[Drop.TOO_LARGE] == 1
    assert max(len(sent.datagram) for _, sent in world.recorded) == 1_200


def test_messages_to_a_known_peer_wait_for_its_handshake() -> None:
    world, alice, bob = pair()
    alice.handle(alice.knows(bob))
    for number in range(20):
        alice.say(bob, bytes([number]))
    world.deliver()
    assert bob.heard == [bytes([number]) for number in range(8)]
    assert alice.machine.drops[Drop.HELD_TOO_LONG] == 12


def test_messages_queued_for_an_unreachable_peer_are_dropped() -> None:
    world, alice, bob = pair()
    world.hosts.remove(bob)
    alice.handle(alice.knows(bob))
    alice.say(bob, b"anybody?")
    world.run(20 * SECOND_US)
    assert [news.peer_id for news in alice.unreachable] == [bob.peer_id]
    assert state_count(alice.machine) == 1
    assert alice.machine.drops[Drop.HELD_TOO_LONG] == 1


def test_a_message_to_an_unknown_peer_is_dropped() -> None:
    _, alice, bob = pair()
    assert alice.handle(Outgoing(bob.peer_id, KIND, b"")) == []
    assert alice.machine.drops[Drop.NO_CONTACT] == 1


def test_messages_to_and_from_a_retired_contact_are_dropped() -> None:
    world, alice, bob = met()
    bob.handle(ContactRetired(alice.peer_id))
    alice.say(bob, b"still me")
    bob.say(alice, b"gone")
    bob.refuses = True
    world.deliver()
    assert bob.heard == alice.heard == []
    assert state_count(bob.machine) == 0


def test_the_number_of_contacts_is_bounded() -> None:
    world = World()
    bob = world.host("bob", config=DatagramConfig(contact_count_max=4, hello_burst=500))
    for number in range(12):
        world.host(f"guest{number}").dial(bob)
        world.deliver()
    assert state_count(bob.machine) == 4


def test_replies_go_to_the_last_validated_address() -> None:
    world, alice, bob = met()
    old, new = alice.address, ("10.44.0.1", 7000)
    alice.say(bob, b"I moved")
    (_, moved), world.flight = world.flight[0], []
    bob.handle(Arrived(new, moved.datagram))
    assert bob.heard == [b"I moved"]
    bob.say(alice, b"answer")
    assert world.flight[-1][1].address == old
    alice.address = new
    world.deliver()
    bob.say(alice, b"answer")
    assert world.flight[-1][1].address == new
    world.deliver()
    assert alice.heard == [b"answer"]


def test_an_address_change_completes_over_a_high_latency_path() -> None:
    """The round trip exceeds the one-second challenge interval, and the peer keeps sending."""
    world, alice, bob = met()
    alice.address = ("10.44.0.1", 7000)
    on_the_way: list[tuple[int, Address, Transmit]] = []
    for _ in range(40):
        alice.say(bob, b"from here")
        on_the_way += [(world.now_us + 1_300_000, *sent) for sent in world.flight]
        world.now_us += SECOND_US // 4
        world.flight = [(source, sent) for at, source, sent in on_the_way if at <= world.now_us]
        on_the_way = [each for each in on_the_way if each[0] > world.now_us]
        arriving, world.flight = world.flight, []
        for source, sent in arriving:
            receiver = alice if sent.address == alice.address else bob
            receiver.handle(Arrived(source, sent.datagram))
    assert bob.reached == [alice.peer_id] * 2


def test_a_forged_source_does_not_move_a_contact() -> None:
    """Threat (unauthenticated sender): Redirecting a peer.
    Defence: A new address must answer a challenge with the peer's key.
    """
    world, alice, bob = met()
    alice.say(bob, b"captured")
    (_, captured), world.flight = world.flight[0], []
    bob.handle(Arrived(("10.66.0.1", 6), captured.datagram))
    sent = [sent for _, sent in world.flight if sent.address == ("10.66.0.1", 6)]
    assert sum(len(one.datagram) for one in sent) <= 3 * len(captured.datagram)
    world.deliver()
    assert can_talk(world, alice, bob)
