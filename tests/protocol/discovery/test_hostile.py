"""Discovery under colluding peers, brute-forced ids and malformed messages."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.protocol.discovery.contact import pointer_to
from hive.protocol.discovery.events import Introduce
from hive.protocol.discovery.lookup import Lookup
from hive.protocol.discovery.messages import (
    SKIP_MAX,
    Find,
    Found,
    Read,
    Records,
    Store,
    Stored,
    decode_message_untrusted,
    encode_message,
)
from hive.protocol.discovery.queries import Querying
from hive.protocol.discovery.records import provider_key
from hive.protocol.machine import Received, Send, Verify
from hive.protocol.peer_records import SignedRecord
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.codec import encode
from hive.wire.ids import PeerId, digest
from hive.wire.randomness import Stream
from tests.protocol.discovery.discovery_world import (
    Resident,
    World,
    make_contact,
    peer_record,
    provider_record,
)

CONFIG = DiscoveryConfig()


def collude(world: World, colluders: list[Resident]) -> None:
    """Makes the colluders return only each other, and acknowledge stores without storing."""
    names = {colluder.peer: colluder for colluder in colluders}

    def nearest(target: bytes) -> tuple[bytes, ...]:
        position = int.from_bytes(target, "big")
        ordered = sorted(colluders, key=lambda one: one.contact.long_id ^ position)[:21]
        return tuple(one.contact.pointer for one in ordered)

    def answer(resident: Resident, event: Received) -> list[Send] | None:
        if resident.peer not in names:
            return None
        message = decode_message_untrusted(event.untrusted_payload)
        match message:
            case Find(request=request, target=target):
                pointers = tuple(p for p in nearest(target) if p[:20] != resident.peer)
                lie = Found(request, pointers, False)
            case Read(request=request, key=key):
                pointers = tuple(p for p in nearest(key) if p[:20] != resident.peer)
                lie = Records(request, (), pointers, False, False)
            case Store(request=request):
                lie = Stored(request, 0)
            case _:
                return None
        return [Send(event.sender, encode_message(lie))]

    world.liar = answer


@pytest.mark.slow
@pytest.mark.release
def test_reads_are_correct_with_forty_percent_colluders() -> None:
    world = World(51)
    people = world.populate(150)
    honest = [r for r in people if r.index % 5 not in (1, 3)]
    collude(world, [r for r in people if r.index % 5 in (1, 3)])
    right = count = 0
    stream = Stream(b"c", "colluders")
    for author in honest[:25]:
        world.publish(author, peer_record(author))
        reader = honest[stream.below(len(honest))]
        found, _ = world.read(reader, author.peer)
        right += [f.record for f in found.records] == [peer_record(author)]
        count += 1
    found_nearest = 0
    for _ in range(15):
        reader = honest[stream.below(len(honest))]
        lookup_target = stream.bits(160).to_bytes(20, "big")
        namespace_owner = honest[stream.below(len(honest))]
        namespace = digest("test/namespace", lookup_target)
        world.publish(namespace_owner, provider_record(namespace_owner, namespace))
        found, _ = world.read(reader, provider_key(namespace))
        found_nearest += len(found.records) == 1
    print(
        f"\n40 % colluders, d=4: {right}/{count} peer and {found_nearest}/15 provider reads right"
    )
    assert right == count
    assert found_nearest == 15


@pytest.mark.slow
def test_disjoint_paths_find_the_nearest_honest_peer() -> None:
    config = DiscoveryConfig(refresh_paths=4)
    world = World(52, config=config)
    people = world.populate(150)
    honest = [r for r in people if r.index % 5 not in (1, 3)]
    colluders = [r for r in people if r.index % 5 in (1, 3)]
    collude(world, colluders)
    stream = Stream(b"d", "disjoint")
    asked, hits = 40, 0
    before = world.sent_count
    for _ in range(asked):
        reader = honest[stream.below(len(honest))]
        target = stream.bits(160).to_bytes(20, "big")
        position = int.from_bytes(target, "big")
        others = [r.contact for r in honest if r is not reader]
        nearest = min(others, key=lambda c: c.long_id ^ position)
        finished, _ = world.lookup(reader, target)
        hits += nearest.peer in [c.peer for c in finished.contacts]
    sent = (world.sent_count - before) / asked
    print(f"\nd=4: nearest honest found {hits}/{asked}, {sent:.0f} messages a lookup")
    assert hits >= 0.99 * asked


def lookup_at(target: bytes = bytes(20), *, network_bits: int = 8) -> tuple[Lookup, PeerId]:
    own = make_contact(0).peer
    start = make_contact(1)
    lookup = Lookup(target, own, [start], 1, network_bits, CONFIG, thoroughness=None)
    (candidate,) = lookup.next_queries(0)
    assert candidate.id == start.peer
    return lookup, start.peer


def pointers(*peers: bytes) -> list[bytes]:
    return [pointer_to(PeerId(peer), make_contact(1).addresses[0]) for peer in peers]


def test_a_reply_not_in_increasing_distance_fails_the_query() -> None:
    far, near = b"\x70" + bytes(19), b"\x60" + bytes(19)
    for wrong in (pointers(far, near), pointers(near, near)):
        lookup, peer = lookup_at()
        assert lookup.answered(peer, wrong) is False
        assert lookup.is_done
        assert lookup.closest() == ()


def test_pointers_to_this_node_and_the_responder_are_dropped() -> None:
    lookup, peer = lookup_at()
    named = sorted([make_contact(0).peer, peer])
    assert lookup.answered(peer, pointers(*named)) is True
    assert lookup.next_queries(0) == []


def test_implausibly_near_ids_are_dropped_except_the_target() -> None:
    lookup, peer = lookup_at(network_bits=8)
    ground = b"\x00" * 5 + b"\x01" + bytes(14)
    plausible = b"\x00\x01" + bytes(18)
    assert lookup.answered(peer, pointers(bytes(20), ground, plausible)) is True
    assert [c.id for c in lookup.next_queries(0)] == [bytes(20), plausible]


def test_a_source_of_unreachable_pointers_has_its_other_pointers_dropped() -> None:
    lookup, liar = lookup_at()
    named = pointers(*(bytes([n]) + b"\xaa" * 19 for n in range(1, 21)))
    lookup.answered(liar, named)
    queried = 0
    while wanted := lookup.next_queries(0):
        for candidate in wanted:
            queried += 1
            lookup.failed(candidate.id)
    assert queried < len(named)
    assert lookup.is_done


def test_a_lookup_is_bounded_when_a_liar_keeps_inventing_peers() -> None:
    world = World(54)
    people = world.populate(6)
    liar = people[1]
    counter = iter(range(10**6))
    introduced: list[PeerId] = []

    def answer(resident: Resident, event: Received) -> list[Send] | None:
        if resident is not liar:
            return None
        request = decode_message_untrusted(event.untrusted_payload).request
        named = sorted(make_contact(30_000 + next(counter)).peer for _ in range(20))
        lie = Found(request, tuple(pointers(*named)), True)
        return [Send(event.sender, encode_message(lie))]

    world.liar = answer
    perform = world._perform_one

    def watch(resident: Resident, effect: object) -> None:
        if isinstance(effect, Introduce):
            introduced.append(effect.peer)
        perform(resident, effect)  # type: ignore[arg-type]

    world._perform_one = watch  # type: ignore[method-assign]
    finished, took_us = world.lookup(people[0], bytes(20))
    assert took_us <= CONFIG.lookup_timeout_us
    assert len(introduced) <= CONFIG.queries_max
    assert len(finished.contacts) >= 4


# Hostile bytes.

plain = st.recursive(
    st.integers(0, 2**64 - 1) | st.binary(max_size=40) | st.text(max_size=8) | st.booleans(),
    lambda inner: st.lists(inner, max_size=6).map(tuple),
    max_leaves=20,
)
contact_id = st.binary(min_size=20, max_size=20)
pointer = st.tuples(contact_id, st.binary(min_size=1, max_size=30)).map(b"".join)
structured = st.one_of(
    st.tuples(st.just(3), st.integers(0, 2**64 - 1), contact_id, st.integers(0, 255)),
    st.tuples(
        st.just(4), st.integers(0, 3), st.lists(pointer, max_size=20).map(tuple), st.booleans()
    ),
    st.tuples(st.just(5), st.integers(0, 9), contact_id, st.integers(0, 255), st.integers(0, 255)),
    st.tuples(
        st.just(6),
        st.integers(0, 3),
        st.lists(
            st.tuples(st.binary(min_size=1, max_size=60), st.binary(min_size=64, max_size=64)),
            max_size=4,
        ).map(tuple),
        st.lists(pointer, max_size=9).map(tuple),
        st.booleans(),
        st.booleans(),
    ),
    st.tuples(
        st.just(7),
        st.integers(0, 9),
        st.tuples(st.binary(min_size=1, max_size=60), st.binary(min_size=64, max_size=64)),
    ),
    plain,
)


@pytest.mark.slow
@settings(max_examples=200, deadline=None)
@given(payload=st.binary(max_size=1_300) | structured.map(encode))
def test_no_payload_raises_or_grows_the_table(payload: bytes) -> None:
    world = World(55)
    victim, attacker = world.add(0), world.add(1)
    world.acquaint(victim, attacker)
    effects = victim.machine.handle(Received(attacker.peer, payload), world.clock())
    assert len(effects) <= 1
    assert all(isinstance(effect, Send | Verify) for effect in effects)
    assert len(victim.machine.table) == 1


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(
    lies=st.lists(structured, min_size=1, max_size=8),
    seed=st.integers(0, 100),
    is_read=st.booleans(),
)
def test_no_reply_raises_or_keeps_a_lookup_from_ending(
    lies: list[tuple[object, ...]], seed: int, *, is_read: bool
) -> None:
    world = World(seed)
    people = [world.add(index) for index in range(3)]
    for other in people[1:]:
        world.acquaint(people[0], other)
    turn = iter(lies * 1_000)

    def answer(resident: Resident, event: Received) -> list[Send] | None:
        if resident is people[0]:
            return None
        request = decode_message_untrusted(event.untrusted_payload).request
        lie = next(turn)
        if isinstance(lie, tuple) and len(lie) > 2:
            lie = (lie[0], request, *lie[2:])
        return [Send(event.sender, encode(lie))]  # type: ignore[arg-type]

    world.liar = answer
    if is_read:
        found, took_us = world.read(people[0], bytes(20))
        assert found.records == ()
    else:
        _, took_us = world.lookup(people[0], bytes(20))
    assert took_us <= CONFIG.lookup_timeout_us


def test_a_hostile_page_cannot_push_the_skip_fields_out_of_range() -> None:
    """A request for only pointers has `skip_records` at its maximum. A liar adds a record."""
    asked = Querying(query_id=1, pointers_wanted=40, skip_records=SKIP_MAX, skip_pointers=20)
    record = SignedRecord(b"body", b"signature")
    lie = Records(7, (record,), (bytes(21),), has_more_records=True, has_more_pointers=True)
    page = asked.next_page(lie, has_news=True)
    assert page is not None
    request = page.request(bytes(20), is_read=True)(8)
    assert decode_message_untrusted(encode_message(request)) == request
    farthest = Querying(query_id=1, pointers_wanted=300, skip_pointers=SKIP_MAX)
    assert farthest.next_page(lie, has_news=True) is None
