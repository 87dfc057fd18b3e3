"""Checks a pattern query, and decides what does not depend on the links."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from hive.errors import ConfigError
from hive.graph.model import Scope
from hive.graph.patterns.conditions import Condition, compile_conditions
from hive.graph.patterns.syntax import EXAMPLE, Term, Triple
from hive.graph.query.view import End

PATTERN_COUNT_MAX: Final = 16
COUNT: Final = "?count"
ENDS: Final[tuple[End, End]] = ("subject", "object")


class Pattern(NamedTuple):
    """One pattern of a request, with the links that it may use."""

    place: str
    """Where the request has it, such as `match[0]`."""
    text: str
    triple: Triple
    scope: Scope
    defines: tuple[str, ...] = ()
    """The variables that are shown as this pattern's links name them."""
    after: tuple[str, ...] = ()
    """The places of the patterns that must be joined before it."""

    def term(self, end: End) -> Term:
        return self.triple.subject if end == "subject" else self.triple.object

    def column(self, end: End) -> str:
        """A name at an end has a column too, with that one value."""
        term = self.term(end)
        return term.text if term.is_variable else f"{self.place}.{end}"

    @property
    def variables(self) -> tuple[str, ...]:
        terms = map(self.term, ENDS)
        return tuple(dict.fromkeys(term.text for term in terms if term.is_variable))


class Group(NamedTuple):
    """Patterns that must hold together: `match`, or one entry of `optional` or `without`."""

    place: str
    patterns: tuple[Pattern, ...]
    shared: tuple[str, ...]
    """Its variables that `match` binds."""
    own: tuple[str, ...]


class Output(NamedTuple):
    """The arguments that shape the rows."""

    select: Sequence[str] | None = None
    count_of: str | None = None
    order: Sequence[str] = ()


class Plan(NamedTuple):
    match: Group
    optional: tuple[Group, ...]
    without: tuple[Group, ...]
    conditions: tuple[Condition, ...]
    """Those on the rows before they are counted."""
    count_conditions: tuple[Condition, ...]
    columns: tuple[str, ...]
    count_of: str | None
    order: tuple[tuple[str, bool], ...]
    """Each variable to sort by, and whether in descending order."""

    @property
    def patterns(self) -> Iterator[Pattern]:
        for group in (self.match, *self.optional, *self.without):
            yield from group.patterns

    @property
    def keys(self) -> tuple[str, ...]:
        """The columns that identify a row: all except a count."""
        return tuple(name for name in self.columns if not (self.count_of and name == COUNT))

    @property
    def needed(self) -> tuple[str, ...]:
        """The variables from which the rows are made and sorted, starting with the `keys`."""
        others = [self.count_of] if self.count_of else [name for name, _ in self.order]
        return tuple(dict.fromkeys((*self.keys, *others)))


def make_plan(
    match: Sequence[Pattern],
    optional: Sequence[Sequence[Pattern]],
    without: Sequence[Sequence[Pattern]],
    where: Mapping[str, Any],
    output: Output,
) -> Plan:
    """Raises `ConfigError` for a request that has no single meaning."""
    main = _group("match", match, ())
    optionals = _side_groups("optional", optional, main, ())
    negations = _side_groups("without", without, main, optionals)
    variables = [*main.own, *(name for group in optionals for name in group.own)]
    count_of = output.count_of
    if count_of is not None:
        _require_known("count_of", count_of, variables)
        if COUNT in variables:
            raise ConfigError(f"`count_of` needs the name {COUNT}", hint="rename that variable")
    known = [*variables, COUNT] if count_of else variables
    columns = _columns(output, variables, known)
    order = tuple((name.lstrip("+-"), name.startswith("-")) for name in output.order)
    for name, _ in order:
        _require_known("order", name, columns if count_of else known)
    conditions = compile_conditions(where, known)
    on_count = [test for test in conditions if count_of and COUNT in test.variables]
    for name in (name for test in on_count for name in test.variables):
        _require_known(f"a condition on {COUNT}", name, columns)
    on_rows = tuple(test for test in conditions if test not in on_count)
    return Plan(main, optionals, negations, on_rows, tuple(on_count), columns, count_of, order)


