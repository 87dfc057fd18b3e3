"""An idle federation sends little, and becomes active again as soon as something happens."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from typing import TypeGuard

import pytest

from hive.protocol import events as ev
from hive.protocol import refusals
from hive.protocol.attestation.freshness_gossip import FreshnessGossip
from hive.protocol.dissemination.messages import Prune, Push
from hive.protocol.messages import Records, StatementsWanted, WantRecords, WantRevocations
from hive.protocol.reconciliation.messages import Probe
from hive.trust.envelope import parse_untrusted
from hive.trust.records import FreshnessRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World

ORGS = ("acme", "bell", "corp")


def is_frame(effect: ev.Effect) -> TypeGuard[ev.SendFrame | ev.SendDatagram]:
    """Whether an event carries a frame, on a stream or in a datagram."""
    is_talk = isinstance(effect, ev.SendDatagram) and effect.kind == ev.SMALL_TALK
    return is_talk or isinstance(effect, ev.SendFrame)


class Overheard(World):
    """Counts frames, also those in datagrams, by label, sender and receiver, and can drop some."""

    def __init__(self) -> None:
        super().__init__(found(*ORGS))
        self.heard: Counter[tuple[str, PeerId, PeerId]] = Counter()
        self.lost: dict[tuple[str, PeerId, PeerId], None] = {}
        self.frame_count = 0
        """The frames that need a stream."""
        self.loses: Callable[[ev.Effect], bool] = lambda effect: False

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        if isinstance(effect, ev.SendFrame):
            self.frame_count += 1
        if self.loses(effect):
            return
        if is_frame(effect):
            key = (label_of_untrusted(effect.payload), node.peer.core.own.peer, effect.receiver)
            self.heard[key] += 1
            if key in self.lost:
                return
        super()._perform_one(node, effect)

    def count(self, label: str, receiver: Node | None = None) -> int:
        """The frames with a label; only those to one node if it is given."""
        id = receiver.peer.core.own.peer if receiver else None
        return sum(
            count for key, count in self.heard.items() if key[0] == label and id in (None, key[2])
        )


def mesh(
    node_count: int, *agents: str, world: Overheard | None = None
) -> tuple[Overheard, list[Node]]:
    """Nodes of three organisations in a full mesh that has been idle for a long time."""
    world = Overheard() if world is None else world
    held = [world.federation.orgs[ORGS[0]].agent(name) for name in agents]
    nodes = [
        world.add(ORGS[n % 3], f"node-{n}", is_issuer=n < 3, agents=() if n else held)
        for n in range(node_count)
    ]
    world.join_all(*nodes)
    world.run(60)
    world.heard.clear()
    return world, nodes


def test_freshness_statements_come_from_at_most_three_of_six_neighbours() -> None:
    world, nodes = mesh(7)
    world.run(50)
    for node in nodes:
        own = node.peer.core.own.peer
        tellers = [key for key in world.heard if key[0] == Records.LABEL and key[2] == own]
        assert 2 <= len(tellers) <= 3, (
            "the first sender for each of three issuers, and at least two"
        )
        assert 5 <= world.count(Records.LABEL, node) <= 5 * 6
        assert node.peer.core.freshness.age_us(world.now(node)) <= 12 * SECOND_US


@pytest.mark.slow
def test_silent_statement_sources_are_replaced_before_the_node_is_stale() -> None:
    world, nodes = mesh(7)
    world.run(20)
    victim = nodes[-1]
    own = victim.peer.core.own.peer
    tellers = [key for key in world.heard if key[0] == Records.LABEL and key[2] == own]
    assert len(tellers) < 6, "some neighbours were asked to be silent"
    world.lost = dict.fromkeys(tellers)
    for _ in range(30):
        world.run(4)
        assert victim.peer.core.freshness.is_fresh(world.now(victim))
    assert world.count(StatementsWanted.LABEL) > 0


@pytest.mark.slow
def test_comparisons_of_equal_replicas_back_off_until_something_changes() -> None:
    world, nodes = mesh(3, "scribe")
    world.run(300)
    world.heard.clear()
    world.run(120)
    at_rest = world.count(Probe.LABEL)
    assert 0 < at_rest <= 3 * 2 * 5, "three nodes, two neighbours, a round in some 40 s"
    world.remember(nodes[0], world.federation.orgs["acme"].agent("scribe"), "something new")
    world.heard.clear()
    world.run(15)
    assert world.count(Probe.LABEL) >= 3 * 2


@pytest.mark.slow
def test_an_idle_federation_needs_no_streams_and_stays_fresh() -> None:
    world, nodes = mesh(7)
    world.run(120)
    world.frame_count = 0
    world.heard.clear()
    for _ in range(30):
        world.run(10)
        assert all(node.peer.core.freshness.is_fresh(world.now(node)) for node in nodes)
    assert world.frame_count == 0
    assert world.count(Records.LABEL)
    assert world.count(Probe.LABEL)


@pytest.mark.slow
def test_a_silent_issuer_causes_no_stream_to_open() -> None:
    """All nodes miss its statement at the same moment, so streams would come as a storm."""
    world, nodes = mesh(7)
    world.run(120)
    ((_, issuer),) = nodes[0].peer.freshness_gossip.duties(world.now(nodes[0]))
    world.loses = lambda effect: isinstance(effect, ev.SignAs) and effect.key == issuer.key.digest
    world.frame_count = 0
    world.heard.clear()
    world.run(120)
    assert world.count(StatementsWanted.LABEL) > 0
    assert world.frame_count == 0


def test_freshness_statements_are_requested_over_streams_if_datagrams_are_lost() -> None:
    world, nodes = mesh(4)
    victim = nodes[-1].peer.core.own.peer

    def loses(effect: ev.Effect) -> bool:
        is_talk = isinstance(effect, ev.SendDatagram) and effect.kind == ev.SMALL_TALK
        return is_talk and effect.receiver == victim

    world.loses = loses
    for _ in range(30):
        world.run(4)
        assert nodes[-1].peer.core.freshness.is_fresh(world.now(nodes[-1]))


def test_a_frame_by_datagram_without_a_link_is_refused() -> None:
    world, (here, there, _) = mesh(3)
    sender = there.peer.core.own.peer
    records = there.peer.core.trust.records_of(FreshnessRecord)
    said = Records(tuple(each.to_bytes() for each in records)).to_body()
    talk = ev.DatagramOpened(sender, ev.SMALL_TALK, said)
    wanted = ev.DatagramOpened(sender, ev.SMALL_TALK, StatementsWanted(1).to_body())
    assert any(is_frame(each) for each in here.peer.handle(wanted, world.now(here)))
    here.peer.handle(ev.StreamClosed(sender), world.now(here))
    for each in (talk, wanted):
        (refused,) = here.peer.handle(each, world.now(here))
        assert isinstance(refused, ev.RefusedNews)
        assert refused.refusal.reason == refusals.NO_SESSION


def test_a_large_push_that_crosses_the_end_of_its_stream_does_not_ban_the_sender():
    world, (here, there, _) = mesh(3)
    sender = there.peer.core.own.peer
    now = world.now(here)
    here.peer.handle(ev.StreamClosed(sender), now)
    push = Push(1, 0, b"", tuple(b"delta %d" % number for number in range(50)))
    effects = here.peer.handle(ev.FrameReceived(sender, push.to_body()), now)
    refused = [effect for effect in effects if isinstance(effect, ev.RefusedNews)]
    assert {news.refusal.reason for news in refused} == {refusals.NO_SESSION}
    assert sum(news.count for news in refused) == 50
    assert not here.peer.metering.is_shunned(sender, now)


@pytest.mark.parametrize("kind", [ev.SMALL_TALK, ev.DISSEMINATION])
def test_a_frame_that_no_release_sends_by_datagram_is_refused_there(kind: int) -> None:
    """Threat (key thief): Posing as a peer towards the node whose datagram key was stolen.
    Defence: Only the frames of idle links and of the overlay are accepted in a datagram.
    """
    world, (here, there, _) = mesh(3)
    sender, now = there.peer.core.own.peer, world.now(here)
    request = WantRevocations(bytes(32)).to_body()
    assert any(map(is_frame, here.peer.handle(ev.FrameReceived(sender, request), now)))
    for frame in (request, Prune("commons").to_body()):
        (refused,) = here.peer.handle(ev.DatagramOpened(sender, kind, frame), now)
        assert isinstance(refused, ev.RefusedNews)
        assert refused.refusal.reason == refusals.MALFORMED


class Censored(Overheard):
    """Some nodes forward only one issuer's statements to a victim, and withhold the rest."""

    censors: tuple[PeerId, ...] = ()
    victim: PeerId | None = None

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        if (
            is_frame(effect)
            and effect.receiver == self.victim
            and node.peer.core.own.peer in self.censors
            and label_of_untrusted(effect.payload) == Records.LABEL
        ):
            envelopes = Records.from_body_untrusted(effect.payload).envelopes
            effect = replace(
                effect, payload=Records(tuple(filter(self._passes, envelopes))).to_body()
            )
        super()._perform_one(node, effect)

    def _passes(self, envelope: bytes) -> bool:
        record = parse_untrusted(envelope).record
        kept = self.federation.orgs[ORGS[0]].issuer.record.inception
        return not isinstance(record, FreshnessRecord) or record.issuer == kept


