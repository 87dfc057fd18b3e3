"""Bad bytes of good ones: flipped, cut, repeated and spliced, or changed inside their encoding."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, TypeVar

from hive.errors import MalformedFrame
from hive.wire.codec import decode_typed, encode
from hive.wire.randomness import Stream

T = TypeVar("T")

_SOUP_BYTES: Final = 64 * 1024


class Damage:
    """Makes bad bytes of good ones, repeatably."""

    def __init__(self, stream: Stream) -> None:
        self._stream = stream
        words = (stream.bits(256).to_bytes(32, "big") for _ in range(_SOUP_BYTES // 32))
        self._soup = b"".join(words)

    def below(self, bound: int) -> int:
        """A number below the bound."""
        return self._stream.below(bound)

    def pick(self, seeds: Sequence[T]) -> T:
        """One of them."""
        return seeds[self._stream.below(len(seeds))]

    def noise(self, bytes_max: int) -> bytes:
        """Random bytes of a random length."""
        at, size = self._stream.below(_SOUP_BYTES - bytes_max), self._stream.below(bytes_max + 1)
        return self._soup[at : at + size]

    def raw(self, good: bytes, other: bytes) -> bytes:
        """Flipped, cut, repeated or spliced."""
        if not good:
            return self.noise(64)
        at = self._stream.below(len(good))
        match self._stream.below(6):
            case 0:
                return good[:at]
            case 1:
                return good[:at] + good[at : at + 40] * 3 + good[at:]
            case 2:
                return good[:at] + other[at:]
            case _:
                bad = bytearray(good)
                for _ in range(1 + self._stream.below(4)):
                    bad[self._stream.below(len(bad))] = self._stream.below(256)
                return bytes(bad)

    def inside(self, good: bytes, other: bytes) -> bytes:
        """Well encoded, with values that no honest peer would say; else `raw`."""
        try:
            return encode(self._twisted(decoded(good), 0))
        except (MalformedFrame, ValueError, TypeError, OverflowError):
            return self.raw(good, other)

    def _twisted(self, value: Any, depth: int) -> Any:
        if isinstance(value, tuple) and value and depth < 8:
            at = self._stream.below(len(value))
            kept = list(value)
            match self._stream.below(8):
                case 0:
                    del kept[at]
                case 1:
                    kept.insert(at, kept[at])
                case _:
                    kept[at] = self._twisted(kept[at], depth + 1)
            return tuple(kept)
        match value:
            case bool():
                return not value
            case int():
                odd = (0, 1, 2**16, 2**32, 2**63, 2**64 - 1, value + 1, max(0, value - 1))
                return odd[self._stream.below(len(odd))]
            case bytes() if len(value) > 64 and self._stream.below(2):
                return self.inside(value, value)
            case bytes():
                return self.raw(value, value)
            case str():
                return value[: self._stream.below(len(value) + 1)] + "\u202e/" * (len(value) % 3)
            case _:
                return (value,)


class _Anything:
    """The shape of whatever the codec can read."""

    def check(self, value: object) -> None:
        """Nothing: it is damaged anyway."""


def decoded(message: bytes) -> Any:
    """The plain value of a message of any shape; raises `MalformedFrame`."""
    return decode_typed(message, _Anything(), bytes_max=len(message))
