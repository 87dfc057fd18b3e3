"""The `where` of a pattern query, such as `{"?score": {"$gte": 7.5}}`.

It has the operators of the filters on metadata. A number compares with the names that are decimal
numbers, and a string with all names, by code point. An entity equals each of its aliases.
"""

from __future__ import annotations

import operator
import re
import unicodedata
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any, Final, NamedTuple

from hive.errors import ConfigError
from hive.graph.patterns.values import NULL, Value, all_names, shown_name
from hive.memory.queries.where import CONDITION_COUNT_MAX, GROUP_OPERATORS, OPERATORS

_DECIMAL: Final = re.compile(r"[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]{1,3})?")
_ORDERINGS: Final[dict[str, Callable[[Any, Any], bool]]] = {
    "$gt": operator.gt,
    "$gte": operator.ge,
    "$lt": operator.lt,
    "$lte": operator.le,
}
_EXAMPLE: Final = 'write {"?score": {"$gte": 7.5}}'

type Bindings = Mapping[str, Value]


class Condition(NamedTuple):
    """A test of the values of some variables."""

    variables: tuple[str, ...]
    holds: Callable[[Bindings], bool]

    def accepts(self, values: Sequence[Value]) -> bool:
        """`holds` for values in the order of `variables`."""
        return self.holds(dict(zip(self.variables, values, strict=True)))


def number_in(name: str) -> Decimal | None:
    return Decimal(name) if _DECIMAL.fullmatch(name) else None


def compile_conditions(where: Mapping[str, Any], variables: Collection[str]) -> list[Condition]:
    """The conditions that must all hold. Raises `ConfigError`."""
    return list(_Compiler(variables).conditions(where))


class _Compiler:
    def __init__(self, variables: Collection[str]) -> None:
        self._variables = variables
        self._count = 0

    def conditions(self, where: Mapping[str, Any]) -> Iterator[Condition]:
        for key, wanted in where.items():
            if key in GROUP_OPERATORS:
                yield from self._group(key, wanted)
            elif key not in self._variables:
                raise ConfigError(
                    f"`where` has {key[:64]!r}, which is not a variable of `match` or `optional`",
                    hint=f"use one of {', '.join(self._variables) or 'them'}; {_EXAMPLE}",
                )
            elif isinstance(wanted, Mapping) and wanted:
                yield from (self._comparison(key, *test) for test in wanted.items())
            else:
                yield self._comparison(key, "$eq", wanted)

    def _group(self, connective: str, filters: Any) -> Iterator[Condition]:
        is_list = isinstance(filters, list | tuple) and filters
        if not (is_list and all(part and isinstance(part, Mapping) for part in filters)):
            raise ConfigError(
                f"`where`: {connective} needs a list of one or more filters, none of them empty",
                hint=f'write {{"{connective}": [{{"?a": "Ada"}}, {{"?age": {{"$lt": 30}}}}]}}',
            )
        parts = [list(self.conditions(part)) for part in filters]
        tests = [test for part in parts for test in part]
        if connective == "$and":
            yield from tests
        else:
            yield Condition(
                tuple(dict.fromkeys(name for test in tests for name in test.variables)),
                lambda bound: any(all(test.holds(bound) for test in part) for part in parts),
            )

    def _comparison(self, variable: str, name: str, operand: Any) -> Condition:
        self._count += 1
        if self._count > CONDITION_COUNT_MAX:
            raise ConfigError(
                f"`where` has more than {CONDITION_COUNT_MAX} conditions",
                hint="$in takes many values as one condition",
            )
        place = f"`where`: {name[:64]} on {variable}"
        if name not in OPERATORS:
            raise ConfigError(f"{place} is unknown", hint=f"use one of {', '.join(OPERATORS)}")
        is_list = name in ("$in", "$nin")
        if is_list and not isinstance(operand, list | tuple):
            raise ConfigError(f"{place} needs a list", hint=f'write {{"{name}": ["Ada", "Bo"]}}')
        if isinstance(operand, str) and operand in self._variables:
            return _between(variable, name, operand)
        if name in _ORDERINGS:
            test = _ordering(_ORDERINGS[name], _operand(operand, place, (str, int, float)))
        elif name == "$contains":
            test = _containing(_operand(operand, place, (str,)))
        else:
            kinds = (str, int, float, type(None))
            test = _among([_operand(x, place, kinds) for x in (operand if is_list else [operand])])
        is_negated = name in ("$ne", "$nin")
        return Condition((variable,), lambda bound: test(bound[variable]) != is_negated)


def _operand(operand: object, place: str, kinds: tuple[type, ...]) -> Any:
    if type(operand) not in kinds:
        expected = "a name or a number" if int in kinds else "a part of a name"
        raise ConfigError(f"{place} cannot compare with this value", hint=f"give {expected}")
    if isinstance(operand, str):
        return unicodedata.normalize("NFC", operand)
    return NULL if operand is None else Decimal(str(operand))


def _among(options: Sequence[str | Decimal]) -> Callable[[Value], bool]:
    names = {" ".join(option.split()) for option in options if isinstance(option, str)}
    numbers = {option for option in options if isinstance(option, Decimal)}

    def is_among(value: Value) -> bool:
        is_number = bool(numbers) and number_in(shown_name(value)) in numbers
        return is_number or not names.isdisjoint(all_names(value))

    return is_among


def _containing(part: str) -> Callable[[Value], bool]:
    return lambda value: value != NULL and part in shown_name(value)


def _ordering(compare: Callable[[Any, Any], bool], bound: str | Decimal) -> Callable[[Value], bool]:
    def is_in_order(value: Value) -> bool:
        name = shown_name(value)
        comparable = (name or None) if isinstance(bound, str) else number_in(name)
        return comparable is not None and compare(comparable, bound)

    return is_in_order


def _between(first: str, name: str, second: str) -> Condition:
    """Compares two variables. Two decimal names compare as numbers."""

    def holds(bound: Bindings) -> bool:
        if name in ("$eq", "$ne"):
            is_other = set(all_names(bound[first])).isdisjoint(all_names(bound[second]))
            return is_other == (name == "$ne")
        left = shown_name(bound[first])
        right = shown_name(bound[second])
        if NULL in (left, right):
            return False
        if name == "$contains":
            return right in left
        numbers = number_in(left), number_in(right)
        return _ORDERINGS[name](*((left, right) if None in numbers else numbers))

    return Condition(tuple(dict.fromkeys((first, second))), holds)
