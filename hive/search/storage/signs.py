"""Estimates similarity from one bit for each component of a vector: whether it is positive.

A query compares only the quarter of the components in which it is largest. That finds near vectors
as reliably as comparing all, because the signs of small components are mostly noise. Segments store
the bits by component (*planes*), so that a query also reads only that quarter.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import pi, sqrt
from typing import Final, TypeAlias

import numpy as np
from numpy.typing import NDArray

Signs: TypeAlias = NDArray[np.uint64]
"""One column for each vector."""
Bits: TypeAlias = NDArray[np.uint8]
"""One bit for each vector, packed."""

SCAN_ROWS: Final = 16_384
"""Vectors compared at a time, so that the intermediate arrays stay in the CPU's cache."""


def sign_words(packed: NDArray[np.uint8]) -> Signs:
    """Rows of packed bits as 64-bit words."""
    padded = np.zeros((len(packed), -(-packed.shape[1] // 8) * 8), dtype=np.uint8)
    padded[:, : packed.shape[1]] = packed
    return np.ascontiguousarray(padded.view(np.uint64).T)


def signs_of(vectors: NDArray[np.int8]) -> Signs:
    return sign_words(np.packbits(vectors > 0, axis=1))


def planes_of(vectors: NDArray[np.int8]) -> Bits:
    """One row for each component."""
    planes = np.zeros((-(-len(vectors) // 8), vectors.shape[1]), dtype=np.uint8)
    for bit in range(8):  # several times faster than `packbits` across rows
        rows = vectors[bit::8]
        planes[: len(rows)] |= (rows > 0).view(np.uint8) * np.uint8(0x80 >> bit)
    return np.ascontiguousarray(planes.T)


def set_in_planes(planes: Bits, slot: int, vector: NDArray[np.int8]) -> None:
    bit = np.uint8(0x80 >> slot % 8)
    planes[:, slot // 8] = planes[:, slot // 8] & ~bit | (vector > 0) * bit


class Probe:
    """Counts in how many of a vector's largest components other vectors have the same sign."""

    def __init__(self, vector: NDArray[np.int8]) -> None:
        self.vector = vector
        quarter = min(255, max(63, len(vector) // 4 - 1))
        self._digit_count = min(quarter.bit_length(), (len(vector) + 1).bit_length() - 1)
        self.bit_count = (1 << self._digit_count) - 1
        sizes = np.abs(vector.astype(np.float64))
        self._components = np.argsort(-sizes, kind="stable")[: self.bit_count]
        typical_size = sqrt(np.mean(sizes * sizes))
        total_size = max(1.0, float(sizes[self._components].sum()))
        self.cosine_per_bit = sqrt(2 * pi) * typical_size / total_size
        """What one more equal sign adds to the cosine, if components are normally distributed."""

    def in_signs(self, signs: Signs) -> NDArray[np.uint8]:
        chosen = np.zeros_like(self.vector)
        chosen[self._components] = 1
        mask = signs_of(chosen[None])
        opposite = ~signs_of(self.vector[None])
        found = np.empty(signs.shape[1], dtype=np.uint8)
        for start in range(0, len(found), SCAN_ROWS):
            span = slice(start, start + SCAN_ROWS)
            equal = signs[:, span] ^ opposite
            equal &= mask
            np.add.reduce(np.bitwise_count(equal), axis=0, dtype=np.uint8, out=found[span])
        return found

    def in_planes(self, blocks: Sequence[Bits]) -> list[NDArray[np.uint8]]:
        """The counts for each block, up to a multiple of eight vectors."""
        *lower, highest = _bit_sums(self._equal_signs(blocks), self._digit_count)
        found = np.unpackbits(highest)
        for digit in reversed(lower):
            found += found
            found += np.unpackbits(digit)
        return np.split(found, np.cumsum([8 * block.shape[1] for block in blocks[:-1]]).tolist())

    def _equal_signs(self, blocks: Sequence[Bits]) -> Iterator[Bits]:
        for component in self._components.tolist():
            plane = np.concatenate([block[component] for block in blocks])
            yield plane if self.vector.item(component) > 0 else np.invert(plane, out=plane)


def _bit_sums(planes: Iterator[Bits], digit_count: int) -> list[Bits]:
    """Adds the next 2^digit_count - 1 planes in place. Returns the binary digits, lowest first."""
    if digit_count == 1:
        return [next(planes)]
    first = _bit_sums(planes, digit_count - 1)
    second = _bit_sums(planes, digit_count - 1)
    carry = next(planes)
    digits = []
    for one, other in zip(first, second, strict=True):  # a full adder
        other ^= one
        one ^= carry
        carry ^= other
        digits.append(carry)
        other |= one
        other ^= carry
        carry = other
    return [*digits, carry]
