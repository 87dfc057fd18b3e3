"""Search in Postgres where the node picks from its sketch, and during an erasure pass."""

import zlib
from contextlib import closing

import pytest

from hive.errors import StoreError
from hive.memory.queries.filters import Ended, RecallFilter
from hive.memory.queries.where import compile_where, flatten
from hive.search.backend import Attributes, Entry, Query
from hive.search.index import SearchIndex, SearchIndexConfig
from hive.search.ranking.page import build_page
from hive.search.storage.shares import IndexShares
from hive.search.storage.signs import Probe
from tests.search.helpers import EMBEDDER
from tests.search.shortlist.test_shortlist import entry
from tests.support.postgres.postgres_world import is_in_files, sql

pytestmark = pytest.mark.slow
psycopg = pytest.importorskip("psycopg")
conditions = pytest.importorskip("hive.search.postgres.conditions")
halves = pytest.importorskip("hive.store.postgres.halves")
postgres_index = pytest.importorskip("hive.search.postgres.index")
Database = pytest.importorskip("hive.store.postgres.database").Database
ZEBRA = zlib.crc32(b"zebra").to_bytes(4, "little")


@pytest.fixture
def database(postgres_url):
    with closing(Database(postgres_url, b"org", b"node")) as made:
        yield made


@pytest.fixture
def index(database):
    return postgres_index.PostgresIndex(database, EMBEDDER, SearchIndexConfig())


def fill(index, items):
    """Adds (text, attributes) pairs. The attribute `namespace` defaults to "n"."""
    entries = []
    for row, (text, options) in enumerate(items, index.last_row + 1):
        options = {"org": b"acme", "hlc": row << 16, "namespace": "n", **options}
        namespace = options.pop("namespace")
        entries.append(Entry(row, row.to_bytes(32), namespace, text, Attributes(**options)))
    index.feed(entries)
    return entries


def rows(index, text, namespaces=("n",), is_keyword=False, count=10, **filter):
    query = Query(text, tuple(namespaces), count, False, RecallFilter(**filter), is_keyword)
    return [int.from_bytes(hit.delta_id) for hit in index.query(query)[0]]


def test_the_best_word_matches_are_found_whatever_their_age(index, database):
    weak = [(f"report {n} mentions a valve and a pump among many things", {}) for n in range(2_100)]
    strong = [(f"valve pump valve pump {n}", {}) for n in range(4)]
    fill(index, [*strong[:1], *weak, *strong[1:3], *weak[:300], *strong[3:]])
    restarted = postgres_index.PostgresIndex(database, EMBEDDER, SearchIndexConfig())
    for each in (index, restarted):
        for is_keyword in (True, False):
            found = rows(each, "valve pump", is_keyword=is_keyword, count=4)
            assert sorted(found[:4]) == [1, 2_102, 2_103, 2_404]


def test_the_sketch_reports_each_organisations_memory(database):
    def opened():
        shares = IndexShares()
        return postgres_index.PostgresIndex(database, EMBEDDER, SearchIndexConfig(), shares), shares

    index, shares = opened()
    fill(index, [("a pump", {}), *[(f"valve {n} leaks", {"org": b"bell"}) for n in range(20)]])
    assert rows(index, "pump")
    assert 0 < 10 * shares.org_bytes[b"acme"] < shares.org_bytes[b"bell"]
    restarted, reloaded = opened()
    restarted.grow_graphs(1)
    assert reloaded.org_bytes == shares.org_bytes
    index.forget(list(range(2, 22)))
    assert list(shares.org_bytes) == [b"acme"]


def test_rows_that_postgres_rejects_do_not_crowd_out_the_answer(index, monkeypatch):
    monkeypatch.setattr(postgres_index, "CHECK_RATIOS", (2,))
    monkeypatch.setattr(postgres_index, "FILTERED_ROWS_MAX", 0)
    fields = tuple(flatten({"floor": 2}))
    fill(index, [(f"boiler pressure {n}", {"key": "reading"}) for n in range(600)])
    fill(index, [("boiler pressure", {"key": "same text"})] * 200)
    fill(index, [(f"a long note {n} about a boiler", {"fields": fields}) for n in range(300)])
    found = rows(index, "boiler pressure")
    assert (sorted(found[:2]), min(found[2:]) > 800, len(found) >= 10) == ([600, 800], True, True)
    found = rows(index, "boiler pressure", where=compile_where({"floor": 2}))
    assert (min(found) > 800, len(found) >= 10) == (True, True)
    assert rows(index, "boiler pressure", as_of_ms=300) == [300]


def test_copies_and_floods_do_not_crowd_out_other_statements(index):
    items = [("the crane is broken", {"org": b"flood"})] * 1_700
    items += [(f"the crane is broken, says {n}", {"org": b"flood"}) for n in range(300)]
    items += [("somebody saw a crane near the old harbour gate", {"org": b"small"})]
    entries = fill(index, items)
    reference = SearchIndex(None, EMBEDDER)
    reference.feed(entries)
    query = Query("is the crane broken", ("n",), 10, folds=True)
    ours, theirs = (
        build_page(each.query, query, lambda id: entries[int.from_bytes(id) - 1].text).hits
        for each in (index, reference)
    )
    assert len(ours) == len(theirs) == 10
    assert {theirs[0].delta_id, entries[-1].delta_id} <= {hit.delta_id for hit in ours}


def test_a_turn_that_matches_best_with_its_neighbours_is_found(index):
    """Alone, each turn matches worse than 210 other memories."""
    words, filler = ("valve", "pump", "seal"), " ".join(f"word{n}" for n in range(40))
    items = [(f"{word} {word} {n} {filler}", {}) for word in words for n in range(70)]
    items += [(f"{word} {filler}", {"source": f"chat#{n}"}) for n, word in enumerate(words)]
    items += [(f"{filler} {n}", {}) for n in range(100)]
    reference = SearchIndex(None, EMBEDDER)
    reference.feed(fill(index, items))
    assert [rows(each, "valve pump seal")[0] for each in (reference, index)] == [212, 212]


