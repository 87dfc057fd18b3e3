"""Canonical msgpack: typed shapes, arity and size caps, re-encode and compare.

Signed bytes are fixed-arity arrays of integers, octets, UTF-8 text, booleans and arrays; no
maps, floats, nil or extensions. A decode has two halves that ingress counts as two steps:
`decode_typed` (bounds, types, arity) and `is_canonical` (the bytes are the only encoding of
the value). `decode_untrusted` does both and raises `MalformedFrame` and nothing else.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from typing import Any, Final, Protocol, TypeAlias

import msgpack

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass

Plain: TypeAlias = "int | bytes | str | bool | Sequence[Plain]"

INTEGER_MAX = 2**64 - 1
_CHARACTER_BYTES_MAX: Final = 4


class Checker(Protocol):
    """What a decoded value is checked by; `check` raises `MalformedFrame` where it does not fit."""

    def check(self, value: object) -> None: ...


class Shape(Checker, Protocol):
    """What a decoded value must look like."""


@dataclass(frozen=True, slots=True)
class Integer:
    """An integer in `lowest..highest`, both included; a boolean is not an integer."""

    lowest: int = 0
    highest: int = INTEGER_MAX

    def check(self, value: object) -> None:
        if type(value) is not int:
            raise MalformedFrame("an integer was expected")
        if not self.lowest <= value <= self.highest:
            raise MalformedFrame("an integer is out of range")


@dataclass(frozen=True, slots=True)
class Octets:
    """Bytes whose length lies in `bytes_min..bytes_max`."""

    bytes_min: int
    bytes_max: int

    def check(self, value: object) -> None:
        if type(value) is not bytes:
            raise MalformedFrame("bytes were expected")
        if not self.bytes_min <= len(value) <= self.bytes_max:
            raise MalformedFrame("a byte string has the wrong length")


@dataclass(frozen=True, slots=True)
class Text:
    """Text whose UTF-8 form is at most `bytes_max` long.

    Writers normalise to NFC. Readers do not check that, because the answer depends on the
    interpreter's Unicode version, and peers would disagree about the same signed bytes.
    """

    bytes_max: int

    def check(self, value: object) -> None:
        if not isinstance(value, str):
            raise MalformedFrame("text was expected")
        if value.isascii():
            if len(value) > self.bytes_max:
                raise MalformedFrame("text is too long")
            return
        if len(value.encode("utf-8", "surrogatepass")) > self.bytes_max:
            raise MalformedFrame("text is too long")


@dataclass(frozen=True, slots=True)
class Flag:
    """A boolean."""

    def check(self, value: object) -> None:
        if type(value) is not bool:
            raise MalformedFrame("a boolean was expected")


@dataclass(frozen=True, slots=True)
class Constant:
    """Exactly this integer or text: type labels and versions."""

    value: int | str

    def check(self, value: object) -> None:
        if type(value) is not type(self.value) or value != self.value:
            raise MalformedFrame(f"{self.value!r} was expected")


@dataclass(frozen=True, slots=True)
class Array:
    """At most `count_max` values of one shape."""

    item: Shape
    count_max: int

    def check(self, value: object) -> None:
        if type(value) is not tuple:
            raise MalformedFrame("an array was expected")
        if len(value) > self.count_max:
            raise MalformedFrame("an array is too long")
        check = self.item.check
        for item in value:
            check(item)


@dataclass(frozen=True, slots=True)
class Fields:
    """A fixed-arity array, one shape a field."""

    fields: tuple[Shape, ...]
    _bounds: tuple[_Bounds, ...] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "_bounds", tuple(map(_bounds_of, self.fields)))

    def check(self, value: object) -> None:
        if type(value) is not tuple:
            raise MalformedFrame("an array was expected")
        if len(value) != len(self.fields):
            raise MalformedFrame(f"expected {len(self.fields)} fields, got {len(value)}")
        for (kind, lowest, highest, shape), item in zip(self._bounds, value, strict=True):
            if (
                type(item) is not kind
                or not lowest <= (item if kind is int else len(item)) <= highest
            ):
                shape.check(item)


_Bounds: TypeAlias = tuple[Any, int, int, Shape]


def _bounds_of(shape: Shape) -> _Bounds:
    """A type, and a range of values or lengths, in which every value fits the shape.

    Most fields are within it, and are checked without a call. `shape` decides about the others.
    """
    if type(shape) is Integer:
        return int, shape.lowest, shape.highest, shape
    if type(shape) is Constant and type(shape.value) is int:
        return int, shape.value, shape.value, shape
    if type(shape) is Octets:
        return bytes, shape.bytes_min, shape.bytes_max, shape
    if type(shape) is Text:
        return str, 0, shape.bytes_max // _CHARACTER_BYTES_MAX, shape
    return (tuple, 0, 0, shape) if type(shape) is Array else (None, 0, 0, shape)


class Unchecked:
    """Any value. Only for bytes that this node has checked and stored itself."""

    def check(self, value: object) -> None:
        """Accepts the value."""


def _refuse_extension(code: int, data: bytes) -> object:
    raise MalformedFrame("extension types are not part of the format")


encode: Final[Callable[[Plain], bytes]] = (
    msgpack.packb if msgpack.Packer.__module__ == "msgpack.fallback" else msgpack.Packer().pack
)
"""The one canonical encoding of a plain value; the caller has checked it against a shape.

