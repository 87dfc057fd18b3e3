"""The `SearchBackend` that keeps vectors, terms and attributes in Postgres.

Postgres filters and shortlists; the node scores the shortlist with the embedded index's code. Terms
come from hive's analyser rather than `tsvector`, so both backends match the same words.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import islice
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.errors import StoreError
from hive.memory.filters import RecallFilter
from hive.memory.ranking import Candidate
from hive.search.backend import Entry, Query, Role, key_hash, split_source
from hive.search.catalogue import FOREVER, GENERIC_SOURCES, NONE, label_hash, labels_of
from hive.search.columns import Columns
from hive.search.embedders.static import Embedder
from hive.search.index import SearchIndexConfig, entry_terms, index_version, similarity_min
from hive.search.postgres.conditions import visible
from hive.search.postgres.shortlist import Shortlist, vector_text
from hive.search.question import Question, read_question, strong_matches
from hive.search.retrieval import NAME_COPIES_MAX, Retrieval, weighted_vector
from hive.search.scoring import Corpus, Part, Statistics
from hive.store.postgres.database import Database
from hive.store.postgres.schema import CLEAR_SEARCH, SEARCH_TABLES, Connection

FEED_ROWS: Final = 256
LOADED_ROWS_MAX: Final = 256
"""If no more rows pass the filter, the node scores all of them and the answer is exact."""
EXACT_ROWS_MAX: Final = 50_000
"""The same for a query that asks for an exact answer."""

_COUNT_ROWS: Final = """
    WITH changed AS (SELECT * FROM entries WHERE row_id = ANY(%(rows)s::bigint[])), sizes AS (
        INSERT INTO scopes AS s
        SELECT namespace, org, %(sign)s * count(*), %(sign)s * sum(terms[cardinality(terms)])
        FROM changed GROUP BY 1, 2 ON CONFLICT (namespace, org)
        DO UPDATE SET count = s.count + excluded.count, length = s.length + excluded.length)
    INSERT INTO frequencies AS f
    SELECT term, namespace, org, %(sign)s * count(DISTINCT row_id)
    FROM changed, unnest(terms) term GROUP BY 1, 2, 3
    ON CONFLICT (term, namespace, org) DO UPDATE SET count = f.count + excluded.count
"""
_DELETE_ROWS: Final = """
    WITH gone AS (DELETE FROM entries WHERE row_id = ANY(%(rows)s::bigint[]) RETURNING terms),
    emptied AS (DELETE FROM scopes WHERE count = 0),
    early AS (
        INSERT INTO forgotten SELECT each FROM unnest(%(rows)s::bigint[]) each, search_state
        WHERE each > last_row ON CONFLICT DO NOTHING)
    DELETE FROM frequencies WHERE count = 0 AND term IN (SELECT unnest(terms) FROM gone)
"""
_VERSIONS: Final = f"""
    WITH RECURSIVE family AS (
        SELECT id, target, namespace, org, hlc FROM entries
        WHERE row_id = %s AND role <> {Role.INVALIDATE.value}
        UNION
        SELECT e.id, e.target, e.namespace, e.org, e.hlc FROM family f, LATERAL (
            SELECT * FROM entries WHERE id = f.target OR target IN (f.id, f.target) OFFSET 0) e
        WHERE e.namespace = f.namespace AND e.org = f.org AND e.org <> ''
            AND e.role <> {Role.INVALIDATE.value})
    SELECT id FROM family f
    ORDER BY NOT EXISTS (SELECT FROM family newer WHERE newer.target = f.id), hlc, id
"""
_KEYED: Final = "SELECT id FROM entries WHERE key_hash = {} ORDER BY hlc, id"
_INVALIDATIONS: Final = f"""
    SELECT r.id FROM entries e
    JOIN entries r ON r.target = e.id AND r.namespace = e.namespace AND r.org = e.org
    WHERE e.row_id = ANY(%s::bigint[]) AND r.org <> '' AND r.role = {Role.INVALIDATE.value}
