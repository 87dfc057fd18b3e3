"""Helpers that several test files of this package use."""

import hashlib

import pytest

from hive.memory.queries.filters import RecallFilter
from hive.search.backend import Attributes, Entry, Query, Role
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import SearchIndex

EMBEDDER = StaticEmbedder()
FILLER = [
    f"The {thing} {state}."
    for thing in ("fence", "ladder", "carpet", "mirror", "bucket", "stove")
    for state in ("was cleaned", "needs paint", "is in the shed", "got sold", "looks old")
]


def id_of(text):
    return hashlib.sha256(text.encode()).digest()


def memory(text, at=1, org=b"acme", namespace="n", **attributes):
    return namespace, text, Attributes(org=org, hlc=at << 16, **attributes)


def update(text, old, at, **attributes):
    return memory(text, at, role=Role.SUPERSEDE, target=id_of(old), **attributes)


class Memories:
    """An index whose memories are named by their text."""

    open_index = SearchIndex

    def __init__(self, items, directory=None, config=None):
        self.index, self.texts, self.rows = Memories.open_index(directory, EMBEDDER, config), {}, {}
        self.add(*items)

    def add(self, *items):
        entries = []
        for row, item in enumerate(items, self.index.last_row + 1):
            namespace, text, attributes = memory(item) if isinstance(item, str) else item
            self.texts[id_of(text)], self.rows[text] = text, row
            entries.append(Entry(row, id_of(text), namespace, text, attributes))
        self.index.feed(entries)

    def scored(self, text, is_keyword=False, **filter):
        query = Query(text, ("n",), 10, False, RecallFilter(**filter), is_keyword)
        hits = self.index.query(query)[0][:10]
        return [(self.texts[hit.delta_id], hit.score) for hit in hits]

    def find(self, text, **options):
        return [found for found, _ in self.scored(text, **options)]


ON_POSTGRES = [pytest.param(name, marks=pytest.mark.slow) for name in ("postgres", "shortlisted")]
contract = pytest.mark.usefixtures("backend")
