from __future__ import annotations

import pytest

from simulations.engine.link_faults import (
    Burst,
    Clog,
    Corrupt,
    Cut,
    Duplicate,
    Loss,
    Packet,
    Reorder,
    Throttle,
)
from simulations.engine.network import HEADER_BYTES, NetworkConfig, corrupted
from simulations.engine.randomness import Draws
from tests.simulations.engine.helpers import COUNT, network, packets


def share(packets: list[Packet], name: str) -> float:
    return sum(bool(getattr(packet, name)) for packet in packets) / len(packets)


def test_loss_duplication_corruption_and_reordering_happen_at_their_rates() -> None:
    assert share(packets(Loss(rate_ppm=50_000)), "is_lost") == pytest.approx(0.05, abs=0.006)
    again = packets(Duplicate(rate_ppm=50_000, delay_us=9))
    assert share(again, "copies_at_us") == pytest.approx(0.05, abs=0.006)
    assert share(packets(Corrupt(rate_ppm=50_000)), "is_corrupt") == pytest.approx(0.05, abs=0.006)
    held = [p.at_us > 100_000 for p in packets(Reorder(rate_ppm=50_000, delay_us=10**8))]
    assert sum(held) / COUNT == pytest.approx(0.05, abs=0.006)


def test_bursts_lose_in_runs() -> None:
    lost = [p.is_lost for p in packets(Burst(enter_ppm=10_000, leave_ppm=90_000, rate_ppm=10**6))]
    runs = sum(now and not before for before, now in zip([False, *lost], lost, strict=False))
    assert sum(lost) / COUNT == pytest.approx(0.1, abs=0.02)
    assert sum(lost) / runs == pytest.approx(1_000_000 / 90_000, rel=0.2)


def test_a_cut_stops_both_ways_or_one_and_nobody_else() -> None:
    world = network()
    world.begin("cut", Cut(sources=(0, 1), destinations=(2,)), 10)
    assert world.is_cut(0, 2)
    assert world.is_cut(2, 1)
    assert not world.is_cut(0, 1)
    assert not world.is_cut(3, 2)
    world.begin("cut", Cut(sources=(0,), destinations=(2,), is_mutual=False), 10)
    assert world.packet(0, 2, 1, 0).is_lost
    assert not world.packet(2, 0, 1, 0).is_lost
    world.end("cut")
    assert not world.packet(0, 2, 1, 0).is_lost


def test_a_clog_holds_packets_until_it_ends() -> None:
    assert {packet.at_us for packet in packets(Clog(), until_us=5_000_000)} == {5_000_000}


def test_a_throttled_link_lets_no_more_through_than_it_says() -> None:
    """Sends 100 packets of 1,000 bytes at 10,000 bytes a second, and two to another node."""
    world, size = network(NetworkConfig(spread_ppm=0)), 1_000 - HEADER_BYTES
    world.begin("narrow", Throttle(sources=(0,), bytes_per_second=10_000), 5_000_000)
    sent, base = [world.packet(0, 3, size, 0) for _ in range(100)], world.topology.base_us(0, 3)
    arrived = [packet.at_us for packet in sent if not packet.is_lost]
    assert arrived == [base + 100_000 * (1 + n) for n in range(11)], "a second's worth waits"
    assert world.packet(0, 6, size, 0).at_us == world.topology.base_us(0, 6) + 100_000
    frames = [world.frame(0, 9, size, 0).at_us for _ in range(100)]
    assert frames[9] == world.topology.base_us(0, 9) + 1_000_000
    assert frames[-1] == world.topology.base_us(0, 9) + 5_000_000, "then the link is wide again"


def test_removing_a_disturbance_does_not_reshuffle_another() -> None:
    def lost(*names: str) -> list[bool]:
        world = network()
        kinds = {"a": Loss(rate_ppm=100_000), "b": Duplicate(rate_ppm=200_000, delay_us=9)}
        for name in names:
            world.begin(name, kinds[name], 10**9)
        return [world.packet(0, 3, 1, 0).is_lost for _ in range(500)]

    assert lost("a") == lost("a", "b") == lost("b", "a")


def test_corruption_changes_one_byte() -> None:
    draws = Draws(b"seed", "corruption")
    for _ in range(200):
        changed = corrupted(b"0123456789", draws)
        assert sum(a != b for a, b in zip(changed, b"0123456789", strict=True)) == 1
    assert corrupted(b"", draws) == b"\x00"
