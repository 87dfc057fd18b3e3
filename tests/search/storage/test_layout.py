"""The columns that ranking keeps between queries: always current, and cheap to keep so."""

import hashlib
import weakref
import zlib

import numpy as np
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.memory.queries.filters import NO_FILTER, Corrections, RecallFilter
from hive.memory.queries.where import compile_where, flatten
from hive.search.backend import Attributes, Entry, Query, Role
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import SearchIndex
from hive.search.storage.catalogue import Catalogue
from hive.search.storage.columns import Columns
from hive.search.storage.layout import layout_key
from hive.search.storage.postings import Postings

EMBEDDER = StaticEmbedder()
WORDS = ["pump", "valve", "leaks", "gate", "night", "crew", "paint", "ladder"]
FILTERS = NO_FILTER, RecallFilter(where=compile_where({"team": 1}))


def entry(row, namespace="n", text="the pump leaks", **attributes):
    id = hashlib.sha256(str(row).encode()).digest()
    attributes = {"org": b"acme", "hlc": row << 16} | attributes
    return Entry(row, id, namespace, text, Attributes(**attributes))


def random_entry(chance, row):
    role = chance.choice([Role.MEMORY] * 4 + list(Role))
    return entry(
        row,
        chance.choice("nnm"),
        " ".join(chance.choices(WORDS, k=chance.randint(1, 6))),
        org=chance.choice([b"acme", b"acme", b"bell"]),
        source=chance.choice(["", "chat", f"doc{chance.randrange(2)}:{chance.randrange(20)}"]),
        role=role,
        target=b"" if role is Role.MEMORY else entry(chance.randint(1, row + 3)).delta_id,
        valid_until_ms=row if role is Role.INVALIDATE else 0,
        key=chance.choice([None, None, None, "a"]) if role is Role.MEMORY else None,
        fields=tuple(flatten({"team": chance.randrange(2)})),
    )


@settings(max_examples=4, deadline=None)
@given(chance=st.randoms(use_true_random=True))
def test_kept_columns_equal_fresh_ones_after_writes_updates_forgets_and_restarts(
    tmp_path_factory, chance
):
    folder = tmp_path_factory.mktemp("index")
    index = SearchIndex(folder, EMBEDDER)
    live = {}
    for row in range(1, 100):
        live[row] = random_entry(chance, row)
        index.feed([live[row]])
        if chance.random() < 0.15:
            index.forget([live.pop(chance.choice(list(live))).row_id])
        if chance.random() < 0.03:
            index.close()
            index = SearchIndex(folder, EMBEDDER)
        filter = chance.choice(FILTERS)
        for _, columns in index._columns("nm"):
            fresh = Columns.from_bytes(memoryview(b"".join(columns.chunks())), EMBEDDER.dimensions)
            kept = columns.layout(filter, layout_key(filter))
            np.testing.assert_equal(vars(kept), vars(fresh.layout(filter, layout_key(filter))))
    rebuilt = SearchIndex(None, EMBEDDER)
    rebuilt.feed(live.values())
    for filter in FILTERS:
        query = Query("pump leaks", ("n", "m"), 10, filter=filter, now_ms=50)
        assert index.query(query) == rebuilt.query(query)


def test_a_forgotten_text_leaves_the_kept_columns():
    index = SearchIndex(None, EMBEDDER)
    fields = tuple(flatten({"patient": "secret"}))
    index.feed([entry(1, source="doc:1", fields=fields), entry(2, source="doc:2")])
    index.query(Query("pump", ("n",), 5))
    [(_, columns)] = index._columns("n")
    assert zlib.crc32(fields[0].value) in columns.catalogue._fields._checksums
    index.forget([1])
    assert (columns._layouts, index._scopes.corpora) == ({}, [])
    assert not any(columns.catalogue._fields._checksums)
    layout = columns.layout(NO_FILTER, layout_key(NO_FILTER))
    assert (layout.lengths[0], layout.has_neighbour.any()) == (0, False)


def test_a_searched_namespace_does_not_keep_the_filter():
    index = SearchIndex(None, EMBEDDER)
    index.feed([entry(1, fields=tuple(flatten({"patient": "secret"}))), entry(2, "m")])
    filter = RecallFilter(where=compile_where({"patient": "secret"}))
    condition = weakref.ref(filter.where[0])
    index.query(Query("pump", ("n", "m"), 5, filter=filter))
    del filter
    index.forget([1])
    assert condition() is None


def test_only_equal_filters_share_a_layout():
    def keys():
        values = 1, "1", True, {"$ne": 1}, {"$gt": 1}
        wheres = [{"a": value} for value in values]
        wheres += [{"$or": [where, {"b": 1}]} for where in wheres]
        filters = [RecallFilter(where=compile_where(where)) for where in wheres]
        for row in (1, 2):
            ids = frozenset([entry(row).delta_id])
            filters.append(RecallFilter(since_ms=-row))
            filters.append(RecallFilter(hidden=ids))
            filters.append(RecallFilter(corrections=Corrections(forgotten=ids)))
            filters.append(RecallFilter(corrections=Corrections(current=ids)))
        return list(map(layout_key, filters))

    assert keys() == list(dict.fromkeys(keys()))


def record_calls(monkeypatch, owner, name):
    calls = []
    original = getattr(owner, name)

    def recording(*arguments):
        calls.append(arguments)
        return original(*arguments)

    monkeypatch.setattr(owner, name, recording)
    return calls


def test_a_recall_relinks_only_the_source_that_changed(monkeypatch):
    index = SearchIndex(None, EMBEDDER)
    index.feed(entry(row, source=f"doc{row % 20}:{row}") for row in range(1, 201))
    index.query(Query("pump", ("n",), 5))
    linked = record_calls(monkeypatch, Catalogue, "neighbours")

    def linked_count(*namespaces):
        linked.clear()
        assert index.query(Query("pump", namespaces, 5))[0]
        return sum(len(order) for _, _, order in linked)

    index.feed([entry(201, source="doc3:201")])
    assert linked_count("n") == 11
    for agent in range(8):
        index.feed([entry(202 + agent, f"user{agent}", source="chat")])
        assert linked_count("n", f"user{agent}") == 1
    sorts = record_calls(monkeypatch, np, "lexsort")
    index.forget([7])
    assert (linked_count("n"), sorts) == (200, [])


def test_many_small_namespaces_share_one_inverted_index(monkeypatch):
    index = SearchIndex(None, EMBEDDER)
    names = tuple(f"user{number}" for number in range(100))
    index.feed(entry(row, name, f"gate {row}") for row, name in enumerate(names, 1))
    index.query(Query("gate", names, 5))
    index.feed([entry(101, "user9")])
    lookups = record_calls(monkeypatch, Postings, "lookup")
    filtered = record_calls(monkeypatch, Columns, "matching")
    assert index.query(Query("pump", names, 5))[0][0].delta_id == entry(101).delta_id
    assert (len({call[0] for call in lookups}), len(filtered)) == (1, 1)


def test_an_equality_filter_compares_only_the_values_with_its_checksum():
    compared = []

    class Values(list):
        def __getitem__(self, at):
            compared.append(at)
            return super().__getitem__(at)

    index = SearchIndex(None, EMBEDDER)
    index.feed(entry(row, fields=tuple(flatten({"team": row % 100}))) for row in range(1, 301))
    fields = index._columns("n")[0][1].catalogue._fields
    fields._values = Values(fields._values)
    assert (index.counts(["n"], FILTERS[1]), len(compared)) == ({"n": 3}, 3)
