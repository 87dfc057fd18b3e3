from __future__ import annotations

import math

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.errors import ConfigError
from hive.memory.queries.ranking import (
    RankingConfig,
    inverse_document_frequency,
    log2_fixed,
)


@given(st.integers(1, 2**63))
def test_fixed_logarithm_is_within_two_units(value: int) -> None:
    assert abs(log2_fixed(value) / 2**16 - math.log2(value)) <= 2 / 2**16


@given(st.integers(0, 10**7), st.integers(0, 10**7))
def test_idf_is_never_negative(one: int, other: int) -> None:
    assert inverse_document_frequency(max(one, other), min(one, other)) >= 0


@pytest.mark.parametrize(
    "wrong",
    [
        {"words_weight": -1},
        {"words_weight": 0, "vectors_weight": 0},
        {"candidates_count": 0},
    ],
)
def test_settings_out_of_range_are_refused(wrong: dict[str, int]) -> None:
    with pytest.raises(ConfigError):
        RankingConfig(**wrong)
