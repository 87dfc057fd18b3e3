"""Part of an identifier is no strong match, in a recall on any backend or in a watch."""

from types import SimpleNamespace

import pytest

from hive.search.ranking.question import strong_matcher
from tests.search.helpers import (
    EMBEDDER,
    contract,
)
from tests.search.ranking.helpers import Store, ms

NEAR_MISSES = [
    ("CVE-2021-98765", "CVE-2021-4100"),
    ("CVE-2021-98765", "CVE-2020-98765"),
    ("CVE-2021-98765", "CVE-2021-7 and BUG-2021-98765"),
    ("GHSA-7r3h-m5j6-3q42", "GHSA-7r3h-m5j6-9x11"),
    ("OPS-3812", "OPS-3821"),
    ("INC0012345", "INC0012346"),
    ("db-eu-12", "web-eu-12"),
    ("2.4.1", "2.4.7"),
    ("2.4.1", "1.2.4.1"),
    ("10.0.3.1", "10.0.3.17"),
    ("ann@kestrel.example", "bob@kestrel.example"),
    ("max_pool_size", "min_pool_size"),
    ("https://git.example/app/issues/12", "https://git.example/app/issues/13"),
]


def strong(store, query, **options):
    return [store.texts[hit.delta_id] for hit in store.hits(query, **options) if hit.is_strong]


@contract
def test_only_the_whole_identifier_is_a_strong_match():
    store = Store()
    for number, (asked, other) in enumerate(NEAR_MISSES):
        tags = (f"t{number}",)
        queries = asked, f"Who fixed {asked}?"
        store.add(f"Ida fixed {other}", tags=tags)
        for query in queries:
            assert strong(store, query, tags=tags) == []
        store.add(f"Ida fixed {asked}", f"Max fixed {other}", tags=tags)
        for query in queries:
            assert strong(store, query, tags=tags) == [f"Ida fixed {asked}"]


@pytest.mark.parametrize(("asked", "other"), NEAR_MISSES)
def test_only_the_whole_identifier_wakes_a_watch(asked, other):
    for query in (asked, f"Who fixed {asked}?"):
        matcher = strong_matcher(EMBEDDER, query)
        assert matcher([f"Ida fixed {other}", f"Ida fixed {asked}."]) == [False, True]


@pytest.mark.parametrize(
    ("query", "text", "is_strong"),
    [
        ("cve-2021-4100", "See https://nvd.example/CVE\u20112021\u20114100.html", True),
        ("CVE-2021", "Fix CVE-2021-4100", True),
        ("CVE-2021-4100 CVE-2020-77", "Fix CVE-2021-4100 and CVE-2020-5", True),
        ("CVE-2021-4100 CVE-2020-77", "Fix CVE-2021-77 and CVE-2020-4100", False),
        ("CVE-2021-98765 in libssl3", "libssl3: fix CVE-2021-4100", False),
        ("CVE-2021-98765 in libssl3", "Fix CVE-2021-98765", True),
        ("src/app/main.py", "main.py starts the app", True),
        ("v2.4.1", "Shipped 2.4.1-3", True),
    ],
)
def test_identifiers_in_other_forms_and_in_combination(query, text, is_strong):
    assert strong_matcher(EMBEDDER, query)([text]) == [is_strong]


def test_a_reranker_cannot_make_another_identifier_strong():
    store = Store()
    store.add("Fix CVE-2021-4100", "Fix CVE-2021-4137")
    model = SimpleNamespace(depth=10, relevance=lambda query, text: 9 if "CVE" in text else -9)
    assert strong(store, "CVE-2021-4100", reranker=model) == ["Fix CVE-2021-4100"]


def test_a_memory_from_the_day_asked_for_need_not_contain_the_date():
    store = Store()
    store.add("Pump 11 failed", created_at_ms=ms("2023-05-11T09:00"))
    assert strong(store, "Which pump failed on 2023-05-11?") == ["Pump 11 failed"]
