import pytest

from hive.memory.queries.filters import RecallFilter
from hive.search.backend import Query
from hive.search.index import SearchIndex
from hive.search.merging import merge, merged_page
from tests.search.helpers import EMBEDDER
from tests.search.ranking.helpers import ANSWERS, BACKENDS, NOW_MS, QUESTION

pytestmark = [
    pytest.mark.usefixtures("backend"),
    pytest.mark.parametrize("backend", BACKENDS, indirect=True),
]


def test_merging_keeps_the_place_of_a_hit_that_another_organisation_copied(store):
    store.add("Pump is not running.", "Pump 7 was replaced in May", "The pump failed on Monday")
    store.add("Pump is not running", org=b"bell")
    sent = store.entries[-4:]  # a holder lists its hits, then their copies
    query = Query("pump is not running", ("n",), 3, False, RecallFilter(), False, True, NOW_MS)
    hits = merge(SearchIndex(None, EMBEDDER), [sent], query)
    assert (hits[0].delta_id, hits[0].duplicate_count) == (sent[0].delta_id, 1)
    assert hits[0].score > 1.5 * hits[1].score


def test_a_merge_keeps_the_hits_that_a_holder_crowds_out(store):
    ids = store.add(*ANSWERS)
    store.add(*(f"Vendor {n} handled the quarterly audit" for n in range(20)), org=b"evil")
    query = Query(QUESTION, (), 10, folds=True, now_ms=NOW_MS)
    lists = [store.entries[-20:], store.entries[-22:-20]]
    assert merged_page(SearchIndex(None, EMBEDDER), lists, query).rivals[0].delta_id == ids[0]