def _columns(output: Output, variables: Sequence[str], known: Sequence[str]) -> tuple[str, ...]:
    select = output.select
    if select is None or not (select or output.count_of):
        select = [name for name in variables if name != output.count_of]
    for name in select:
        _require_known("select", name, known)
    if output.count_of in select:
        raise ConfigError(
            f"{output.count_of} is both selected and counted, so each count would be 1",
            hint="select only the variables to group by, or leave out `select`",
        )
    return tuple(dict.fromkeys([*select, COUNT] if output.count_of else select))


def _require_known(argument: str, name: str, known: Collection[str]) -> None:
    if name not in known:
        hint = f"use one of {', '.join(known)}" if known else "the patterns have no variable"
        raise ConfigError(f"{argument} cannot use {name[:70]!r}", hint=hint)


def _side_groups(
    argument: str, entries: Sequence[Sequence[Pattern]], main: Group, optionals: Sequence[Group]
) -> tuple[Group, ...]:
    groups: list[Group] = []
    hint = f'put patterns that belong together in one list: "{argument}": [["?a r ?b", "?b s ?c"]]'
    for position, patterns in enumerate(entries):
        group = _group(f"{argument}[{position}]", patterns, main.own)
        for other in groups if argument == "optional" else optionals:
            if both := [name for name in group.own if name in other.own]:
                raise ConfigError(
                    f"{group.place} and {other.place} share {both[0]}, which `match` does not bind",
                    hint=f"rename it in one of them, or {hint}",
                )
        if group.own and not group.shared:
            raise ConfigError(
                f"{group.place} shares no variable with `match`",
                hint=f"check the variables' names, or {hint}",
            )
        groups.append(group)
    return tuple(groups)


def _group(place: str, patterns: Sequence[Pattern], outer: Collection[str]) -> Group:
    if not patterns:
        raise ConfigError(f"{place} has no pattern", hint=f"give one, such as {EXAMPLE}")
    variables = dict.fromkeys(name for pattern in patterns for name in pattern.variables)
    shared = tuple(name for name in variables if name in outer)
    own = tuple(name for name in variables if name not in outer)
    return Group(place, _with_definitions(patterns, shared), shared, own)


def _with_definitions(patterns: Sequence[Pattern], shared: Collection[str]) -> tuple[Pattern, ...]:
    """Each variable is defined by its first pattern that needs a link.

    A chain of no links has no names of its own. If such a pattern must define a variable, it passes
    on the names of its other end, which must therefore be defined first.
    """
    definers = dict.fromkeys(shared, "")
    for pattern in patterns:
        for name in pattern.variables if pattern.triple.length_min else ():
            definers.setdefault(name, pattern.place)
    borrowed: set[str] = set()

    def undefined(pattern: Pattern) -> list[str]:
        return [name for name in pattern.variables if name not in definers]

    def has_defined_end(pattern: Pattern) -> bool:
        return any(not end.is_variable or end.text in definers for end in map(pattern.term, ENDS))

    while waiting := [pattern for pattern in patterns if undefined(pattern)]:
        first = next(filter(has_defined_end, waiting), waiting[0])
        borrowed.update(undefined(first))
        definers.update(dict.fromkeys(undefined(first), first.place))
    found = []
    for pattern in patterns:
        defines = tuple(name for name in pattern.variables if definers[name] == pattern.place)
        passes_on = not borrowed.isdisjoint(defines)
        needed = (definers[name] for name in pattern.variables if passes_on or name in borrowed)
        after = tuple(place for place in needed if place not in ("", pattern.place))
        found.append(pattern._replace(defines=defines, after=after))
    return tuple(found)
