"""Estimates similarity from one bit for each component of a vector: whether it is positive.

A query compares only the quarter of the components in which it is largest. That finds near vectors
as reliably as comparing all, because the signs of small components are mostly noise. Segments store
the bits by component (*planes*), so that a query also reads only that quarter.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import pi, sqrt
from typing import Final, TypeAlias

import numpy as np
from numpy.typing import NDArray

Signs: TypeAlias = NDArray[np.uint64]
"""One column for each vector."""
Bits: TypeAlias = NDArray[np.uint8]
"""One bit for each vector, packed."""

RESEMBLING_COSINE: Final = 0.98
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

    def __init__(self, vector: NDArray[np.int8], *, is_coarse: bool = False) -> None:
        """A coarse probe compares half as many components."""
        self.vector = vector
        quarter = min(255, max(63, len(vector) // 4 - 1))
        digit_count = min(quarter.bit_length() - is_coarse, (len(vector) + 1).bit_length() - 1)
        self.bit_count = (1 << digit_count) - 1
        sizes = np.abs(vector.astype(np.float64))
        self._components = np.argsort(-sizes, kind="stable")[: self.bit_count]
        typical_size = sqrt(np.mean(sizes * sizes))
        total_size = max(1.0, float(sizes[self._components].sum()))
        self.cosine_per_bit = sqrt(2 * pi) * typical_size / total_size
        """What one more equal sign adds to the cosine, if components are normally distributed."""

    def resembles(self, other: Probe) -> bool:
        """Whether the other's counts serve as well, as when only the words' weights have moved."""
        if self.bit_count != other.bit_count:
            return False
        own = self.vector.astype(np.float64)
        theirs = other.vector.astype(np.float64)
        return bool(own @ theirs >= RESEMBLING_COSINE * sqrt((own @ own) * (theirs @ theirs)))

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
        is_positive = self.vector.take(self._components) > 0
        components = self._components.take(is_positive.argsort())
        negative_count = self.bit_count - np.count_nonzero(is_positive)
        adder = None
        found = []
        for block in blocks:
            if adder is None or adder.planes.shape[1] != block.shape[1]:
                adder = _PlaneAdder(self.bit_count, block.shape[1])
            block.take(components, axis=0, out=adder.planes, mode="clip")  # "raise" would buffer
            negative = adder.planes[:negative_count]
            np.invert(negative, out=negative)
            found.append(adder.sums())
        return found


class _PlaneAdder:
    """Adds 2^n - 1 planes in place, in a buffer that stays in the CPU's cache.

    It starts with 2^(n-1) numbers of one binary digit. Each round adds one half of the numbers to
    the other, with unused planes as the carries. That halves their count and adds a digit.
    """

    def __init__(self, plane_count: int, plane_bytes: int) -> None:
        self.planes = np.empty((plane_count, plane_bytes), dtype=np.uint8)
        self._additions: list[tuple[Bits, Bits, Bits]] = []
        size = (plane_count + 1) // 2 * plane_bytes
        self._digits: list[Bits] = [self.planes.ravel()[:size]]
        unused: Bits = self.planes.ravel()[size:]
        while len(unused):
            size //= 2
            carry: Bits = unused[:size]
            unused = unused[size:]
            sums = []
            for digit in self._digits:
                self._additions.append((digit[:size], digit[size:], carry))
                sums.append(carry)
                carry = digit[size:]
            self._digits = [*sums, carry]

    def sums(self) -> NDArray[np.uint8]:
        """For each bit position, how many of the `planes` have it set. It overwrites them."""
        for one, other, carry in self._additions:
            # A full adder. It leaves the sum in `carry`, and the next carry in `other`.
            other ^= one
            one ^= carry
            carry ^= other
            other |= one
            other ^= carry
        *lower, highest = self._digits
        found = np.unpackbits(highest)
        for digit in reversed(lower):
            found += found
            found += np.unpackbits(digit)
        return found
