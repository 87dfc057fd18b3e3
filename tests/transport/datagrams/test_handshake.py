from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.transport.datagrams import packets
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.events import ContactRetired, Dialled, Drop, IdentityRenewed, Transmit
from hive.wire.clock import SECOND_US
from tests.support.transport.inspection import state_count
from tests.transport.datagrams.helpers import can_talk, met, pair


def test_a_dial_makes_both_sides_contacts() -> None:
    assert can_talk(*met())


def test_both_sides_may_dial_at_once() -> None:
    world, alice, bob = pair()
    alice.dial(bob)
    bob.dial(alice)
    world.deliver()
    assert can_talk(world, alice, bob)
    world.run(30 * SECOND_US)
    assert can_talk(world, alice, bob)
    assert state_count(alice.machine) == state_count(bob.machine) == 1


@settings(max_examples=60, deadline=None)
@given(st.sets(st.integers(0, 11), max_size=4), st.booleans())
def test_first_contact_survives_the_loss_of_any_four_messages(lost: set[int], both: bool) -> None:
    world, alice, bob = pair()
    world.lost = lost
    alice.dial(bob)
    if both:
        bob.dial(alice)
    world.run(10 * SECOND_US)
    world.lost = set()
    assert can_talk(world, alice, bob)


def test_a_silent_address_is_reported_as_unreachable() -> None:
    world, alice, _ = pair()
    alice.handle(Dialled(("10.9.9.9", 1)))
    world.run(DatagramConfig().silence_us)
    assert [news.address for news in alice.unreachable] == [("10.9.9.9", 1)]
    assert state_count(alice.machine) == 0
    assert alice.machine.deadline is None


@pytest.mark.parametrize("side", ["caller", "callee"])
def test_a_refused_chain_makes_no_contact(side: str) -> None:
    world, alice, bob = pair()
    (alice if side == "caller" else bob).refuses = True
    alice.dial(bob)
    world.run(20 * SECOND_US)
    assert bob.reached == []
    assert len(alice.unreachable) == 1
    assert state_count(alice.machine) + state_count(bob.machine) == 0


def test_a_stolen_record_without_its_key_fails_the_handshake() -> None:
    world, alice, bob = pair()
    thief = world.host("thief", key_number=7)
    stolen = alice.identity
    own = thief.identity
    thief.handle(
        IdentityRenewed(type(own)(thief.peer_id, own.key, stolen.record, stolen.chain, 99))
    )
    thief.dial(bob)
    world.run(20 * SECOND_US)
    assert bob.reached == []
    assert state_count(bob.machine) == 0


def test_sending_to_a_restarted_peer_triggers_a_new_handshake() -> None:
    world, alice, bob = met()
    bob.start(2)
    world.run(30 * SECOND_US)
    alice.say(bob, b"lost with the old boot")
    world.run(5 * SECOND_US)
    assert can_talk(world, alice, bob)


def test_a_restarted_caller_can_reconnect() -> None:
    world, alice, bob = met()
    alice.start(2)
    alice.dial(bob)
    world.deliver()
    assert can_talk(world, alice, bob)


def test_a_lower_boot_number_is_refused() -> None:
    world, alice, bob = met(boot=5)
    alice.start(4)
    alice.dial(bob)
    world.run(20 * SECOND_US)
    assert bob.reached == [alice.peer_id]
    assert bob.machine.drops[Drop.WRONG_BOOT] >= 1


def test_forged_resets_cost_one_handshake_a_second_at_most() -> None:
    world, alice, bob = met()
    alice.say(bob, b"x")
    nonce = world.flight[-1][1].datagram[1:25]
    world.deliver()
    for _ in range(100):
        world.flight.append((bob.address, Transmit(alice.address, packets.reset(nonce))))
    before = len(world.recorded)
    world.deliver()
    assert len(world.recorded) - before == 5
    assert can_talk(world, alice, bob)


def test_a_peer_that_keeps_refusing_gets_one_handshake_at_a_time() -> None:
    """A peer whose clock was set back behaves this way. Datagrams sent to it are duplicated."""
    world, alice, bob = met()
    bob.handle(ContactRetired(alice.peer_id))
    bob.refuses = True
    began = len(world.recorded)
    for number in range(15):
        alice.say(bob, b"%d" % number)
        world.flight += world.flight
        world.run(SECOND_US)
    said = [transmit.datagram for _, transmit in world.recorded[began:]]
    assert sum(datagram[0] == packets.RESET for datagram in said) == 30
    calls = {datagram[1:17] for datagram in said if datagram[0] == packets.HELLO}
    assert 1 <= len(calls) <= 2
    assert len(said) < 10 * 15


def test_identity_renewal_repeats_the_handshake_without_losing_messages() -> None:
    world, alice, bob = met()
    alice.key_number = 1
    alice.handle(IdentityRenewed(alice.identity))
    bob.say(alice, b"under the old key")
    world.run(5 * SECOND_US)
    assert alice.heard == [b"under the old key"]
    assert bob.reached == [alice.peer_id] * 2
    assert can_talk(world, alice, bob)


def test_a_renewal_that_a_peer_missed_is_repeated_when_the_peer_is_heard_again() -> None:
    world, alice, bob = met()
    address, bob.address = bob.address, ("10.44.0.1", 7000)  # unreachable for now
    alice.key_number = 1
    alice.handle(IdentityRenewed(alice.identity))
    world.run(20 * SECOND_US)
    assert bob.reached == [alice.peer_id]
    bob.address = address
    for _ in range(3):
        bob.say(alice, b"back")
        world.run(5 * SECOND_US)
    assert bob.reached == [alice.peer_id] * 2
    assert can_talk(world, alice, bob)
