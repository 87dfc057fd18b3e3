"""Hostile peers: floods, endless sessions, collisions and lies are bounded and charged for."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import pytest

from hive.protocol.machine import Received, Send
from hive.protocol.reconcile_events import ReconcileRequested
from hive.protocol.reconciliation.events import PeerConnected
from hive.protocol.reconciliation.messages import (
    Buckets,
    CodedSymbols,
    Done,
    Found,
    Heads,
    Ids,
    LaidOut,
    Message,
    Probe,
    Pull,
    Root,
    Roots,
    WantIds,
    WantSymbols,
    parse_untrusted,
)
from hive.protocol.reconciliation.reconciler import INBOX_MAX, Reconciler
from hive.protocol.reconciliation.replica import NO_SLOTS
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.protocol.state.digests import TOP, bucket_of
from hive.wire.clock import HOUR_US, SECOND_US, MonotonicUs
from hive.wire.codec import INTEGER_MAX
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream
from simulations.peers.components.standalone import standalone_reconciler_ports
from tests.protocol.reconciliation.helpers import chain
from tests.support.protocol.reconciliation_world import (
    Replica,
    World,
    peer,
)

NOTES = "acme/notes"
LIAR = peer(9)
SESSION = b"s" * 8


class Victim:
    """A replica connected to a hostile peer, which records the charges to each peer's budget."""

    def __init__(
        self, config: ReconciliationConfig | None = None, allowance: int = 1 << 40
    ) -> None:
        self.replica = Replica(peer(1), config=config or ReconciliationConfig())
        self.charged: dict[PeerId, int] = {}
        self.allowance = allowance
        self.replica.machine = Reconciler(
            self.replica.config,
            self.replica.store,
            lambda peer, namespace: True,
            Stream(b"seed", "reconcile", self.replica.id),
            self._charge,
            ports=standalone_reconciler_ports(),
        )
        self.world = World(self.replica)
        self.world.feed(self.replica, PeerConnected(LIAR))
        for number in range(4):
            self.world.give(self.replica, chain(number))
        self.top = bucket_of(self.replica.store.newest_hlc(), TOP)

    def _charge(self, peer: PeerId, checks: int, now_us: MonotonicUs) -> bool:
        spent = self.charged.get(peer, 0) + checks
        if spent > self.allowance:
            return False
        self.charged[peer] = spent
        return True

    def hear(self, message: Message) -> list[Message]:
        sent = self.replica.machine.handle(Received(LIAR, message.to_body()), self.world.now())
        return [parse_untrusted(each.payload) for each in sent if isinstance(each, Send)]

    def open(self) -> None:
        """The liar opens a session, which the victim answers."""
        assert isinstance(self.hear(Probe(SESSION, b"r" * 32))[0], Roots)

    @property
    def counters(self) -> dict[str, int]:
        return self.replica.machine.counters


def symbols(count: int) -> bytes:
    return np.random.default_rng(1).bytes(12 * count)


def test_a_flood_of_symbols_stops_at_the_limit_and_is_charged() -> None:
    victim = Victim(ReconciliationConfig(symbols_max=4_096, lines_per_check=16))
    victim.open()
    answers, sent = list[Message](), 0
    while not answers or isinstance(answers[-1], WantSymbols):
        steps = () if sent else (victim.top,)
        answers += victim.hear(CodedSymbols(SESSION, NOTES, TOP, steps, sent, symbols(1_000)))
        sent += 1_000
    assert isinstance(answers[-1], Done)
    assert sent == 5_000
    assert victim.charged[LIAR] > sent // 16
    assert not victim.hear(CodedSymbols(SESSION, NOTES, TOP, (), sent, symbols(1)))


def test_a_session_ends_when_the_peers_budget_is_used_up() -> None:
    victim = Victim(ReconciliationConfig(lines_per_check=16), allowance=12)
    victim.open()
    assert isinstance(victim.hear(WantIds(SESSION, NOTES, TOP, (victim.top,)))[-1], Ids)
    answer = victim.hear(WantIds(SESSION, NOTES, TOP, (victim.top,)))[-1]
    assert answer == Done(SESSION)
    assert victim.counters["comparisons_unpaid"]


def test_reading_heads_is_charged_to_the_requester() -> None:
    victim = Victim(ReconciliationConfig(lines_per_check=16))
    for number in range(10, 110):
        victim.world.give(victim.replica, chain(number, 1))
    victim.open()
    nothing = Heads(SESSION, NOTES, NO_SLOTS, False, True, False, False, ())
    for _ in range(20):
        victim.hear(nothing)
    assert victim.charged[LIAR] >= 20 * 100


