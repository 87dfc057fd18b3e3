from __future__ import annotations

from hive.protocol.machine import Received
from hive.protocol.membership.author import Author
from hive.protocol.membership.cell import Cell
from hive.protocol.membership.events import Joined, MemberSuspected
from hive.protocol.membership.messages import Ack, Ping, PingRequest, Standing
from hive.protocol.membership.prober import Prober
from hive.protocol.membership.statements import StatementHandler
from hive.protocol.membership.view import Member
from hive.wire.clock import MonotonicUs, WallUs
from hive.wire.ids import PeerId
from tests.protocol.membership.helpers import LAN, MILLISECOND, Lone, cell_of
from tests.protocol.membership.membership_network import SECOND, Identity


def test_a_node_that_gets_other_traffic_but_no_ack_or_nack_does_not_accuse() -> None:
    lone = Lone(tuple(f"p{number}" for number in range(6)))
    chatty = lone.others[0]
    for at in range(0, 10_000, 100):
        lone.tick_until(at * MILLISECOND)
        lone.feed(Received(chatty.peer, Ping(at, 1, ()).to_body()))
    assert not any(isinstance(news, MemberSuspected) for news in lone.news)
    assert lone.swim.health_score >= LAN.health_max - 1


def test_the_last_survivor_declares_the_others_dead() -> None:
    network = cell_of(6)
    for name in ("n1", "n2", "n3", "n4", "n5"):
        network.kill(name)
    network.run(120 * SECOND)
    assert network.nodes["n0"].swim.view.live_count == 1


def test_indirect_probes_use_helpers_of_distinct_organisations() -> None:
    network = cell_of(60, orgs=6)
    swim = network.nodes["n0"].swim
    cell = Cell(LAN, network.nodes["n0"].identity.introduction, b"s", 1, swim.view)
    prober = Prober(cell, StatementHandler(cell, Author(cell)), Author(cell))
    orgs_of = {n.identity.peer: n.identity.introduction.org for n in network.nodes.values()}
    for node in network.nodes.values():
        helpers = prober._pick_helpers(node.identity.peer)
        assert len({orgs_of[helper] for helper in helpers}) == len(helpers) == LAN.helpers


def test_an_ack_to_a_suspect_carries_the_accusation_first() -> None:
    lone = Lone(("p0", "p1", "p2", "p3"))
    lie = lone.others[0].says(lone.others[1].peer, Standing.SUSPECT, 1)
    lone.tell(lone.others[0], lie)
    lone.sent.clear()
    lone.feed(Received(lone.others[1].peer, Ping(1, 1, ()).to_body()))
    (answer,) = [message for _, message in lone.sent if isinstance(message, Ack)]
    assert answer.statements[0] == lie


def test_a_direct_ping_is_retried_before_helpers_are_asked() -> None:
    lone = Lone(("p0", "p1", "p2", "p3", "p4"))
    lone.sent.clear()
    lone.tick_until(1_800 * MILLISECOND)
    kinds = [type(message) for _, message in lone.sent if isinstance(message, Ping | PingRequest)]
    assert kinds[: LAN.ping_attempts + 1] == [*[Ping] * LAN.ping_attempts, PingRequest]


def test_a_silent_newcomer_gets_no_more_than_its_share_of_probes() -> None:
    """Otherwise its probes would delay the detection of real failures."""
    network = cell_of(12, orgs=4)
    silent = Identity.named("silent")
    network.feed("n0", Joined(silent.introduction))
    prober = network.nodes["n0"].swim._prober
    subjects: dict[int, PeerId] = {}
    for _ in range(600):
        network.run(LAN.probe_interval_us // 10)
        if prober._probe is not None:
            subjects[prober._probe.sequence] = prober._probe.subject
    probes = list(subjects.values())
    assert len(probes) > 50
    assert 0 < probes.count(silent.peer) < len(probes) / 8


def test_an_ack_with_an_unknown_sequence_number_is_ignored() -> None:
    lone = Lone(("p0", "p1"))
    member = lone.swim.view.get(lone.others[0].peer)
    assert isinstance(member, Member)
    lone.feed(Received(lone.others[0].peer, Ack(999, lone.others[0].peer, 1, ()).to_body()))
    assert lone.swim.health_score == 0
    assert member.changed_at == MonotonicUs(0)


def test_probes_are_evenly_spread_and_cover_all_members_within_two_rounds() -> None:
    count, interval_us = 41, LAN.probe_interval_us
    network = cell_of(count)
    machines = {node.identity.peer: node.swim for node in network.nodes.values()}
    met: dict[PeerId, set[PeerId]] = {peer: set() for peer in machines}
    for turn in range(2 * (count - 1)):
        probed = []
        for peer, swim in machines.items():
            swim._cell.wall_us = WallUs(1_800_000_000_000_000 + turn * interval_us)
            following = swim._prober._pick()
            assert following is not None
            met[peer].add(following)
            probed.append(following)
        assert sorted(probed) == sorted(machines)
    assert all(met[peer] == machines.keys() - {peer} for peer in machines)
