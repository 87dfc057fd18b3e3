"""Fetches the rows that the node scores for one query. The filter is part of every statement."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import accumulate, pairwise
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.search.backend import Role
from hive.search.postgres.conditions import AMENDS, Condition
from hive.search.ranking.scoring import Part
from hive.search.storage.catalogue import NONE, Catalogue, Integers
from hive.search.storage.columns import Columns
from hive.store.postgres.schema import Connection

NEIGHBOUR_COUNT: Final = 2
"""The rows on each side of a memory that give it context."""
_READING_ORDER: Final = ("position", "created_ms", "hlc", "id")
# OFFSET 0 makes this one index probe per row, whatever the planner's statistics say.
_LISTED: Final = """unnest(%(rows)s::bigint[]) wanted,
    LATERAL (SELECT * FROM entries WHERE row_id = wanted OFFSET 0)"""
_INTEGER_OF_HALF: Final = np.zeros(1 << 16, dtype=np.int8)
"""A table is several times faster than numpy's conversion of half floats."""
_INTEGER_OF_HALF[np.arange(-128, 128).astype(np.float16).view(np.uint16)] = np.arange(-128, 128)


class _Fetched(NamedTuple):
    """A row of `entries`. Tuples of one thread sort in reading order."""

    thread: int
    position: int
    created_ms: int
    hlc: int
    id: bytes
    row_id: int
    org: bytes
    from_ms: int
    until_ms: int
    terms: bytes
    vector: bytes


def vector_text(vector: NDArray[np.int8]) -> str:
    """A `halfvec` literal. Half precision holds 8-bit integers exactly."""
    return str(vector.tolist())


