"""One bit for each component of a vector. The share of differing bits estimates an angle."""

from __future__ import annotations

from typing import Final, TypeAlias

import numpy as np
from numpy.typing import NDArray

Signs: TypeAlias = NDArray[np.uint64]
"""One column for each vector."""

SCAN_ROWS: Final = 16_384
"""Vectors compared at a time, so that the intermediate arrays stay in the CPU's cache."""
SUMMED_WORDS: Final = 4
"""The bits of so many words are counted in one byte. It overflows only if every bit differs."""


def sign_words(packed: NDArray[np.uint8]) -> Signs:
    """Rows of packed bits as 64-bit words."""
    padded = np.zeros((len(packed), -(-packed.shape[1] // 8) * 8), dtype=np.uint8)
    padded[:, : packed.shape[1]] = packed
    return np.ascontiguousarray(padded.view(np.uint64).T)


def signs_of(vectors: NDArray[np.int8]) -> Signs:
    return sign_words(np.packbits(vectors > 0, axis=1))


def hamming_distances(signs: Signs, wanted: Signs) -> NDArray[np.uint16]:
    """In how many bits each column differs from the only one of `wanted`."""
    found = np.zeros(signs.shape[1], dtype=np.uint16)
    for start in range(0, len(found), SCAN_ROWS):
        span = slice(start, start + SCAN_ROWS)
        for first in range(0, len(signs), SUMMED_WORDS):
            words = slice(first, first + SUMMED_WORDS)
            counts = np.bitwise_count(signs[words, span] ^ wanted[words])
            found[span] += np.add.reduce(counts, axis=0, dtype=np.uint8)
    return found