def test_postings_are_the_same_across_sealed_segments(index, monkeypatch):
    monkeypatch.setattr("hive.search.postgres.sketch.SEGMENT_TERMS", 2_000)
    fill(index, [("zebra" if n % 97 == 0 else f"horse number {n}", {}) for n in range(1_100)])
    assert len(index._sketch._sealed) > 1
    found = rows(index, "zebra", is_keyword=True, count=20)
    assert sorted(found) == list(range(1, 1_101, 97))


def test_the_planes_of_the_sketch_follow_its_changes(index, monkeypatch):
    monkeypatch.setattr("hive.search.postgres.sketch.BLOCK_ROWS", 128)
    for count in (3, 125, 131, 41):
        fill(index, [(f"horse number {n}", {}) for n in range(count)])
    vector = EMBEDDER.embed(["zebra"])[0]
    index.set_vectors({130: vector.tobytes()})
    index.forget([5, 5, 299])
    sketch = index._sketch
    probe = Probe(vector)
    counts = sketch.equal_signs(probe, 300, None)
    assert counts.tolist() == probe.in_signs(sketch.signs[:, :300]).tolist()
    assert counts.argmax() == 129
    assert sketch.total_length(sketch.live[:200]) == sketch.lengths[:200].sum()


@pytest.mark.parametrize("is_keyword", [False, True])
def test_a_longer_page_of_equal_scores_includes_a_shorter_one(index, is_keyword):
    index.feed(entry(row, "The pump leaks") for row in range(1, 600))
    earlier = set()
    for count in range(10, 90, 10):
        query = Query("pump", ("n",), count, is_keyword=is_keyword)
        found = {hit.delta_id for hit in build_page(index.query, query, lambda id: "").hits}
        assert earlier < found
        earlier = found


def test_rights_are_exact_among_20_000_namespaces(index):
    names = [f"acme/{n}" for n in range(20_000)]
    fill(
        index,
        [
            ("otter" if n % 2 else "an otter swam by", {"namespace": name})
            for n, name in enumerate(names)
        ],
    )
    found = rows(index, "otter", names[::2], count=50)
    assert (len(found) >= 50, {row % 2 for row in found}) == (True, {1})
    assert rows(index, "otter", [names[12_345], "acme/absent"]) == [12_346]
    assert rows(index, "otter", ["acme"]) == []


def test_an_exact_query_of_many_rows_compares_every_vector(index, monkeypatch):
    monkeypatch.setattr(postgres_index, "EXACT_ROWS_MAX", 0)
    monkeypatch.setattr(postgres_index, "FILTERED_ROWS_MAX", 0)
    entries = fill(index, [*((f"crate {n}", {}) for n in range(300)), ("the doctor came", {})])
    hits, _ = index.query(Query("physician", ("n",), 1, is_exact=True))
    assert hits[0].delta_id == entries[-1].delta_id


def test_searches_and_writes_go_on_during_an_erasure_pass(
    index, database, postgres_server, postgres_url, monkeypatch
):
    fill(index, [("zebra", {}), *((f"otter {n}", {}) for n in range(9))])
    index.forget([1])
    assert is_in_files(postgres_server, postgres_url, ZEBRA)
    monkeypatch.setattr(halves, "MOVED_ROWS", 4)
    check, in_both = halves._require_unused, []

    def search_inside_the_step(connection, half, lock=""):
        if lock and len(in_both) < 5:
            fill(index, [(f"otter cub {len(in_both)}", {})])
        check(connection, half, lock)
        assert sorted(rows(index, "otter", count=99)) == list(range(2, index.last_row + 1))
        in_both.append(len(sql(postgres_url, "SELECT DISTINCT half FROM hive.entries")) == 2)

    monkeypatch.setattr(halves, "_require_unused", search_inside_the_step)
    index.purge()
    assert any(in_both)
    assert sorted(rows(index, "otter", count=99)) == list(range(2, index.last_row + 1))
    assert not is_in_files(postgres_server, postgres_url, ZEBRA)


def test_a_pass_gives_way_to_a_reader_and_the_next_erases_both_partitions(
    index, postgres_server, postgres_url, monkeypatch
):
    fill(index, [("zebra", {}), ("otter", {})])
    monkeypatch.setattr(halves, "LOCK_ATTEMPT_COUNT", 2)
    with closing(psycopg.connect(postgres_url)) as reader:
        reader.execute("LOCK hive.entries_0 IN ACCESS SHARE MODE")
        with pytest.raises(StoreError, match="open transaction"):
            index.purge()
    index.forget([1])  # it has been in both partitions
    index.purge()
    assert rows(index, "otter") == [2]
    assert not is_in_files(postgres_server, postgres_url, ZEBRA)


def test_many_ended_rows_are_skipped_without_a_subquery_that_must_fit_in_memory(postgres_url):
    ended = frozenset(range(1, 400_000)) - frozenset(range(0, 400_000, 4)) | {400_000}
    (clause,), values = conditions._unended(Ended(ended))
    query = f"SELECT row_id FROM generate_series(0, 400001::bigint) e(row_id) WHERE {clause}"
    with psycopg.connect(postgres_url) as connection:
        connection.execute("SET work_mem = '64kB'")
        plan = connection.execute(f"EXPLAIN {query.format(alias='e')}", values).fetchall()
        assert "SubPlan" not in str(plan)
        found = connection.execute(query.format(alias="e"), values)
        assert {row for (row,) in found} == set(range(400_002)) - ended
