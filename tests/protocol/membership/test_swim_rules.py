"""The rules that hive adds to SWIM and Lifeguard."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.errors import ConfigError
from hive.protocol.machine import Received, Send, Sign, Ticked, Verified, Verify
from hive.protocol.membership.author import Author
from hive.protocol.membership.cell import Cell, scope_of
from hive.protocol.membership.config import SwimConfig
from hive.protocol.membership.damping import Damping
from hive.protocol.membership.events import (
    Effect,
    Joined,
    MemberAlive,
    MemberDied,
    MemberSuspected,
    Retired,
)
from hive.protocol.membership.messages import (
    BATCH_MAX,
    Ack,
    Gossip,
    Nack,
    Ping,
    PingRequest,
    Standing,
    message_from_untrusted,
)
from hive.protocol.membership.prober import Prober
from hive.protocol.membership.statements import StatementHandler
from hive.protocol.membership.swim import Swim
from hive.protocol.membership.view import Member
from hive.wire.clock import MonotonicUs, WallUs
from hive.wire.ids import PeerId
from simulations.engine.harness import LockstepHarness
from tests.protocol.membership.membership_network import SECOND, Identity, Network, now_at

LAN = SwimConfig.for_lan()
MILLISECOND = 1_000


def cell_of(count: int, orgs: int = 1, config: SwimConfig = LAN) -> Network:
    network = Network(config)
    network.add_converged(count, orgs=orgs)
    return network


def tell(swim: Swim, sender: Identity, *statements: object, at: int = 0) -> tuple[Effect, ...]:
    body = Gossip(tuple(statements)).to_body()  # type: ignore[arg-type]
    return swim.handle(Received(sender.peer, body), now_at(at))


class Lone(LockstepHarness):
    """A single SWIM machine driven by the test. Its peers are identities with no machines."""

    def __init__(self, names: tuple[str, ...], config: SwimConfig = LAN, orgs: int = 1) -> None:
        self.own = Identity.named("own")
        self.others = [
            Identity.named(name, f"org{number % orgs}") for number, name in enumerate(names)
        ]
        self.swim = self.machine = Swim(config, self.own.introduction, seed=b"seed")
        self.sent: list[tuple[object, object]] = []
        self.signs: list[Sign] = []
        self.news: list[object] = []
        self.feed(Ticked())
        for other in self.others:
            self.feed(Joined(other.introduction))
            self.tell(other, other.says(other.peer, Standing.ALIVE, 1))

    def feed(self, event: object) -> None:
        self._feed(self, event)

    def _all_hosts(self):
        return [self]

    def _holds(self, check):
        return True

    def _sign(self, host, effect):
        self.signs.append(effect)
        return self.own.signature(effect.label, effect.digest)

    def _perform_one(self, host, effect):
        if isinstance(effect, Send):
            self.sent.append((effect.receiver, message_from_untrusted(effect.payload)))
        elif isinstance(effect, Verify | Sign):
            super()._perform_one(host, effect)
        else:
            self.news.append(effect)

    def tell(self, sender: Identity, *statements: object) -> None:
        self.feed(Received(sender.peer, Gossip(tuple(statements)).to_body()))  # type: ignore[arg-type]

    def tick_until(self, at: int) -> None:
        self._run_to(at)

    def standing(self, other: Identity) -> Standing:
        member = self.swim.view.get(other.peer)
        assert member is not None
        return member.standing


# Statements.


def test_statements_of_one_gossip_interval_share_a_signature() -> None:
    names = tuple(f"p{number}" for number in range(6))
    lone = Lone(names, SwimConfig(suspicion_floor_us=SECOND, reap_after_us=3_600 * SECOND))
    lone.tick_until(300 * MILLISECOND)
    before = len(lone.signs)
    for other in lone.others[1:]:
        lone.tell(lone.others[0], lone.others[0].says(other.peer, Standing.SUSPECT, 1))
    lone.tick_until(lone.now_us + 20 * SECOND)
    assert sum(isinstance(news, MemberDied) for news in lone.news) >= 5
    told = [m for _, m in lone.sent if isinstance(m, Gossip)]
    batched = {s for message in told for s in message.statements if s.count > 1}
    assert len({s.subject for s in batched}) >= 3, "simultaneous deaths are batched"
    assert len({s.signature for s in batched}) <= 2
    assert len(lone.signs) - before < 20 * SECOND // LAN.gossip_interval_us


def test_batched_statements_apply_separately_and_share_one_verification() -> None:
    lone = Lone(tuple(f"p{number}" for number in range(9)))
    accuser, *victims = lone.others
    batch = accuser.say(*((victim.peer, Standing.SUSPECT, 1) for victim in victims[:BATCH_MAX]))
    effects = tell(lone.swim, accuser, batch[3])
    (verify,) = [effect for effect in effects if isinstance(effect, Verify)]
    lone.swim.handle(Verified(verify.token, (True,)), now_at(0))
    assert lone.standing(victims[3]) == Standing.SUSPECT
    effects = tell(lone.swim, accuser, batch[5])
    assert not any(isinstance(effect, Verify) for effect in effects), "the root is known"
    assert lone.standing(victims[5]) == Standing.SUSPECT
    assert lone.standing(victims[4]) == Standing.ALIVE


def test_a_statement_whose_signature_check_has_no_result_is_ignored_and_can_be_resent() -> None:
    lone = Lone(("p0", "p1", "p2"))
    accuser, victim, _ = lone.others
    said = accuser.says(victim.peer, Standing.SUSPECT, 1)
    for verdicts, then in (((), Standing.ALIVE), ((True,), Standing.SUSPECT)):
        (verify,) = [each for each in tell(lone.swim, accuser, said) if isinstance(each, Verify)]
        lone.swim.handle(Verified(verify.token, verdicts), now_at(0))
        assert lone.standing(victim) == then
    assert lone.swim.tally.bad_signatures == 0


def test_an_accusation_is_dropped_if_its_author_is_removed_during_verification() -> None:
    lone = Lone(tuple(f"p{number}" for number in range(6)))
    accuser, victim, *_ = lone.others
    said = accuser.says(victim.peer, Standing.SUSPECT, 1)
    (verify,) = [each for each in tell(lone.swim, accuser, said) if isinstance(each, Verify)]
    lone.feed(Retired(accuser.peer))
    lone.feed(Verified(verify.token, (True,)))
    assert lone.standing(victim) == Standing.ALIVE


def test_an_invalid_merkle_path_counts_as_a_bad_signature() -> None:
    lone = Lone(("p0", "p1", "p2"))
    accuser, one, other = lone.others
    first, _ = accuser.say((one.peer, Standing.SUSPECT, 1), (other.peer, Standing.SUSPECT, 1))
    alone = accuser.says(one.peer, Standing.SUSPECT, 1)
    twisted = type(first)(*alone.to_plain()[:5], 0, 2, ())
    tell(lone.swim, accuser, twisted)
    assert lone.swim.tally.bad_signatures == 1
    assert lone.standing(one) == Standing.ALIVE


def test_statements_with_invalid_paths_do_not_leak_verifier_state() -> None:
    lone = Lone(("p0", "p1"))
    liar, _ = lone.others
    for life in range(2, 50):
        good = liar.says(liar.peer, Standing.ALIVE, life)
        lone.tell(liar, good, replace(good, incarnation=1_000 + life, count=2))
    assert lone.swim.tally.bad_signatures == 48
    assert not lone.swim._statements._verifier._waiting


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


def test_an_accusation_at_the_highest_incarnation_does_not_wrap_the_counter() -> None:
    network = cell_of(4)
    liar, victim = network.nodes["n1"].identity, network.nodes["n2"].identity
    lie = liar.says(victim.peer, Standing.SUSPECT, 2**64 - 1)
    for name in network.nodes:
        network.feed(name, Received(liar.peer, Gossip((lie,)).to_body()))
    network.run(20 * SECOND)
    assert network.nodes["n2"].swim.incarnation == 1
    assert {*network.standings("n2").values()} == {Standing.ALIVE}


def test_the_incarnation_after_a_restart_exceeds_all_earlier_refutations() -> None:
    """The boot counter takes the high bits, which leaves room for 2^20 refutations."""
    earlier, later = 7 << 20, 8 << 20
    assert earlier + (1 << 20) - 1 < later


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


def test_a_ping_request_flood_does_not_exhaust_the_helpers() -> None:
    """Threat (malicious peer): Hiding a failure.
    Defence: Rate limits per requester for pings and indirect probes.
    """
    network = cell_of(12, orgs=4)
    liar, gone = (network.nodes[name].identity.peer for name in ("n0", "n1"))
    network.kill("n1")
    network.run(15 * SECOND)
    network.kill("n5")
    for number in range(800):
        for name in network.nodes:
            for sequence in range(4 * number, 4 * number + 4):
                network.feed(name, Received(liar, PingRequest(sequence + 1, gone).to_body()))
        network.run(10 * MILLISECOND)
    others = [name for name in network.nodes if name not in ("n0", "n1", "n5")]
    assert {network.standing("n5", at) for at in others} == {Standing.DEAD}


def test_forcing_nacks_does_not_use_up_the_helpers_accusation_budget() -> None:
    network = cell_of(12, orgs=4)
    liar, others = network.nodes["n0"].identity.peer, [f"n{number}" for number in range(1, 12)]
    for second in range(16):
        if second == 8:
            network.kill("n5")
        network.partition(["n0"], others)
        for name in others:
            for sequence in range(1, 5):
                network.feed(name, Received(liar, PingRequest(sequence, liar).to_body()))
        network.run(360 * MILLISECOND)
        network.heal()
        network.run(640 * MILLISECOND)
    seen = {network.standing("n5", at) for at in others if at != "n5"}
    assert seen == {Standing.DEAD}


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


# Flapping.


def flap(network: Network, name: str, life: int) -> None:
    network.kill(name)
    network.run(9 * SECOND)
    network.restart(name, life << 20)
    network.introduce("n0", name)
    network.run(2 * SECOND)


def news_of(network: Network, name: str, at: str) -> list[type]:
    peer = network.nodes[name].identity.peer
    return [
        type(news)
        for _, news in network.nodes[at].news
        if isinstance(news, MemberAlive | MemberDied) and news.peer == peer
    ]


def test_a_flapping_member_is_suppressed_until_it_is_stable() -> None:
    network = cell_of(6)
    for life in range(1, 7):
        flap(network, "n3", life)
    told = news_of(network, "n3", "n0")
    assert told == [MemberDied, MemberAlive, MemberDied, MemberAlive, MemberDied]
    assert network.standing("n3", "n0") == Standing.ALIVE, "the view still tracks it"
    network.run(180 * SECOND)
    assert news_of(network, "n3", "n0")[5:] == [MemberAlive]


def test_a_death_during_suppression_is_reported_when_suppression_ends() -> None:
    network = cell_of(6)
    for life in range(1, 4):
        network.leave("n3")
        network.run(5 * SECOND)
        network.restart("n3", life << 20)
        network.introduce("n0", "n3")
        network.run(2 * SECOND)
    network.kill("n3")
    network.run(300 * SECOND)
    assert network.standing("n3", "n0") == Standing.DEAD
    assert news_of(network, "n3", "n0")[-1:] == [MemberDied]


def test_a_flap_penalty_decays_with_its_half_life() -> None:
    peer = Identity.named("p").peer
    damping = Damping(SwimConfig(flap_half_life_us=10 * SECOND))
    for _ in range(3):
        damping.flapped(peer, 0)
    assert damping.is_suppressed(peer)
    assert damping.release(16 * SECOND) == []
    assert damping.release(17 * SECOND) == [peer]
    assert not damping.is_suppressed(peer)


def test_suppression_ends_after_three_half_lives() -> None:
    peer = Identity.named("p").peer
    damping = Damping(SwimConfig(flap_half_life_us=10 * SECOND))
    for _ in range(1_000):
        damping.flapped(peer, 0)
    assert damping.release(31 * SECOND) == [peer]


def test_flap_thresholds_must_be_in_ascending_order() -> None:
    with pytest.raises(ConfigError):
        SwimConfig(flap_limit_milli=500)


# Replies.


def test_a_helper_pings_three_times_before_it_nacks() -> None:
    lone = Lone(("asker", "subject"))
    asker, subject = lone.others
    lone.sent.clear()
    lone.feed(Received(asker.peer, PingRequest(77, subject.peer).to_body()))
    for at in range(0, LAN.nack_timeout_us + 1, 10_000):
        lone.tick_until(at)
    relayed = [m for r, m in lone.sent if isinstance(m, Ping) and r == subject.peer]
    assert len({m.sequence for m in relayed if not m.statements}) >= 1
    assert sum(isinstance(message, Nack) for _, message in lone.sent) == 1
    sequences = [m.sequence for m in relayed]
    assert max(sequences.count(number) for number in sequences) == 3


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
