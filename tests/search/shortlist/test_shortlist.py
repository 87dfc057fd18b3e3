"""A large search scores few rows, and finds what scoring all of them finds."""

import gc
import hashlib
import weakref
from dataclasses import replace
from itertools import islice, permutations, product
from statistics import mean, median
from unittest.mock import patch

import pytest

from hive.memory.queries.filters import NO_FILTER, Corrections, RecallFilter
from hive.memory.queries.where import compile_where, flatten
from hive.node.presentation import views
from hive.search import selection
from hive.search.backend import Attributes, Entry, Query, Role
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import SearchIndex, SearchIndexConfig
from hive.search.ranking.page import build_page
from hive.search.ranking.question import read_question
from hive.search.ranking.scoring import Corpus
from hive.search.shortlist.embedded import ScopeSketch
from hive.search.shortlist.matches import WordMatches
from hive.search.storage.catalogue import Catalogue
from hive.search.storage.dictionary import Dictionary
from hive.search.storage.hnsw import HnswGraph, VectorsConfig
from hive.search.storage.segments import columns
from hive.search.storage.signs import Probe
from hive.testbed.docstrings import docstrings
from hive.wire.randomness import Stream

pytestmark = pytest.mark.integration

EMBEDDER = StaticEmbedder()
CONFIG = SearchIndexConfig(exact_rows_max=100)
COUNT = 4_000


def entry(row, text, namespace="n", **attributes):
    attributes = {"org": b"acme", "hlc": row << 16} | attributes
    return Entry(
        row, hashlib.sha256(b"%d" % row).digest(), namespace, text, Attributes(**attributes)
    )


def index_of(entries, config=CONFIG):
    with patch.object(columns, "TAIL_ROWS_MAX", 64):
        index = SearchIndex(None, EMBEDDER, config)
        index.feed(entries)
        index.flush()
    return index


@pytest.fixture(scope="module")
def texts():
    sentences = (part for each in docstrings() for part in (each.sentence, *each.rest.split(". ")))
    found = list(dict.fromkeys(part[:200] for part in sentences if len(part) > 30))[:COUNT]
    assert len(found) == COUNT
    return found


@pytest.fixture(scope="module")
def large(texts):
    """Two organisations, three namespaces, and interleaved conversations."""
    return index_of(
        entry(
            row,
            text,
            "small" if row % 100 == 0 else "nnm"[row % 3],
            org=b"bell" if row % 10 == 0 else b"acme",
            source=f"chat{row % 7}" if row % 4 == 0 else "",
            fields=tuple(flatten({"customer": row % 200})),
        )
        for row, text in enumerate(texts, 1)
    )


@pytest.fixture
def scored(monkeypatch):
    """The number of rows in each corpus that is scored."""
    sizes = []
    blend = Corpus.blend

    def counting(corpus, *arguments, **options):
        sizes.append(len(corpus.visible))
        return blend(corpus, *arguments, **options)

    monkeypatch.setattr(Corpus, "blend", counting)
    return sizes


def counted(owner, name):
    return patch.object(owner, name, autospec=True, side_effect=getattr(owner, name))


def questions(texts):
    for text in Stream(b"1", "questions").sample(texts, 30):
        query = Query(" ".join(text.split()[1:7]), ("small", "m", "n"), 10, folds=True)
        if read_question(query, EMBEDDER, 64).has_vector:  # by words alone, it is always exact
            yield query


def agreement(index, texts):
    """The share of the exact best ten that the shortlist has, with the same score."""
    equal = []
    for query in questions(texts):
        found = {hit[:2] for hit in index.query(query)[0][:10]}
        equal += [hit[:2] in found for hit in index.query(replace(query, is_exact=True))[0][:10]]
    return sum(equal) / len(equal)


def test_a_shortlist_has_the_exact_best_ten(large, texts):
    assert agreement(large, texts) >= 0.97


def test_a_graph_can_propose_the_shortlist(texts):
    graphs = VectorsConfig(exact_items_max=100, graph_after_queries=0)
    rows = (entry(row, text) for row, text in enumerate(texts[:2_000], 1))
    index = index_of(rows, replace(CONFIG, vectors=graphs))
    assert index.grow_graphs(COUNT) == 2_000
    with patch.object(HnswGraph, "propose", autospec=True, side_effect=HnswGraph.propose) as used:
        assert agreement(index, texts[:2_000]) >= 0.97
    assert used.called


