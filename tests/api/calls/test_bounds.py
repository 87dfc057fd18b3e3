"""The work that one request can cause is bounded, and a refusal names its cause."""

import pytest

from hive import ConfigError, connect, initialise
from hive.api.calls import bounds
from hive.api.registry import operations
from hive.api.watches import feed
from hive.search.ranking import question


@pytest.fixture(scope="module")
def hive(tmp_path_factory):
    home = tmp_path_factory.mktemp("cost") / "home"
    initialise(home, listen="127.0.0.1:0")
    with connect(home) as client:
        client.remember_many([{"text": f"Valve {n} is checked"} for n in range(200)])
        client.remember("Ann owns the budget", key="budget")
        yield client


def test_a_watch_analyses_its_query_once_for_all_deltas(hive, monkeypatch):
    cursor = hive.changes(query="Who owns the budget?", from_start=True, count=1)["cursor"]
    hive.remember_many([{"text": f"Pump {n} is checked"} for n in range(100)])
    analysed, analyse = [], question.analyse_query
    monkeypatch.setattr(
        question, "analyse_query", lambda *a, **k: analysed.append(a[0]) or analyse(*a, **k)
    )
    assert hive.changes(query="Who owns the budget?", cursor=cursor)["changes"] == []
    assert analysed in ([], ["Who owns the budget?"])


@pytest.mark.parametrize(
    ("limit", "wanted"),
    [
        ("SCAN_ROWS_MAX", {"key_prefix": "bud"}),
        ("FILTERED_ROWS_MAX", {"query": "Who owns the budget?"}),
        ("FILTERED_BYTES_MAX", {"query": "Who owns the budget?"}),
        ("FILTERED_BYTES_MAX", {"key_prefix": "bud"}),
    ],
)
def test_a_scan_ends_at_its_work_limit_and_its_cursor_skips_nothing(
    hive, monkeypatch, limit, wanted
):
    monkeypatch.setattr(feed, limit, 64)
    pages = [hive.changes(from_start=True, wait_s=60, **wanted)]
    assert (pages[0]["changes"], pages[0]["has_more"]) == ([], True)
    while pages[-1].get("has_more"):
        pages.append(hive.changes(cursor=pages[-1]["cursor"], **wanted))
    assert [each["text"] for page in pages for each in page["changes"]] == ["Ann owns the budget"]


def test_values_are_counted_over_the_whole_request_and_the_count_stops_at_the_limit():
    class Unread(list):
        def __iter__(self):
            raise AssertionError("the check went on after the limit")

    many = [0] * 130_000
    with pytest.raises(ConfigError, match=r"where.a.\$in\[2\] brings the request to more"):
        operations()["list"].validate({"where": {"a": {"$in": [many, many, *[Unread(many)] * 8]}}})


def test_a_batch_of_valid_items_may_have_more_values_than_one_item(monkeypatch):
    monkeypatch.setattr(bounds, "VALUE_COUNT_MAX", 1_000)
    item, validate = (
        {"text": "a", "metadata": {"a": [0] * 600}},
        operations()["remember_many"].validate,
    )
    validate({"items": [item] * 10})
    with pytest.raises(ConfigError, match="item 0"):
        validate({"items": [item | {"metadata": {"a": [0] * 600, "b": [0] * 600}}]})


def nested(depth):
    return [nested(depth - 1)] if depth else 0


@pytest.mark.parametrize(
    ("value", "cause"),
    [
        (2**256, "where.a is an integer of more than 256 bits"),
        ([1, float("nan")], r"where.a\[1\] is not a finite number"),
        ({"b": "\ud83d"}, "where.a.b is not a valid string"),
        ({"\ud83d": 1}, "where.a has a key that is not a valid string"),
        (b"bytes", "where.a has the type bytes"),
        (nested(17), "nested more than 16 deep"),
        (nested(40), "nested more than 16 deep"),
    ],
)
def test_a_value_that_json_cannot_carry_is_refused_for_its_own_cause(value, cause):
    with pytest.raises(ConfigError, match=cause):
        operations()["list"].validate({"where": {"a": value}})
