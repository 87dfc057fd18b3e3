"""Filters on metadata, such as `{"row": {"$gte": 3}}`.

Metadata is flattened to *fields*: the hash of a path and an encoded value. The encoding sorts
like the values do, so a filter compiles to comparisons of bytes, which every search backend
evaluates alike.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, Final, NamedTuple

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.metadata import METADATA_BYTES_MAX

PATH_BYTES: Final = 8
ORDERED_BYTES_MAX: Final = 256
"""A longer string is stored as its start and a hash: enough for equality, not for order."""
CONDITION_COUNT_MAX: Final = 32
VALUE_COUNT_MAX: Final = 131_072
"""Values in the operands of one filter, including those inside lists and objects."""
OPERATORS: Final = ("$eq", "$ne", "$gt", "$gte", "$lt", "$lte", "$in", "$nin", "$contains")
GROUP_OPERATORS: Final = ("$and", "$or")

_EXPONENT_BIAS: Final = 1_000
_COMPLEMENT: Final = bytes(range(255, -1, -1))
_NULL: Final = b"0"
_END: Final = b"\xff"
"""Sorts after the second byte of every encoded value."""


class Field(NamedTuple):
    """One value of a memory's metadata. Null values have no field."""

    path: bytes
    value: bytes


@dataclass(frozen=True)
class Condition:
    """Holds if a value at `path` is one of `values`, or lies in `low <= value < high`."""

    path: bytes
    values: tuple[bytes, ...] = ()
    low: bytes = b""
    high: bytes = b""
    or_missing: bool = False
    """It also holds if the path has no value."""
    is_negated: bool = False
    elements_path: bytes = b""
    """If set, it also holds if an element of the list at `path` is one of `values`."""

    @cached_property
    def options(self) -> frozenset[bytes]:
        """`values` as a set, built once for all the namespaces of a query."""
        return frozenset(self.values)

    @cached_property
    def on_elements(self) -> Condition:
        """The test of a list's elements. A null in a list does not make the list null."""
        return Condition(self.elements_path, tuple(each for each in self.values if each != _NULL))


@dataclass(frozen=True, slots=True)
class Group:
    """Two or more clauses, combined with OR if `is_any` and with AND otherwise."""

    is_any: bool
    parts: tuple[Clause, ...]


Clause = Condition | Group


def flatten(metadata: Mapping[str, Any]) -> Iterator[Field]:
    """A field for each value at any depth of objects, and for each element of a list."""
    return _fields(metadata, _hasher(""), _hasher("", of_elements=True))


def _fields(
    metadata: Mapping[str, Any], above: hashlib.blake2b, elements_above: hashlib.blake2b
) -> Iterator[Field]:
    """Continues the parent's hashes, so that a long name is not hashed again for each child."""
    for name, value in metadata.items():
        if value is not None:
            yield Field(_extended(above, name).digest(), _encoded(value))
        if isinstance(value, dict):
            step = f"{name}."
            yield from _fields(value, _extended(above, step), _extended(elements_above, step))
        elif isinstance(value, list):
            elements = _extended(elements_above, name).digest()
            yield from (Field(elements, each) for each in dict.fromkeys(map(_encoded, value)))


def holds(clause: Clause, values: Mapping[bytes, Sequence[bytes]]) -> bool:
    """Tests one memory, given the values of its fields by path. Search backends test many."""
    if isinstance(clause, Group):
        return (any if clause.is_any else all)(holds(part, values) for part in clause.parts)
    own = values.get(clause.path, ())
    is_met = (
        (clause.or_missing and not own)
        or any(value in clause.options or clause.low <= value < clause.high for value in own)
        or (bool(clause.elements_path) and holds(clause.on_elements, values))
    )
    return is_met != clause.is_negated


def compile_where(where: Mapping[str, Any]) -> tuple[Clause, ...]:
    """The clauses that must all hold; raises `ConfigError`."""
    return tuple(_Compiler().clauses(where, ""))


