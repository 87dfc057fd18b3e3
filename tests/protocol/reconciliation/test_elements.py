from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st

from hive.protocol.reconciliation.elements import numbers_of_untrusted, steps_of


@settings(max_examples=80, deadline=None)
@given(st.lists(st.integers(0, 2**18 - 1), unique=True, max_size=50), st.integers(0, 3))
def test_bucket_numbers_round_trip(numbers: list[int], level: int) -> None:
    ascending = sorted(numbers)
    assert list(numbers_of_untrusted(steps_of(ascending), level)) == ascending


@settings(max_examples=80, deadline=None)
@given(st.lists(st.integers(0, 2**64 - 1), max_size=50), st.integers(0, 3))
def test_arbitrary_steps_decode_to_ascending_valid_bucket_numbers(
    steps: list[int], level: int
) -> None:
    numbers = numbers_of_untrusted(steps, level)
    assert list(numbers) == sorted(set(numbers))
    assert all(number < 1 << (48 - 15) for number in numbers)