class Shortlist:
    """The statements of one query, which share a snapshot."""

    def __init__(
        self,
        connection: Connection,
        condition: Condition,
        namespaces_of: Callable[[Sequence[int]], list[str]],
    ) -> None:
        """`namespaces_of` rows saves sending a caller's thousands of namespaces for a few rows."""
        self._connection, self._namespaces_of = connection, namespaces_of
        self._where, self._values, self._ends = condition
        self._namespaces = frozenset(self._values["namespaces"])
        self._fetched: dict[int, _Fetched] = {}
        self._included: set[int] = set()
        self._pairs: set[tuple[int, int]] | None = None

    def passing(self, count_max: int | None = None) -> Integers:
        """The visible rows, in any order."""
        [(packed,)] = self._run(
            f"""SELECT string_agg(int8send(row_id), '') FROM (
                SELECT row_id FROM entries e WHERE {self._where} LIMIT %(count)s) visible""",
            count=count_max,
        )
        return np.frombuffer(packed or b"", ">i8").astype(np.int64)

    def products(self, vector: NDArray[np.int8]) -> tuple[Integers, NDArray[np.float32]]:
        """All visible rows in ascending order, and their inner products with the vector."""
        [(packed,)] = self._run(
            f"""SELECT string_agg(int8send(row_id)
                || float4send(inner_product(embedding, %(vector)s::halfvec)::real), '')
            FROM entries e WHERE {self._where}""",
            vector=vector_text(vector),
        )
        found = np.frombuffer(packed or b"", [("row", ">i8"), ("product", ">f4")])
        found = found[found["row"].argsort()]
        return found["row"].astype(np.int64), found["product"].astype(np.float32)

    def rejected(self, rows: list[int]) -> list[int]:
        """Those of the rows that are not visible."""
        found = self._run(f"SELECT e.row_id FROM {_LISTED} e WHERE {self._where}", rows=rows)
        return sorted(set(rows).difference(row for (row,) in found))

    def fetch(self, rows: Iterable[int]) -> list[int]:
        """Reads the rows for `include`. Returns those that are not visible."""
        if not (missing := sorted(set(rows).difference(self._fetched))):
            return []
        is_known = "" if self._values["as_of"] is None else "AND r.hlc < %(as_of)s"
        found = self._run(
            f"""SELECT coalesce(thread, {NONE}), {", ".join(_READING_ORDER)}, row_id, org, from_ms,
                least(until_ms, (
                    SELECT min(r.until_ms) FROM entries r WHERE {AMENDS} {is_known}
                    AND {self._ends}
                    AND r.role = {Role.INVALIDATE.value} AND r.id <> ALL(%(hidden)s::bytea[]))),
                terms, halfvec_send(embedding)
            FROM {_LISTED} e WHERE {self._where}""",
            rows=missing,
        )
        for each in map(_Fetched._make, found):
            if (end_ms := self._values["ends_ms"].get(each.id, each.until_ms)) < each.until_ms:
                each = each._replace(until_ms=end_ms)
            self._fetched[each.row_id] = each
        return [row for row in missing if row not in self._fetched]

    def neighbours(self, rows: Sequence[int]) -> set[tuple[int, int]]:
        """Pairs (earlier, later) of consecutive visible rows that give context to fetched rows."""

        def adjacent(comparison: str, direction: str) -> str:
            e, s = ([f"{alias}.{name}" for name in _READING_ORDER] for alias in "es")
            return f"""ARRAY(SELECT e.row_id FROM entries e WHERE e.thread = s.thread
                AND ({", ".join(e)}) {comparison} ({", ".join(s)}) AND ({self._where}) IS TRUE
                ORDER BY {", ".join(f"{each} {direction}" for each in e)}
                LIMIT {NEIGHBOUR_COUNT})"""

        known = self._fetched
        if not (threaded := [row for row in rows if row in known and known[row].thread != NONE]):
            return set()
        found = self._run(
            f"""SELECT {adjacent("<", "DESC")}, s.row_id, {adjacent(">", "ASC")}
            FROM {_LISTED} s""",
            rows=threaded,
        )
        return {
            pair for before, row, after in found for pair in pairwise([*before[::-1], row, *after])
        }

    @property
    def count(self) -> int:
        """The number of included rows."""
        return len(self._included)

    def include(self, rows: Iterable[int]) -> None:
        """Adds those of the rows that are visible to the ones that `columns` returns."""
        wanted = set(rows)
        self._included |= wanted.difference(self.fetch(wanted))

    def include_with_context(self, rows: Sequence[int]) -> None:
        self._pairs = self.neighbours(rows)
        self.include(set(rows).union(*self._pairs))

    def terms_of(self, row: int) -> list[int]:
        fetched = self._fetched.get(row)
        terms: list[int] = np.frombuffer(fetched.terms if fetched else b"", "<u4").tolist()
        return terms

    def parts(self) -> list[Part]:
        columns = self.columns(self._pairs)
        return [Part("", columns, columns.live)]

    def columns(self, pairs: set[tuple[int, int]] | None) -> Columns:
        """The included rows. No `pairs` of neighbours means that no visible row is left out.

        Each run of consecutive rows gets its own thread, so rows across a gap are not neighbours.
        """
        found = sorted(map(self._fetched.__getitem__, self._included))
        threads, positions, created, stamps, ids, rows, orgs, begun, ended, terms, vectors = zip(
            *found, strict=True
        )
        if pairs is not None:
            runs = accumulate((pair not in pairs for pair in pairwise(rows)), initial=0)
            threads = tuple(NONE if a == NONE else b for a, b in zip(threads, runs, strict=True))
        catalogue = Catalogue.of(orgs, ids, stamps, (created, begun, ended), threads, positions)
        # `halfvec_send` puts a header of two halves before the components.
        halves = np.frombuffer(b"".join(vectors), ">u2").reshape(len(found), -1)[:, 2:]
        return Columns.of(ids, _INTEGER_OF_HALF.take(halves), terms, catalogue)

    def _run(self, sql: str, **values: Any) -> list[tuple[Any, ...]]:
        if "rows" in values:
            present = self._namespaces_of(values["rows"])
            values["namespaces"] = [each for each in present if each in self._namespaces]
            values["rows"] = f"{{{','.join(map(str, values['rows']))}}}"  # faster than psycopg
        return self._connection.execute(sql, self._values | values, binary=True).fetchall()