def test_a_recall_ranks_once_and_scores_few_rows(large, texts, scored):
    with patch.object(large, "query", wraps=large.query) as ask:
        pages = [build_page(ask, query, lambda id: "") for query in questions(texts)]
    assert ask.call_count <= len(pages) + 2
    assert sum(bool(page.rivals) for page in pages) > 10
    assert not any(page.is_exact for page in pages)
    assert max(scored) < COUNT / 5


@pytest.mark.parametrize("flooders", [[b"bell"], [b"bell", b"cora"]])
def test_a_flood_that_distorts_the_statistics_is_left_out_of_a_second_ranking(
    texts, scored, flooders
):
    answer = entry(1, "The audit vendor is Norvik, since the tender in spring")
    own = [entry(row, texts[row]) for row in range(2, 1_200)]
    flood = [
        entry(row, f"Audit vendor {row}", org=flooders[row % len(flooders)])
        for row in range(1_200, 1_400)
    ]
    index = index_of([answer, *own, *flood])
    with patch.object(index, "query", wraps=index.query) as ask:
        page = build_page(ask, Query("audit vendor", ("n",), 10), lambda id: "")
    assert [call.args[0].filter.orgs for call in ask.call_args_list] == [(), (b"acme",)]
    assert page.rivals[0].delta_id == page.hits[-1].delta_id == answer.delta_id
    assert max(scored) < len(own) / 3


