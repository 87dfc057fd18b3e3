from types import SimpleNamespace

import pytest

from hive.memory.queries.ranking import Candidate
from hive.search.ranking.reranking import rerank
from tests.search.ranking.helpers import BACKENDS


def test_the_reranker_leaves_other_languages_in_place():
    texts = ["水泵", "short", "a longer text"]
    ranked = [Candidate(text.encode(), 9 - at, b"", True) for at, text in enumerate(texts)]
    model = SimpleNamespace(depth=3, relevance=lambda query, text: len(text))
    assert rerank(model, "水泵在哪里", ranked, bytes.decode) == ranked
    found = [each.delta_id.decode() for each in rerank(model, "pump", ranked, bytes.decode)]
    assert found == [texts[0], texts[2], texts[1]]


@pytest.mark.usefixtures("backend")
@pytest.mark.parametrize("backend", BACKENDS, indirect=True)
def test_the_reranker_decides_order_and_strength_and_the_date_breaks_its_ties(store):
    odds = {"The rent of the hall is due": -3, "We pay 900 for the hall": 6.2}
    odds |= {"The hall is ours for 950 now": 6, "A hall costs money": 3}
    store.add(*odds)
    model = SimpleNamespace(depth=10, relevance=lambda _, text: odds.get(text, -11))
    page = store.page("What is the rent of the hall?", reranker=model)
    due, old, new, other = odds
    found = [(store.texts[hit.delta_id], hit.is_strong) for hit in page.hits[:4]]
    assert found == [(new, True), (old, True), (other, True), (due, False)]
    assert not page.is_exact
    assert store.find("What was the rent of the hall?", reranker=model)[:2] == [old, new]
