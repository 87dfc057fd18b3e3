"""The `SearchBackend` that keeps vectors, terms and attributes in Postgres.

1. The node estimates the score of every row from its `Sketch`, and picks the best.
2. Postgres applies the whole filter to those rows, and returns them with their neighbours.
3. The node scores them with the embedded index's code.

Terms come from hive's analyser rather than `tsvector`, so both backends match the same words.

In detail, step 1 computes BM25 for every match, whatever its age, and estimates every similarity
from the sign bits. It picks the best 100 statements, at least 16 of each organisation, and the best
and newest by words alone. If step 2 rejects most of them, for example as replaced versions, the
node picks again from more rows, and in the end from all that pass. In step 3, one more lookup
fetches duplicates and the rows that the second hop reaches.

If at most 256 memories pass the filter, all are scored. Replaced versions count towards that
number, and so do memories that only `--as-of` or `--valid-at` excludes. With `--exact` the number
is 50,000, and beyond it Postgres computes every similarity for step 1. Other answers differ from
the embedded index's in these ways:

- BM25 statistics include replaced versions and the memories that only `--as-of` or `--valid-at`
  excludes. They also ignore a filter on keys or metadata that more than 4,096 memories pass.
- Validity plays no part in step 1. More than 100 better matches that have ended can hide a current
  one, unless the query has `--valid-at`.
- In step 1 a turn of a conversation gains from its neighbours' words only if they were stored
  directly before or after it, and never from their vectors.
- About 100 duplicates of a hit are counted per organisation.
"""

from __future__ import annotations

import struct
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import islice
from typing import Any, Final

import numpy as np

from hive.errors import StoreError
from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.ranking import Candidate
from hive.search.backend import (
    Entry,
    Query,
    Role,
    key_hash,
    key_order,
    key_order_end,
    split_source,
)
from hive.search.embedders.coverage import entry_vectors
from hive.search.embedders.static import Embedder
from hive.search.index import SearchIndexConfig, entry_terms, index_version, similarity_min
from hive.search.postgres.conditions import AMENDS, visible
from hive.search.postgres.shortlist import Shortlist, vector_text
from hive.search.postgres.sketch import Sketch, SketchRow, author_label, label_terms
from hive.search.ranking.question import Matcher, Question, read_question, strong_matcher
from hive.search.ranking.retrieval import rank_all
from hive.search.ranking.scoring import Corpus
from hive.search.shortlist.allowed import Allowed, mask_of
from hive.search.shortlist.estimate import Choice, Estimate
from hive.search.shortlist.ranking import rank_shortlist
from hive.search.storage.catalogue import (
    FOREVER,
    GENERIC_SOURCES,
    NONE,
    UNINDEXED,
    Mask,
    label_hash,
    labels_of,
)
from hive.search.storage.shares import IndexShares
from hive.search.text.languages import Language, detect
from hive.store.postgres.database import Database
from hive.store.postgres.halves import rewrite_entries
from hive.store.postgres.schema import CLEAR_SEARCH, Connection
from hive.wire.clock import hlc_wall_ms

FEED_ROWS: Final = 256
LOADED_ROWS_MAX: Final = 256
"""If no more rows pass the filter, the node scores all of them and the answer is exact."""
EXACT_ROWS_MAX: Final = 50_000
"""The same for a query that asks for an exact answer."""
FILTERED_ROWS_MAX: Final = 4_096
"""Postgres lists the rows that pass a filter on keys or metadata, unless there are more."""
CHECK_RATIOS: Final = (8, 64)
"""If Postgres rejects most of the best rows, so many times more are checked, and then all."""
SKETCH_PAGE_ROWS: Final = 8_192
RELOAD_ROWS_MIN: Final = 65_536
"""The sketch is read again once this many of its rows, and half of them, are forgotten."""

