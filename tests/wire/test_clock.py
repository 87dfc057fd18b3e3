from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from hive.wire.clock import HLC_AHEAD_MS_MAX, hlc_at, hlc_wall_us, is_too_far_ahead, next_hlc


@given(st.integers(0, 2**62), st.integers(0, 2**47 * 1_000))
def test_next_stamp_is_above_the_newest_and_not_behind_the_wall(newest: int, wall_us: int) -> None:
    stamp = next_hlc(newest, wall_us)  # type: ignore[arg-type]
    assert stamp > newest
    assert stamp >= hlc_at(wall_us)
    assert stamp == max(newest + 1, hlc_at(wall_us))


def test_full_counter_advances_the_millisecond() -> None:
    full = hlc_at(5_000) | 0xFFFF
    assert hlc_wall_us(next_hlc(full, 5_000)) == 6_000


def test_stamp_is_too_far_ahead_only_beyond_the_bound() -> None:
    wall_us = 1_700_000_000_000_000
    edge = wall_us + HLC_AHEAD_MS_MAX * 1_000
    assert not is_too_far_ahead(hlc_at(edge) | 0xFFFF, wall_us)
    assert is_too_far_ahead(hlc_at(edge + 1_000), wall_us)
