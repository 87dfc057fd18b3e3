"""The values of variables.

Most values are plain names. The end of a link whose organisation has aliases for it is an `Entity`.
Links meet at a variable if one name belongs to all of their ends, so each join narrows the value's
`common` names. The value is shown as it is named in the pattern that defines the variable.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from hive.graph.patterns.budget import Budget

NULL: Final = ""
"""The value of a variable whose optional pattern has no match. No name is empty."""


@dataclass(frozen=True, slots=True, eq=False)
class Entity:
    """`Values` makes one object for equal fields, so entities compare by identity."""

    shown: str
    """The canonical name."""
    names: tuple[str, ...]
    common: tuple[str, ...]
    """The names that all links joined so far have at this variable."""


type Value = str | Entity


def shown_name(value: Value) -> str:
    return value if isinstance(value, str) else value.shown


def all_names(value: Value) -> tuple[str, ...]:
    return (value,) if isinstance(value, str) else value.names


def common_names(value: Value) -> tuple[str, ...]:
    return (value,) if isinstance(value, str) else value.common


class Values:
    """The entities of one query."""

    def __init__(self, budget: Budget) -> None:
        self._budget = budget
        self._entities: dict[tuple[str, tuple[str, ...], tuple[str, ...]], Entity] = {}
        self._met: dict[tuple[Value, Value, bool], Value] = {}
        self.ends_with: dict[str, dict[Entity, None]] = {}
        """For each name, the aliased link ends that have it."""

    @property
    def has_entities(self) -> bool:
        return bool(self._entities)

    def end(self, shown: str, names: tuple[str, ...]) -> Value:
        """The value of a link's end. `names` are sorted."""
        value = self._value(shown, names, names)
        if isinstance(value, Entity):
            for name in names:
                self.ends_with.setdefault(name, {})[value] = None
        return value

    def meet(self, value: Value, end: Value, *, defines: bool) -> Value:
        """A value after a join with a link's end. If the link's pattern `defines` the variable, the
        end gives it its names.
        """
        if value is end or (isinstance(value, str) and not defines):
            return value
        if (key := (value, end, defines)) not in self._met:
            self._budget.charge(len(all_names(end)) + len(all_names(value)))
            names = set(all_names(end))
            common = tuple(name for name in common_names(value) if name in names)
            source = end if defines else value
            self._met[key] = self._value(shown_name(source), all_names(source), common)
        return self._met[key]

    def narrowed(self, value: Value, name: str) -> Value:
        """The value with only this one of its common names."""
        return self.meet(value, name, defines=False)

    def widened(self, value: Value) -> Value:
        """The value with all of its names, for an optional or negated pattern."""
        if isinstance(value, str):
            return value
        self._budget.charge(len(value.names))
        return self._value(value.shown, value.names, value.names)

    def meeting(self, value: Value) -> Sequence[Value]:
        """The link ends that share a name with the value, among those read so far."""
        if isinstance(value, str):
            others = self.ends_with.get(value)
            return (value, *others) if others else (value,)
        self._budget.charge(len(value.common))
        ends: dict[Value, None] = dict.fromkeys(value.common)
        for name in value.common:
            ends.update(dict.fromkeys(self.ends_with.get(name, ())))
        return list(ends)

    def with_aliases(self, values: Iterable[Value]) -> list[Value]:
        """Those that can meet an end other than themselves."""
        if not self._entities:
            return []
        return [value for value in values if value in self.ends_with or type(value) is Entity]

    def _value(self, shown: str, names: tuple[str, ...], common: tuple[str, ...]) -> Value:
        if len(names) == 1:
            return shown
        if (key := (shown, names, common)) not in self._entities:
            self._entities[key] = Entity(*key)
        return self._entities[key]