_DELETE_ROWS: Final = """
    WITH gone AS (DELETE FROM entries WHERE row_id = ANY(%(rows)s::bigint[]))
    INSERT INTO forgotten SELECT each FROM unnest(%(rows)s::bigint[]) each, search_state
    WHERE each > last_row ON CONFLICT DO NOTHING
"""
_SKETCH_ROWS: Final = f"""
    SELECT row_id, id, namespace, org, hlc, created_ms, thread, position,
        substr(varbit_send(binary_quantize(embedding)), 5), label_terms, terms
    FROM entries WHERE row_id > %s AND row_id <= %s AND role <> {Role.INVALIDATE.value}
        AND {label_hash(UNINDEXED, "")} <> ALL(labels)
    ORDER BY row_id
"""
_NEWEST_AFTER: Final = "SELECT row_id, id FROM entries WHERE row_id > %s ORDER BY 1 DESC LIMIT 1"
_IN_BOTH_HALVES: Final = "SELECT FROM entries_0 JOIN entries_1 USING (row_id) LIMIT 1"
"""A dump can load rows into the partition that an erasure pass has since left."""
_FEED_STATE: Final = """
    SELECT last_row, half,
        ARRAY(SELECT row_id FROM forgotten WHERE row_id = ANY(%(rows)s::bigint[])),
        ARRAY(SELECT row_id FROM entries WHERE row_id = ANY(%(rows)s::bigint[]))
    FROM search_state
"""
_ADVANCE: Final = """
    WITH passed AS (DELETE FROM forgotten WHERE row_id <= %(last)s)
    UPDATE search_state SET last_row = %(last)s, last_id = %(id)s
"""
_UNEMBEDDED: Final = """
    SELECT row_id, id FROM entries WHERE row_id > %s AND row_id <= %s AND l2_norm(embedding) = 0
    ORDER BY row_id LIMIT %s
"""
_COLUMNS: Final = {
    "row_id": "int8",
    "id": "bytea",
    "namespace": "text",
    "org": "bytea",
    "author": "bytea",
    "hlc": "int8",
    "role": "int2",
    "target": "bytea",
    "created_ms": "int8",
    "from_ms": "int8",
    "until_ms": "int8",
    "thread": "int8",
    "position": "int8",
    "key": "bytea",
    "key_hash": "bytea",
    "labels": "int8[]",
    "fields": "bytea[]",
    "label_terms": "bytea",
    "terms": "bytea",
    "embedding": "bytea",  # already in the binary format of `halfvec`
    "half": "int2",
}
_INVALIDATIONS: Final = f"""
    SELECT r.id FROM entries e
    JOIN entries r ON {AMENDS}
    WHERE e.row_id = ANY(%s::bigint[]) AND r.role = {Role.INVALIDATE.value}
"""


