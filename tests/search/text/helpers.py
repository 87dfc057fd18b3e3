"""Helpers that several test files of this package use."""

from hive.search.backend import Entry, Query
from hive.search.embedders.static import StaticEmbedder

EMBEDDER = StaticEmbedder()
FILLER = [f"Crate {number} was shipped" for number in range(300)]
"""With so many rows, Postgres picks its candidates from the sketch."""


def filled(index, texts):
    index.feed(Entry(row, row.to_bytes(32), "n", text) for row, text in enumerate(texts, 1))
    return index


def ask(index, text, **options):
    hits, _ = index.query(Query(text, ("n",), 10, **options))
    return [(int.from_bytes(hit.delta_id), hit.is_strong) for hit in hits]
