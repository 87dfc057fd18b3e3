"""DHT records: keys, signatures, ordering and expiry."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.errors import MalformedFrame, StateError
from hive.protocol.discovery.events import PublishRequested, RecordRequested
from hive.protocol.discovery.records import ProviderRecord, open_untrusted, provider_key, record_key
from hive.protocol.discovery.storage import StoreVerdict
from hive.protocol.machine import Token
from hive.protocol.peer_records import SIGNED_BYTES_MAX, PeerRecord, SignedRecord
from hive.wire.ids import Inception, RecordId, digest, peer_id
from tests.protocol.discovery.discovery_world import (
    Resident,
    World,
    identity,
    peer_record,
    provider_record,
    signed,
)
from tests.protocol.discovery.test_kademlia import small, store_at

NAMESPACE = digest("test/namespace", b"n")


def pair() -> tuple[World, Resident, Resident]:
    world = World(31)
    holder, author = world.add(0), world.add(1)
    world.acquaint(holder, author)
    return world, holder, author


def test_peer_record_has_golden_bytes() -> None:
    one = Inception(b"\x01" * 32)
    record = PeerRecord(one, Inception(b"\x02" * 32), RecordId(b"\x03" * 32), (), 7)
    assert record.to_body().hex() == (
        "97a47065657201c420" + "01" * 32 + "c420" + "02" * 32 + "c420" + "03" * 32 + "9007"
    )


def test_provider_record_has_golden_bytes() -> None:
    one, org = Inception(b"\x01" * 32), Inception(b"\x02" * 32)
    record = ProviderRecord(digest("x", b""), one, org, 7, 9)
    name = digest("x", b"").hex()
    assert record.to_body().hex() == (
        "97a870726f766964657201c420" + name + "c420" + "01" * 32 + "c420" + "02" * 32 + "0709"
    )


def test_the_dht_key_is_derived_from_the_record() -> None:
    _, _, author = pair()
    record = peer_record(author)
    assert record_key(record) == peer_id(author.inception, author.org) == author.peer
    provided = provider_record(author, NAMESPACE)
    assert record_key(provided) == provider_key(NAMESPACE)
    assert provider_key(NAMESPACE) == digest("hive/provider-key", NAMESPACE)[:20]


def test_a_signed_record_round_trips_and_has_a_size_limit() -> None:
    _, _, author = pair()
    one = signed(peer_record(author))
    assert SignedRecord.from_bytes_untrusted(one.to_bytes()) == one
    with pytest.raises(MalformedFrame):
        SignedRecord.from_bytes_untrusted(bytes(SIGNED_BYTES_MAX + 1))
    with pytest.raises(MalformedFrame):
        open_untrusted(SignedRecord(b"\xc0", bytes(64)))


def test_record_without_address_is_malformed() -> None:
    world, holder, author = pair()
    naked = replace(peer_record(author), addresses=())
    assert store_at(world, holder, author, signed(naked)) is StoreVerdict.MALFORMED


def test_a_record_from_an_unknown_signer_is_not_stored() -> None:
    world, holder, author = pair()
    del world.book.orgs[author.inception]
    verdict = store_at(world, holder, author, signed(peer_record(author)))
    assert verdict is StoreVerdict.UNKNOWN_SIGNER
    assert len(holder.machine._service.store) == 0


def test_a_record_that_names_another_organisation_is_refused() -> None:
    world, holder, author = pair()
    other = identity("x", "another org")[1]
    lying = replace(peer_record(author), org=other)
    assert store_at(world, holder, author, signed(lying)) is StoreVerdict.FOREIGN_ORG


def test_an_expired_provider_record_is_refused_and_not_served() -> None:
    world, holder, author = pair()
    short = provider_record(author, NAMESPACE, lives_us=world.now_us + 1_000)
    assert store_at(world, holder, author, signed(short)) is StoreVerdict.STORED
    world.now_us += 1_000
    assert store_at(world, holder, author, signed(short)) is StoreVerdict.ENDED
    assert holder.machine._service.live(provider_key(NAMESPACE), world.clock()) == []


def test_a_revoked_signers_record_is_no_longer_served() -> None:
    world, people = small(12)
    author, reader = people[1], people[2]
    world.publish(author, peer_record(author))
    del world.book.orgs[author.inception]
    assert world.read(reader, author.peer)[0].records == ()


def test_all_holders_resolve_a_sequence_tie_the_same_way() -> None:
    world, people = small(12)
    author = people[1]
    twins = [signed(peer_record(author, 3, host)) for host in ("192.0.2.1", "192.0.2.2")]
    winner = max(twins, key=lambda twin: open_untrusted(twin).rank)
    for order in (twins, twins[::-1]):
        holder = people[5] if order is twins else people[6]
        for twin in order:
            store_at(world, holder, author, twin)
        held = holder.machine._service.store[author.peer]
        assert [kept.opened.signed for kept in held] == [winner]


def test_stores_waiting_for_verification_are_bounded_per_peer() -> None:
    from hive.protocol.discovery.messages import Store, decode_message_untrusted, encode_message
    from hive.protocol.machine import Received, Send, Verify

    world, holder, author = pair()
    asked = busy = 0
    for number in range(100):
        payload = encode_message(Store(number, signed(peer_record(author, sequence=number))))
        (effect,) = holder.machine.handle(Received(author.peer, payload), world.clock())
        asked += isinstance(effect, Verify)
        if isinstance(effect, Send):
            answer = decode_message_untrusted(effect.payload)
            busy += answer.verdict == StoreVerdict.BUSY  # type: ignore[union-attr]
    assert asked == world.config.verifications_per_peer_max
    assert busy == 100 - asked


def test_invalid_local_commands_raise_state_error() -> None:
    world, holder, _ = pair()
    with pytest.raises(StateError):
        holder.machine.handle(PublishRequested(Token(1), b"junk"), world.clock())
    with pytest.raises(StateError):
        holder.machine.handle(RecordRequested(Token(1), b"short"), world.clock())


def test_publishing_an_outdated_record_reports_zero_copies() -> None:
    world, people = small(8)
    author = people[1]
    world.publish(author, peer_record(author, sequence=5))
    assert world.publish(author, peer_record(author, sequence=4)).stored_count == 0
