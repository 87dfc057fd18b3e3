"""Replay, forgery, flooding and fuzzing attacks on the datagram machine."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.addresses import Address
from hive.protocol.machine import Ticked
from hive.transport.datagrams import packets
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.events import (
    Arrived,
    ContactAdmitted,
    ContactRetired,
    Dialled,
    Drop,
    IdentityRenewed,
    Transmit,
)
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception, PeerId
from hive.wire.randomness import Stream
from tests.support.transport.inspection import state_count
from tests.transport.datagram_world import KIND, Host, World, now_at
from tests.transport.datagrams.attacks_helpers import met, recorded_session, replay, sent_to


def test_hellos_are_rate_limited_per_subnet() -> None:
    world = World()
    bob = world.host("bob", config=DatagramConfig(hello_burst=10, hello_per_second=1))
    answered = 0
    for number in range(100):
        source = ("198.51.100.7", number)
        hello = packets.hello(number.to_bytes(16, "big"))
        answered += len(bob.machine.handle(Arrived(source, hello), now_at(world.now_us)))
    assert answered == 10
    assert bob.machine.drops[Drop.SUBNET_BUDGET] == 90


def test_a_short_hello_is_dropped() -> None:
    bob = World().host("bob")
    source = ("198.51.100.7", 9)
    assert bob.handle(Arrived(source, packets.hello(bytes(16))[:-1])) == []
    assert bob.machine.drops[Drop.SIZE] == 1


def claim(world: World, host: Host, source: Address, record: bytes) -> None:
    """Gets a cookie for `source` and sends a CLAIM with any node's record."""
    name = source[1].to_bytes(16, "big")
    (answer,) = host.machine.handle(Arrived(source, packets.hello(name)), now_at(world.now_us))
    assert isinstance(answer, Transmit)
    host.handle(
        Arrived(source, packets.claim(name, packets.cookie_untrusted(answer.datagram), 1, record))
    )


@pytest.mark.parametrize("subnet_count", [1, 64])
def test_stalled_record_fetches_do_not_block_other_subnets(
    subnet_count: int,
) -> None:
    world = World()
    config = DatagramConfig.for_internet()
    alice, bob = (world.host(name, knows_chains=False, config=config) for name in ("alice", "bob"))
    for number in range(2 * config.fetch_count_max):
        claim(world, bob, (f"203.0.{number % subnet_count}.9", 1 + number), b"")
    world.run(SECOND_US)
    alice.dial(bob)
    world.run(5 * SECOND_US)
    assert bob.reached == [alice.peer_id]


@pytest.mark.parametrize("subnet_count", [1, 16])
def test_handshakes_with_stolen_records_do_not_block_other_subnets(
    subnet_count: int,
) -> None:
    world = World()
    config = DatagramConfig(greeting_count_max=16)
    alice, bob, carol = (world.host(name, config=config) for name in ("alice", "bob", "carol"))
    for number in range(config.greeting_count_max):
        source = (f"203.0.{number % subnet_count}.9", 1 + number)
        claim(world, bob, source, carol.identity.record)
    assert bob.machine.drops[Drop.TABLE_FULL] == 0
    alice.dial(bob)
    world.deliver()
    assert bob.reached == [alice.peer_id]


def test_a_thousand_stalled_handshakes_cause_about_twenty_wakeups_a_second() -> None:
    """Each wake-up scans all handshakes, so unlimited wake-ups would use half a core."""
    world = World()
    bob, carol = world.host("bob"), world.host("carol")
    for number in range(bob.config.greeting_count_max):
        claim(world, bob, (f"203.0.{number % 128}.9", 1 + number), carol.identity.record)
        world.now_us += 1_000
    looks, end_us = 0, world.now_us + 5 * SECOND_US
    while (deadline := bob.machine.deadline) is not None and deadline <= end_us:
        world.now_us, looks = max(world.now_us, deadline), looks + 1
        bob.handle(Ticked())
    assert looks <= 5 * 20
    assert state_count(bob.machine) == bob.config.greeting_count_max


def test_a_year_of_handshakes_does_not_exhaust_the_nonce_counter() -> None:
    """Every handshake with a valid record advances the counter, even if the record is stolen."""
    world = World()
    alice, bob = world.host("alice"), world.host("bob")
    bob.machine._first._ordinal = 365 * 86_400 * bob.config.claim_per_second
    alice.dial(bob)
    world.deliver()
    bob.say(alice, b"still numbered")
    world.deliver()
    assert alice.heard == [b"still numbered"]


@pytest.mark.parametrize("kind", range(256))
def test_replies_to_an_unknown_sender_amplify_at_most_threefold(kind: int) -> None:
    _world, _alice, bob = met()
    source = ("203.0.113.9", 9)
    assert sent_to(bob.handle(Arrived(source, packets.hello(bytes(16)))), source)
    for size in (1, 17, 25, 41, 106, 200, 1_200):
        datagram = (bytes((kind,)) + bytes(range(256)) * 5)[:size]
        assert sent_to(bob.handle(Arrived(source, datagram)), source) <= 3 * size