@pytest.mark.slow
@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_neighbours_that_withhold_an_issuers_statements_make_no_node_stale(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_twin:  # control: one issuer's statement resets the timer for all issuers
        later = 15 * SECOND_US
        monkeypatch.setattr(
            FreshnessGossip,
            "_expect",
            lambda self, now: setattr(self, "_late_at", now.monotonic_us + later),
        )
    world, nodes = mesh(7, world=Censored())
    assert isinstance(world, Censored)
    world.run(20)
    victim = nodes[-1]
    world.victim = victim.peer.core.own.peer
    told = (key for key in world.heard if key[0] == Records.LABEL and key[2] == world.victim)
    world.censors = tuple(dict.fromkeys(key[1] for key in told))
    assert len(world.censors) < 6
    fresh = []
    for _ in range(30):
        world.run(4)
        fresh.append(victim.peer.core.freshness.is_fresh(world.now(victim)))
    assert all(fresh) != is_twin


def test_a_replica_check_by_datagram_is_answered_without_a_stream() -> None:
    """Even by a busy node, because each answer on a stream would cost a handshake."""
    world, (one, other) = mesh(2)
    probes: list[ev.SendDatagram] = []

    def keep(effect: ev.Effect) -> bool:
        if is_frame(effect) and label_of_untrusted(effect.payload) == Probe.LABEL:
            probes.append(effect)
        return False

    world.loses = keep
    world.run(120)
    now, reconciler = world.now(one), one.peer.replication.reconciler
    reconciler._reset_interval(now.monotonic_us)
    assert not reconciler.is_at_rest
    asked = ev.DatagramOpened(other.peer.core.own.peer, ev.SMALL_TALK, probes[-1].payload)
    assert [type(each) for each in one.peer.handle(asked, now) if is_frame(each)] == [
        ev.SendDatagram
    ]


def test_news_from_other_issuers_does_not_repeat_the_requests_for_a_dead_one() -> None:
    world = Overheard()
    skews_us = (0, 0, SECOND_US, 0)  # so that the two live issuers' statements travel apart
    nodes = [
        world.add(ORGS[n % 3], f"node-{n}", is_issuer=n < 3, skew_us=skew_us)
        for n, skew_us in enumerate(skews_us)
    ]
    world.join_all(*nodes)
    world.run(31)
    world.stop(nodes[0])
    world.run(1)
    asked: Counter[PeerId] = Counter()

    def overhear(effect: ev.Effect) -> bool:
        if is_frame(effect) and effect.payload == StatementsWanted(1).to_body():
            asked[effect.receiver] += 1
        return False

    world.loses = overhear
    world.run(45)
    assert 0 < max(asked.values()) <= 2 * 3, "two neighbours ask, each once in an interval"


def test_a_new_authors_record_is_sent_once_and_ahead_of_its_deltas() -> None:
    world, nodes = mesh(3, "scribe")
    world.loses = lambda effect: is_frame(effect) and not isinstance(effect, ev.SendFrame)
    for namespace in ("commons/a", "commons/b"):
        scribe = world.federation.orgs["acme"].agent("scribe")
        world.remember(nodes[0], scribe, "something new", namespace=namespace)
        world.run(0.2)
    assert len(set(world.digests())) == 1
    assert (world.count(Records.LABEL), world.count(WantRecords.LABEL)) == (2, 0)
