"""Every page is cut from one order."""

from itertools import product

import pytest

from hive.memory.queries.ranking import Candidate, cut
from hive.search.backend import Query
from hive.search.ranking.page import build_page
from hive.wire.randomness import Stream
from tests.search.ranking.helpers import ANSWERS, FLOODS, QUESTION

pytestmark = [
    pytest.mark.usefixtures("backend"),
    pytest.mark.parametrize("backend", ["embedded"], indirect=True),
]
PARTS = "pump", "valve", "boiler", "filter"
STATES = "leaks", "is loud", "was replaced in May", "needs a new seal", "was checked at night"
PLACES = "the north hall", "the yard", "the old boiler house"


def assert_one_order(store, text):
    def order(count):
        hits = sorted(store.hits(text, count=count), key=lambda hit: hit.place)
        return [(hit.fingerprint, hit.is_ended) for hit in hits]

    whole = order(100)
    assert len(whole) > 10
    for count in (1, 2, 3, 6, 9, 10, 11, 12, 20, 33):
        assert order(count) == whole[:count], (text, count)


@pytest.mark.parametrize("seed", range(6))
def test_a_longer_page_has_the_hits_of_a_shorter_one(store, seed):
    draw = Stream(seed.to_bytes(32), "pages")
    orgs = [b"acme"] * (1 + draw.below(8)) + [b"bell", b"cora", b"dune"][: 1 + draw.below(3)]
    for part, state, place in product(PARTS, STATES, PLACES):
        for _ in range(1 + (draw.below(8) == 0)):
            end = {"valid_until_ms": 1} if draw.below(5) == 0 else {}
            store.add(f"The {part} in {place} {state}", org=orgs[draw.below(len(orgs))], **end)
    for text in ("hall", "pump", "Which boiler leaks?"):
        assert_one_order(store, text)


@pytest.mark.parametrize("flood", ["numbered", "paraphrases", "ended", "hop"])
def test_so_it_is_under_a_flood(store, flood):
    store.add(*ANSWERS, *(f"The audit of hall {n} is due" for n in range(20)))
    FLOODS[flood](lambda *texts, **more: store.add(*texts, org=b"evil", **more))
    assert_one_order(store, QUESTION)


def test_a_short_page_ends_with_the_hit_that_a_crowd_pushed_out(store):
    (answer,) = store.add(ANSWERS[0])
    FLOODS["paraphrases"](lambda *texts: store.add(*texts, org=b"evil"))
    for count in (2, 5, 10):
        assert store.hits(QUESTION, count=count)[-1].delta_id == answer
    assert answer not in [hit.delta_id for hit in cut(store.hits(QUESTION, count=10), 5, 10)]


def test_a_candidate_that_only_a_longer_page_brings_is_not_promoted():
    def candidate(place, org, *, is_strong=True):
        fields = {"sponsor": org, "fingerprint": place + 1, "is_undistorted": True}
        return Candidate(place.to_bytes(32), 1_000 - place, org, is_strong, **fields)

    crowd = [candidate(place, b"acme") for place in range(20)]
    ranked = [*crowd, candidate(20, b"cora")]
    weak = candidate(21, b"bell", is_strong=False)

    def order(count):
        query = Query(text="pump", namespaces=("commons",), count=count)
        page = build_page(lambda asked: ([*ranked[: asked.count], weak], True), query, bytes.hex)
        return [hit.delta_id for hit in sorted(page.hits, key=lambda hit: hit.place)]

    assert order(30)[:5] == order(5)
