"""Translates a `RecallFilter` to SQL over `entries e`. Every value travels as a parameter."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from hive.memory.filters import RecallFilter
from hive.search.backend import Role
from hive.search.catalogue import label_hash


class Condition(NamedTuple):
    """A WHERE clause and its named parameters."""

    sql: str
    values: dict[str, Any]


def visible(namespaces: Sequence[str], filter: RecallFilter) -> Condition:
    """The same memories as `Catalogue.matching`."""
    labels = [label_hash("tag", tag) for tag in filter.tags]
    labels += [label_hash("source", filter.source)] if filter.source else []
    values = {
        "namespaces": list(namespaces),
        "orgs": list(filter.orgs),
        "authors": list(filter.authors),
        "labels": labels,
        "kinds": [label_hash("kind", kind) for kind in filter.kinds],
        "since": filter.since_ms,
        "until": filter.until_ms,
        "valid": filter.valid_at_ms,
        "as_of": None if filter.as_of_ms is None else (filter.as_of_ms + 1) << 16,
        "hidden": sorted(filter.hidden),
    }

    def given(**clauses: str) -> list[str]:
        return [sql for name, sql in clauses.items() if values[name] not in (None, [])]

    def written(alias: str) -> list[str]:
        return given(as_of=f"{alias}.hlc < %(as_of)s", hidden=f"{alias}.id <> ALL(%(hidden)s)")

    def unamended(*more: str) -> str:
        edge = "r.target = e.id AND r.namespace = e.namespace AND r.org = e.org AND r.org <> ''"
        clauses = [edge, *written("r"), *more]
        # OFFSET 0 keeps this an index probe per row, so that ordered scans can stop early.
        return f"NOT EXISTS (SELECT FROM entries r WHERE {' AND '.join(clauses)} OFFSET 0)"

    clauses = ["e.namespace = ANY(%(namespaces)s)", f"e.role <> {Role.INVALIDATE.value}"]
    clauses += written("e") + given(
        orgs="e.org = ANY(%(orgs)s)",
        authors="e.author = ANY(%(authors)s)",
        labels="e.labels @> %(labels)s::bigint[]",
        kinds="e.labels && %(kinds)s::bigint[]",
        since="e.created_ms >= %(since)s",
        until="e.created_ms <= %(until)s",
        valid="e.from_ms <= %(valid)s AND e.until_ms > %(valid)s AND "
        + unamended(f"r.role = {Role.INVALIDATE.value}", "r.until_ms <= %(valid)s"),
    )
    if not filter.include_superseded:
        clauses.append(unamended(f"r.role <> {Role.INVALIDATE.value}"))
        clauses.append(f"e.role <> {Role.REMOVE.value}")
    return Condition(" AND ".join(clauses), values)
