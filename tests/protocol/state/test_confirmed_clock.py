"""The confirmed time across jumps, restarts and reboots."""

import pytest

from hive.protocol.state.confirmed_clock import ConfirmedClock
from hive.wire.clock import HOUR_US, Now


def at(uptime_h, wall_h):
    return Now(uptime_h * HOUR_US, wall_h * HOUR_US)


def restarted(clock, stop, start):
    clock.advance(stop)
    (new := ConfirmedClock()).load(clock.save(stop), start)
    new.advance(start)
    return new


def test_a_pause_between_commands_that_matches_uptime_is_not_a_clock_jump():
    clock = restarted(ConfirmedClock(), at(5, 1_000), at(505, 1_500))
    assert clock.jump_us(at(505, 1_500)) == 0


def test_running_time_adds_up_across_reboots():
    clock = restarted(ConfirmedClock(), at(5, 1_000), at(0, 1_240))
    clock = restarted(clock, at(6, 1_246), at(0, 1_246))
    assert clock.confirmed_ms(at(3, 1_249)) == 1_009 * 3_600_000
    clock.advance(at(4, 1_250))
    assert clock.confirmed_ms(at(4, 1_250)) == 1_250 * 3_600_000


def test_correcting_a_clock_that_fell_back_is_no_jump():
    clock = restarted(ConfirmedClock(), at(5, 1_000), at(0, 0))
    assert (clock.confirmed_ms(at(0, 0)), clock.jump_us(at(1, 1_001))) == (0, 0)


@pytest.mark.parametrize("saved", [b"", b"short", b"\xff" * 24, b"\x7f" * 24])
def test_a_damaged_state_is_not_loaded(saved):
    assert ConfirmedClock().load(saved, at(0, 1_000)) is None


@pytest.mark.parametrize(("ahead_s", "is_followed"), [(899, True), (901, False)])
def test_a_clock_that_is_up_to_15_minutes_ahead_is_followed(ahead_s, is_followed):
    (clock := ConfirmedClock()).advance(at(0, 1_000))
    clock.advance(now := Now(0, 1_000 * HOUR_US + ahead_s * 1_000_000))
    assert clock.confirmed_ms(now) == 1_000 * 3_600_000 + is_followed * ahead_s * 1_000
