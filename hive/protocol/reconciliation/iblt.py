"""A rateless invertible Bloom lookup table (IBLT) over session ids.

It follows Yang, Gilad and Alizadeh, "Practical Rateless Set Reconciliation" (SIGCOMM 2024). Both
sides map their sets to an endless sequence of coded symbols. Symbol i is the XOR of a pseudorandom
subset with density 1 / (1 + i/2). The XOR of both sides' symbols encodes only the symmetric
difference. A symbol with exactly one item is recognised by its checksum, a non-linear hash of the
item. That item is then removed from all its symbols, which exposes others (*peeling*). For d
differences, about 1.35 d symbols suffice for large d and 2 d for d = 10, whatever the set sizes. No
estimate of d is needed: the sender continues until the receiver has peeled everything.

A symbol is 12 bytes: 8 of XOR and 4 of checksum, with no count. The receiver finds out which side
holds an item by looking it up in its own set. A false checksum match (2^-32 per test) yields an
unknown id, which is harmless. XOR could be forged with chosen items, but session ids are keyed by
both sides, so authors of deltas cannot choose them. A peer that lies about its set only gets wrong
results itself. At most `symbols_max` symbols are accepted, each item is peeled once, and peeling
stops after `PEEL_ROUNDS_MAX` rounds (honest tables need a few dozen). All arithmetic is on 64-bit
integers or correctly rounded by IEEE 754, so every platform produces the same symbols.
"""

from __future__ import annotations

from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.lazy_dataclass import dataclass
from hive.protocol.reconciliation.messages import SYMBOL_BYTES
from hive.protocol.reconciliation.short_ids import Numbers, is_among

PEEL_ROUNDS_MAX: Final = 256

_LAYOUT: Final = np.dtype([("items", "<u8"), ("checks", "<u4")])
_WALK: Final = np.uint64(0xDA942042E4DD58B5)
_MIX: Final = (np.uint64(0xBF58476D1CE4E5B9), np.uint64(0x94D049BB133111EB))
_S27, _S31, _S32 = np.uint64(27), np.uint64(31), np.uint64(32)
_SPAN: Final = float(1 << 32)

Places = NDArray[np.int64]


def _mixed(items: Numbers) -> Numbers:
    found = items * _MIX[0]
    found ^= found >> _S27
    found *= _MIX[1]
    found ^= found >> _S31
    return found


@dataclass(slots=True)
class Symbols:
    """The first coded symbols of a set: the XORs of items and of their checksums."""

    items: Numbers
    checks: Numbers

    @classmethod
    def empty(cls, count: int) -> Symbols:
        """The symbols of an empty set."""
        return cls(np.zeros(count, np.uint64), np.zeros(count, np.uint64))

    def __len__(self) -> int:
        return len(self.items)

    def pack(self, first: int) -> bytes:
        """The wire form of the symbols from number `first` on."""
        packed = np.zeros(len(self) - first, _LAYOUT)
        packed["items"], packed["checks"] = self.items[first:], self.checks[first:]
        return packed.tobytes()

    def extend(self, more: Symbols) -> None:
        """Appends the symbols that follow."""
        self.items = np.concatenate([self.items, more.items])
        self.checks = np.concatenate([self.checks, more.checks])

    def without(self, other: Symbols) -> Symbols:
        """The symbols of the symmetric difference, up to the shorter length."""
        count = min(len(self), len(other))
        return Symbols(
            self.items[:count] ^ other.items[:count], self.checks[:count] ^ other.checks[:count]
        )


def unpack_untrusted(untrusted_run: bytes) -> Symbols:
    """Decodes packed symbols, dropping an incomplete last one."""
    whole = untrusted_run[: len(untrusted_run) // SYMBOL_BYTES * SYMBOL_BYTES]
    packed = np.frombuffer(whole, _LAYOUT)
    return Symbols(packed["items"].astype(np.uint64), packed["checks"].astype(np.uint64))


@dataclass(slots=True)
class Walk:
    """The encoder's state: each item's next symbol, and the generator state for its next step."""

    items: Numbers
    checks: Numbers
    states: Numbers
    places: Places

    @classmethod
    def begin(cls, items: Numbers) -> Walk:
        """Starts every item at symbol 0."""
        mixed = _mixed(items)
        return cls(items, mixed >> _S32, mixed, np.zeros(len(items), np.int64))

    def fold(self, symbols: Symbols) -> None:
        """XORs the items into each of their remaining symbols within `symbols`."""
        alive = np.flatnonzero(self.places < len(symbols))
        items, checks = self.items[alive], self.checks[alive]
        states, places = self.states[alive], self.places[alive]
        while len(alive):
            np.bitwise_xor.at(symbols.items, places, items)
            np.bitwise_xor.at(symbols.checks, places, checks)
            states = states * _WALK
            places = places + _steps(states, places)
            is_past = places >= len(symbols)
            if is_past.any():
                self.states[alive[is_past]] = states[is_past]
                self.places[alive[is_past]] = places[is_past]
                left = ~is_past
                alive, items, checks = alive[left], items[left], checks[left]
                states, places = states[left], places[left]


def _steps(states: Numbers, places: Places) -> Places:
    stretch = _SPAN / np.sqrt(states.astype(np.float64) + 1.0) - 1.0
    return np.minimum((places + 1.5) * stretch, _SPAN).astype(np.int64) + 1


def peel(difference: Symbols) -> tuple[Numbers, bool]:
    """Returns the decoded items and whether they are complete. Modifies `difference`.

    The work is bounded for any input: each item is peeled once, and at most one per symbol.
    """
    found: list[Numbers] = []
    known, count = np.zeros(0, np.uint64), 0
    for _ in range(PEEL_ROUNDS_MAX):
        shown = np.flatnonzero(
            (difference.checks != 0) & (_mixed(difference.items) >> _S32 == difference.checks)
        )
        items = np.sort(difference.items[shown])  # `np.unique` would import numpy.ma, for 70 ms
        items = np.delete(items, np.flatnonzero(items[1:] == items[:-1]))
        fresh = items[~is_among(items, known)]
        if not len(fresh) or count + len(fresh) > len(difference):
            break
        Walk.begin(fresh).fold(difference)
        found.append(fresh)
        known, count = np.concatenate([known, fresh]), count + len(fresh)
    is_whole = not difference.items.any() and not difference.checks.any()
    return (np.concatenate(found) if found else known), is_whole
