from __future__ import annotations

from hive.transport.datagrams import packets
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.cookies import CookieJar
from hive.transport.datagrams.events import Arrived, Drop
from hive.wire.clock import SECOND_US
from hive.wire.randomness import Stream
from tests.support.transport.inspection import state_count
from tests.transport.datagram_world import World, now_at
from tests.transport.datagrams.attacks_helpers import sent_to


def test_hellos_without_cookie_allocate_nothing_and_are_not_verified() -> None:
    """Threat (unauthenticated sender): UDP handshake flood.
    Defence: No state or signature check before a cookie; one bounded queue for unknown senders.
    """
    world = World()
    bob = world.host("bob", config=DatagramConfig(hello_burst=20_000, hello_per_second=1_000))
    stream = Stream(b"attacker", "hellos")
    for number in range(10_000):
        name = stream.bits(128).to_bytes(16, "big")
        source = (f"203.{number % 256}.{number // 256}.7", number % 65_536)
        hello = packets.hello(name)
        effects = bob.machine.handle(Arrived(source, hello), now_at(world.now_us + number))
        assert 0 < sent_to(effects, source) * 3 <= len(hello)
    assert state_count(bob.machine) == 0
    assert bob.machine.deadline is None
    assert bob.news == []


def test_a_claim_with_a_cookie_of_another_address_is_dropped_unread() -> None:
    world = World()
    alice, bob = world.host("alice"), world.host("bob")
    alice.dial(bob)
    while not world.flight or world.flight[0][1].datagram[0] != packets.CLAIM:
        source, sent = world.flight.pop(0)
        (bob if sent.address == bob.address else alice).handle(Arrived(source, sent.datagram))
    claim = world.flight[0][1].datagram
    assert bob.handle(Arrived(("203.0.113.9", 9), claim)) == []
    assert bob.handle(Arrived((alice.address[0], 9), claim)) == []
    assert bob.machine.drops[Drop.BAD_COOKIE] == 2
    assert bob.news == []


def test_a_cookie_outlives_one_change_of_secret_and_not_two() -> None:
    jar, here = CookieJar(Stream(b"s", "jar"), 10 * SECOND_US), ("192.0.2.1", 5)
    made = jar.make(here, bytes(16), 5 * SECOND_US)
    assert jar.is_own(here, bytes(16), made, 9 * SECOND_US)
    assert jar.is_own(here, bytes(16), made, 19 * SECOND_US)
    assert not jar.is_own(here, bytes(16), made, 20 * SECOND_US)
    assert not jar.is_own(here, bytes(16), made, 10**6 * SECOND_US)
