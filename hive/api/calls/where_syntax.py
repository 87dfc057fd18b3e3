"""Recognises other products' filter syntax in a `where` that `compile_where` has accepted.

`{"price": {"gte": 10}}` is also a valid test of the field `price.gte`, and would match nothing. It
is refused. A field that really has such a name is written `{"price.gte": {"$eq": 10}}`.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any, Final

from hive.api.calls.schema import ECHO_MAX
from hive.errors import ConfigError
from hive.memory.queries.where import GROUP_OPERATORS, OPERATORS

_COMPARISONS: Final = {
    **{operator[1:]: operator for operator in OPERATORS},
    **dict.fromkeys(("==", "=", "equal", "equals"), "$eq"),
    **dict.fromkeys(("!=", "neq", "not", "notequal"), "$ne"),
    **dict.fromkeys((">", "greaterthan"), "$gt"),
    **dict.fromkeys((">=", "ge", "greaterthanequal"), "$gte"),
    **dict.fromkeys(("<", "lessthan"), "$lt"),
    **dict.fromkeys(("<=", "le", "lessthanequal"), "$lte"),
    **dict.fromkeys(("not_in", "notin", "not in"), "$nin"),
    "icontains": "$contains",
}
_CONNECTIVES: Final = {
    **dict.fromkeys(("and", "must"), "$and"),
    **dict.fromkeys(("or", "should"), "$or"),
    **dict.fromkeys(("not", "nor", "must_not"), "$ne or $nin"),
}
_OPERAND_LISTS: Final = frozenset({"conditions", "operands", "filters"})
"""These are also ordinary names of fields, so they count only with a list of filters."""


def require_own_syntax(where: Mapping[str, Any], above: str = "") -> None:
    """Raises `ConfigError` for an operator without `$`. `above` is the path, with a final dot."""
    _refuse_described_comparison(where)
    for name, wanted in where.items():
        if name in GROUP_OPERATORS:
            for part in wanted:
                require_own_syntax(part, above)
        elif not name.startswith("$"):
            if advice := _advice(above, name, wanted):
                field = json.dumps((above + name)[:ECHO_MAX], ensure_ascii=False)
                raise ConfigError(
                    f"`where` has {name[:ECHO_MAX]!r}, which looks like an operator without `$`",
                    hint=f'{advice}. For a field of that name, write {{{field}: {{"$eq": VALUE}}}}',
                )
            if isinstance(wanted, Mapping):
                require_own_syntax(wanted, f"{above}{name}.")


def _refuse_described_comparison(where: Mapping[str, Any]) -> None:
    """As in `{"field": "price", "operator": ">", "value": 10}`."""
    has_value = any(name.startswith("value") for name in where)
    if not (has_value and where.keys() & {"field", "key", "path"}):
        return
    for name in ("operator", "op", "type"):
        if isinstance(word := where.get(name), str) and word.lower() in _COMPARISONS:
            raise ConfigError(
                f"`where` has {word!r}, which looks like an operator without `$`",
                hint=f'write {{FIELD: {{"{_COMPARISONS[word.lower()]}": VALUE}}}}. '
                f'For a field with that value, write {{"{name}": {{"$eq": "{word}"}}}}',
            )


def _advice(above: str, name: str, wanted: object) -> str:
    """How to write the operator that a name seems to be; empty for an ordinary field."""
    if not above and isinstance(wanted, Mapping) and all(key.startswith("$") for key in wanted):
        return ""
    word = name.lower()
    is_list = isinstance(wanted, list | tuple) and all(isinstance(x, Mapping) for x in wanted)
    if word in _CONNECTIVES and (is_list or isinstance(wanted, Mapping)):
        return f"to combine or negate filters, use {_CONNECTIVES[word]}"
    if word in _OPERAND_LISTS and is_list and wanted:
        return "to combine filters, use $and or $or"
    start, _, suffix = name.rpartition("__")
    if (above or start) and (operator := _COMPARISONS.get(suffix.lower())):
        field = json.dumps((above + start).removesuffix(".")[:ECHO_MAX], ensure_ascii=False)
        return f'write {{{field}: {{"{operator}": VALUE}}}}'
    return ""


def where_warnings(where: Mapping[str, Any], *, is_nested: bool = False) -> Iterator[str]:
    """Warnings for a name or a value that is valid, but means something else in other products."""
    for name, wanted in where.items():
        if name in GROUP_OPERATORS:
            for part in wanted:
                yield from where_warnings(part, is_nested=is_nested)
        elif not name.startswith("$"):
            if not is_nested and name.lower().partition(".")[0] == "metadata":
                yield (
                    f"`where` read {name[:ECHO_MAX]!r} as a field name. "
                    "Names start inside the metadata, so leave `metadata` out."
                )
            if wanted == "*":
                yield '`where` read "*" as text. For any value, write {"$ne": null}.'
            if isinstance(wanted, Mapping):
                yield from where_warnings(wanted, is_nested=True)
