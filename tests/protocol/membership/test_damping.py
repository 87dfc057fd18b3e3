from __future__ import annotations

import pytest

from hive.errors import ConfigError
from hive.protocol.membership.damping import Damping
from hive.protocol.membership.events import MemberAlive, MemberDied
from hive.protocol.membership.messages import Standing
from hive.protocol.settings.membership import SwimConfig
from tests.protocol.membership.helpers import cell_of
from tests.protocol.membership.membership_network import SECOND, Identity, Network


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