def test_a_filter_reads_and_scores_only_what_it_matches(large, scored):
    filter = RecallFilter(where=compile_where({"customer": 7}))
    with patch.object(Dictionary, "value", autospec=True, side_effect=Dictionary.value) as value:
        found, is_exact = large.query(Query("return the value", ("n", "m"), 10, filter=filter))
    assert found
    assert (scored, is_exact) == ([COUNT // 200], True)
    assert value.call_count < COUNT / 20


@pytest.mark.parametrize(
    "options",
    [
        {"is_exact": True},
        {"is_keyword": True},
        {"filter": RecallFilter(as_of_ms=100)},
        {"filter": RecallFilter(as_of_ms=COUNT), "is_exact": True},
        {"filter": RecallFilter(as_of_ms=COUNT), "is_keyword": True},
    ],
)
def test_narrow_filters_and_keyword_searches_stay_exact(large, options):
    assert large.query(Query("file name", ("n",), 10, **options))[1]


def by_all_rows(index, query):
    """The answer from a score for every row, which even an exact search by words avoids."""
    with patch.object(SearchIndex, "_uses_sketch", return_value=False):
        return index.query(query)


def test_scoring_only_the_matches_of_a_search_by_words_changes_no_score(large):
    queries = [
        Query("file name", ("n", "m"), 10, is_exact=True, is_keyword=True),
        Query("Wie ist das mit der file und die nicht", ("n", "m"), 10, is_exact=True),
    ]
    expected = [by_all_rows(large, query) for query in queries]
    assert all(found and is_exact for found, is_exact in expected)
    with patch("hive.search.ranking.scoring.SPARSE_ROWS_MIN", 0):
        assert [by_all_rows(large, query) for query in queries] == expected


@pytest.fixture(scope="module")
def varied(texts):
    """Three organisations, duplicates, ended and forgotten rows, and shared names."""
    stream = Stream(b"1", "varied")
    index = index_of(
        entry(
            row,
            f"Pump{stream.below(40)} has Valve{stream.below(60)}"
            if row % 9 == 0
            else texts[stream.below(900)],
            "small" if row % 50 == 0 else "n",
            org=(b"acme", b"acme", b"acme", b"bell", b"cora")[stream.below(5)],
            valid_until_ms=int(row % 7 == 0),
        )
        for row in range(1, 1_500)
    )
    index.forget(range(1, 1_500, 13))
    return index


@pytest.mark.parametrize("store", ["large", "varied"])
def test_a_search_by_words_scores_few_rows_and_is_exact(request, store, texts, scored):
    index = request.getfixturevalue(store)
    filters = [
        *[NO_FILTER] * 3,
        RecallFilter(orgs=(b"bell", b"cora")),
        RecallFilter(orgs=(b"nobody",)),
        RecallFilter(as_of_ms=1_000),
        RecallFilter(valid_at_ms=9_999),
    ]
    asked = [" ".join(text.split()[1 : 2 + len(text) % 5]) for text in texts[:900:30]]
    queries = [
        Query(
            words if is_keyword else f"Wie ist das mit der {words} und die nicht",
            ("small", "m", "n"),
            (1, 3, 15)[number % 3],
            filter=filters[number % len(filters)],
            is_keyword=is_keyword,
            is_pooled=number % 2 == 0,
            folds=number % 4 > 0,
            now_ms=9_999,
        )
        for number, words in enumerate([*asked, "Pump7", "Pump8 value", "Valve9 file", "qqqq"])
        for is_keyword in (False, True)
    ]
    queries = [query for query in queries if not read_question(query, EMBEDDER, 64).has_vector]
    found = list(map(index.query, queries))
    assert median(scored) < index.last_row / 10
    assert sum(bool(hits) for hits, _ in found) > 25
    for query, answer in zip(queries, found, strict=True):
        assert answer == by_all_rows(index, query), query


def test_a_search_by_words_is_exact_if_a_variant_collides_with_a_fingerprint():
    query = Query("Wie ist das mit der Rinderherde und die nicht", ("n",), 10)
    _, variant = read_question(query, EMBEDDER, 64).words.variants(["fr"])[0]
    rows = [entry(row, "Nous avons une pompe qui est dans la cave") for row in range(1, 200)]
    index = index_of(rows)
    with patch("hive.search.ranking.scoring.fingerprint", return_value=variant.to_bytes(8)):
        index.feed([entry(200, "The pump is new")])
    assert index.query(query) == by_all_rows(index, query)


def test_a_first_page_reads_only_the_newest_segments(large):
    blocks = selection._needed_blocks(large._parts(["n"], NO_FILTER), 20, None)
    assert 20 <= sum(len(block.stamps) for block in blocks) <= 512 + 64


def test_unreadable_and_forgotten_rows_affect_no_score(texts):
    rows = [entry(row, text) for row, text in enumerate(texts[:300], 1)]
    others = [entry(row, "the file name", "nx"[row % 2]) for row in range(301, 400)]
    index = index_of(rows + others)
    index.forget(range(302, 400, 2))
    query = Query("file name", ("n",), 10)
    assert index.query(query) == index_of(rows).query(query)


@pytest.mark.parametrize("flood", [{"org": b"bell"}, {"valid_until_ms": 1}])
def test_neither_another_organisation_nor_ended_rows_crowd_out_an_answer(flood):
    answer = entry(1, "Norvik sent an audit, which took the whole night")
    better = [entry(row, f"Who is the audit vendor? {row}", **flood) for row in range(2, 2_000)]
    query = Query("Who is the audit vendor?", ("n",), 10, now_ms=9_999, is_pooled=True)
    assert answer.delta_id in [hit.delta_id for hit in index_of([answer, *better]).query(query)[0]]


def test_copies_by_many_organisations_do_not_use_up_the_shortlist(texts):
    copies = enumerate(product(texts[:300], range(16)), 1)
    index = index_of(entry(row, text, org=b"org%d" % org) for row, (text, org) in copies)
    equal = []
    for query in islice(questions(texts[:300]), 10):
        found, exact = (
            [hit.delta_id for hit in build_page(index.query, asked, lambda id: "").hits]
            for asked in (replace(query, count=30), replace(query, count=30, is_exact=True))
        )
        equal += [id in found for id in exact]
    assert mean(equal) >= 0.97


@pytest.mark.parametrize("are_duplicates", [True, False])
def test_pages_of_equal_scores_are_those_of_an_exact_search(are_duplicates):
    orders = permutations(["red", "pump", "seal", "leaks", "oil", "badly", "night"])
    index = index_of(
        entry(row, "The pump leaks at night" if are_duplicates else " ".join(next(orders)))
        for row in range(1, 2_000)
    )
    earlier = set()
    for count in range(10, 70, 10):
        query = Query("leaking pump", ("n",), count)
        found, exact = (
            {hit.delta_id for hit in build_page(index.query, asked, lambda id: "").hits}
            for asked in (query, replace(query, is_exact=True))
        )
        assert earlier < found == exact
        earlier = found


def test_prompts_score_few_rows_and_share_their_passes(large, texts, scored):
    def ask(query, now_ms, **options):
        for orgs in ((), (b"acme",)):
            filter = RecallFilter(valid_at_ms=now_ms, orgs=orgs, without_kind="message")
            found, is_exact = large.query(replace(query, filter=filter, **options))
            yield [hit.delta_id for hit in found[:3]], is_exact

    queries = list(islice(questions(texts), 5))
    with counted(Catalogue, "matching") as filtered, counted(Probe, "in_planes") as scanned:
        found = [list(ask(query, now, is_for_prompt=True)) for now, query in enumerate(queries)]
    assert filtered.call_count == len(queries[0].namespaces)
    assert scanned.call_count <= len(queries)
    assert max(scored) < COUNT / 5
    for query, answers in zip(queries, found, strict=True):
        assert [(ids, not is_exact) for ids, is_exact in answers] == list(
            ask(query, 0, is_exact=True)
        )


@pytest.mark.parametrize("is_for_prompt", [False, True])
def test_a_reused_scope_follows_the_start_and_end_of_validity(is_for_prompt):
    index = index_of(entry(row, f"Ladder {row} is red") for row in range(10, 200))
    pumps = [
        entry(201, "The pump leaks"),
        entry(202, "The pump is loud", valid_from_ms=20),
        entry(203, "The pump is new", valid_until_ms=30),
    ]

    def valid_rows(at_ms, **conditions):
        filter = RecallFilter(valid_at_ms=at_ms, **conditions)
        found, _ = index.query(Query("pump", ("n",), 3, filter=filter, is_for_prompt=is_for_prompt))
        return [pump.row_id - 200 for pump in pumps if pump.delta_id in [hit[0] for hit in found]]

    index.feed(pumps[:1])
    corrections = Corrections(ends_ms=frozenset([(pumps[0].delta_id, 15)]))
    assert [valid_rows(at_ms, corrections=corrections) for at_ms in (14, 15)] == [[1], []]
    index.feed(pumps[1:])
    expected = [[1, 3], [1, 2, 3], [1, 2, 3], [1, 2], [1, 3]]
    assert list(map(valid_rows, (19, 20, 29, 30, 19))) == expected
    index.feed([entry(204, "", role=Role.INVALIDATE, target=pumps[0].delta_id, valid_until_ms=25)])
    assert list(map(valid_rows, (24, 25))) == [[1, 2, 3], [2, 3]]


def test_context_uses_the_shortlist_of_a_large_store(in_world, texts, scored):
    @in_world
    async def _(world):
        items = [{"text": text} for text in texts[:500]]
        await world.call("acme-1", "remember_many", items=items, namespace="acme/notes")
        prompt = f"{texts[7]}. {texts[70]}"
        exact = await world.call("acme-1", "context", prompt=prompt)
        assert min(scored) == len(items)
        scored.clear()
        world.node("acme-1").indexer.projection._config = CONFIG
        found = await world.call("acme-1", "context", prompt=prompt)
        assert found["memories"] == exact["memories"] != []
        assert max(scored) < len(items) / 2


def test_a_match_without_a_vector_counts_as_similar_as_the_most_similar_match():
    unembedded = entry(1, "Das ist nicht die water pump")
    nearest = entry(2, "It is in the water pump")
    close = [entry(row, f"It is the water pump {row}") for row in range(3, 200)]
    index = index_of([unembedded, nearest, *close])
    query = Query("water pump", ("n",), 10)
    exact, _ = index.query(replace(query, is_exact=True))
    assert unembedded.delta_id in [hit.delta_id for hit in exact[:2]]
    assert index.query(query) == (exact, False)


def best_ids(index, query, **options):
    return [hit.delta_id for hit in index.query(replace(query, **options))[0][: query.count]]


def test_good_word_matches_need_no_scan_of_the_sign_bits(texts):
    pumps = [f"The water pump {number} leaks" for number in range(60)]
    others = [f"{text} water" for text in texts[:1_500]]
    index = index_of(entry(row, text) for row, text in enumerate(pumps + others, 1))
    query = Query("Which water pump leaks?", ("n",), 10)
    with counted(Probe, "in_planes") as scanned, counted(ScopeSketch, "products") as compared:
        assert best_ids(index, query) == best_ids(index, query, is_exact=True)
    assert not scanned.called
    assert sum(len(call.args[1]) for call in compared.call_args_list) < 1_000


def test_a_paraphrase_is_found_although_weak_word_matches_fill_the_pool(texts):
    paraphrase = entry(1, "The physician fixed an automobile")
    rows = [entry(row, f"{text} car") for row, text in enumerate(texts[:1_500], 3)]
    index = index_of([paraphrase, entry(2, "The doctor repaired a car"), *rows])
    query = Query("The doctor repaired a car", ("n",), 10)
    assert paraphrase.delta_id in best_ids(index, query, is_exact=True)
    assert paraphrase.delta_id in best_ids(index, query)


def test_a_common_word_is_scored_only_in_rows_with_another_word(texts):
    index = index_of(
        entry(row, f"{text[:40]} pump {'valve' * (row % 3 == 0)}")
        for row, text in enumerate(texts[:3_000], 1)
    )
    query = Query("pump valve", ("n",), 10)
    with counted(WordMatches, "scored") as scored:
        assert best_ids(index, query) == best_ids(index, query, is_exact=True)
    _, number, places = scored.call_args.args
    assert number == 0
    assert 1_000 <= len(places) < 1_050  # those with "valve", and those without a vector


def test_a_partners_good_matches_do_not_end_the_search_for_our_paraphrase(texts):
    paraphrase = entry(1, "The physician fixed an automobile")
    own = [entry(row, texts[row] + " repaired" * (row < 100)) for row in range(2, 900)]
    flood = [entry(row, f"Doctor {row} repaired the car", org=b"bell") for row in range(900, 960)]
    index = index_of([paraphrase, *own, *flood])
    query = Query("Which doctor repaired the car?", ("n",), 15, is_pooled=True)
    for asked in (replace(query, is_exact=True), query):
        assert paraphrase.delta_id in [hit.delta_id for hit in index.query(asked)[0]]


@pytest.mark.parametrize(
    ("flood", "own_count"), [({"org": b"bell"}, 300), ({"valid_until_ms": 1}, 850)]
)
def test_a_word_that_a_flood_made_common_still_finds_an_answer(texts, flood, own_count):
    unembedded = entry(1, "Der vendor ist nicht mehr die Firma Norvik")
    own = [entry(row, texts[row]) for row in range(2, own_count)]
    others = [
        entry(row, f"{'audit' * (row % 2)} vendor {row}", **flood) for row in range(1_000, 2_800)
    ]
    index = index_of([unembedded, *own, *others])
    query = Query("Who is the audit vendor?", ("n",), 15, now_ms=9_999, is_pooled=True)
    for asked in (replace(query, is_exact=True), query):
        assert unembedded.delta_id in [hit.delta_id for hit in index.query(asked)[0]]


@pytest.mark.parametrize("prompt", ["Wo wohnt Anna?", "Annas Wohnort Berlin"])
def test_a_prompt_gets_the_update_of_a_text_without_a_vector(prompt):
    old = entry(1, "Annas Wohnort ist die Stadt Berlin")
    new = entry(2, "Annas Wohnort ist nicht mehr Berlin, sondern jetzt die Stadt Hamburg")
    index = index_of([old, new])
    text_of = {old.delta_id: old.text, new.delta_id: new.text}.get
    query = Query(prompt, ("n",), 30, is_for_prompt=True)
    approximate = build_page(lambda asked: (index.query(asked)[0], False), query, text_of)
    assert approximate.hits[0].delta_id == new.delta_id
    assert approximate.hits == build_page(index.query, query, text_of).hits


def test_a_query_reuses_the_postings_of_the_one_before(large):
    prompt = Query("Open the file. Return the value.", ("n",), 10, is_for_prompt=True)
    large.query(prompt)
    with counted(columns.SegmentedColumns, "lookups") as lookups:
        assert large.query(replace(prompt, text="Return the value."))[0]
    looked_up = {term for call in lookups.call_args_list for term in call.args[1].tolist()}
    assert looked_up.isdisjoint(read_question(prompt, EMBEDDER, 64).words.terms)


def test_a_change_frees_the_sketch_and_its_segments_without_the_garbage_collector(texts):
    rows = enumerate(texts[:200], 1)
    index = index_of(entry(row, text, org=b"org%d" % (row % 2)) for row, text in rows)
    gc.disable()
    try:
        filter = RecallFilter(orgs=(b"org1",))
        index.query(Query("file name", ("n",), 10, filter=filter, is_narrowed=True))
        sketch = weakref.ref(index._scopes.sketch.value)
        index.forget([1])
        assert sketch() is None
    finally:
        gc.enable()


def test_context_renders_only_its_candidates_and_shares_their_provenance(in_world, texts):
    """It reads the candidates twice: to leave out the disputed ones, and for the result."""

    @in_world
    async def _(world):
        items = [{"text": text, "title": "Note" * (len(text) % 2)} for text in texts[:60]]
        await world.call("acme-1", "remember_many", items=items, namespace="acme/notes")
        with counted(views, "content_view") as rendered, counted(views, "provenance") as traced:
            chosen = (await world.call("acme-1", "context", prompt=texts[7]))["memories"]
        hits = (await world.call("acme-1", "recall", text=texts[7], count=30))["hits"]
        assert 0 < len(chosen) < len(hits) <= rendered.call_count <= 2 * len(hits)
        assert traced.call_count <= 2
        assert chosen[0] in hits
