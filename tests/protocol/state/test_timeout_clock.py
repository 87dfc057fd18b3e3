"""The clock that runs slower while a node's timers are late."""

from hive.protocol.state.timeout_clock import STRETCH_MAX, TimeoutClock
from hive.wire.clock import HOUR_US, SECOND_US, Now
from hive.wire.randomness import Stream


def tick_late(clock, now, late_us):
    """Runs the next timer `late_us` after its deadline, and returns that time."""
    due_us = clock.deadline or now.monotonic_us + SECOND_US
    later = Now(due_us + late_us, 0)
    clock.ticked(later, due_us)
    return later


def test_jitter_and_a_single_pause_stretch_nothing():
    clock = TimeoutClock()
    now = Now(0, 0)
    for late_us in [10_000] * 20 + [HOUR_US] + [1_000] * 20:
        now = tick_late(clock, now, late_us)
        assert clock.read(now) == now
    assert clock.deadline is None


def test_lasting_lag_stretches_timeouts_until_seconds_after_its_end():
    clock = TimeoutClock()
    now = Now(0, 0)
    for _ in range(30):
        now = tick_late(clock, now, SECOND_US)
    timeout_at = clock.to_monotonic(clock.read(now).monotonic_us + SECOND_US)
    assert timeout_at == now.monotonic_us + STRETCH_MAX * SECOND_US
    recovered_by_us = now.monotonic_us + 4 * SECOND_US
    while now.monotonic_us < recovered_by_us:
        now = tick_late(clock, now, 0)
    assert clock.stretch == 1


def test_the_clock_never_goes_back_and_reaches_each_deadline_exactly():
    draws = Stream(bytes(32), "delays")
    clock = TimeoutClock()
    now = Now(0, 0)
    for _ in range(500):
        before_us = clock.read(now).monotonic_us
        now = tick_late(clock, now, draws.below(2) * draws.below(SECOND_US))
        assert clock.read(now).monotonic_us > before_us
        deadline = clock.read(now).monotonic_us + 1 + draws.below(SECOND_US)
        due_us = clock.to_monotonic(deadline)
        assert clock.read(Now(due_us, 0)).monotonic_us == deadline
        assert clock.read(Now(due_us - 1, 0)).monotonic_us < deadline
