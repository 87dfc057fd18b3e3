"""The text of a filter from which a listing's cursor key is derived.

Cursors outlive an upgrade, so this is a stored format. It began as the `repr` of these classes, and
is written out so that renaming or adding a field leaves cursors valid. Append a new field only when
it is set.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.where import Clause, Group

_SET_BY_THE_NODE: Final = (
    "hidden=frozenset(), corrections=Corrections(forgotten=frozenset(), replaced=frozenset(), "
    "current=frozenset(), ends_ms=frozenset())"
)
"""These are never part of a caller's query."""


def cursor_form(filter: RecallFilter) -> str:
    """It omits `source_paths`, which only spell out `source`."""
    added = f", without_kind={filter.without_kind!a}" if filter.without_kind else ""
    return (
        f"RecallFilter(orgs={filter.orgs!a}, authors={filter.authors!a}, tags={filter.tags!a}, "
        f"kinds={filter.kinds!a}, source={filter.source!a}, where={_clauses(filter.where)}, "
        f"key_prefix={filter.key_prefix!a}, since_ms={filter.since_ms}, "
        f"until_ms={filter.until_ms}, as_of_ms={filter.as_of_ms}, "
        f"valid_at_ms={filter.valid_at_ms}, include_superseded={filter.include_superseded}, "
        f"{_SET_BY_THE_NODE}{added})"
    )


def tuple_form(items: Sequence[str]) -> str:
    """Joins texts as Python writes a tuple."""
    return f"({items[0]},)" if len(items) == 1 else f"({', '.join(items)})"


def _clauses(clauses: Sequence[Clause]) -> str:
    return tuple_form([_clause(each) for each in clauses])


def _clause(clause: Clause) -> str:
    if isinstance(clause, Group):
        return f"Group(is_any={clause.is_any}, parts={_clauses(clause.parts)})"
    return (
        f"Condition(path={clause.path!a}, values={clause.values!a}, low={clause.low!a}, "
        f"high={clause.high!a}, or_missing={clause.or_missing}, is_negated={clause.is_negated})"
    )
