"""The suspicion formulas, checked against reference values, and the suspicion timers."""

from __future__ import annotations

import math

import pytest

from hive.protocol.membership.suspicion import (
    Suspicions,
    confirmations_wanted,
    log2_fixed,
    sends_max,
    shortest_us,
    timeout_us,
)
from hive.wire.ids import PeerId

SECOND = 1_000_000
A, B = PeerId(b"a" * 20), PeerId(b"b" * 20)


@pytest.mark.parametrize(
    ("live_count", "multiplier", "seconds", "sends"),
    [
        (128, 4, 8.4, 12),
        (128, 5, 10.5, 12),
        (512, 4, 10.8, 12),
        (1_000, 4, 12.0, 16),
        (10_000, 4, 16.0, 20),
        (100_000, 4, 20.0, 24),
        (1_000_000, 4, 24.0, 28),
    ],
)
def test_shortest_timeout_and_send_count_match_reference_values(
    live_count: int, multiplier: int, seconds: float, sends: int
) -> None:
    shortest = shortest_us(live_count, multiplier * 1_000, SECOND)
    assert shortest / SECOND == pytest.approx(seconds, abs=0.05)
    assert sends_max(live_count, 4) == sends


def test_wan_profile_matches_reference_values() -> None:
    assert shortest_us(78, 6_000, 5 * SECOND) / SECOND == pytest.approx(56.8, abs=0.05)
    assert sends_max(78, 4) == 8


@pytest.mark.parametrize("number", [1, 2, 3, 7, 10, 512, 999, 10**6])
def test_fixed_point_log2_matches_floating_point(number: int) -> None:
    assert log2_fixed(number) / 2**20 == pytest.approx(math.log2(number), abs=2e-6)


def test_confirmations_shrink_the_timeout_from_longest_to_shortest() -> None:
    waits = [timeout_us(10 * SECOND, 6, 3, confirmed) for confirmed in range(5)]
    expected = [60 - 50 * math.log(c + 1) / math.log(4) for c in range(4)]
    assert waits[0] == 60 * SECOND
    assert [wait / SECOND for wait in waits[:4]] == pytest.approx(expected, abs=1e-3)
    assert waits[3] == waits[4] == 10 * SECOND


def test_a_cell_too_small_for_confirmations_uses_the_shortest_timeout() -> None:
    assert confirmations_wanted(4, 3) == 0
    assert confirmations_wanted(5, 3) == 3
    assert timeout_us(SECOND, 6, 0, 0) == SECOND


def test_a_shortened_timeout_is_measured_from_the_start_of_the_suspicion() -> None:
    timers = Suspicions(ask_us=0)
    timers.begin(A, 0, 2 * SECOND, 6, 3)
    timers.confirm(A, 3)
    assert timers.deadline == 2 * SECOND
    assert timers.take_due(2 * SECOND - 1) == []
    assert timers.take_due(2 * SECOND) == [A]
    assert timers.deadline is None


def test_a_suspect_is_rechecked_twice_before_its_timer_expires() -> None:
    timers = Suspicions(ask_us=100)
    timers.begin(A, 0, 1_000, 6, 0)
    asked = []
    while (due := timers.deadline) is not None:
        asked += [due] * len(timers.take_rechecks(due))
        if timers.take_due(due):
            break
    assert asked == [800, 900]
    assert due == 1_000


def test_an_expired_timer_causes_no_rechecks() -> None:
    timers = Suspicions(ask_us=100)
    timers.begin(A, 0, 1_000, 6, 3)
    timers.confirm(A, 3)
    assert timers.take_rechecks(1_000) == []
    assert timers.take_rechecks(1_000) == []
    assert timers.take_due(1_000) == [A]


def test_a_cancelled_suspicion_never_expires() -> None:
    timers = Suspicions(ask_us=0)
    timers.begin(A, 0, SECOND, 6, 0)
    timers.begin(B, 0, SECOND, 6, 0)
    timers.cancel(A)
    assert timers.take_due(9 * SECOND) == [B]
