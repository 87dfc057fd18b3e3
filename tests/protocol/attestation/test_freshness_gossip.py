from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from hive.protocol import events as ev
from hive.protocol.attestation.freshness_gossip import FreshnessGossip
from hive.protocol.messages import Records, StatementsWanted
from hive.trust.envelope import parse_untrusted
from hive.trust.records import FreshnessRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted
from tests.protocol.helpers import ORGS, Overheard, is_frame, mesh
from tests.support.protocol.peer_world import Node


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
def test_fewer_appointed_issuers_than_the_threshold_suffice() -> None:
    world, nodes = mesh(3)
    world.run(20)
    alone = nodes[0]
    core = alone.peer.core
    world.partition([alone], nodes[1:])
    world.run(60)
    assert core.trust.freshness_threshold == 2
    assert not core.freshness.is_fresh(world.now(alone))
    core.trust.appoint_issuers(core.trust.freshness_issuers[:1])
    assert core.freshness.is_fresh(world.now(alone))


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
