"""Every profile takes what a capable model sends, and answers in words that it can act on."""

import re

import pytest

from hive.api.values import time_from_words
from hive.graph.model import parse_time
from hive.node.memories.admission import error_of
from hive.protocol.refusals import REASONS, Refusal
from hive.server.mcp.catalogue import recorded
from hive.server.mcp.tools import PROFILES, tools
from tests.server.mcp.test_arguments import Host


@pytest.fixture(params=PROFILES)
def host(request, served):
    name = re.sub("[^a-z]+", "-", request.node.name)[5:30].strip("-")
    return Host(served, request.param, namespace=f"home/{name}-{request.param}")


def texts(host, **filters):
    return [memory["text"] for memory in host.use("list", **filters)["memories"]]


def test_one_value_stands_for_a_list(host):
    first = host.use("store", content="First", tags="ops, urgent")["id"]
    second = host.use("store", content="Second", tags=2026, parents=first, kind="fact")["id"]
    stored = [host.served.operator.get(id)["tags"] for id in (first, second)]
    assert stored == [["ops", "urgent"], ["2026"]]
    assert texts(host, tags="urgent") == texts(host, tags="['ops', 'urgent']") == ["First"]
    assert texts(host, kinds="fact,plan", tags="2026", must_see=second) == ["Second"]
    assert host.use("get", id=[first], reach="Local")["text"] == "First"


def test_names_and_items_are_not_split():
    table = tools("full", recorded())
    read = table["memory_entity_register"].arguments({"name": "Ann", "aliases": "Weller, Ann"})
    assert read["aliases"] == ["Weller, Ann"]
    read = table["memory_remember_many"].arguments({"items": {"text": "a", "tags": "b"}})
    assert read["items"] == [{"text": "a", "tags": ["b"]}]


def test_times_and_durations_can_be_words(host):
    host.use("store", content="Old", created_at_ms="3 weeks ago")
    id = host.use("store", content="New", ttl_s="2h", valid_until_ms="in 3 days")["id"]
    memory = host.served.operator.get(id)
    hours = [(memory[x] - memory["hlc_ms"]) / 3.6e6 for x in ("expires_at_ms", "valid_until_ms")]
    assert hours == pytest.approx([2, 72], abs=0.1)
    assert texts(host, since="yesterday") == texts(host, since="24h", until="today") == ["New"]
    assert texts(host, until="last week") == ["Old"]
    assert texts(host, as_of="yesterday") == []
    host.use("link", subject="Ann", relation="runs", object="Depot", valid_from="last month")
    assert host.use("kg_query", entity="Ann", valid_at="today")["links"]
    assert "is not a valid time" in host.error("list", since="a while back")


@pytest.mark.parametrize("given", [{"ttl_s": "6M"}, {"expires_at_ms": "now+6M"}])
def test_a_capital_m_is_neither_minutes_nor_months(host, given):
    ((name, text),) = given.items()
    refusal = host.error("store", content="Lease", **given)
    assert f"{name} {text!r} is ambiguous" in refusal
    assert f"{text[:-1]}mo" in refusal
    assert texts(host) == []


def test_a_write_shows_the_expiry_that_it_set(host):
    def days(written):
        stored = host.served.operator.get(written["id"])
        shown = written.get("expires_at_ms") or parse_time(written["expires"], "expires")
        assert shown // 1_000 == stored["expires_at_ms"] // 1_000
        return round((shown - stored["hlc_ms"]) / 86_400_000)

    lasting = host.use("store", content="Deed")
    assert not {"expires", "expires_at_ms"} & lasting.keys()
    assert days(host.use("store", content="Lease", ttl_s="6mo")) == 180
    assert days(host.use("update", id=lasting["id"], ttl_s="2 Weeks")) == 14


def test_a_pair_instead_of_an_object_gets_the_object(host):
    assert '{"user": "ann"}' in host.error("list", where="user=ann")
    assert '{"row": 3}' in host.error("store", content="Lease", metadata="row: 3")


def test_a_batch_shows_its_expiries(served):
    host = Host(served, "full", namespace="home/batch-expiries")
    done = host.use("remember_many", items=[{"text": "a"}, {"text": "b", "ttl_s": "1d"}])
    assert done["expiries_ms"] == [0, served.operator.get(done["ids"][1])["expires_at_ms"]]
    assert "expiries_ms" not in host.use("remember_many", items=[{"text": "c"}])


