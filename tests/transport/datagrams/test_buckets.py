"""Token buckets compared with a reference implementation."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from hive.transport.datagrams.buckets import BucketTable
from hive.wire.clock import SECOND_US


def table(per_second: int, burst: int, slot_count: int = 8) -> BucketTable:
    return BucketTable(bytes(32), slot_count=slot_count, per_second=per_second, burst=burst)


@given(st.lists(st.integers(0, SECOND_US), max_size=60), st.integers(1, 5))
def test_a_bucket_matches_a_reference_implementation(steps: list[int], burst: int) -> None:
    bucket, now_us, tokens = table(2, burst), 0, burst * SECOND_US
    for step in steps:
        now_us += step
        tokens = min(burst * SECOND_US, tokens + 2 * step)
        expected = tokens >= SECOND_US
        assert bucket.take(3, now_us) == expected
        tokens -= SECOND_US if expected else 0


def test_slots_do_not_share_a_budget() -> None:
    bucket = table(1, 1)
    assert [bucket.take(slot, 0) for slot in (0, 1, 0, 1)] == [True, True, False, False]


def test_slots_are_stable_and_well_distributed() -> None:
    bucket = table(1, 1, slot_count=1_024)
    slots = [bucket.slot_of(bytes([number])) for number in range(200)]
    assert slots == [bucket.slot_of(bytes([number])) for number in range(200)]
    assert len(set(slots)) > 150