Making a packer costs as much as packing a header, so threads share the C one, whose `pack` is
atomic. The pure Python packer is not thread-safe, so each call makes its own.
"""


def decode_typed(untrusted: bytes, shape: Checker, *, bytes_max: int) -> Any:
    """Decodes within `bytes_max` and checks types, arity and bounds; not yet canonical form."""
    if len(untrusted) > bytes_max:
        raise MalformedFrame(f"{len(untrusted)} bytes exceed the cap of {bytes_max}")
    try:
        value = msgpack.unpackb(
            untrusted,
            use_list=False,
            raw=False,
            strict_map_key=True,
            max_map_len=0,
            max_ext_len=0,
            ext_hook=_refuse_extension,
        )
    except MalformedFrame:
        raise
    except (ValueError, TypeError, RecursionError, OverflowError, msgpack.UnpackException) as error:
        raise MalformedFrame(f"not msgpack: {type(error).__name__}") from None
    shape.check(value)
    return value


def is_canonical(untrusted: bytes, value: Plain) -> bool:
    """Whether `untrusted` is the very encoding that `encode` gives for the decoded value."""
    return encode(value) == untrusted


def decode_untrusted(untrusted: bytes, shape: Checker, *, bytes_max: int) -> Any:
    """Decodes typed and canonical bytes from outside; raises `MalformedFrame`, nothing else."""
    value = decode_typed(untrusted, shape, bytes_max=bytes_max)
    if not is_canonical(untrusted, value):
        raise MalformedFrame("the bytes are not the canonical encoding")
    return value


PEEK_BYTES: Final = 8_192
_BIN_LENGTH_BYTES: Final = {b"\xc4": 1, b"\xc5": 2, b"\xc6": 4}


def peek_untrusted(untrusted: bytes, *path: int) -> bytes:
    """The byte string at a path of array indexes, as far as it lies within the first `PEEK_BYTES`.

    A byte string in the middle of the path is read as an encoded array. The result is empty if the
    path leads to no byte string. Nothing is validated.
    """
    head = untrusted[:PEEK_BYTES]
    unpacker = msgpack.Unpacker(max_buffer_size=PEEK_BYTES)
    unpacker.feed(head)
    try:
        for index in path:
            at = unpacker.tell()
            if length_bytes := _BIN_LENGTH_BYTES.get(head[at : at + 1]):
                unpacker.read_bytes(1 + length_bytes)
            if unpacker.read_array_header() <= index:
                return b""
            for _ in range(index):
                unpacker.skip()
    except ValueError, RecursionError, msgpack.UnpackException:
        return b""
    at = unpacker.tell() + 1
    start = at + _BIN_LENGTH_BYTES.get(head[at - 1 : at], 0)
    return head[start : start + int.from_bytes(head[at:start])]