@pytest.mark.parametrize("is_renewed", [False, True])
@pytest.mark.parametrize("last", [packets.CONFIRM, packets.WELCOME])
def test_a_delayed_handshake_from_before_a_restart_is_ignored(last: int, is_renewed: bool) -> None:
    world, alice, bob = met()
    (bob if last == packets.CONFIRM else alice).dial(alice if last == packets.CONFIRM else bob)
    while world.flight[0][1].datagram[0] != last:
        source, sent = world.flight.pop(0)
        (bob if sent.address == bob.address else alice).handle(Arrived(source, sent.datagram))
    late = [world.flight.pop()]
    bob.say(alice, b"once")
    late += world.flight
    world.deliver()
    bob.key_number += is_renewed
    bob.start(2)
    bob.dial(alice)
    world.deliver()
    replay(world, late, alice)
    bob.say(alice, b"again here")
    world.deliver()
    assert alice.heard == [b"once", b"again here"]


def test_a_replayed_handshake_creates_no_contact() -> None:
    world, alice, bob = met()
    recorded = list(world.recorded)
    bob.start(2)
    alice_sends = [(source, sent) for source, sent in recorded if sent.address == bob.address]
    for source, sent in alice_sends:
        bob.handle(Arrived(source, sent.datagram))
    assert bob.reached == [alice.peer_id]
    assert state_count(bob.machine) == 0


def test_nonces_never_repeat_under_a_key() -> None:
    world, alice, bob = met()
    for number in range(50):
        recorded_session(world, alice, bob)
        if number % 10 == 3:
            bob.handle(ContactRetired(alice.peer_id))
        if number % 10 == 7:
            alice.handle(ContactRetired(bob.peer_id))
        (alice if number % 2 else bob).dial(bob if number % 2 else alice)
        world.deliver()
    sealed = [s.datagram for _, s in world.recorded if s.datagram[0] == packets.SEALED]
    confirms = [s.datagram for _, s in world.recorded if s.datagram[0] == packets.CONFIRM]
    nonces = [one[1:25] for one in sealed] + [one[17:41] for one in confirms]
    assert len(set(nonces)) == len(nonces) > 1_000


# -- forgeries


def test_a_contact_cannot_impersonate_another() -> None:
    world = World()
    alice, bob, mallory = (world.host(name) for name in ("alice", "bob", "mallory"))
    alice.dial(bob)
    mallory.dial(bob)
    world.deliver()
    mallory.say(bob, b"I am alice")
    sent = world.flight.pop(0)[1].datagram
    nonce = alice.peer_id[:8] + sent[9:25]
    bob.handle(Arrived(mallory.address, sent[:1] + nonce + sent[25:]))
    bob.handle(Arrived(alice.address, sent[:1] + nonce + sent[25:]))
    assert bob.heard == []


def test_claiming_another_peers_public_key_does_not_affect_its_session() -> None:
    world, alice, bob = met()
    copycat = PeerId(b"c" * 20)
    shown = alice.identity.key.public
    bob.handle(ContactAdmitted(b"", copycat, Inception(b"o" * 32), ("10.3.3.3", 3), shown))
    alice.say(bob, b"for bob")
    world.deliver()
    assert bob.heard == [b"for bob"]


def test_every_changed_byte_of_a_sealed_datagram_is_refused() -> None:
    """Threat (network attacker): Tampering.
    Defence: Authenticated encryption, with one key per direction.
    """
    world, alice, bob = met()
    alice.say(bob, b"payload")
    sent = world.flight.pop(0)[1].datagram
    for position in range(len(sent)):
        changed = bytearray(sent)
        changed[position] ^= 0x41
        bob.handle(Arrived(alice.address, bytes(changed)))
    assert bob.heard == []
    bob.handle(Arrived(alice.address, sent))
    assert bob.heard == [b"payload"]


def test_an_org_over_its_rate_limit_does_not_affect_other_orgs() -> None:
    world = World()
    bob = world.host("bob", config=DatagramConfig(org_per_second=1, org_burst=10))
    alice, carol = world.host("alice"), world.host("carol")
    alice.dial(bob)
    carol.dial(bob)
    world.deliver()
    for number in range(50):
        alice.say(bob, bytes([number]))
    carol.say(bob, b"fair")
    world.deliver()
    assert len(bob.heard) == 11
    assert bob.heard[-1] == b"fair"


