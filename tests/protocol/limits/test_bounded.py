"""Bounded maps never exceed their limit, and keep the newest entries."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from hive.protocol.limits.bounded import DROPPED_DIVISOR, BoundedMap

STEPS = st.lists(st.one_of(st.integers(0, 400), st.lists(st.integers(0, 400), max_size=90)))


@given(st.integers(1, 200), STEPS)
def test_a_full_map_keeps_the_newest_and_evicts_few_extra(
    count_max: int, steps: list[int | list[int]]
) -> None:
    held, order = BoundedMap[int, None](count_max), list[int]()
    for step in steps:
        if isinstance(step, int):
            held.put(step, None)
        else:
            held.put_all(step)
        for key in [step] if isinstance(step, int) else step:
            if key not in order:
                order.append(key)
        kept = [key for key, _ in held.items()]
        assert len(kept) <= count_max
        assert kept == order[len(order) - len(kept) :]
        if len(kept) < len(order):
            assert len(kept) >= count_max - (count_max - 1) // DROPPED_DIVISOR
        order = kept
