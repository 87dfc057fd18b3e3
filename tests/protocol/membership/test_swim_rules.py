"""The rules that hive adds to SWIM and Lifeguard."""

from __future__ import annotations

from hive.protocol.machine import Received
from hive.protocol.membership.cell import scope_of
from hive.protocol.membership.events import (
    MemberSuspected,
)
from hive.protocol.membership.messages import (
    Gossip,
    Nack,
    Ping,
    PingRequest,
    Standing,
)
from tests.protocol.membership.helpers import LAN, MILLISECOND, Lone, cell_of
from tests.protocol.membership.membership_network import SECOND, Network


def test_a_statement_signed_for_another_group_is_rejected() -> None:
    network = Network(LAN)
    network.add_converged(3)
    teller, victim = network.nodes["n1"].identity, network.nodes["n2"].identity
    swim = network.nodes["n0"].swim
    elsewhere = victim.says(victim.peer, Standing.LEFT, 1, scope="cell/eu/a/1")
    network.feed("n0", Received(teller.peer, Gossip((elsewhere,)).to_body()))
    assert network.standing("n2", "n0") == Standing.ALIVE
    assert swim.tally.bad_signatures == 1
    assert scope_of("cell/eu/a/1") != scope_of("cell/eu/a/2")


# Accusations.


def probed(lone: Lone) -> object:
    """Advances 600 ms and returns the receiver of the last ping."""
    lone.tick_until(lone.now_us + 600 * MILLISECOND)
    pings = [receiver for receiver, message in lone.sent if isinstance(message, Ping)]
    return pings[-1]


def test_signed_nacks_confirm_a_suspicion_immediately() -> None:
    lone = Lone(tuple(f"p{number}" for number in range(8)), orgs=4)
    lone.sent.clear()
    while not any(isinstance(message, PingRequest) for _, message in lone.sent):
        due = lone.swim.deadline
        assert due is not None
        lone.tick_until(due)
    asked = [(r, m) for r, m in lone.sent if isinstance(m, PingRequest)]
    by_peer = {other.peer: other for other in lone.others}
    subject = by_peer[asked[0][1].subject]
    started = lone.now_us
    for receiver, request in asked:
        helper = by_peer[receiver]  # type: ignore[index]
        said = helper.says(subject.peer, Standing.SUSPECT, 1)
        lone.feed(Received(helper.peer, Nack(request.sequence, subject.peer, (said,)).to_body()))
    lone.tick_until(started + 10 * MILLISECOND)
    suspected = [news for news in lone.news if isinstance(news, MemberSuspected)]
    assert [news.peer for news in suspected] == [subject.peer], "all nacked: no need to wait"
    for at in range(0, 3_700, 100):
        lone.tick_until(started + at * MILLISECOND)
    assert lone.standing(subject) == Standing.DEAD


def test_a_node_that_missed_a_refutation_learns_it_before_declaring_death() -> None:
    network = cell_of(6)
    subject, others = network.nodes["n3"].identity, ["n1", "n2", "n4", "n5"]
    lies = [network.nodes[name].identity.says(subject.peer, Standing.SUSPECT, 1) for name in others]
    network.partition(["n0"], ["n3", *others])
    network.feed("n3", Received(network.nodes["n1"].identity.peer, Gossip((lies[0],)).to_body()))
    network.run(SECOND)
    network.heal()
    network.partition(["n0"], ["n3"])
    network.feed("n0", Received(network.nodes["n1"].identity.peer, Gossip(tuple(lies)).to_body()))
    assert network.standing("n3", "n0") == Standing.SUSPECT
    network.run(LAN.suspicion_floor_us)
    assert network.standing("n3", "n0") == Standing.ALIVE
    assert network.deaths_of("n3") == []


def test_a_ping_flood_does_not_stop_a_dead_statement_from_spreading() -> None:
    network = cell_of(24, orgs=4)
    network.run(3 * SECOND)
    liar = network.nodes["n0"].identity.peer
    network.kill("n5")
    for number in range(1, 800):
        for name in network.nodes:
            network.feed(name, Received(liar, Ping(number, 1, ()).to_body()))
        network.run(10 * MILLISECOND)
    others = [name for name in network.nodes if name not in ("n0", "n5")]
    assert {network.standing("n5", at) for at in others} == {Standing.DEAD}