class _Compiler:
    """Compiles one filter, and checks each limit before it does the work that the limit bounds."""

    def __init__(self) -> None:
        self._condition_count = self._value_count = 0

    def clauses(self, where: Mapping[str, Any], above: str) -> Iterator[Clause]:
        for name, wanted in where.items():
            if len(above) + len(name) > METADATA_BYTES_MAX:
                raise ConfigError(
                    f"`where` has a field name of more than {METADATA_BYTES_MAX} characters",
                    hint="no memory's metadata is that large; shorten the name",
                )
            if name in GROUP_OPERATORS:
                yield from self._group(name, wanted, above)
            elif name.startswith("$") and above:
                yield self._counted(above[:-1], name, wanted)
            elif name.startswith("$"):
                raise ConfigError(
                    f"`where` starts with the operator {name[:64]!r} instead of a field",
                    hint='write {"row": {"$gte": 3}}; only $and and $or combine filters',
                )
            elif isinstance(wanted, Mapping) and wanted:
                yield from self.clauses(wanted, f"{above}{name}.")
            else:
                yield self._counted(above + name, "$eq", wanted)

    def _group(self, operator: str, filters: Any, above: str) -> Iterable[Clause]:
        """An empty part is refused: it would match every memory, and so widen a forget."""
        is_list = isinstance(filters, list | tuple) and filters
        if not (is_list and all(each and isinstance(each, Mapping) for each in filters)):
            raise ConfigError(
                f"`where`: {operator} needs a list of one or more filters, none of them empty",
                hint=f'write {{"{operator}": [{{"user": "ann"}}, {{"row": 3}}]}}',
            )
        parts = [tuple(self.clauses(each, above)) for each in filters]
        if operator == "$and" or len(parts) == 1:
            return [clause for each in parts for clause in each]
        return [Group(True, tuple(Group(False, each) if each[1:] else each[0] for each in parts))]

    def _counted(self, name: str, operator: str, operand: Any) -> Condition:
        self._condition_count += 1
        if self._condition_count > CONDITION_COUNT_MAX:
            raise ConfigError(
                f"`where` has {self._condition_count} conditions or more",
                hint=f"use at most {CONDITION_COUNT_MAX}; $in takes many values as one condition",
            )
        self._count_values(operand)
        return _condition(name, operator, operand)

    def _count_values(self, operand: Any) -> None:
        if not isinstance(operand, (dict, list, tuple)):
            return
        self._value_count += len(operand)
        if self._value_count > VALUE_COUNT_MAX:
            raise ConfigError(
                f"`where` has more than {VALUE_COUNT_MAX} values",
                hint="split the list over several calls",
            )
        for each in operand.values() if isinstance(operand, dict) else operand:
            self._count_values(each)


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
            elements_path=b"" if operator == "$eq" else _path(name, of_elements=True),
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
    return _hasher(name, of_elements=of_elements).digest()


def _hasher(name: str, *, of_elements: bool = False) -> hashlib.blake2b:
    person = b"elements" if of_elements else b""
    return hashlib.blake2b(name.encode(), digest_size=PATH_BYTES, person=person)


def _extended(hasher: hashlib.blake2b, text: str) -> hashlib.blake2b:
    longer = hasher.copy()
    longer.update(text.encode())
    return longer


def _encoded(value: Any) -> bytes:
    """A type byte, then bytes that are equal for equal values; 3 equals 3.0, but not "3"."""
    if isinstance(value, str):
        text = value.encode()
        is_long = len(text) > ORDERED_BYTES_MAX
        return b"s" + (text[:ORDERED_BYTES_MAX] + _hash([text]) if is_long else text)
    if value is None or isinstance(value, bool):
        return {None: _NULL, False: b"f", True: b"t"}[value]
    if isinstance(value, int | float):
        return b"n" + _number(value)
    if isinstance(value, Mapping):
        return b"o" + _hash(
            [_encoded(each) for name in sorted(value) for each in (name, value[name])]
        )
    return b"l" + _hash([_encoded(each) for each in value])


def _number(number: float) -> bytes:
    """Sign, exponent and digits, so that large integers compare exactly."""
    if not number:
        return b"\2"
    mantissa, _, power = str(abs(number)).partition("e")
    whole, _, fraction = mantissa.partition(".")
    digits = (whole + fraction).lstrip("0")
    exponent = len(digits) - len(fraction) - 1 + int(power or 0)
    # In ASCII, so that no complemented digit equals the `_END` of a shorter negative number.
    magnitude = (exponent + _EXPONENT_BIAS).to_bytes(2) + digits.rstrip("0").encode()
    return b"\3" + magnitude if number > 0 else b"\1" + magnitude.translate(_COMPLEMENT) + _END


def _hash(parts: list[bytes]) -> bytes:
    content = b"".join(len(each).to_bytes(4) + each for each in parts)
    return hashlib.blake2b(content, digest_size=16).digest()