def test_a_peer_over_its_rate_limit_does_not_starve_its_org() -> None:
    world = World()
    bob = world.host("bob", config=DatagramConfig(peer_per_second=1, peer_burst=10, org_burst=20))
    alice, carol = world.host("alice"), world.host("carol")
    carol.org = alice.org
    alice.dial(bob)
    carol.dial(bob)
    world.deliver()
    for number in range(50):
        alice.say(bob, bytes([number]))
    carol.say(bob, b"of the same org")
    world.deliver()
    assert bob.heard[-1] == b"of the same org"
    assert bob.machine.drops[Drop.PEER_BUDGET] == 40
    assert bob.machine.drops[Drop.ORG_BUDGET] == 0


# -- floods and garbage


def test_outgoing_handshakes_are_bounded() -> None:
    world = World()
    alice = world.host("alice", config=DatagramConfig(call_count_max=16))
    for number in range(1_000):
        alice.handle(Dialled(("10.9.9.9", number)))
    assert state_count(alice.machine) == 16
    assert len(alice.unreachable) == 984


def test_dialling_many_dead_addresses_does_not_block_a_live_peer() -> None:
    """Peers can advertise hundreds of addresses, which cannot be checked without dialling."""
    world = World()
    alice, bob = world.host("alice"), world.host("bob")
    for number in range(alice.config.call_count_max):
        alice.handle(Dialled((f"203.0.{number}.1", 9)))
        world.now_us += 1_000
    alice.dial(bob)
    world.deliver()
    assert alice.reached == [bob.peer_id]
    assert state_count(alice.machine) <= alice.config.call_count_max + 1


def test_handshakes_caused_by_forged_resets_back_off() -> None:
    """An attacker who sees one datagram can trigger a handshake with a 25-byte RESET.

    Threat (network attacker): Forged resets.
    Defence: Handshakes back off unless the peer really restarted.
    """
    world, alice, bob = met()
    began = len(world.recorded)
    for _ in range(600):
        alice.say(bob, b"otters")
        nonce = world.flight[-1][1].datagram[1:25]
        world.deliver()
        alice.handle(Arrived(bob.address, packets.reset(nonce)))
        world.run(SECOND_US)
    said = [transmit.datagram[0] for _, transmit in world.recorded[began:]]
    assert 5 <= said.count(packets.HELLO) <= 16
    bob.start(2)
    for _ in range(61):
        alice.say(bob, b"again")
        world.run(SECOND_US)
    assert b"again" in bob.heard[600:]


def test_renewing_an_unchanged_identity_starts_no_handshake() -> None:
    """A node sets its identity again whenever any organisation attests an issuer."""
    _, alice, bob = met()
    assert alice.handle(IdentityRenewed(alice.identity)) == []
    alice.chain = (b"a newer issuer", b"org")
    assert sent_to(alice.handle(IdentityRenewed(alice.identity)), bob.address)


def test_random_bytes_are_dropped_and_counted() -> None:
    world, alice, bob = met()
    stream = Stream(b"seed", "garbage")
    before = state_count(bob.machine)
    sources = (alice.address, ("203.0.113.9", 9), ("2001:db8::1", 9))
    pool = b"".join(stream.bits(256).to_bytes(32, "big") for _ in range(2_048))
    for number in range(100_000):
        size = (number * 31) % 1_300
        start = (number * 977) % (len(pool) - 1_300)
        untrusted = bytes((number % 12,)) + pool[start : start + size]
        bob.machine.handle(Arrived(sources[number % 3], untrusted), now_at(world.now_us + number))
    assert state_count(bob.machine) == before
    assert bob.heard == []
    assert bob.machine.drops.total() > 50_000
    alice.say(bob, b"still there?")
    world.deliver()
    assert bob.heard == [b"still there?"]


@settings(max_examples=300, deadline=None)
@given(st.data())
def test_mutated_conversations_never_raise_and_stay_bounded(data: st.DataObject) -> None:
    world = World()
    alice, bob = world.host("alice", knows_chains=False), world.host("bob")
    alice.dial(bob)
    bob.dial(alice)
    for _ in range(40):
        if not world.flight:
            break
        source, sent = world.flight.pop(0)
        datagram = bytearray(sent.datagram)
        if data.draw(st.booleans()):
            position = data.draw(st.integers(0, min(len(datagram) - 1, 160)))
            datagram[position] = data.draw(st.integers(0, 255))
        cut = data.draw(st.sampled_from([len(datagram)] * 5 + [0, 1, 16, 17, 40, 48]))
        receiver = bob if sent.address == bob.address else alice
        receiver.handle(Arrived(source, bytes(datagram[:cut])))
    world.run(40 * SECOND_US)
    assert state_count(alice.machine) <= 1
    assert state_count(bob.machine) <= 1
    newcomer = ("203.0.113.9", 9)
    assert sent_to(bob.handle(Arrived(newcomer, packets.hello(bytes(16)))), newcomer)


def test_the_kind_of_a_message_is_kept() -> None:
    world, alice, bob = met()
    assert KIND >= packets.KIND_APPLICATION_FIRST
    alice.say(bob, b"x")
    world.deliver()
    assert [news.kind for news in bob.news if hasattr(news, "kind")] == [KIND]