"""


class PostgresIndex:
    """Implements `SearchBackend`, which documents the methods."""

    unsaved_count = 0

    def __init__(
        self, database: Database, embedder: Embedder, config: SearchIndexConfig | None = None
    ) -> None:
        """Opens the index, and empties it if another model or analyser built it."""
        self._database, self._embedder = database, embedder
        self._config = config or SearchIndexConfig()
        with database.transaction() as connection:
            [(model, row, id)] = connection.execute("TABLE search_state")
        self.last_row: int = row
        self.last_delta: bytes | None = id
        if model != index_version(embedder):
            self.clear()

    def clear(self) -> None:
        """Empties the index, so that it is rebuilt from the store."""
        with self._database.transaction(writes=True) as connection:
            connection.execute(CLEAR_SEARCH)
            connection.execute(
                f"""DROP INDEX entries_hnsw;
                ALTER TABLE entries ALTER embedding TYPE halfvec({self._embedder.dimensions});
                CREATE INDEX entries_hnsw ON entries USING hnsw (embedding halfvec_ip_ops)"""
            )
            model = index_version(self._embedder)
            connection.execute("UPDATE search_state SET model = %s", [model])
        self.last_row, self.last_delta = 0, None

    def feed(self, entries: Iterable[Entry]) -> int:
        remaining, added_count = iter(entries), 0
        while batch := list(islice(remaining, FEED_ROWS)):
            added_count += self._add(batch)
        return added_count

    def forget(self, row_ids: Sequence[int]) -> None:
        with self._transaction(writes=True) as connection:
            connection.execute(_COUNT_ROWS, {"rows": list(row_ids), "sign": -1})
            connection.execute(_DELETE_ROWS, {"rows": list(row_ids)})

    def still_found(self, row_ids: Sequence[int]) -> list[int]:
        with self._transaction() as connection:
            sql = "SELECT row_id FROM entries WHERE row_id = ANY(%s::bigint[]) ORDER BY 1"
            return [row for (row,) in connection.execute(sql, [list(row_ids)])]

    def query(self, query: Query) -> tuple[list[Candidate], bool]:
        question = read_question(query, self._embedder, self._config.words.query_terms_max)
        columns = Columns(self._embedder.dimensions)
        with self._transaction() as connection:
            shortlist = Shortlist(connection, visible(query.namespaces, query.filter, ranked=True))
            rows = shortlist.everything(EXACT_ROWS_MAX if query.is_exact else LOADED_ROWS_MAX)
            if rows is not None:
                shortlist.load(rows, None, columns)
                is_exact = query.is_keyword or self._embedder.is_reproducible
                return self._retrieve(columns, query, question, None)[0], is_exact
            depth = max(query.count, self._config.ranking.candidates_count)
            rows, statistics = shortlist.best(question, depth, scans=query.is_exact)
            pairs = shortlist.neighbours(rows)
            if outer := set().union(*pairs).difference(rows):
                pairs |= shortlist.neighbours(list(outer))
            shortlist.load(rows, pairs, columns)
            found, followed = self._retrieve(columns, query, question, statistics)
            # The second hop and the list of copies need rows that the question does not match.
            if linked := shortlist.linked(followed, NAME_COPIES_MAX + 1):
                shortlist.load(linked, set(), columns)
                found, _ = self._retrieve(columns, query, question, statistics)
            return found, False

    def _retrieve(
        self, columns: Columns, query: Query, question: Question, statistics: Statistics | None
    ) -> tuple[list[Candidate], list[int]]:
        """The candidates among the loaded rows, and `Retrieval.followed`."""
        if not columns.count or query.count < 1:
            return [], []
        ranking = self._config.ranking
        corpus = Corpus([Part("", columns, columns.live)], ranking)
        words = corpus.score_words(
            question.words, with_context=not query.is_keyword, statistics=statistics
        )
        similarities = np.zeros(columns.count, dtype=np.int32)
        if not query.is_keyword:
            similarities = columns.dots(weighted_vector(corpus, question, words, self._embedder))
        threshold = similarity_min(self._embedder, ranking, question.text)
        retrieval = Retrieval(corpus, query, question, words, similarities, threshold)
        return retrieval.candidates(), retrieval.followed

    def matches(self, query: str, texts: Sequence[str]) -> list[bool]:
        return strong_matches(self._embedder, query, texts)

    def select(
        self,
        namespaces: Sequence[str],
        filter: RecallFilter,
        count: int,
        before: tuple[int, bytes] | None = None,
    ) -> list[bytes]:
        where, values = visible(namespaces, filter)
        if before is not None:
            where += " AND (hlc, id) < (%(hlc)s, %(id)s)"
            values |= {"hlc": before[0], "id": before[1]}
        sql = f"SELECT id FROM entries e WHERE {where} ORDER BY hlc DESC, id DESC LIMIT %(count)s"
        with self._transaction() as connection:
            return [id for (id,) in connection.execute(sql, values | {"count": count})]

    def counts(self, namespaces: Sequence[str], filter: RecallFilter) -> dict[str, int]:
        where, values = visible(namespaces, filter)
        sql = f"SELECT namespace, count(*) FROM entries e WHERE {where} GROUP BY 1"
        with self._transaction() as connection:
            return dict.fromkeys(namespaces, 0) | dict(connection.execute(sql, values).fetchall())

    def versions(self, row_id: int) -> list[bytes]:
        with self._transaction() as connection:
            of_row = _KEYED.format("(SELECT key_hash FROM entries WHERE row_id = %s)")
            keyed = connection.execute(of_row, [row_id]).fetchall()
            return [id for (id,) in keyed or connection.execute(_VERSIONS, [row_id])]

    def keyed(self, namespace: str, org: bytes, key: str) -> list[bytes]:
        with self._transaction() as connection:
            found = connection.execute(_KEYED.format("%s"), [key_hash(namespace, org, key)])
            return [id for (id,) in found]

    def invalidations(self, row_ids: Sequence[int]) -> list[bytes]:
        with self._transaction() as connection:
            return [id for (id,) in connection.execute(_INVALIDATIONS, [list(row_ids)])]

    def grow_graphs(self, count_max: int) -> int:
        """Postgres updates its graph with each insert."""
        return 0

    def snapshot(self) -> None:
        """Every change is already committed."""

    def purge(self) -> None:
        self._database.rewrite(SEARCH_TABLES)

    def close(self) -> None:
        """The connections belong to the `Database`."""

    @contextmanager
    def _transaction(self, *, writes: bool = False) -> Iterator[Connection]:
        """Refuses a database that lost rows, as after a failover: feeding it would leave a gap."""
        expected = self.last_row
        with self._database.transaction(writes=writes) as connection:
            sql = "SELECT model, last_row FROM search_state" + (" FOR UPDATE" if writes else "")
            [(model, row)] = connection.execute(sql)
            if row < expected or model != index_version(self._embedder):
                connection.close()  # a lost connection makes the node reopen the index
                raise StoreError("the search index in Postgres is being rebuilt", hint="try again")
            yield connection

    def _add(self, batch: list[Entry]) -> int:
        vectors = self._embedder.embed([entry.text for entry in batch])
        with self._transaction(writes=True) as connection:
            [(row, id)] = connection.execute("SELECT last_row, last_id FROM search_state")
            early = connection.execute(
                "SELECT row_id FROM forgotten WHERE row_id <= %s", [batch[-1].row_id]
            )
            forgotten, added = {each for (each,) in early}, []
            with connection.cursor().copy("COPY entries FROM STDIN") as copy:
                for entry, vector in zip(batch, vectors, strict=True):
                    if entry.row_id > row and entry.row_id not in forgotten:
                        copy.write_row(_table_row(entry, vector))
                        row, id = entry.row_id, entry.delta_id
                        added.append(row)
            connection.execute(_COUNT_ROWS, {"rows": added, "sign": 1})
            for entry in (each for each in batch if each.attributes.origins):
                origins, org = list(entry.attributes.origins), entry.attributes.org
                connection.execute(
                    "UPDATE entries SET target = %s"
                    " WHERE target = ANY(%s::bytea[]) AND namespace = %s AND org = %s",
                    [entry.delta_id, origins, entry.namespace, org],
                )
            connection.execute("DELETE FROM forgotten WHERE row_id <= %s", [row])
            connection.execute("UPDATE search_state SET last_row = %s, last_id = %s", [row, id])
        self.last_row, self.last_delta = row, id
        return len(added)


def _table_row(entry: Entry, vector: NDArray[np.int8]) -> tuple[object, ...]:
    row = entry.attributes
    name, position = split_source(row.source)
    is_threaded = position is not None or name.lower() not in GENERIC_SOURCES
    thread = label_hash(f"{entry.namespace}:{(row.org + row.author).hex()}", name)
    return (
        entry.row_id,
        entry.delta_id,
        entry.namespace,
        row.org,
        row.author,
        min(row.hlc, FOREVER),
        row.role.value,
        row.target or None,
        min(row.created_at_ms or row.hlc >> 16, FOREVER),
        min(row.valid_from_ms or -FOREVER, FOREVER),
        min(row.valid_until_ms or FOREVER, FOREVER),
        thread if is_threaded else None,
        NONE if position is None else position,
        labels_of(row),
        entry_terms(entry).view(np.int32).tolist(),
        vector_text(vector),
        None if row.key is None else row.key.encode(),
        None if row.key is None or not row.org else key_hash(entry.namespace, row.org, row.key),
        [path + value for path, value in row.fields],
    )