def test_a_session_ends_at_its_message_and_time_limits() -> None:
    victim = Victim(ReconciliationConfig(session_messages_max=40))
    victim.open()
    heard = [victim.hear(Buckets(SESSION, NOTES, TOP, (), (), (), b"")) for _ in range(100)]
    assert sum(map(bool, heard)) == 40
    victim.world.now_us += 60 * SECOND_US
    victim.open()
    span_us = victim.replica.config.session_longest_us
    for _ in range(30):
        victim.world.run(span_us // 30 + 1)
        victim.hear(LaidOut(SESSION, NOTES, 0))
    assert not victim.hear(Buckets(SESSION, NOTES, TOP, (), (), (), b""))


def test_a_new_probe_replaces_one_that_is_still_being_answered() -> None:
    victim = Victim(ReconciliationConfig(slice_lines=1))
    answers = [victim.hear(Probe(bytes([number]) * 8, b"r" * 32)) for number in range(8)]
    victim.world.run(SECOND_US)
    sent = [parse_untrusted(send.payload) for _, send in victim.world.sent]
    assert [reply.session for reply in sent if isinstance(reply, Roots)] == [bytes([7]) * 8]
    assert sum(map(len, answers)) + len(victim.world.sent) <= 9
    assert victim.replica.machine.deadline is not None


@pytest.mark.parametrize("count", [1, INBOX_MAX + 3])
def test_an_overflowing_inbox_ends_the_session(count: int) -> None:
    victim = Victim(ReconciliationConfig(slice_lines=1))
    victim.hear(Probe(SESSION, b"r" * 32))
    victim.world.run(SECOND_US)
    assert any(isinstance(parse_untrusted(send.payload), Roots) for _, send in victim.world.sent)
    for _ in range(count):
        victim.hear(WantIds(SESSION, NOTES, TOP, (victim.top,)))
    victim.world.run(SECOND_US)
    victim.world.sent.clear()
    answers = victim.hear(Buckets(SESSION, NOTES, TOP, (), (), (), b""))
    victim.world.run(SECOND_US)
    answers += [parse_untrusted(send.payload) for _, send in victim.world.sent]
    assert any(not isinstance(reply, Probe) for reply in answers) == (count <= INBOX_MAX)


LIES: tuple[tuple[str, Callable[[Victim], Message]], ...] = (
    ("counts", lambda v: Buckets(SESSION, NOTES, 0, (), (v.top,), (INTEGER_MAX,), b"dddd")),
    ("no such bucket", lambda v: Buckets(SESSION, NOTES, 3, (9, 1), (9,), (5,), b"dddd")),
    (
        "beyond time",
        lambda v: Buckets(SESSION, NOTES, 2, (INTEGER_MAX,), (INTEGER_MAX,), (1,), b""),
    ),
    ("too many parents", lambda v: Buckets(SESSION, NOTES, 3, (1,) * 4_096, (), (), b"")),
    ("laid out for ever", lambda v: LaidOut(SESSION, NOTES, INTEGER_MAX)),
    ("found without asking", lambda v: Found(SESSION, NOTES, INTEGER_MAX, b"i" * 80, b"\xff" * 64)),
    ("list without buckets", lambda v: Ids(SESSION, NOTES, 0, (), True, b"i" * 800)),
    ("unknown ids", lambda v: Ids(SESSION, NOTES, 0, (v.top,), True, b"i" * 800)),
    ("symbols of nothing", lambda v: CodedSymbols(SESSION, NOTES, 0, (v.top,), 0, bytes(1_200))),
    ("symbols out of turn", lambda v: CodedSymbols(SESSION, NOTES, 0, (), 77, symbols(5))),
    ("more of nothing", lambda v: WantSymbols(SESSION, NOTES, INTEGER_MAX)),
    ("an empty shelf", lambda v: Pull(1, SESSION, NOTES, INTEGER_MAX, INTEGER_MAX)),
)


@pytest.mark.parametrize(("name", "lie"), LIES, ids=[name for name, _ in LIES])
def test_false_session_messages_change_nothing_and_block_no_honest_peer(
    name: str, lie: Callable[[Victim], Message]
) -> None:
    """Nothing is stored or raised, and the replica still converges with an honest peer.

    Threat (malicious peer): False digests.
    Defence: Digests are hints; full ids and signatures decide.
    """
    victim = Victim()
    honest = Replica(peer(2))
    world = World(victim.replica, honest)
    world.give(honest, chain(7))
    victim.open()
    before = victim.replica.digest()
    for _ in range(5):
        victim.hear(lie(victim))
    assert victim.replica.digest() == before
    world.now_us = victim.world.now_us
    world.feed(victim.replica, PeerConnected(honest.id))
    world.feed(honest, PeerConnected(victim.replica.id))
    world.run(30 * SECOND_US)
    assert victim.replica.digest() == honest.digest()


def test_a_lying_responder_causes_only_bounded_work() -> None:
    """The victim opens the session, and the liar claims differences that it never shows."""
    victim = Victim()
    victim.world.sent.clear()
    victim.world.feed(victim.replica, ReconcileRequested(LIAR))
    probe = parse_untrusted(victim.world.sent[-1][1].payload)
    assert isinstance(probe, Probe)
    root = Root(NOTES, b"h" * 8, b"s" * 8)
    said = victim.hear(Roots(probe.session, b"t" * 8, "", True, (root,)))
    assert said, "the victim follows up the claimed difference"
    for _ in range(300):
        said = victim.hear(
            Buckets(probe.session, NOTES, TOP, (), (victim.top,), (80,), b"dddd")
        ) + victim.hear(WantSymbols(probe.session, NOTES, 16))
    assert not said


def test_a_long_comparison_does_not_delay_another_peer() -> None:
    """An honest probe is answered between the slices of the liar's comparison."""
    config = ReconciliationConfig(slice_lines=20, slice_pause_us=10_000)
    victim = Victim(config)
    honest = peer(2)
    victim.world.feed(victim.replica, PeerConnected(honest))
    victim.hear(Probe(SESSION, b"r" * 32))
    victim.world.run(2 * SECOND_US)
    victim.hear(WantIds(SESSION, NOTES, TOP, (victim.top,)))
    begun_us = victim.world.now_us
    for number in range(4, 40):
        victim.world.give(victim.replica, chain(number))
    victim.world.sent.clear()
    victim.world.feed(victim.replica, Received(honest, Probe(b"h" * 8, b"r" * 32).to_body()))
    while not any(send.receiver == honest for _, send in victim.world.sent):
        victim.world.run(10_000)
        assert victim.world.now_us - begun_us < HOUR_US
    assert victim.world.now_us - begun_us <= 2 * SECOND_US
