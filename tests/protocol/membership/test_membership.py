"""SWIM's guarantees under faults and malicious members, in one cell on a small network."""

from __future__ import annotations

import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from nacl.signing import SigningKey

from hive.protocol.machine import Received, Send, Sign, Ticked, Verify
from hive.protocol.membership.events import Joined, MemberDied, PeerUnknown, SelfRefuted
from hive.protocol.membership.messages import (
    INCARNATION_MAX,
    Ack,
    DigestOffer,
    Gossip,
    Nack,
    Ping,
    PingRequest,
    Pull,
    Signed,
    Standing,
    message_from_untrusted,
)
from hive.protocol.membership.swim import Swim
from hive.protocol.settings.membership import SwimConfig
from tests.protocol.membership.helpers import LAN, all_see, cell, deaths, tell
from tests.protocol.membership.membership_network import SECOND, Identity, Network, now_at
from tests.support.protocol.builders import make_swim

# Joins and failures.


def test_a_join_through_one_seed_node_reaches_all_members() -> None:
    network = Network(LAN)
    for number in range(20):
        network.add(f"n{number}")
        if number:
            network.introduce("n0", f"n{number}")
            network.introduce(f"n{number}", "n0")
    network.run(15 * SECOND)
    assert len(network.roots()) == 1
    assert all(node.swim.view.live_count == 20 for node in network.nodes.values())


def test_all_members_detect_a_crash_within_nine_seconds() -> None:
    network = cell(16)
    network.run(5 * SECOND)
    network.kill("n3")
    killed_at = network.now_us
    network.run(15 * SECOND)
    assert all_see(network, "n3", Standing.DEAD)
    assert network.deaths_of("n3")[-1] - killed_at < 9 * SECOND
    assert deaths(network) == 15


def test_six_nodes_on_loopback_detect_a_crash_within_seven_seconds() -> None:
    network = cell(6, latency_us=(50, 300))
    network.run(5 * SECOND)
    for name in ("n1", "n4"):
        network.kill(name)
        killed_at = network.now_us
        network.run(10 * SECOND)
        assert 2 * SECOND < network.deaths_of(name)[-1] - killed_at < 7 * SECOND


def test_a_member_that_leaves_is_never_declared_dead() -> None:
    network = cell(8)
    network.leave("n2")
    network.run(3 * SECOND)
    network.kill("n2")
    network.run(20 * SECOND)
    assert all_see(network, "n2", Standing.LEFT)
    assert deaths(network) == 0


def test_a_node_restarted_at_a_higher_incarnation_is_alive_again() -> None:
    network = cell(8)
    network.kill("n2")
    network.run(15 * SECOND)
    network.restart("n2", 1 << 32)
    network.introduce("n0", "n2")
    network.run(10 * SECOND)
    assert all_see(network, "n2", Standing.ALIVE)
    assert len(network.roots()) == 1


def test_a_node_restarted_at_an_old_incarnation_raises_it_above_the_known_one() -> None:
    network = cell(8)
    network.run(2 * SECOND)
    liar = network.nodes["n1"].identity
    tell(network, "n0", liar, liar.says(network.nodes["n2"].identity.peer, Standing.SUSPECT, 1))
    network.run(3 * SECOND)
    network.restart("n2", 1)
    network.introduce("n0", "n2")
    network.run(20 * SECOND)
    assert network.nodes["n2"].swim.incarnation > 2
    assert all_see(network, "n2", Standing.ALIVE)


def test_a_late_joiner_sees_a_member_with_a_rotated_key_as_alive() -> None:
    network = Network(LAN)
    network.add_converged(3)
    rotated = network.nodes["n1"].identity
    rotated.key = SigningKey(b"next".ljust(32))
    public = bytes(rotated.key.verify_key)
    rotated.introduction = replace(rotated.introduction, public_key=public)
    network.introduce("n1", to="n1")
    network.run(SECOND)
    for name in ("n0", "n2"):
        network.introduce("n1", to=name)
    network.add("late")
    for name in ("n0", "n1", "n2"):
        network.introduce(name, to="late")
        network.introduce("late", to=name)
    network.run(60 * SECOND)
    assert {*network.standings("n1").values()} == {Standing.ALIVE}
    assert len(network.roots()) == 1


def test_dead_members_are_removed_after_the_reap_time() -> None:
    network = Network(SwimConfig(reap_after_us=20 * SECOND))
    network.add_converged(5)
    network.kill("n1")
    network.run(60 * SECOND)
    assert all_see(network, "n1", None)  # type: ignore[arg-type]
    assert len(network.roots()) == 1


