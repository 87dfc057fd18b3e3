"""Labelled, versioned records declared as dataclasses.

`@record(label, version)` makes a subclass of `Record` a frozen slotted dataclass. Its
fields carry their shapes: `key: Annotated[bytes, Octets(32, 32)]`. Nested parts are decorated
with `@part` and written as bare class names or `Annotated[tuple[Part, ...], Many(n)]`. The
encoded form is `[label, version, *fields]` (a part: `[*fields]`), in the order of declaration.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import (
    Annotated,
    Any,
    ClassVar,
    Self,
    TypeVar,
    dataclass_transform,
    get_args,
    get_origin,
    get_type_hints,
)

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.wire.codec import Array, Constant, Fields, Shape, decode_typed, encode, is_canonical
from hive.wire.ids import Digest, digest


@dataclass(frozen=True, slots=True)
class Many:
    """Marks a tuple of parts, at most `count_max`."""

    count_max: int


class Part:
    """A fixed-arity array inside a record; subclasses are decorated with `@part`."""

    __slots__ = ()
    SHAPE: ClassVar[Fields]
    _PARTS: ClassVar[tuple[tuple[int, bool, type[Part]], ...]]
    _NAMES: ClassVar[tuple[str, ...]]
    _IS_NAMED: ClassVar[bool]
    """Whether the constructor takes the fields by their names only."""

    def to_plain(self) -> tuple[Any, ...]:
        """The fields as plain values, nested parts as arrays."""
        values = [getattr(self, name) for name in self._NAMES]
        for position, is_many, _ in self._PARTS:
            value = values[position]
            values[position] = (
                tuple([item.to_plain() for item in value]) if is_many else value.to_plain()
            )
        return tuple(values)

    @classmethod
    def from_plain(cls, plain: tuple[Any, ...]) -> Self:
        """The part of a plain value that `SHAPE` has already checked."""
        if not cls._PARTS and not cls._IS_NAMED:
            return cls(*plain)
        values = list(plain)
        for position, is_many, nested in cls._PARTS:
            value = values[position]
            values[position] = (
                tuple(map(nested.from_plain, value)) if is_many else nested.from_plain(value)
            )
        if cls._IS_NAMED:
            return cls(**dict(zip(cls._NAMES, values, strict=True)))
        return cls(*values)


class Record(Part):
    """A part with a type label and a version before its fields; its digest is its id."""

    __slots__ = ()
    LABEL: ClassVar[str]
    VERSION: ClassVar[int]
    BODY_BYTES_MAX: ClassVar[int]
    BODY_SHAPE: ClassVar[Fields]

    def to_body(self) -> bytes:
        """The canonical `[label, version, *fields]`; raises `MalformedFrame` out of bounds."""
        plain: tuple[Any, ...] = (self.LABEL, self.VERSION, *self.to_plain())
        self.BODY_SHAPE.check(plain)
        body = encode(plain)
        if len(body) > self.BODY_BYTES_MAX:
            raise MalformedFrame(f"a {self.LABEL} record exceeds {self.BODY_BYTES_MAX} bytes")
        return body

    @classmethod
    def from_body_untrusted(cls, untrusted: bytes) -> Self:
        """Decodes canonical bytes of this label and version; raises `MalformedFrame`."""
        plain = decode_typed(untrusted, cls.BODY_SHAPE, bytes_max=cls.BODY_BYTES_MAX)
        if not is_canonical(untrusted, plain):
            raise MalformedFrame(f"a {cls.LABEL} record is not canonically encoded")
        return cls.from_plain(plain[2:])

    @classmethod
    def id_of(cls, body: bytes) -> Digest:
        """SHA-256(label ‖ 0 ‖ body)."""
        return digest(cls.LABEL, body)


R = TypeVar("R", bound=Record)


def _field_shape(hint: Any) -> tuple[Shape, bool, type[Part] | None]:
    if isinstance(hint, type) and issubclass(hint, Part):
        return hint.SHAPE, False, hint
    if get_origin(hint) is not Annotated:
        raise TypeError(f"{hint!r} has no wire shape annotation")
    inner, mark = get_args(hint)[:2]
    if not isinstance(mark, Many):
        return mark, False, None
    nested = get_args(inner)[0]
    return Array(nested.SHAPE, mark.count_max), True, nested


class _LazyShapes:
    """Stands in for a class attribute until `_derive_shapes` replaces it.

    Evaluating annotations is slow, and a command uses few of the records that it imports.
    """

    def __init__(self, cls: type[Part], name: str) -> None:
        self._cls, self._name = cls, name

    def __get__(self, instance: object, owner: type) -> Any:
        _derive_shapes(self._cls)
        return getattr(self._cls, self._name)


def _derive_shapes(cls: type[Part]) -> None:
    fields = dataclasses.fields(cls)  # type: ignore[arg-type]
    cls._NAMES = tuple(field.name for field in fields)
    cls._IS_NAMED = any(field.kw_only for field in fields)
    hints = get_type_hints(cls, include_extras=True)
    found = [_field_shape(hints[name]) for name in cls._NAMES]
    cls.SHAPE = Fields(tuple(shape for shape, _, _ in found))
    cls._PARTS = tuple(
        (position, is_many, nested)
        for position, (_, is_many, nested) in enumerate(found)
        if nested is not None
    )
    if issubclass(cls, Record):
        cls.BODY_SHAPE = Fields((Constant(cls.LABEL), Constant(cls.VERSION), *cls.SHAPE.fields))


def _defer_shapes(cls: type[Part], *names: str) -> None:
    """Makes the class read its annotations when one of the derived attributes is first used."""
    for name in ("SHAPE", "_PARTS", "_NAMES", "_IS_NAMED", *names):
        setattr(cls, name, _LazyShapes(cls, name))


@dataclass_transform(frozen_default=True, field_specifiers=(dataclasses.field,))
def part[P: Part](cls: type[P]) -> type[P]:
    """Makes a subclass of `Part` a frozen slotted dataclass."""
    made = dataclass(frozen=True, slots=True)(cls)
    _defer_shapes(made)
    return made


@dataclass_transform(frozen_default=True, field_specifiers=(dataclasses.field,))
def record(
    label: str, version: int, *, bytes_max: int, kw_only: bool = False, slots: bool = True
) -> Callable[[type[R]], type[R]]:
    """Makes a subclass of `Record` a frozen dataclass whose body is at most `bytes_max` long.

    `kw_only` and `slots` are the options of `dataclass`. A `cached_property` needs `slots=False`.
    """

    def complete(cls: type[R]) -> type[R]:
        made = dataclass(frozen=True, slots=slots, kw_only=kw_only)(cls)
        made.LABEL = label
        made.VERSION = version
        made.BODY_BYTES_MAX = bytes_max
        _defer_shapes(made, "BODY_SHAPE")
        return made

    return complete


def label_of_untrusted(body: bytes) -> str:
    """The label in front of a record's body, read without decoding the rest; "" where none is.

    Labels are at most 31 ASCII bytes; the array in front has at most 15 or 65,535 fields.
    """
    start = 3 if body[:1] == b"\xdc" else 1
    mark = body[start] if len(body) > start else 0
    if mark >> 5 != 0b101:
        return ""
    return body[start + 1 : start + 1 + (mark & 0x1F)].decode("ascii", "replace")


def version_of_untrusted(body: bytes) -> int:
    """The byte after a record's label: its version, if that is below 128."""
    start = 3 if body[:1] == b"\xdc" else 1
    try:
        mark = body[start]
        return body[start + 1 + (mark & 0x1F if mark >> 5 == 0b101 else 0)]
    except IndexError:
        return 0
