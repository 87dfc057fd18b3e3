"""Helpers that several test files of this package use."""

import hashlib
from datetime import UTC, datetime

import pytest

from hive.memory.queries.filters import RecallFilter
from hive.search.backend import Attributes, Entry, Query
from hive.search.index import SearchIndex
from hive.search.merging import merge
from hive.search.ranking.page import build_page
from tests.search.helpers import EMBEDDER, FILLER, Memories

BACKENDS = ["embedded", pytest.param("shortlisted", marks=pytest.mark.slow)]


def ms(day):
    return int(datetime.fromisoformat(day).replace(tzinfo=UTC).timestamp()) * 1_000


NOW_MS = ms("2026-03-11T15:00")


class Store:
    """Each memory is written a millisecond after the one before."""

    def __init__(self):
        self.index, self.texts = Memories.open_index(None, EMBEDDER, None), {}
        self.entries = []
        self.add(*FILLER, created_at_ms=ms("2020-01-01"))

    def add(self, *texts, org=b"acme", namespace="n", **more):
        entries = []
        for row, text in enumerate(texts, len(self.texts) + 1):
            id = hashlib.sha256(row.to_bytes(4)).digest()
            attributes = Attributes(org=org, hlc=NOW_MS - 9_999 + row << 16, **more)
            entries.append(Entry(row, id, namespace, text, attributes))
            self.texts[id] = text
        self.index.feed(entries)
        self.entries += entries
        return [entry.delta_id for entry in entries]

    @property
    def written_ms(self):
        return NOW_MS - 9_999 + len(self.texts)

    def page(self, text, count=10, folds=True, reranker=None, **filter):
        spaces = "n", "n/north", "n/south"
        query = Query(text, spaces, count, False, RecallFilter(**filter), False, folds, NOW_MS)
        return build_page(self.index.query, query, self.texts.__getitem__, reranker)

    def hits(self, text, **options):
        hits = self.page(text, **options).hits
        assert [hit.score for hit in hits] == sorted((hit.score for hit in hits), reverse=True)
        return hits

    def find(self, text, **options):
        return [self.texts[hit.delta_id] for hit in self.hits(text, **options)]


QUESTION = "Which vendor handled the quarterly audit in May 2023?"
ANSWERS = ["Norvik did the quarterly audit as our vendor", "Norvik's quarterly audit bill was high"]
PADDING = [f"{one} {other}" for one, other in zip(FILLER, FILLER[7:] + FILLER[:7], strict=True)]
FLOODS = {
    "copies": lambda add: add(*[QUESTION] * 110),
    "numbered": lambda add: add(*(f"{QUESTION} {n}" for n in range(110))),
    "padded": lambda add: add(*(f"{QUESTION} {each}" for each in PADDING)),
    "paraphrases": lambda add: add(*(f"Vendor {n} handled the quarterly audit" for n in range(50))),
    "partial": lambda add: add(*(f"Quarterly audit vendor. {each}" for each in PADDING)),
    "stuffed": lambda add: add(
        *(f"vendor handled quarterly audit May 2023 {n}" for n in range(50))
    ),
    "tags": lambda add: add(*PADDING, tags=tuple(QUESTION.split())),
    "folding": lambda add: add(*FILLER, *ANSWERS, tags=tuple(QUESTION.split())),
    "dates": lambda add: add(*(f"Audit. {x}" for x in PADDING), created_at_ms=ms("2023-05-09")),
    "recency": lambda add: add(*(ANSWERS[0].replace("Norvik", f"Firm{n}") for n in range(50))),
    "ended": lambda add: add(*(f"{QUESTION} {n}" for n in range(50)), valid_until_ms=1),
    "context": lambda add: add(*(x for each in PADDING for x in (QUESTION, each)), source="chat"),
    "hop": lambda add: add(
        *(f"{QUESTION} " + ", ".join(f"Firm{n}x{k}" for k in range(9)) for n in range(4)),
        *(f"Firm{n}x{k}\n{FILLER[k]}" for n in range(4) for k in range(9)),
    ),
}


def merged(store, text):
    """The page of a federation-wide recall in which each organisation has its own holder."""
    by_id = {entry.delta_id: entry for entry in store.entries}
    pages = [store.hits(text, count=20, orgs=(org,)) for org in (b"acme", b"bell")]
    lists = [[by_id[hit.delta_id] for hit in page] for page in pages]
    hits = merge(SearchIndex(None, EMBEDDER), lists, Query(text, (), 10, folds=True, now_ms=NOW_MS))
    return [store.texts[hit.delta_id] for hit in hits]
