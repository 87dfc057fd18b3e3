"""Simulated membership under faults and attacks."""

from __future__ import annotations

import pytest

from hive.protocol.machine import Received
from hive.protocol.membership.messages import Standing
from hive.protocol.settings.membership import SwimConfig
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId
from simulations.engine.link_faults import Cut
from simulations.peers.components.membership import EVENT, CellWorld, CellWorldConfig
from simulations.peers.components.membership_figures import (
    SETTLE_US,
)
from tests.support.protocol.inspection import in_standing

pytestmark = pytest.mark.slow


def test_liars_slow_members_and_loss_kill_nobody_honest() -> None:
    config = CellWorldConfig(member_count=40, loss_ppm=50_000, slow_count=4, liar_count=4)
    world = CellWorld(config, b"liars")
    world.run(60 * SECOND_US)
    assert world.suspicions, "the liars were heard"
    assert world.false_deaths() == []


class Natted(CellWorld):
    """The first member hears only whom it spoke to within the life of its NAT's memory."""

    life_us = 15 * SECOND_US

    def __init__(self, config: CellWorldConfig, seed: bytes) -> None:
        self.spoken_at: dict[PeerId, int] = {}
        super().__init__(config, seed)

    def _send(self, source: int, receiver: PeerId, payload: bytes) -> None:
        now_us, sender = self.engine.now_us, self.nodes[source].introduction.peer
        if source == 0:
            self.spoken_at[receiver] = now_us
        is_inward = receiver == self.nodes[0].introduction.peer
        if not is_inward or now_us - self.spoken_at.get(sender, -self.life_us) < self.life_us:
            super()._send(source, receiver, payload)


def test_a_member_behind_a_nat_is_doubted_by_nobody() -> None:
    """Its turn to speak to each of the others comes more seldom than its NAT forgets them."""
    world = Natted(CellWorldConfig(member_count=40), b"nat")
    world.run(90 * SECOND_US)
    assert world.suspicions == []


def test_a_replay_of_every_recorded_message_after_a_restart_changes_nothing() -> None:
    world = CellWorld(CellWorldConfig(member_count=12), b"replay")
    recorded: list[tuple[int, Received]] = []
    deliver = world._feed

    def feed(node, event: object) -> None:
        if isinstance(event, Received):
            recorded.append((node.number, event))
        deliver(node, event)

    world._feed = feed  # type: ignore[method-assign]
    world.run(SETTLE_US)
    world.kill(11)
    world.run(20 * SECOND_US)
    history, before = list(recorded), [node.swim.view.root() for node in world.nodes[:11]]
    deaths = len(world.deaths)
    for number, event in history:
        world.engine.post(0, number, number, event, EVENT)
    world.run(30 * SECOND_US)
    assert [node.swim.view.root() for node in world.nodes[:11]] == before
    assert len(world.deaths) == deaths
    assert all(
        in_standing(node.swim.view, Standing.DEAD) == (world.nodes[11].introduction.peer,)
        for node in world.nodes[:11]
    )


def test_a_long_partition_heals_by_announcing_to_the_down() -> None:
    world = CellWorld(
        CellWorldConfig(member_count=16, swim=SwimConfig.for_simulation()), b"partition"
    )
    world.run(SETTLE_US)
    world.network.begin("cut", Cut(sources=tuple(range(8)), destinations=tuple(range(8, 16))), 0)
    world.run(300 * SECOND_US)
    assert {node.swim.view.live_count for node in world.nodes} == {8}
    world.network.heal()
    world.run(90 * SECOND_US)
    assert {node.swim.view.live_count for node in world.nodes} == {16}
    assert len({node.swim.view.root() for node in world.nodes}) == 1


def test_one_seed_gives_one_history_of_a_cell() -> None:
    def history(seed: bytes, victim: int) -> str:
        world = CellWorld(CellWorldConfig(member_count=16, loss_ppm=20_000), seed)
        world.kill(victim)
        world.run(20 * SECOND_US)
        return world.engine.digest()

    first = history(b"one", victim=3)
    assert history(b"one", victim=3) == first
    assert history(b"two", victim=3) != first
    assert history(b"one", victim=4) != first