# Network faults.


def test_views_converge_after_a_partition_heals() -> None:
    network = cell(12)
    names = list(network.nodes)
    network.partition(names[:6], names[6:])
    network.run(30 * SECOND)
    assert network.nodes["n0"].swim.view.live_count == 6
    network.heal()
    network.run(60 * SECOND)
    assert len(network.roots()) == 1
    assert all(node.swim.view.live_count == 12 for node in network.nodes.values())


def test_a_healed_partition_is_noticed_despite_many_dead_members() -> None:
    network = cell(50)
    sides = ["n0", "n1"], ["n2", "n3", "n4"]
    for number in range(5, 50):
        network.kill(f"n{number}")
    network.run(400 * SECOND)
    network.partition(*sides)
    network.run(100 * SECOND)
    assert network.standing("n0", "n2") == network.standing("n2", "n0") == Standing.DEAD
    network.heal()
    for one in sides[0]:
        for other in sides[1]:
            network.introduce(one, to=other)
            network.introduce(other, to=one)
    network.run(45 * SECOND)
    for name in (*sides[0], *sides[1]):
        assert all_see(network, name, Standing.ALIVE)


def test_indirect_pings_bridge_a_broken_link() -> None:
    network = cell(8)
    network.partition(["n1"], ["n2"])
    network.run(60 * SECOND)
    assert deaths(network) == 0
    assert all_see(network, "n2", Standing.ALIVE)


@pytest.mark.slow
def test_five_percent_loss_causes_no_false_death_in_ten_minutes() -> None:
    network = cell(32, loss_per_mille=50)
    network.run(600 * SECOND)
    assert deaths(network) == 0


def test_a_stalled_node_worsens_its_own_health_and_accuses_nobody() -> None:
    network = cell(4)
    network.run(3 * SECOND)
    swim = network.nodes["n0"].swim
    others = [node.identity.peer for node in network.nodes.values()]
    effects = swim.handle(Ticked(), now_at(network.now_us + 600 * SECOND))
    assert not any(isinstance(effect, Sign | MemberDied) for effect in effects)
    assert swim.tally.stalls == 1
    assert swim.health_score > 0
    assert all(swim.view.get(peer) is not None for peer in others)


# A single machine.


def lone(*known: Identity) -> Swim:
    own = Identity.named("own")
    swim = make_swim(LAN, own.introduction, seed=b"seed")
    swim.handle(Ticked(), now_at(0))
    for identity in known:
        swim.handle(Joined(identity.introduction), now_at(0))
    return swim


def test_answers_go_to_the_authenticated_sender_only() -> None:
    asker, subject = Identity.named("asker"), Identity.named("subject")
    swim = lone(asker, subject)
    for message in (Ping(1, 0, ()), PingRequest(2, subject.peer), DigestOffer(bytes(32))):
        effects = swim.handle(Received(asker.peer, message.to_body()), now_at(1))
        for effect in effects:
            if isinstance(effect, Send):
                expected = subject if isinstance(message, PingRequest) else asker
                assert effect.receiver == expected.peer


def test_a_helper_forwards_only_the_subjects_own_ack() -> None:
    asker, subject, other = (Identity.named(name) for name in ("asker", "subject", "other"))
    swim = lone(asker, subject, other)
    request = PingRequest(77, subject.peer).to_body()
    (ping,) = swim.handle(Received(asker.peer, request), now_at(1))
    assert isinstance(ping, Send)
    sequence = message_from_untrusted(ping.payload).sequence  # type: ignore[union-attr]
    answer = Ack(sequence, subject.peer, 0, ()).to_body()
    assert swim.handle(Received(other.peer, answer), now_at(2)) == ()
    (passed,) = swim.handle(Received(subject.peer, answer), now_at(3))
    assert isinstance(passed, Send)
    assert passed.receiver == asker.peer
    assert message_from_untrusted(passed.payload) == Ack(77, subject.peer, 0, ())


def test_a_helper_nacks_when_the_subject_does_not_answer() -> None:
    asker, subject = Identity.named("asker"), Identity.named("subject")
    swim = lone(asker, subject)
    swim.handle(Received(asker.peer, PingRequest(77, subject.peer).to_body()), now_at(1))
    effects = swim.handle(Ticked(), now_at(LAN.nack_timeout_us + 1))
    nack = Send(asker.peer, Nack(77, subject.peer, ()).to_body())
    assert nack in effects


