"""Exact answers for the Postgres benchmark: every row is read into memory and scored.

It takes vectors and terms from the database, because computing them again costs as much as the
load. It uses neither the sketch nor any estimate.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import closing

import numpy as np

from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.ranking import Candidate
from hive.node import clocks
from hive.protocol.ports import StoreReader
from hive.search.backend import Query
from hive.search.embedders.static import StaticEmbedder
from hive.search.entries import entry_of
from hive.search.index import SearchIndexConfig, similarity_min
from hive.search.postgres.conditions import visible
from hive.search.postgres.shortlist import Shortlist
from hive.search.ranking.page import build_page
from hive.search.ranking.question import read_question
from hive.search.ranking.retrieval import Retrieval, weighted_vector
from hive.search.ranking.scoring import Corpus, Part
from hive.store.postgres.database import Database
from hive.wire.ids import DeltaId

from .recall import NEAREST


class ExactSearch:
    """Keeps the rows of the last scope and filter that it was asked about."""

    def __init__(self, url: str, store: StoreReader) -> None:
        self._url, self._store = url, store
        self._embedder, self._config = StaticEmbedder(), SearchIndexConfig()
        self._corpora: dict[tuple[tuple[str, ...], RecallFilter], Corpus] = {}

    def ask(
        self, operation: str, text: str, prefix: str = "", tags: Sequence[str] = ()
    ) -> tuple[list[tuple[str, int]], float]:
        """The ids and scores that `recall` or `search` should give, and the milliseconds taken."""
        query = Query(
            text,
            (prefix,) if prefix else tuple(self._store.namespaces()),
            NEAREST,
            filter=RecallFilter(tags=tuple(tags)),
            is_keyword=operation == "search",
            folds=True,
            now_ms=clocks.read().wall_us // 1_000,
        )
        self._corpus(query)
        began = time.perf_counter()
        hits = build_page(self._candidates, query, self._text).hits
        taken_ms = 1_000 * (time.perf_counter() - began)
        return [(hit.delta_id.hex(), hit.score) for hit in hits], taken_ms

    def _candidates(self, query: Query) -> tuple[list[Candidate], bool]:
        corpus, embedder = self._corpus(query), self._embedder
        columns = corpus.parts[0].columns
        question = read_question(query, embedder, self._config.words.query_terms_max)
        words = corpus.score_words(question.words, with_context=not query.is_keyword)
        similarities = np.zeros(columns.count, dtype=np.int32)
        if not query.is_keyword:
            similarities = columns.dots(weighted_vector(corpus, question, words, embedder))
        threshold = similarity_min(embedder, self._config.ranking, question.text)
        return Retrieval(corpus, query, question, words, similarities, threshold).candidates(), True

    def _corpus(self, query: Query) -> Corpus:
        if (key := (query.namespaces, query.filter)) not in self._corpora:
            with (
                closing(Database(self._url)) as database,
                database.transaction(any_owner=True, is_long=True) as connection,
            ):
                connection.execute("SET LOCAL idle_in_transaction_session_timeout = 0")
                rows = Shortlist(connection, visible(*key), lambda _: list(query.namespaces))
                rows.include(rows.passing().tolist())
            columns = rows.columns(None)
            self._corpora = {key: Corpus([Part("", columns, columns.live)], self._config.ranking)}
        return self._corpora[key]

    def _text(self, id: bytes) -> str:
        held = self._store.delta(DeltaId(id))
        entry = entry_of(held, lambda leaf: None) if held else None
        return entry.text if entry else ""
