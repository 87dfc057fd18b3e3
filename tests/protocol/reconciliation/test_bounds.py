"""The cost of a session, the data that it never reveals, and its limits."""

from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st

from hive.protocol.machine import Received
from hive.protocol.messages import WantDeltas
from hive.protocol.reconcile_events import ReconcileRequested
from hive.protocol.reconciliation.events import PeerGone
from hive.protocol.reconciliation.messages import (
    ChainRange,
    Message,
    Probe,
    WantChains,
    WantRoots,
    parse_untrusted,
)
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId
from tests.protocol.reconciliation.bounds_helpers import (
    NOTES,
    ONE_OF_EACH,
    STRANGER,
    alone,
    chain,
    served_to,
)
from tests.support.protocol.reconciliation_world import (
    Replica,
    World,
    agreements,
    peer,
)


def test_a_session_between_equal_replicas_costs_at_most_100_bytes() -> None:
    one, two = Replica(peer(1)), Replica(peer(2))
    world = World(one, two)
    for number in range(50):
        deltas = chain(number, 3, f"acme/n{number % 7}")
        world.give(one, deltas)
        world.give(two, deltas)
    world.connect()
    world.reconcile(one, two)
    assert agreements(one) == agreements(two) == 1
    assert world.bytes_sent() == 76 <= 100


def test_recent_differences_cost_at_most_14_bytes_each() -> None:
    """The newest 1,000 of 10,000 deltas in 20 logs are missing. Their own bytes do not count."""
    one, two = Replica(peer(1)), Replica(peer(2))
    world = World(one, two)
    for number in range(20):
        deltas = chain(number, 500)
        world.give(one, deltas)
        world.give(two, deltas[:450])
    world.connect()
    world.run(10 * SECOND_US)
    assert one.digest() == two.digest()
    assert world.bytes_of_talk() <= 14 * 1_000


def test_a_namespace_that_a_peer_may_not_hold_is_never_named_served_or_requested() -> None:
    def is_open(other: PeerId, namespace: str) -> bool:
        return not namespace.startswith("acme/secret")

    one, two = Replica(peer(1), admissible=is_open), Replica(peer(2))
    world = World(one, two)
    secret = chain(1, 5, "acme/secret")
    world.give(one, secret)
    world.give(one, chain(2, 5))
    world.give(two, chain(3, 5, "acme/secret/two"))
    world.connect()
    world.run(30 * SECOND_US)
    assert two.store.namespaces() == (NOTES, "acme/secret/two")
    assert one.store.namespaces() == (NOTES, "acme/secret")
    by_one = b"".join(send.payload for sender, send in world.sent if sender == one.id)
    assert b"acme/secret" not in by_one
    for delta in secret:
        assert delta.id not in by_one
        assert delta.header.chain not in by_one
    head = secret[-1].header
    asks: tuple[Message, ...] = (
        WantChains(7, (ChainRange(head.chain, 1, 5, b""),)),
        WantDeltas(tuple(delta.id for delta in secret)),
    )
    for ask in asks:
        answers = served_to(one, world, two.id, ask)
        assert not any(answer.payload[2:8] == b"deltas" for answer in answers)


def test_a_disconnected_peer_leaves_no_timers() -> None:
    world, replica = alone()
    world.give(replica, chain())
    world.feed(replica, ReconcileRequested(STRANGER))
    world.feed(replica, PeerGone(STRANGER))
    assert replica.machine.deadline is None


def test_probes_over_the_rate_limit_are_ignored() -> None:
    world, replica = alone()
    world.give(replica, chain())
    answers = [
        served_to(replica, world, STRANGER, Probe(bytes([number]) * 8, b"r" * 32))
        for number in range(30)
    ]
    assert sum(map(bool, answers)) == 8


def test_messages_from_unconnected_peers_are_ignored() -> None:
    world, replica = alone()
    world.give(replica, chain())
    for message in ONE_OF_EACH:
        assert not served_to(replica, world, peer(77), message)


def test_a_session_ends_after_too_many_messages() -> None:
    world, replica = alone(ReconciliationConfig(session_messages_max=3))
    world.give(replica, chain())
    served_to(replica, world, STRANGER, Probe(b"s" * 8, b"r" * 32))
    ask = WantRoots(b"s" * 8, "")
    answers = [served_to(replica, world, STRANGER, ask) for _ in range(5)]
    assert [bool(answer) for answer in answers] == [True, True, True, False, False]


def recorded() -> list[bytes]:
    """The messages that one side sends in a real reconciliation."""
    config = ReconciliationConfig(slots_from_heads=2, descend_from=2)
    one, two = Replica(peer(1), config=config), Replica(STRANGER, config=config)
    world = World(one, two)
    for number in range(6):
        deltas = chain(number, 6)
        world.give(one, deltas[: 1 + number])
        world.give(two, deltas[: 6 - number])
    deltas = chain(8, 9, "acme/plans")
    world.give(one, deltas)
    world.give(two, deltas[:4], body=False)
    world.give(two, deltas[4:])
    world.connect()
    world.run(60 * SECOND_US)
    return [send.payload for sender, send in world.sent if sender == two.id]


RECORDED = recorded()
_BLOBS = st.sampled_from(RECORDED + [message.to_body() for message in ONE_OF_EACH])


@settings(max_examples=150, deadline=None)
@given(
    script=st.lists(
        st.tuples(_BLOBS, st.booleans(), st.integers(0, 2**16), st.integers(1, 255)), max_size=25
    ),
    is_own=st.booleans(),
)
def test_replayed_corrupted_and_reordered_messages_never_raise(
    script: list[tuple[bytes, bool, int, int]], is_own: bool
) -> None:
    world, replica = alone(ReconciliationConfig(slots_from_heads=2, descend_from=2))
    for number in range(6):
        world.give(replica, chain(number, 3))
    live = b"s" * 8
    if is_own:
        world.feed(replica, ReconcileRequested(STRANGER))
        own = parse_untrusted(world.sent[-1][1].payload)
        assert isinstance(own, Probe)
        live = own.session
    else:
        world.feed(replica, Received(STRANGER, Probe(live, b"r" * 32).to_body()))
    for payload, is_twisted, position, mask in script:
        octets = bytearray(_with_session(payload, live))
        if is_twisted:
            octets[position % len(octets)] ^= mask
        world.feed(replica, Received(STRANGER, bytes(octets)))
        world.run(SECOND_US)
    assert replica.machine.handle(PeerGone(STRANGER), world.now()) is not None


def _with_session(payload: bytes, session: bytes) -> bytes:
    """Replaces the message's session id (8 bytes after the label and version), if it has one."""
    end = 2 + (payload[1] & 0x1F) + 1
    if payload[end : end + 2] != b"\xc4\x08":
        return payload
    return payload[: end + 2] + session + payload[end + 10 :]
