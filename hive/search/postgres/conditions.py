"""Translates a `RecallFilter` to SQL over `entries e`. Every value travels as a parameter."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Any, Final, NamedTuple

from hive.memory.queries.filters import Ended, RecallFilter
from hive.memory.queries.where import Clause, Group
from hive.search.backend import Role
from hive.search.storage.catalogue import UNINDEXED, label_hash
from hive.wire.clock import hlc_wall_ms_sql

AMENDS: Final = (
    "r.target = e.id AND (r.namespace = e.namespace AND r.org = e.org AND r.org <> '') IS TRUE"
)
"""Row `r` updates or invalidates row `e`. `IS TRUE` keeps the planner on the index of `target`:
a partition has no statistics just after a load or an erasure pass."""
OVERLAP_COUNT_MAX: Final = 1_024
"""`&&` can use the index, but compares each row with every value. `= ANY` hashes longer lists."""


class Condition(NamedTuple):
    """A WHERE clause and its named parameters."""

    sql: str
    values: dict[str, Any]
    ends: str = "true"
    """For `visible`: the condition under which the invalidation `r` has an effect."""


def visible(namespaces: Sequence[str], filter: RecallFilter, *, ranked: bool = False) -> Condition:
    """The same memories as `Catalogue.matching`; if `ranked`, without the unindexed ones."""
    labels = [label_hash("tag", tag) for tag in filter.tags]
    source = [label_hash("source", filter.source)] if filter.source else []
    labels += [] if filter.imported else source
    values: dict[str, Any] = {
        "namespaces": list(namespaces),
        "orgs": list(filter.orgs),
        "authors": list(filter.authors),
        "labels": labels,
        "source": source,
        "imported": sorted(filter.imported),
        "kinds": [label_hash("kind", kind) for kind in filter.kinds],
        "without_kind": [label_hash("kind", filter.without_kind)] if filter.without_kind else None,
        "key_prefix": filter.key_prefix.encode() or None,
        "unindexed": [label_hash(UNINDEXED, "")] if ranked else None,
        "since": filter.since_ms,
        "until": filter.until_ms,
        "valid": filter.valid_at_ms,
        "as_of": None if filter.as_of_ms is None else (filter.as_of_ms + 1) << 16,
        "hidden": sorted(filter.hidden),
        "last_row": filter.snapshot and filter.snapshot.last_row,
        "last_hlc": filter.snapshot and filter.snapshot.last_hlc,
        "left_out": sorted(filter.corrections.left_out(filter)),
        "current": sorted(filter.corrections.current),
        "ends_ms": dict(filter.corrections.ends_ms),  # for `Shortlist.fetch`
    }

    unended, ended_values = _unended(filter.ended)
    values |= ended_values
    is_unended = [each.format(alias="r") for each in unended]

    def given(**clauses: str) -> list[str]:
        return [sql for name, sql in clauses.items() if values[name] not in (None, [])]

    def written(alias: str) -> list[str]:
        return given(
            as_of=f"{alias}.hlc < %(as_of)s",
            hidden=f"{alias}.id <> ALL(%(hidden)s)",
            # As an expression, the row keeps the planner on the index that has the page's order.
            last_row=f"{alias}.row_id + 0 <= %(last_row)s",
            last_hlc=f"{alias}.hlc <= %(last_hlc)s",
        )

    def unamended(*more: str) -> str:
        clauses = [AMENDS, *written("r"), *more]
        # OFFSET 0 keeps this an index probe per row, so that ordered scans can stop early.
        return f"NOT EXISTS (SELECT FROM entries r WHERE {' AND '.join(clauses)} OFFSET 0)"

    clauses = ["e.namespace = ANY(%(namespaces)s)", f"e.role <> {Role.INVALIDATE.value}"]
    clauses += (each.format(alias="e") for each in unended)
    clauses += written("e") + given(
        left_out="e.id <> ALL(%(left_out)s)",
        orgs="e.org = ANY(%(orgs)s)",
        authors="e.author = ANY(%(authors)s)",
        labels="e.labels @> %(labels)s::bigint[]",
        imported="(e.labels @> %(source)s::bigint[] OR e.id = ANY(%(imported)s))",
        kinds="e.labels && %(kinds)s::bigint[]",
        without_kind="NOT e.labels && %(without_kind)s::bigint[]",
        key_prefix="e.key >= %(key_prefix)s AND e.key < %(key_prefix)s || '\\xff'::bytea",
        unindexed="NOT e.labels && %(unindexed)s::bigint[]",
        since="e.created_ms >= %(since)s",
        until="e.created_ms <= %(until)s",
        valid="e.from_ms <= %(valid)s AND e.until_ms > %(valid)s AND "
        + unamended(f"r.role = {Role.INVALIDATE.value}", "r.until_ms <= %(valid)s", *is_unended),
    )
    if not filter.include_superseded:
        clauses.append(f"e.role <> {Role.REMOVE.value}")
        later = ["r.key_hash = e.key_hash AND (r.hlc, r.id) > (e.hlc, e.id)", *written("r")]
        is_latest = f"NOT EXISTS (SELECT FROM entries r WHERE {' AND '.join(later)} OFFSET 0)"
        is_last = unamended(f"r.role <> {Role.INVALIDATE.value}")
        options = given(current="e.id = ANY(%(current)s)")
        options.append(f"({is_last} AND (e.key_hash IS NULL OR {is_latest}))")
        clauses.append(f"({' OR '.join(options)})")
    for number, each in enumerate(filter.where):
        on_fields = _on_fields(f"where_{number}", each)
        clauses.append(on_fields.sql)
        values |= on_fields.values
    return Condition(" AND ".join(clauses), values, " AND ".join(["true", *is_unended]))


def _unended(ended: Ended) -> tuple[list[str], dict[str, Any]]:
    """The clauses that leave out the ended rows of a table `{alias}`, and their parameters."""
    clauses = []
    values: dict[str, Any] = {}
    if ended.rows:
        # A binary search. `NOT IN` takes quadratic time once its hash table exceeds `work_mem`.
        clauses.append("mod(width_bucket({alias}.row_id, %(ended_bounds)s::bigint[]), 2) <> 1")
        values["ended_bounds"] = _run_bounds(ended.rows)
    for number, (up_to_ms, names) in enumerate(ended.namespaces_by_cutoff().items()):
        name = f"cutoff_{number}"
        values |= {name: up_to_ms, f"{name}_namespaces": names}
        covered = f"{hlc_wall_ms_sql('{alias}.hlc')} <= %({name})s"
        covered += f" AND {{alias}}.namespace = ANY(%({name}_namespaces)s)"
        clauses.append(f"NOT ({covered})")
    for number, (namespace, org, up_to_ms) in enumerate(ended.withheld):
        name = f"withheld_{number}"
        values |= {name: up_to_ms, f"{name}_namespace": namespace, f"{name}_org": org}
        covered = f"{hlc_wall_ms_sql('{alias}.hlc')} <= %({name})s"
        covered += f" AND {{alias}}.namespace = %({name}_namespace)s"
        clauses.append(f"({covered} AND {{alias}}.org = %({name}_org)s) IS NOT TRUE")
    return clauses, values


@lru_cache(maxsize=4)
def _run_bounds(rows: frozenset[int]) -> str:
    """Where each run of consecutive rows starts and stops: `{3,6,9,10}` for 3, 4, 5 and 9.

    A row is in a run if an odd number of bounds are at or below it. The array is text, because
    every statement repeats it, and psycopg would convert a list each time.
    """
    bounds = rows ^ {row + 1 for row in rows}
    return f"{{{','.join(map(str, sorted(bounds)))}}}"


def _on_fields(name: str, condition: Clause) -> Condition:
    """`fields` holds each path followed by its value."""
    if isinstance(condition, Group):
        parts = [_on_fields(f"{name}_{at}", each) for at, each in enumerate(condition.parts)]
        joined = (" OR " if condition.is_any else " AND ").join(each.sql for each in parts)
        return Condition(f"({joined})", dict(x for each in parts for x in each.values.items()))
    path = condition.path
    values: dict[str, Any] = {}

    def any_between(label: str, low: bytes, high: bytes) -> str:
        values.update({f"{label}_low": path + low, f"{label}_high": path + high})
        bounds = f"f >= %({label}_low)s AND f < %({label}_high)s"
        return f"EXISTS (SELECT FROM unnest(e.fields) f WHERE {bounds})"

    options = []
    if condition.values:
        tests = [condition, condition.on_elements] if condition.elements_path else [condition]
        values[name] = [each.path + value for each in tests for value in each.values]
        options.append(
            f"e.fields && %({name})s::bytea[]"
            if len(condition.values) <= OVERLAP_COUNT_MAX
            else f"EXISTS (SELECT FROM unnest(e.fields) f WHERE f = ANY(%({name})s::bytea[]))"
        )
    if condition.high:
        options.append(any_between(name, condition.low, condition.high))
    if condition.or_missing:
        options.append("NOT " + any_between(f"{name}_any", b"", b"\xff"))
    sql = f"({' OR '.join(options) or 'false'})"
    return Condition(f"NOT {sql}" if condition.is_negated else sql, values)
