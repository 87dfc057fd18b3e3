"""Counting the visible rows that contain a term."""

import numpy as np
import pytest

from hive.search.storage.frequencies import count_rows

ROW_COUNT = 20_000


def count(slots, visible):
    """The slots are divided between two blocks, and the first term has none."""
    half = ROW_COUNT // 2
    blocks = (0, slots[slots < half]), (half, slots[slots >= half] - half)
    lookups = [(offset, [(1, own, None)] if len(own) else []) for offset, own in blocks]
    row_count, (absent, found) = count_rows(lookups, 2, visible)
    assert (row_count, absent) == (visible.sum(), 0)
    return found


def test_rare_and_common_terms_are_counted_exactly():
    visible = np.random.default_rng(1).random(ROW_COUNT) < 0.8
    rare = np.arange(0, ROW_COUNT, 100)
    assert count(rare, visible) == visible[rare].sum()
    assert count(np.arange(ROW_COUNT), visible) == visible.sum()


@pytest.mark.parametrize("own", [0, 1, 12_345])
def test_a_flood_of_invisible_rows_does_not_change_a_count(own):
    assert count(np.arange(ROW_COUNT), np.arange(ROW_COUNT) == own) == 1