@pytest.mark.parametrize("given", [{"tags": [""]}, {"kinds": ["fact", ""]}, {"tags": ""}])
def test_a_forget_refuses_an_empty_item(served, given):
    host = Host(served, "full", namespace="home/empty-items")
    tool = tools("full", recorded())
    (name,) = (name for name in tool if tool[name].operation.name == "forget_matching")
    assert "is empty" in host.error(name.removeprefix("memory_"), **given)


def test_a_page_says_how_to_continue_a_moving_time(host):
    for text in ("One", "Two"):
        host.use("store", content=text)
    page = host.use("list", since="an hour ago", limit=1)
    since = re.search(r"since=(\S+)\.$", page["note"])[1]
    assert texts(host, since=since, limit=1, cursor=page["cursor"]) == ["One"]


@pytest.mark.parametrize(
    ("argument", "words", "expected"),
    [
        ("since", "Yesterday", "2026-05-12T00:00:00Z"),
        ("until", "yesterday", "2026-05-12T23:59:59.999Z"),
        ("since", "last week", "2026-05-04T00:00:00Z"),
        ("since", "last 7 days", "2026-05-06T10:30:00Z"),
        ("since", "past hour", "2026-05-13T09:30:00Z"),
        ("since", "monday", "2026-05-11T00:00:00Z"),
        ("since", "March 3, 2026", "2026-03-03T00:00:00Z"),
        ("as_of", "today", "now"),
        ("valid_until", "tomorrow", "2026-05-15T00:00:00Z"),
        ("valid_until", "next month", "2026-07-01T00:00:00Z"),
        ("expires_at", "30m", "2026-05-13T11:00:00Z"),
        ("expires_at", "friday", None),
        ("since", "2026-05-13T10:00Z", None),
        ("since", "999999 years ago", None),
    ],
)
def test_a_period_includes_all_of_itself(argument, words, expected):
    assert time_from_words(argument, words, parse_time("2026-05-13T10:30Z", "now")) == expected


def test_a_key_stands_for_an_id(host):
    host.use("store", content="4471", key="door-code", tags=["site"])
    host.use("update", key="door-code", content="9000")
    memory = host.use("get", key="door-code")
    assert (memory["text"], memory["tags"]) == ("9000", ["site"])
    assert "no memory has the key" in host.error("update", key="gate", content="1")
    assert "mixed" in host.error("update", key="door-code", id=memory["id"], content="1")
    for tool, arguments in (("update", {"content": "1"}), ("get", {}), ("delete", {})):
        for named in ({"id": "door-code"}, {"id": "door"}, {}):
            refusal = host.error(tool, **named, **arguments)
            assert "`key`" in refusal
            assert "64" not in refusal
    if host.query["profile"] != "core":
        host.use("dispute", key="door-code", because="It was changed")
        assert host.use("get", key="door-code")["disputed_by"]
    host.use("delete", key="door-code")
    assert texts(host) == []


def test_the_short_ids_of_lean_work_wherever_an_id_does(served):
    host = Host(served, "lean", namespace="home/short-ids")
    first, second = (host.use("store", content=x, key=x)["id"] for x in ("Cause", "Effect"))
    host.use("link", subject=first, relation="causes", object=second, parents=first)
    assert host.use("kg_query", entity=first)["links"]
    assert served.operator.call("kg_query", entity=served.operator.get(first)["id"])["links"]
    host.use("store", content="Other cause", key="Cause", if_version=first)


def test_a_refusal_has_no_internal_code(host):
    refusal = host.error("store", content="x", namespace="nobody/here")
    assert "may not write to nobody/here" in refusal
    assert "not_covered" not in refusal
    table = tools("core", recorded())
    for reason in REASONS.values():
        error = error_of(Refusal(reason, "bot in home"))
        message, _ = table["memory_store"].explain(error, table)
        assert message.lower() == f"{reason.cause.removesuffix('.')}: bot in home".lower()


def test_a_password_is_stored_with_a_warning(host):
    url = "postgres://app:tr0ub4dor@db.internal/shop"
    stored = host.use("store", content=f"Use {url}", namespace="commons/databases")
    updated = host.use("update", id=stored["id"], content="See metadata", metadata={"url": url})
    linked = host.use("link", subject="Shop", relation="uses", object=url)
    for result in (stored, updated, linked):
        assert "a password" in result["warnings"][0]
        assert "tr0ub4dor" not in result["warnings"][0]
