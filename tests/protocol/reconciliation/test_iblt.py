"""The rateless IBLT decodes exactly the differences, with bounded work."""

from __future__ import annotations

import subprocess
import sys

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.protocol.reconciliation.iblt import PEEL_ROUNDS_MAX, Symbols, Walk, peel, unpack_untrusted
from hive.protocol.reconciliation.messages import SYMBOL_BYTES
from hive.protocol.reconciliation.short_ids import Numbers
from tests.protocol.reconciliation.helpers import items


def coded(some: Numbers, count: int) -> Symbols:
    symbols = Symbols.empty(count)
    Walk.begin(some).fold(symbols)
    return symbols


@settings(max_examples=60, deadline=None)
@given(
    shared=st.integers(0, 400),
    left=st.integers(0, 60),
    right=st.integers(0, 60),
    seed=st.integers(0, 2**32),
)
def test_both_sides_symbols_decode_to_the_symmetric_difference(
    shared: int, left: int, right: int, seed: int
) -> None:
    every = items(shared + left + right, seed)
    one, two = every[: shared + left], np.concatenate([every[:shared], every[shared + left :]])
    count = 4 * (left + right) + 24
    shown, is_whole = peel(coded(one, count).without(coded(two, count)))
    assert is_whole
    assert sorted(map(int, shown)) == sorted(map(int, every[shared:]))


@pytest.mark.slow
@pytest.mark.parametrize(("count", "share"), [(10, 3.0), (100, 1.7), (1_000, 1.5), (10_000, 1.4)])
def test_the_symbol_overhead_matches_the_paper(count: int, share: float) -> None:
    needed = 0
    for seed in range(3):
        whole = coded(items(count, seed), 4 * count)
        low, high = count, 4 * count
        while low < high:
            middle = (low + high) // 2
            cut = Symbols(whole.items[:middle].copy(), whole.checks[:middle].copy())
            low, high = (low, middle) if peel(cut)[1] else (middle + 1, high)
        needed += low
    assert needed / (3 * count) <= share


@settings(max_examples=30, deadline=None)
@given(cuts=st.lists(st.integers(1, 60), min_size=1, max_size=6), seed=st.integers(0, 99))
def test_symbols_encoded_incrementally_equal_those_encoded_at_once(
    cuts: list[int], seed: int
) -> None:
    some = items(200, seed)
    walk, grown, heard = Walk.begin(some), Symbols.empty(0), Symbols.empty(0)
    for cut in cuts:
        first = len(grown)
        grown.extend(Symbols.empty(cut))
        walk.fold(grown)
        heard.extend(unpack_untrusted(grown.pack(first)))
    at_once = coded(some, sum(cuts))
    assert np.array_equal(heard.items, at_once.items)
    assert np.array_equal(heard.checks, at_once.checks)


@settings(max_examples=60, deadline=None)
@given(st.binary(max_size=2_000))
def test_peeling_arbitrary_bytes_terminates(untrusted: bytes) -> None:
    symbols = unpack_untrusted(untrusted)
    count = len(symbols)
    assert count == len(untrusted) // SYMBOL_BYTES
    shown, _ = peel(symbols)
    assert len(shown) <= count


def test_peeling_a_crafted_table_terminates() -> None:
    """Every symbol looks like a single new item, which is the attacker's best case."""
    some = items(4_096, 5)
    walk = Walk.begin(some)
    symbols = Symbols(walk.items.copy(), walk.checks.copy())
    shown, is_whole = peel(symbols)
    assert not is_whole
    assert len(shown) <= PEEL_ROUNDS_MAX * 4_096


def test_peeling_imports_nothing() -> None:
    """A lazy import while handling a message would block the node."""
    program = """
import sys
import numpy as np
import hive.protocol.peer
from hive.protocol.reconciliation.iblt import Symbols, Walk, peel
before = set(sys.modules)
symbols = Symbols.empty(64)
Walk.begin(np.arange(1, 9, dtype=np.uint64)).fold(symbols)
items, is_whole = peel(symbols)
assert is_whole and len(items) == 8
print(*sorted(set(sys.modules) - before))
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, check=True)
    assert done.stdout.split() == []