class PostgresIndex:
    """Implements `SearchBackend`, which documents the methods."""

    unsaved_count = 0
    size_bytes = 0

    def __init__(
        self,
        database: Database,
        embedder: Embedder,
        config: SearchIndexConfig,
        shares: IndexShares | None = None,
    ) -> None:
        """Opens the index, and empties it if another model or analyser built it."""
        self._database, self._embedder = database, embedder
        self._config = config
        self._shares = shares or IndexShares()
        self._sketch = Sketch(embedder.dimensions, self._shares)
        self._changing = threading.RLock()
        """Makes a change of the table and the same change of the sketch one step."""
        self.last_row = 0
        self.complete_row = 0
        """The column `last_row` of `search_state`."""
        self.last_delta: bytes | None = None
        self.reopen()

    def reopen(self) -> None:
        """Resumes where the database really is. The sketch is kept unless rows may be lost."""
        with self._changing:
            with self._database.transaction() as connection:
                [(model, row, id)] = connection.execute(
                    "SELECT model, last_row, last_id FROM search_state"
                )
                ahead = connection.execute(_NEWEST_AFTER, [row]).fetchone()
                has_duplicates = connection.execute(_IN_BOTH_HALVES).rowcount
            has_gaps = ahead is not None or self.complete_row < self.last_row
            self.complete_row = row
            self.last_row, self.last_delta = ahead or (row, id)
            if has_duplicates or model != index_version(self._embedder):
                self.clear()
            elif has_gaps or row < self._sketch.last_row:
                self._sketch = Sketch(self._embedder.dimensions, self._shares)

    def clear(self) -> None:
        """Empties the index, so that it is rebuilt from the store."""
        with self._changing:
            with self._database.transaction(writes=True) as connection:
                connection.execute(CLEAR_SEARCH)
                model = index_version(self._embedder)
                connection.execute("UPDATE search_state SET model = %s", [model])
            self.last_row = self.complete_row = 0
            self.last_delta = None
            self._sketch = Sketch(self._embedder.dimensions, self._shares)

    def feed(self, entries: Iterable[Entry]) -> int:
        remaining, added_count = iter(entries), 0
        while batch := list(islice(remaining, FEED_ROWS)):
            added_count += self._add(batch, is_ahead=False)
        return added_count

    def feed_ahead(self, entries: Sequence[Entry]) -> int:
        return self._add(entries, is_ahead=True) if entries else 0

    def forget(self, row_ids: Sequence[int]) -> None:
        with self._changing:
            self._sketch.forget(row_ids)
            if self._sketch.forgotten_count > max(RELOAD_ROWS_MIN, self._sketch.count // 2):
                self._sketch = Sketch(self._embedder.dimensions, self._shares)
            with self._transaction(writes=True) as connection:
                connection.execute(_DELETE_ROWS, {"rows": list(row_ids)})

    def unembedded(self, after_row: int, last_row: int, count: int) -> list[tuple[int, bytes]]:
        with self._transaction() as connection:
            return connection.execute(_UNEMBEDDED, [after_row, last_row, count]).fetchall()

    def set_vectors(self, vectors: Mapping[int, bytes]) -> None:
        arrays = {row: np.frombuffer(vector, np.int8) for row, vector in vectors.items()}
        with self._changing:
            with self._transaction(writes=True) as connection:
                connection.cursor().executemany(
                    "UPDATE entries SET embedding = %s::halfvec WHERE row_id = %s",
                    [(vector_text(vector), row) for row, vector in arrays.items()],
                )
            for row, vector in arrays.items():
                self._sketch.set_vector(row, vector)

    def still_found(self, row_ids: Sequence[int]) -> list[int]:
        with self._transaction() as connection:
            sql = "SELECT row_id FROM entries WHERE row_id = ANY(%s::bigint[]) ORDER BY 1"
            return [row for (row,) in connection.execute(sql, [list(row_ids)])]

    def is_quick(self, query: Query) -> bool:
        return False

    def query(self, query: Query) -> tuple[list[Candidate], bool]:
        question = read_question(query, self._embedder, self._config.words.query_terms_max)
        sketch, filter = self._loaded_sketch(), query.filter
        allowed = sketch.matching(query.namespaces, filter)
        loaded_max = EXACT_ROWS_MAX if query.is_exact else LOADED_ROWS_MAX
        with self._transaction() as connection:
            condition = visible(query.namespaces, filter, ranked=True)
            shortlist = Shortlist(connection, condition, sketch.namespaces_of)
            needs_postgres = query.is_exact or filter.where or filter.key_prefix or filter.imported
            if needs_postgres and np.count_nonzero(allowed) > loaded_max:
                listed_max = max(loaded_max, FILTERED_ROWS_MAX)
                if len(rows := shortlist.passing(listed_max + 1)) <= listed_max:
                    allowed &= mask_of(sketch, rows, len(allowed))
            if np.count_nonzero(allowed) > loaded_max:
                return self._approximate(shortlist, sketch, allowed, query, question), False
            shortlist.include(sketch.rows[: len(allowed)][allowed].tolist())
        is_exact = query.is_keyword or self._embedder.is_reproducible
        if not shortlist.count or query.count < 1:
            return [], is_exact
        corpus = Corpus(shortlist.parts(), self._config.ranking)
        return rank_all(corpus, query, question, self._threshold(question)), is_exact

    def _approximate(
        self, shortlist: Shortlist, sketch: Sketch, allowed: Mask, query: Query, question: Question
    ) -> list[Candidate]:
        estimate = Estimate(sketch, Allowed(sketch, allowed), query, question, self._config.ranking)
        if estimate.vector is not None and query.is_exact:
            estimate.compare_exactly(*shortlist.products(estimate.vector))
        choice = _fetch_best(shortlist, estimate, estimate.depth)
        return rank_shortlist(estimate, choice, shortlist, self._threshold(question))

    def _threshold(self, question: Question) -> int:
        return similarity_min(self._embedder, self._config.ranking, question.text)

    def matcher(self, query: str) -> Matcher:
        return strong_matcher(self._embedder, query)

    def select(
        self,
        namespaces: Sequence[str],
        filter: RecallFilter,
        count: int,
        before: tuple[int, bytes] | None = None,
        offset: int = 0,
    ) -> list[bytes]:
        where, values, _ = visible(namespaces, filter)
        if before is not None:
            where += " AND (hlc, id) < (%(hlc)s, %(id)s)"
            values |= {"hlc": before[0], "id": before[1]}
        sql = f"SELECT id FROM entries e WHERE {where} ORDER BY hlc DESC, id DESC"
        sql += " LIMIT %(count)s OFFSET %(offset)s"
        values |= {"count": count, "offset": offset}
        with self._transaction() as connection:
            return [id for (id,) in connection.execute(sql, values)]

    def key_prefixes(
        self, namespace: str, filter: RecallFilter, delimiter: str, after: str, count: int
    ) -> list[str]:
        where, values, _ = visible([namespace], filter)
        at = "position(%(delimiter)s::bytea IN e.key)"
        sql = (
            f"SELECT DISTINCT substr(e.key, 1, {at} - 1) FROM entries e WHERE {where} AND {at} > 0"
        )
        with self._transaction() as connection:
            rows = connection.execute(sql, values | {"delimiter": delimiter.encode()}).fetchall()
        found = sorted((start.decode() + delimiter for (start,) in rows), key=key_order)
        first = key_order_end(after) if after else b""
        return [each for each in found if key_order(each) > first][:count]

    def counts(self, namespaces: Sequence[str], filter: RecallFilter) -> dict[str, int]:
        where, values, _ = visible(namespaces, filter)
        sql = f"SELECT namespace, count(*) FROM entries e WHERE {where} GROUP BY 1"
        with self._transaction() as connection:
            return dict.fromkeys(namespaces, 0) | dict(connection.execute(sql, values).fetchall())

    def frequencies(
        self, namespaces: tuple[str, ...], filter: RecallFilter, terms: Sequence[int]
    ) -> tuple[int, list[int]]:
        """In a large scope, replaced and ended versions count too, as they do for BM25."""
        sketch = self._loaded_sketch()
        allowed = sketch.matching(namespaces, filter)
        if np.count_nonzero(allowed) <= FILTERED_ROWS_MAX:
            with self._transaction() as connection:
                condition = visible(namespaces, filter, ranked=True)
                rows = Shortlist(connection, condition, sketch.namespaces_of).passing()
            allowed &= mask_of(sketch, rows, len(allowed))
        return sketch.frequencies(terms, allowed)

    def invalidations(self, row_ids: Sequence[int]) -> list[bytes]:
        with self._transaction() as connection:
            return [id for (id,) in connection.execute(_INVALIDATIONS, [list(row_ids)])]

    def grow_graphs(self, count_max: int) -> int:
        """Reads a page into the sketch, so that the first query need not wait for all of it."""
        return self._load_page()

    def snapshot(self) -> None:
        """Every change is already committed."""

    def purge(self) -> None:
        rewrite_entries(self._database)

    def close(self) -> None:
        """The connections belong to the `Database`."""

    @contextmanager
    def _transaction(self, *, writes: bool = False) -> Iterator[Connection]:
        """Refuses a database that lost rows, as after a failover: feeding it would leave a gap."""
        expected = self.complete_row
        with self._database.transaction(writes=writes) as connection:
            sql = "SELECT model, last_row FROM search_state" + (" FOR UPDATE" if writes else "")
            [(model, row)] = connection.execute(sql)
            if row < expected or model != index_version(self._embedder):
                connection.close()  # a lost connection makes the node reopen the index
                raise StoreError("the search index in Postgres is being rebuilt", hint="try again")
            yield connection

    def _loaded_sketch(self) -> Sketch:
        while (sketch := self._sketch).last_row < self.last_row:
            self._load_page()
        return sketch

    def _load_page(self) -> int:
        """Returns by how many row ids the sketch advanced."""
        with self._changing:
            first = self._sketch.last_row
            if (last := min(first + SKETCH_PAGE_ROWS, self.last_row)) <= first:
                return 0
            with self._transaction() as connection:
                rows = connection.execute(_SKETCH_ROWS, [first, last], binary=True).fetchall()
            self._sketch.extend(rows, last)
            return last - first

    def _add(self, batch: Sequence[Entry], *, is_ahead: bool) -> int:
        with self._changing:
            with self._transaction(writes=True) as connection:
                [(first, half, forgotten, known)] = connection.execute(
                    _FEED_STATE, {"rows": [entry.row_id for entry in batch]}
                )
                entries = {entry.row_id: entry for entry in batch if entry.row_id > first}
                for row_id in forgotten:
                    entries.pop(row_id, None)
                if not entries:
                    return 0
                newest = entries[max(entries)]
                new = [entries[row_id] for row_id in sorted(entries.keys() - set(known))]
                sketched = self._insert(connection, new, half) if new else []
                if not is_ahead:
                    connection.execute(_ADVANCE, {"last": newest.row_id, "id": newest.delta_id})
            # Rows beyond the loaded part of the sketch come with a later page.
            loaded_row = self._sketch.last_row
            if loaded_row == self.last_row >= max(first, *known, 0):
                loaded_row = max(loaded_row, newest.row_id)
            self._sketch.extend([row for row in sketched if row.row_id <= loaded_row], loaded_row)
            if newest.row_id > self.last_row:
                self.last_row = newest.row_id
                self.last_delta = newest.delta_id
            if not is_ahead:
                self.complete_row = newest.row_id
        return len(new)

    def _insert(self, connection: Connection, batch: list[Entry], half: int) -> list[SketchRow]:
        """Inserts new entries, and returns the searchable ones as the sketch needs them."""
        languages = [detect(entry.text) for entry in batch]
        vectors = entry_vectors(self._embedder, batch, languages)
        header = struct.pack(">HH", vectors.shape[1], 0)
        rows = [
            _table_row(entry, language, header + vector.tobytes())
            for entry, language, vector in zip(batch, languages, vectors.astype(">f2"), strict=True)
        ]
        sql = f"COPY entries ({', '.join(_COLUMNS)}) FROM STDIN (FORMAT BINARY)"
        with connection.cursor().copy(sql) as copy:
            copy.set_types(list(_COLUMNS.values()))
            for row in rows:
                copy.write_row((*row.values(), half))
        for entry in batch:
            if origins := list(entry.attributes.origins):
                connection.execute(
                    "UPDATE entries SET target = %s"
                    " WHERE target = ANY(%s::bytea[]) AND namespace = %s AND org = %s",
                    [entry.delta_id, origins, entry.namespace, entry.attributes.org],
                )
        return [
            _sketch_row(row, signs.tobytes())
            for entry, row, signs in zip(batch, rows, np.packbits(vectors > 0, axis=1), strict=True)
            if entry.attributes.is_indexed and entry.attributes.role != Role.INVALIDATE
        ]


def _fetch_best(shortlist: Shortlist, estimate: Estimate, depth: int) -> Choice:
    """Fetches the best rows. The sketch does not know versions, so Postgres may reject them."""
    for ratio in (*CHECK_RATIOS, None):
        rows, groups = estimate.best(depth)
        rejected = set(shortlist.fetch(rows))
        estimate.reject(sorted(rejected))
        if all(2 * len(rejected.intersection(group)) <= len(group) for group in groups):
            return Choice(rows, groups)
        if ratio is None:
            estimate.keep_only(shortlist.passing())
        else:
            estimate.reject(
                shortlist.rejected(estimate.best(ratio * depth, with_duplicates=True).rows)
            )
    choice = estimate.best(depth)
    shortlist.fetch(choice.rows)
    return choice


def _table_row(entry: Entry, language: Language, vector: bytes) -> dict[str, Any]:
    """The values of `_COLUMNS` in their order, without the last."""
    row = entry.attributes
    name, position = split_source(row.source)
    is_threaded = position is not None or name.lower() not in GENERIC_SOURCES
    owner, labels = f"{entry.namespace}:{(row.org + row.author).hex()}", labels_of(row)
    filtered = label_terms([*labels, author_label(row.author)])
    has_key = row.key is not None and row.org
    return {
        "row_id": entry.row_id,
        "id": entry.delta_id,
        "namespace": entry.namespace,
        "org": row.org,
        "author": row.author,
        "hlc": min(row.hlc, FOREVER),
        "role": row.role.value,
        "target": row.target or None,
        "created_ms": min(row.created_at_ms or hlc_wall_ms(row.hlc), FOREVER),
        "from_ms": min(row.valid_from_ms or -FOREVER, FOREVER),
        "until_ms": min(row.valid_until_ms or FOREVER, FOREVER),
        "thread": label_hash(owner, name) if is_threaded else None,
        "position": NONE if position is None else position,
        "key": None if row.key is None else row.key.encode(),
        "key_hash": key_hash(entry.namespace, row.org, row.key or "") if has_key else None,
        "labels": labels,
        "fields": [path + value for path, value in row.fields],
        "label_terms": struct.pack(f"<{len(filtered)}I", *filtered),
        "terms": entry_terms(entry, language).astype("<u4", copy=False).tobytes(),
        "embedding": vector,
    }


def _sketch_row(row: dict[str, Any], signs: bytes) -> SketchRow:
    return SketchRow._make(signs if name == "signs" else row[name] for name in SketchRow._fields)
