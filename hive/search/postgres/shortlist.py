"""Selects the rows that the node scores for one query. The filter is part of every statement.

Each organisation gets its own shortlist by words (GIN) and by vectors (HNSW), so that none can
crowd out another. Word search reads the rows with every term and those with the rarest terms.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from itertools import accumulate
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hive.memory.ranking import inverse_document_frequency
from hive.search.backend import Attributes, Role
from hive.search.catalogue import FOREVER, NONE
from hive.search.columns import Columns
from hive.search.postgres.conditions import Condition
from hive.search.question import Question
from hive.search.scoring import B_PERCENT, K1, OCCURRENCE, Statistics
from hive.store.postgres.schema import Connection

MATCHED_ROWS_MAX: Final = 2_000
"""Word matches that one statement scores."""
SCANNED_ROWS_MAX: Final = 2_000
"""An organisation with no more rows than this is scanned instead of searched by HNSW."""
_READING_ORDER: Final = ("position", "created_ms", "hlc", "id")


def vector_text(vector: NDArray[np.int8]) -> str:
    """A `halfvec` literal. Half precision holds 8-bit integers exactly."""
    return str(vector.tolist())


class Shortlist:
    """The statements of one query, which share a snapshot."""

    def __init__(self, connection: Connection, condition: Condition) -> None:
        self._connection = connection
        self._where, self._values = condition
        self._loaded: set[int] = set()

    def everything(self, count_max: int) -> list[int] | None:
        """All visible rows, or None if there are too many."""
        rows = self._rows(f"WHERE {self._where} LIMIT {count_max + 1}")
        return rows if len(rows) <= count_max else None

    def best(self, question: Question, depth: int, *, scans: bool) -> tuple[list[int], Statistics]:
        """The likely hits, and the statistics of the namespaces. No vector means keyword search."""
        signed, vector = _signed(question.words.terms), question.vector
        of_orgs = "AND org = ANY(%(orgs)s)" if self._values["orgs"] else ""
        scopes = self._run(
            f"""SELECT org, sum(count)::bigint, sum(length)::bigint FROM scopes
            WHERE namespace = ANY(%(namespaces)s) {of_orgs} GROUP BY org"""
        )
        by_org: defaultdict[bytes, Counter[int]] = defaultdict(Counter)
        for org, term, count in self._run(
            f"""SELECT org, term, sum(count)::bigint FROM frequencies WHERE term = ANY(%(terms)s)
            AND namespace = ANY(%(namespaces)s) {of_orgs} GROUP BY org, term""",
            terms=signed,
        ):
            by_org[org][term] = count
        statistics = Statistics(
            sum(count for _, count, _ in scopes),
            max(1, sum(length for _, _, length in scopes)),
            [sum(each[term] for each in by_org.values()) for term in signed],
        )
        rows: set[int] = set()
        score = _bm25(signed, statistics)
        for org, count, _ in scopes:
            if signed and len(by_org[org]) == len(signed):
                rows.update(self._matching(org, "@>", signed, score, depth))
            if vector is not None:
                rows.update(self._by_any_word(org, by_org[org], score, depth))
                rows.update(self._nearest(org, vector, depth, scans or count <= SCANNED_ROWS_MAX))
            for period in question.periods:
                rows.update(self._written_in(org, period.since_ms, period.until_ms, score, depth))
        return sorted(rows), statistics

    def linked(self, terms: list[int], count_max: int) -> list[int]:
        """Rows not loaded yet that have one of the terms: so many per term and organisation."""
        found = self._run(
            f"""SELECT DISTINCT some_rows.row_id FROM (
                SELECT DISTINCT term, org FROM frequencies
                WHERE term = ANY(%(terms)s::integer[]) AND namespace = ANY(%(namespaces)s)
            ) f, LATERAL (
                SELECT row_id FROM (
                    SELECT row_id, hlc FROM entries e WHERE {self._where} AND e.org = f.org
                    AND e.terms @> ARRAY[f.term] LIMIT {MATCHED_ROWS_MAX}
                ) matched ORDER BY hlc LIMIT {count_max}
            ) some_rows""",
            terms=_signed(terms),
        )
        return [row for (row,) in found if row not in self._loaded]

    def neighbours(self, rows: list[int]) -> set[tuple[int, int]]:
        """Pairs (earlier, later) of consecutive visible rows of a source that touch `rows`."""

        def adjacent(comparison: str, direction: str) -> str:
            e, s = ([f"{alias}.{name}" for name in _READING_ORDER] for alias in "es")
            return f"""(SELECT e.row_id FROM entries e WHERE e.thread = s.thread
                AND ({", ".join(e)}) {comparison} ({", ".join(s)}) AND {self._where}
                ORDER BY {", ".join(f"{each} {direction}" for each in e)} LIMIT 1)"""

        found = self._run(
            f"""SELECT {adjacent("<", "DESC")}, s.row_id, {adjacent(">", "ASC")} FROM entries s
            WHERE s.row_id = ANY(%(rows)s::bigint[]) AND s.thread IS NOT NULL""",
            rows=rows,
        )
        return {pair for a, b, c in found for pair in ((a, b), (b, c)) if None not in pair}

    def load(self, rows: list[int], pairs: set[tuple[int, int]] | None, columns: Columns) -> None:
        """Appends the rows and their neighbours. No `pairs` means that none is left out.

        Each run of consecutive rows gets its own source, so rows across a gap are not neighbours.
        """
        is_known = "" if self._values["as_of"] is None else "AND r.hlc < %(as_of)s"
        found = self._run(
            f"""SELECT row_id, id, org, hlc, created_ms, from_ms, least(until_ms, (
                    SELECT min(r.until_ms) FROM entries r WHERE r.target = e.id
                    AND r.namespace = e.namespace AND r.org = e.org AND r.org <> '' {is_known}
                    AND r.role = {Role.INVALIDATE.value} AND r.id <> ALL(%(hidden)s::bytea[]))),
                thread, position, array_send(terms), halfvec_send(embedding)
            FROM entries e WHERE row_id = ANY(%(rows)s::bigint[])
            ORDER BY thread, {", ".join(_READING_ORDER)}""",
            rows=list(set(rows).union(*pairs or ())),
        )
        run, previous = columns.count, 0
        for (
            row,
            id,
            org,
            hlc,
            created_ms,
            from_ms,
            until_ms,
            thread,
            position,
            terms,
            vector,
        ) in found:
            run += pairs is not None and (previous, row) not in pairs
            source = "" if thread is None else f"{thread}/{run}"
            source += "" if position == NONE else f":{position}"
            columns.append(
                columns.count + 1,
                id,
                np.frombuffer(vector, ">f2", offset=4).astype(np.int8),
                # Five words of header, then a length and a value for each element.
                np.frombuffer(terms, ">u4")[6::2],
                Attributes(
                    org=org,
                    hlc=hlc,
                    created_at_ms=created_ms,
                    valid_from_ms=0 if from_ms == -FOREVER else from_ms,
                    valid_until_ms=until_ms,
                    source=source,
                ),
            )
            previous = row
            self._loaded.add(row)

    def _written_in(self, org: bytes, first: int, last: int, score: str, depth: int) -> list[int]:
        found = self._run(
            f"""SELECT row_id FROM (
                SELECT row_id, id, terms FROM entries e WHERE {self._where} AND e.org = %(org)s
                AND e.created_ms BETWEEN %(first)s AND %(last)s LIMIT {MATCHED_ROWS_MAX}
            ) matched ORDER BY {score or "0 + 0"} DESC, id LIMIT {depth}""",
            org=org,
            first=first,
            last=last,
        )
        return [row for (row,) in found]

    def _by_any_word(self, org: bytes, counts: Counter[int], score: str, depth: int) -> list[int]:
        terms = sorted(counts, key=lambda term: (counts[term], term))
        totals = accumulate(counts[term] for term in terms)
        rare = terms[: max(1, sum(total <= MATCHED_ROWS_MAX for total in totals))]
        rows = self._matching(org, "&&", rare, score, depth) if rare else []
        if len(rows) < depth and rare != terms:
            rows += self._matching(org, "&&", terms, score, depth)
        return rows

    def _matching(
        self, org: bytes, operator: str, terms: list[int], score: str, depth: int
    ) -> list[int]:
        """The best rows by words. Copies come after all distinct statements."""
        fingerprint = "terms[cardinality(terms) - 2]"
        found = self._run(
            f"""SELECT row_id FROM (
                SELECT row_id, id, terms FROM entries e WHERE {self._where} AND e.org = %(org)s
                AND e.terms {operator} %(terms)s::integer[] LIMIT {MATCHED_ROWS_MAX}
            ) matched
            ORDER BY row_number() OVER (PARTITION BY {fingerprint} ORDER BY id), {score} DESC, id
            LIMIT {depth}""",
            org=org,
            terms=terms,
        )
        return [row for (row,) in found]

    def _nearest(self, org: bytes, vector: NDArray[np.int8], depth: int, scans: bool) -> list[int]:
        values = {"org": org, "vector": vector_text(vector)}
        ordered = f"""WHERE {self._where} AND e.org = %(org)s
            ORDER BY (e.embedding <#> %(vector)s::halfvec)"""
        if not scans:
            self._connection.execute(
                "SET LOCAL hnsw.iterative_scan = relaxed_order;"
                f"SET LOCAL hnsw.ef_search = {min(depth, 1_000)}"
            )
            if len(rows := self._rows(f"{ordered} LIMIT {depth}", **values)) == depth:
                return rows
        # A selective filter can exhaust the HNSW scan. Adding 0 keeps the planner off that index.
        return self._rows(f"{ordered} + 0, e.id LIMIT {depth}", **values)

    def _rows(self, clauses: str, **values: object) -> list[int]:
        return [row for (row,) in self._run(f"SELECT e.row_id FROM entries e {clauses}", **values)]

    def _run(self, sql: str, **values: object) -> list[tuple[Any, ...]]:
        return self._connection.execute(sql, self._values | values, binary=True).fetchall()


def _signed(terms: list[int]) -> list[int]:
    signed: list[int] = np.array(terms, np.uint32).view(np.int32).tolist()
    return signed


def _bm25(terms: list[int], statistics: Statistics) -> str:
    """BM25 as an SQL expression over the column `terms`. It contains numbers only."""
    k1, b = K1 / OCCURRENCE, B_PERCENT / 100
    slope = k1 * b * statistics.count / statistics.total_length
    norm = f"({k1 * (1 - b)}::float8 + {slope}::float8 * terms[cardinality(terms)])"
    return " + ".join(
        f"""CASE WHEN {term} = ANY(terms)
        THEN {max(1, inverse_document_frequency(statistics.count, count))}
            / (1 + {norm} / cardinality(array_positions(terms, {term}))) ELSE 0 END"""
        for term, count in zip(terms, statistics.frequencies, strict=True)
        if count
    )
