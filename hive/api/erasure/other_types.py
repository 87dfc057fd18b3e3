"""Finds the metadata filters that differ from a given one only in a value's type.

`{"order": "1042"}` does not match the number 1042. A forget with that filter would erase nothing,
and seem to have succeeded.
"""

from __future__ import annotations

import json
import re
from collections.abc import Container, Iterator, Mapping
from itertools import chain, combinations, islice
from typing import Any, Final

from hive.memory.queries.where import GROUP_OPERATORS

VARIANT_COUNT_MAX: Final = 64
_LITERAL: Final = re.compile(r"true|false|-?(0|[1-9]\d{0,63})(\.\d{1,32})?", re.ASCII)
_NEGATIONS: Final = ("$ne", "$nin")
"""With the other type they would match every memory, so they stay as they are."""
_RANGES: Final = ("$gt", "$gte", "$lt", "$lte")


def with_other_types(where: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    """First the filter with every condition in its other type, then those with one, two, and so on.

    `where` must have passed `compile_where`.
    """
    counter = _Rewriter(())
    counter.rewritten(where)
    positions = tuple(range(counter.count))
    subsets = chain.from_iterable(combinations(positions, size) for size in positions[1:])
    for changed in islice(chain([positions], subsets), VARIANT_COUNT_MAX if positions else 0):
        yield _Rewriter(changed).rewritten(where)


class _Rewriter:
    """Numbers the conditions that have another type, and changes those at the given positions."""

    def __init__(self, positions: Container[int]) -> None:
        self._positions = positions
        self.count = 0

    def rewritten(self, where: Mapping[str, Any]) -> dict[str, Any]:
        return {name: self._operand(name, wanted) for name, wanted in where.items()}

    def _operand(self, name: str, wanted: Any) -> Any:
        if name in GROUP_OPERATORS:
            return [self.rewritten(part) for part in wanted]
        if isinstance(wanted, Mapping) and not name.startswith("$"):
            return self.rewritten(wanted)
        if (other := _other_operand(name, wanted)) == wanted:
            return wanted
        self.count += 1
        return other if self.count - 1 in self._positions else wanted


def _other_operand(name: str, wanted: Any) -> Any:
    if name in _NEGATIONS:
        return wanted
    if name == "$in":
        return type(wanted)(map(_other_value, wanted))
    other = _other_value(wanted)
    # As a text, the bound 3 would be below any word, such as "unknown".
    is_number = type(other) in (int, float)
    return wanted if name in _RANGES and not is_number else other


def _other_value(value: Any) -> Any:
    """The value with the same spelling in JSON's other type, or else the value itself."""
    if isinstance(value, bool | int | float):
        return json.dumps(value)
    if isinstance(value, str) and _LITERAL.fullmatch(value):
        parsed = json.loads(value)
        return parsed if json.dumps(parsed) == value else value
    return value
