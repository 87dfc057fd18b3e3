from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from hive.wire.randomness import Stream


def test_streams_of_different_keys_are_independent_and_repeatable() -> None:
    def first(seed: bytes, purpose: str, entity: bytes) -> int:
        return Stream(seed, purpose, entity).bits(256)

    drawn = {
        first(b"s", "p", b"e"),
        first(b"t", "p", b"e"),
        first(b"s", "q", b"e"),
        first(b"s", "p", b"f"),
    }
    assert len(drawn) == 4
    assert first(b"s", "p", b"e") == first(b"s", "p", b"e")


@given(st.integers(1, 1_000), st.binary(max_size=4))
def test_drawn_integers_and_samples_stay_in_bounds(bound: int, seed: bytes) -> None:
    stream = Stream(seed, "bounds")
    assert 0 <= stream.below(bound) < bound
    sample = stream.sample(range(bound), 10)
    assert len(sample) == len(set(sample)) == min(10, bound)
    items = list(range(20))
    stream.shuffle(items)
    assert sorted(items) == list(range(20))
