"""Word vectors that are comparable across languages, so "moved" is close to "переехал".

The table holds what the multilingual MiniLM computes for single words, reduced to `DIMENSIONS`
components of four bits. Words are stored as hashes. An inflected or compound word that it lacks
gets the vectors of its longest known parts.
"""

from __future__ import annotations

import zlib
from bisect import bisect_left
from collections.abc import Sequence
from functools import cache
from itertools import accumulate
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

TABLE: Final = Path(__file__).with_name("lexicon.npz")
DIMENSIONS: Final = 64
LEVELS: Final = 16
PART_LENGTH_MAX: Final = 16

_VALUES: Final = 2 * np.column_stack(np.divmod(np.arange(256), LEVELS)) - (LEVELS - 1)
"""The two components in each byte, as odd numbers from -15 to 15."""


class Part(NamedTuple):
    """A known word at `units[start:end]`, and its row in the table."""

    start: int
    end: int
    row: int


def word_hash(word: str) -> int:
    """The key of a word. Accepts any string."""
    return zlib.crc32(word.encode("utf-8", "replace"))


def known_parts(units: Sequence[str], shortest: int, longest: int = PART_LENGTH_MAX) -> list[Part]:
    """Known words among consecutive letters or syllables, in order. The longer of two wins."""
    keys, _ = table()
    text, bounds = "".join(units), [0, *accumulate(map(len, units))]
    spans = [
        (start, start + length)
        for length in range(min(longest, len(units)), shortest - 1, -1)
        for start in range(len(units) - length + 1)
    ]
    wanted = np.array([word_hash(text[bounds[a] : bounds[b]]) for a, b in spans], np.uint32)
    rows = keys.searchsorted(wanted)
    found, taken = [], 0
    for at in (keys.take(rows, mode="clip") == wanted).nonzero()[0].tolist():
        start, end = spans[at]
        if not taken & (bits := (1 << end) - (1 << start)):
            found.append(Part(start, end, rows.item(at)))
            taken |= bits
    return sorted(found)


def meaning(word: str, shortest: int) -> tuple[NDArray[np.int64], int]:
    """The vector of a word in lower case, at any length, and the size of its longest known part."""
    keys, vectors = table()
    key = word_hash(word)
    row = bisect_left(keys.data, key)
    if row < len(keys) and keys.item(row) == key:
        return _VALUES.take(vectors[row], axis=0).ravel() * len(word) ** 2, len(word)
    total = np.zeros(DIMENSIONS, dtype=np.int64)
    longest = 0
    for start, end, row in known_parts(word, shortest):
        total += _VALUES.take(vectors[row], axis=0).ravel() * (end - start) ** 2
        longest = max(longest, end - start)
    return total, longest


@cache
def table() -> tuple[NDArray[np.uint32], NDArray[np.uint8]]:
    """The ascending keys and their packed vectors, loaded on first use."""
    with np.load(TABLE) as arrays:
        return arrays["keys"], arrays["vectors"]