def test_an_unknown_peer_is_reported_once_and_verified_after_introduction() -> None:
    swim, known = lone(Identity.named("known")), Identity.named("known")
    stranger = Identity.named("stranger")
    about = Gossip((stranger.says(stranger.peer, Standing.ALIVE, 1),)).to_body()
    assert swim.handle(Received(known.peer, about), now_at(1)) == (
        PeerUnknown(stranger.peer, known.peer),
    )
    assert swim.handle(Received(known.peer, about), now_at(2)) == ()
    verify, *_ = swim.handle(Joined(stranger.introduction), now_at(3))
    assert isinstance(verify, Verify), "what was remembered is verified on introduction"


def test_an_early_tick_does_nothing() -> None:
    swim = lone(Identity.named("other"))
    assert swim.deadline is not None
    assert swim.handle(Ticked(), now_at(swim.deadline - 1)) == ()


def test_a_full_cell_refuses_further_members() -> None:
    own = Identity.named("own")
    swim = make_swim(SwimConfig(members_max=3), own.introduction, seed=b"seed")
    for number in range(5):
        swim.handle(Joined(Identity.named(f"p{number}").introduction), now_at(0))
    assert len(swim.view) == 3
    assert swim.tally.over_capacity == 3
    assert swim.is_full


def test_pending_verifications_are_bounded() -> None:
    own, known = Identity.named("own"), Identity.named("known")
    swim = make_swim(SwimConfig(verifications_max=4), own.introduction, seed=b"seed")
    swim.handle(Joined(known.introduction), now_at(0))
    verifies = 0
    for incarnation in range(1, 20):
        body = Gossip((known.says(known.peer, Standing.ALIVE, incarnation),)).to_body()
        effects = swim.handle(Received(known.peer, body), now_at(1))
        verifies += sum(isinstance(effect, Verify) for effect in effects)
    assert verifies == 4


_PEERS = [Identity.named("known"), Identity.named("own"), Identity.named("stranger")]
_PEER = st.sampled_from([identity.peer for identity in _PEERS])
_SIGNED = st.builds(
    Signed,
    _PEER,
    _PEER,
    st.integers(0, 3),
    st.integers(1, INCARNATION_MAX),
    st.binary(min_size=64, max_size=64),
)
_MESSAGES = st.one_of(
    st.builds(Gossip, st.lists(_SIGNED, max_size=7).map(tuple)),
    st.builds(Ping, st.integers(0, 9), st.integers(0, 9), st.lists(_SIGNED, max_size=3).map(tuple)),
    st.builds(Ack, st.integers(0, 9), _PEER, st.integers(0, 9), st.just(())),
    st.builds(Nack, st.integers(0, 9), _PEER, st.lists(_SIGNED, max_size=1).map(tuple)),
    st.builds(PingRequest, st.integers(0, 9), _PEER),
    st.builds(Pull, st.lists(_PEER, max_size=40).map(tuple)),
).map(lambda message: message.to_body())


@given(st.lists(st.tuples(_PEER, st.one_of(_MESSAGES, st.binary(max_size=64))), max_size=25))
@settings(max_examples=60, deadline=None)
def test_hostile_payloads_neither_raise_nor_change_the_view(
    hostile: list[tuple[bytes, bytes]],
) -> None:
    swim = lone(_PEERS[0])
    for number, (sender, payload) in enumerate(hostile):
        swim.handle(Received(sender, payload), now_at(number))  # type: ignore[arg-type]
    assert len(swim.view) == 2
    assert swim.incarnation == 1


# Determinism.


def _trace() -> str:
    network = Network(LAN, loss_per_mille=50)
    network.add_converged(10)
    network.kill("n3")
    network.run(20 * SECOND)
    network.restart("n3", 1 << 32)
    network.introduce("n0", "n3")
    network.leave("n4")
    network.run(10 * SECOND)
    return network.trace()


def test_two_runs_under_one_seed_give_the_same_trace() -> None:
    assert _trace() == _trace()


@pytest.mark.parametrize("hash_seed", ["1", "2"])
def test_the_trace_does_not_depend_on_the_hash_seed(hash_seed: str) -> None:
    root = Path(__file__).parents[3]
    code = f"import {__name__} as t; print(t._trace())"
    env = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(root)}
    came = subprocess.run(
        [sys.executable, "-c", code], env=env, capture_output=True, text=True, check=True
    )
    assert came.stdout.strip() == _trace()


def test_a_refutation_is_reported() -> None:
    network = cell(4)
    liar, victim = network.nodes["n1"].identity, network.nodes["n2"].identity
    tell(network, "n2", liar, liar.says(victim.peer, Standing.SUSPECT, 1))
    assert SelfRefuted(2) in [news for _, news in network.nodes["n2"].news]
