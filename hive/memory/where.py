"""Filters on metadata, such as `{"row": {"$gte": 3}}`.

Metadata is flattened to *fields*: the hash of a path and an encoded value. The encoding sorts
like the values do, so a filter compiles to comparisons of bytes, which every search backend
evaluates alike.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Final, NamedTuple

from hive.errors import ConfigError

PATH_BYTES: Final = 8
ORDERED_BYTES_MAX: Final = 256
"""A longer string is stored as its start and a hash: enough for equality, not for order."""
CONDITION_COUNT_MAX: Final = 32
OPERATORS: Final = ("$eq", "$ne", "$gt", "$gte", "$lt", "$lte", "$in", "$nin", "$contains")

_EXPONENT_BIAS: Final = 1_000
_COMPLEMENT: Final = bytes(range(255, -1, -1))
_END: Final = b"\xff"
"""Sorts after the second byte of every encoded value."""


class Field(NamedTuple):
    """One value of a memory's metadata. Null values have no field."""

    path: bytes
    value: bytes


@dataclass(frozen=True, slots=True)
class Condition:
    """Holds if a value at `path` is one of `values`, or lies in `low <= value < high`."""

    path: bytes
    values: tuple[bytes, ...] = ()
    low: bytes = b""
    high: bytes = b""
    or_missing: bool = False
    """It also holds if the path has no value."""
    is_negated: bool = False


def flatten(metadata: Mapping[str, Any], above: str = "") -> Iterator[Field]:
    """A field for each value at any depth of objects, and for each element of a list."""
    for name, value in metadata.items():
        path = above + name
        if value is not None:
            yield Field(_path(path), _encoded(value))
        if isinstance(value, dict):
            yield from flatten(value, f"{path}.")
        elif isinstance(value, list):
            elements = _path(path, of_elements=True)
            yield from (Field(elements, each) for each in dict.fromkeys(map(_encoded, value)))


def compile_where(where: Mapping[str, Any]) -> tuple[Condition, ...]:
    """The conditions that must all hold; raises `ConfigError`."""
    conditions = tuple(_conditions(where, ""))
    if len(conditions) > CONDITION_COUNT_MAX:
        raise ConfigError(
            f"`where` has {len(conditions)} conditions",
            hint=f"use at most {CONDITION_COUNT_MAX}; $in takes many values as one condition",
        )
    return conditions


def _conditions(where: Mapping[str, Any], above: str) -> Iterator[Condition]:
    for name, wanted in where.items():
        if name.startswith("$") and above:
            yield _condition(above[:-1], name, wanted)
        elif name.startswith("$"):
            raise ConfigError(
                f"`where` starts with the operator {name[:64]!r} instead of a field",
                hint='write {"row": {"$gte": 3}}; all fields must match, and $in gives a choice',
            )
        elif isinstance(wanted, Mapping) and wanted:
            yield from _conditions(wanted, f"{above}{name}.")
        else:
            yield _condition(above + name, "$eq", wanted)


def _condition(name: str, operator: str, operand: Any) -> Condition:
    where = f"`where`: {operator[:64]} on {name[:64]!r}"
    if operator not in OPERATORS:
        raise ConfigError(f"{where} is unknown", hint=f"use one of {', '.join(OPERATORS)}")
    if operator == "$contains":
        return Condition(_path(name, of_elements=True), (_encoded(operand),))
    if operator in ("$eq", "$ne", "$in", "$nin"):
        options = operand if operator in ("$in", "$nin") else [operand]
        if not isinstance(options, list | tuple):
            raise ConfigError(f"{where} needs a list", hint=f'write {{"{operator}": [1, 2]}}')
        return Condition(
            _path(name),
            tuple(sorted(map(_encoded, options))),
            or_missing=None in options,
            is_negated=operator in ("$ne", "$nin"),
        )
    is_short_text = isinstance(operand, str) and len(operand.encode()) < ORDERED_BYTES_MAX
    if not is_short_text and type(operand) not in (int, float):
        raise ConfigError(
            f"{where} cannot compare with this value",
            hint=f"give a number, or a string of less than {ORDERED_BYTES_MAX} bytes",
        )
    bound = _encoded(operand)
    same_type = bound[:1]
    bound += b"\0" if operator in ("$gt", "$lte") else b""  # the next possible value
    if operator in ("$gt", "$gte"):
        return Condition(_path(name), low=bound, high=same_type + _END)
    return Condition(_path(name), low=same_type, high=bound)


def _path(name: str, *, of_elements: bool = False) -> bytes:
    person = b"elements" if of_elements else b""
    return hashlib.blake2b(name.encode(), digest_size=PATH_BYTES, person=person).digest()


def _encoded(value: Any) -> bytes:
    """A type byte, then bytes that are equal for equal values; 3 equals 3.0, but not "3"."""
    if isinstance(value, str):
        text = value.encode()
        is_long = len(text) > ORDERED_BYTES_MAX
        return b"s" + (text[:ORDERED_BYTES_MAX] + _hash([text]) if is_long else text)
    if value is None or isinstance(value, bool):
        return {None: b"0", False: b"f", True: b"t"}[value]
    if isinstance(value, int | float):
        return b"n" + _number(Decimal(str(value)))
    if isinstance(value, Mapping):
        return b"o" + _hash(
            [_encoded(each) for name in sorted(value) for each in (name, value[name])]
        )
    return b"l" + _hash([_encoded(each) for each in value])


def _number(number: Decimal) -> bytes:
    """Sign, exponent and digits, so that large integers compare exactly."""
    if not number:
        return b"\2"
    # In ASCII, so that no complemented digit equals the `_END` of a shorter negative number.
    digits = "".join(map(str, number.as_tuple().digits)).rstrip("0").encode()
    magnitude = (number.adjusted() + _EXPONENT_BIAS).to_bytes(2) + digits
    return b"\3" + magnitude if number > 0 else b"\1" + magnitude.translate(_COMPLEMENT) + _END


def _hash(parts: list[bytes]) -> bytes:
    content = b"".join(len(each).to_bytes(4) + each for each in parts)
    return hashlib.blake2b(content, digest_size=16).digest()
