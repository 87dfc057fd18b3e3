"""Finds likely mistakes in a valid request: in a time's unit, a namespace or a filter's syntax.

Times are ISO 8601 or Unix milliseconds. Unix seconds, read as milliseconds, fall in January 1970,
so `since` in seconds selects everything. An operation that erases refuses such a number; the others
use it as given and add a warning to their result.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from hive.api.calls.call import Call
from hive.api.calls.schema import ECHO_MAX
from hive.api.calls.spelling import likely_namespace
from hive.errors import ConfigError
from hive.graph.model import format_time, is_ambiguous_ms
from hive.memory.namespaces import is_namespace
from hive.memory.queries.where import GROUP_OPERATORS, OPERATORS
from hive.trust.records import OrgRecord

FILTER_TIMES: Final = ("since", "until", "valid_at", "as_of")
FIELD_TIMES: Final = ("valid_from_ms", "valid_until_ms", "created_at_ms")
SEARCHED_COUNT_MAX: Final = 256
"""Namespaces that are searched for a suggestion."""
SUGGESTION_COUNT: Final = 3

_TIMED: Final = frozenset({*FILTER_TIMES, *FIELD_TIMES, "items"})
_NUMBER: Final = re.compile(r"\s*\+?\d{1,10}(\.\d*)?\s*")
_BASIC_DATE: Final = re.compile(r"\s*(19[7-9]|20\d)\d(0[1-9]|1[0-2])[0-3]\d\s*")
"""ISO 8601 without hyphens, such as 20260517."""
_COMPARISONS: Final = {
    **{each[1:]: each for each in OPERATORS},
    "==": "$eq",
    "=": "$eq",
    "!=": "$ne",
    ">": "$gt",
    ">=": "$gte",
    "<": "$lt",
    "<=": "$lte",
    "equals": "$eq",
    "neq": "$ne",
    "not": "$ne",
    "ge": "$gte",
    "le": "$lte",
    "not_in": "$nin",
    "notin": "$nin",
    "not in": "$nin",
    "icontains": "$contains",
}
_CONNECTIVES: Final = {
    **dict.fromkeys(("and", "must"), "$and"),
    **dict.fromkeys(("or", "should"), "$or"),
    **dict.fromkeys(("not", "nor", "must_not"), "$ne or $nin"),
    **dict.fromkeys(("conditions", "operands", "filters"), "$and or $or"),
}


def require_unambiguous(arguments: Mapping[str, Any]) -> None:
    """Raises `ConfigError` for a number, or a numeric string, that looks like seconds or a year."""
    for name in FILTER_TIMES:
        value = number = arguments.get(name)
        if isinstance(value, str) and _NUMBER.fullmatch(value) and not _BASIC_DATE.fullmatch(value):
            number = float(value)
        if isinstance(number, int | float) and type(number) is not bool and _is_doubtful(number):
            raise ConfigError(
                f"`{name}` {str(value).strip()[:ECHO_MAX]} looks like {_likely_unit(number)}, and "
                "a forget does not guess a time; nothing was erased",
                hint=f"give an ISO 8601 date or time, such as {_likely_time(number)}",
            )


def time_warnings(arguments: Mapping[str, Any]) -> list[str]:
    """One warning for each argument name with a doubtful number, also in the items of a batch."""
    if _TIMED.isdisjoint(arguments):
        return []
    found = dict(_doubtful(arguments, FILTER_TIMES + FIELD_TIMES))
    for item in arguments.get("items", ()):
        found = dict(_doubtful(item, FIELD_TIMES)) | found
    return [
        f"`{name}` {value} looks like {_likely_unit(value)}, but was read as milliseconds: "
        f"{format_time(value)}. For {_likely_time(value)}, give "
        + ("that text." if name in FILTER_TIMES else "its Unix milliseconds.")
        for name, value in found.items()
    ]


def _doubtful(arguments: Mapping[str, Any], names: tuple[str, ...]) -> Iterator[tuple[str, int]]:
    for name in names:
        if type(value := arguments.get(name)) is int and is_ambiguous_ms(value):
            yield name, value


def _is_doubtful(number: float) -> bool:
    return 0 < number < 10**15 and is_ambiguous_ms(int(number))


def _is_year(number: float) -> bool:
    return 1_000 <= number <= 9_999


def _likely_unit(number: float) -> str:
    return "a year" if _is_year(number) else "Unix seconds"


def _likely_time(number: float) -> str | None:
    return f"{int(number)}-01-01" if _is_year(number) else format_time(int(number) * 1_000)


def where_warnings(where: Mapping[str, Any], *, is_nested: bool = False) -> Iterator[str]:
    """Warnings for other products' syntax in a filter that `compile_where` has accepted.

    Such a filter is also a valid test of fields with those names, so its meaning does not change.
    """
    has_operator = where.keys() & {"operator", "op"} or {"key", "type", "value"} <= where.keys()
    if has_operator and where.keys() & {"field", "key", "path"}:
        yield (
            f"`where` read {', '.join(where)[:ECHO_MAX]} as field names. "
            'Write a comparison as {"row": {"$gte": 3}}.'
        )
    for name, wanted in where.items():
        if name in GROUP_OPERATORS:
            for each in wanted:
                yield from where_warnings(each, is_nested=is_nested)
        elif not name.startswith("$"):
            if advice := _where_advice(name.lower(), wanted, is_nested):
                yield f"`where` read {name[:ECHO_MAX]!r} as a field name. {advice}"
            if wanted == "*":
                yield '`where` read "*" as text. For any value, write {"$ne": null}.'
            if isinstance(wanted, Mapping):
                yield from where_warnings(wanted, is_nested=True)


def null_warnings(where: object, field: str = "") -> Iterator[str]:
    """For a forget, where a null is often a variable that was never set."""
    if where is None and field:
        yield (
            f"`where` has null for {field[:ECHO_MAX]!r}, which selects every memory without that "
            "field. Check the value, and use `dry_run` to see what a filter selects."
        )
    elif isinstance(where, Mapping):
        for name, wanted in where.items():
            if name in ("$eq", "$in", *GROUP_OPERATORS):
                for each in [wanted] if name == "$eq" else wanted:
                    yield from null_warnings(each, field)
            elif not name.startswith("$"):
                yield from null_warnings(wanted, name)


def _where_advice(name: str, wanted: object, is_nested: bool) -> str:
    if name in _CONNECTIVES and isinstance(wanted, Mapping | list | tuple):
        return f"To combine or negate filters, use {_CONNECTIVES[name]}."
    field, _, suffix = name.rpartition("__")
    if (is_nested or field) and suffix in _COMPARISONS:
        return f'For the operator, write {{FIELD: {{"{_COMPARISONS[suffix]}": VALUE}}}}.'
    if not is_nested and name.partition(".")[0] == "metadata":
        return "Names start inside the metadata, so leave `metadata` out."
    return ""


def namespace_warnings(call: Call, prefix: object, result: Mapping[str, Any]) -> list[str]:
    """For an empty read, suggests full names for a prefix that lacks its start: `home/b` for `b`.

    Only readable namespaces are named, and an unreadable one looks like an absent one.
    """
    if not (isinstance(prefix, str) and is_namespace(prefix)):
        return []
    if any(result.get(key) for key in ("hits", "memories", "links", "changes")):
        return []
    if call.namespaces(prefix, 1):
        return []
    inner = f"/{prefix}/"
    longer = {
        name[: at + len(inner) - 1]
        for name in call.namespaces("", SEARCHED_COUNT_MAX)
        if (at := f"{name}/".find(inner)) >= 0
    }
    names = sorted(longer, key=lambda name: (len(name), name))[:SUGGESTION_COUNT]
    is_count = prefix.isdigit()  # as in `hive log -n 5`
    if not (names or is_count or _is_known_root(call, prefix.partition("/")[0])):
        meant = likely_namespace(prefix, call.default_namespace)
        names = [meant] if meant else []
    told = f"This node has no readable namespace {prefix}."
    return [f"{told} Did you mean the namespace {' or '.join(names)}?"] if names else []


def _is_known_root(call: Call, name: str) -> bool:
    """Whether the name is the first segment of a namespace that an organisation owns."""
    records = (signed.record for signed in call.node.trust.records_of(OrgRecord))
    return any(
        prefix.partition("/")[0] == name
        for record in records
        if isinstance(record, OrgRecord)
        for prefix in record.namespaces
    )
