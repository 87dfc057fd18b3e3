"""The memory operations on an embedded node. Every result is checked against its declared type."""

import itertools
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
import trio

from hive import ConfigError, DeltaTooLarge, NotFound, StateError, connect, initialise
from hive.api.calls import pacing
from hive.api.erasure.steps import matching
from hive.api.memories import reading
from hive.api.registry import operations
from hive.node import clocks
from hive.node.home import Home
from tests.support.node.node_world import eventually, living, run

FIELDS = {
    "title": "Pump",
    "kind": "fact",
    "priority": 8,
    "confidence": 0.85,
    "metadata": {"cafe\u0301": [1, 2.5, None, {"a": True}]},
    "created_at_ms": 10**12,
    "tags": ["plant"],
    "source": "logbook",
    "valid_from_ms": 10**11,
}
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def hive(tmp_path_factory):
    home = tmp_path_factory.mktemp("memories") / "home"
    initialise(home, listen="127.0.0.1:0")
    with connect(home) as client:
        unchecked = client.call

        def call(name, /, **arguments):
            result = unchecked(name, **arguments)
            operations()[name].result.check(result)
            return result

        client.call = call
        client.agent_issue(name="other")
        yield client


@pytest.fixture
def space():
    return f"home/test-{next(NUMBERS)}"


def ids(memories):
    return [each["id"] for each in memories]


def test_every_field_is_stored_and_returned(hive, space):
    one = hive.remember("replaced", namespace=space, **FIELDS)
    assert hive.remember("replaced", namespace=space, once=True, **FIELDS) == one
    (other,) = hive.remember_many([{"text": "replaced", **FIELDS}], namespace=space)
    for memory in (
        hive.get(one["id"]),
        hive.get(other),
        hive.recall("pump", prefix=space)["hits"][0],
    ):
        assert {name: memory[name] for name in FIELDS} == FIELDS
    assert hive.show(id=other)["body"]["title"] == "Pump"
    assert ids(hive.log(namespace=space)["entries"]) == [other, one["id"]]


def test_update_replaces_given_fields_and_keeps_history(hive, space):
    first = hive.remember("pump in May", namespace=space, **FIELDS)["id"]
    second = hive.update(first, text="pump in June")["id"]
    third = hive.update(first, confidence=None, tags=[])["id"]
    current = hive.get(first)
    expected = FIELDS | {
        "text": "pump in June",
        "confidence": None,
        "tags": [],
        "supersedes": second,
    }
    assert {name: current[name] for name in expected} == expected
    assert ids(hive.recall("pump in May", prefix=space)["hits"]) == [third]
    assert ids(hive.memories(prefix=space, include_superseded=True)) == [third, second, first]
    page = hive.history(second, count=2)
    rest = hive.history(second, cursor=page["cursor"])
    assert (ids(page["memories"] + rest["memories"]), rest["cursor"]) == (
        [third, second, first],
        "",
    )
    assert hive.update(first, tags=[])["id"] == third
    with pytest.raises(StateError, match="superseded"):
        hive.update(first, text="stale", if_current=True)


def test_concurrent_updates_lose_no_field(hive, space):
    id = hive.remember("pump", namespace=space)["id"]
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda name: hive.update(id, **{name: FIELDS[name]}), FIELDS))
    current = hive.get(id)
    assert {name: current[name] for name in FIELDS} == FIELDS


@pytest.mark.parametrize("version", [0, 1])
def test_as_of_shows_an_earlier_version_until_any_version_is_forgotten(hive, space, version):
    first = hive.remember("pump in May", namespace=space)
    eventually(lambda: clocks.read().wall_us // 1_000 > first["hlc_ms"], "the clock advances")
    both = ids([first, hive.update(first["id"], text="pump in June")])
    then = {"prefix": space, "as_of": first["hlc_ms"]}
    assert ids(hive.memories(**then)) == ids(hive.recall("pump", **then)["hits"]) == both[:1]
    done = hive.forget([both[version]])
    assert {each["id"]: each["state"] for each in done["targets"]} == dict.fromkeys(
        both, "forgotten"
    )
    assert ids(hive.memories(**then)) == hive.recall("pump", **then)["hits"] == []
    assert hive.taxonomy(prefix=space)["total"] == 0
    with pytest.raises(NotFound):
        hive.update(both[0], text="revived")


@pytest.mark.parametrize(
    "filters",
    [
        {"tags": ["a", "e\u0301"]},
        {"kinds": ["fact", "plan"]},
        {"author": "other"},
        {"source": "notes.md"},
        {"until": "1999-12-31"},
        {"since": "1971-08-02T17:53:20+01:00", "until": "1971-08-02T16:53:20Z"},
        {"valid_at": "2020-01-01T00:00:00Z"},
    ],
)
def test_a_filter_selects_the_same_memories_everywhere(hive, space, filters):
    hive.remember_many(
        [{"text": "pump", "tags": ["a"], "valid_until_ms": "1971"}] * 3, namespace=space
    )
    fields = {
        "tags": ["a", "é"],
        "kind": "fact",
        "source": "notes.md:3",
        "created_at_ms": 5 * 10**10,
    }
    wanted = [hive.remember("an old pump", namespace=space, agent="other", **fields)["id"]]
    assert ids(hive.recall("pump", prefix=space, count=1, **filters)["hits"]) == wanted
    assert ids(hive.search("pump", prefix=space, **filters)["hits"]) == wanted
    assert ids(hive.memories(prefix=space, **filters)) == wanted
    assert ids(hive.forget_matching(prefix=space, **filters)["targets"]) == wanted


def test_pages_neither_skip_nor_repeat_while_memories_change(hive, space):
    newest = hive.remember_many([{"text": f"n{n}"} for n in range(9)], namespace=space)[::-1]
    page = hive.list(prefix=space, count=3)
    hive.remember("newer", namespace=space)
    hive.forget(newest[2:4])
    assert ids(page["memories"]) == newest[:3]
    assert ids(hive.memories(prefix=space, count=2, cursor=page["cursor"])) == newest[4:]
    with pytest.raises(ConfigError, match="cursor"):
        hive.list(prefix=space, tags=["another query"], cursor=page["cursor"])


def test_forget_by_filter_has_a_dry_run_and_a_limit(hive, space, monkeypatch):
    monkeypatch.setattr("hive.api.erasure.filtering.SCAN_COUNT", 2)
    monkeypatch.setattr(matching, "ITEM_COUNT_MAX", 3)
    hive.remember_many([{"text": "Ann's address"}, {"text": "pump"}] * 4, namespace=space)
    preview = hive.forget_matching(prefix=space, contains="ANN", dry_run=True)
    assert hive.taxonomy(prefix=space)["total"] == 8
    done = hive.forget_matching(prefix=space, contains="ANN")
    assert (ids(done["targets"]), done["more"]) == (ids(preview["targets"]), True)
    assert not hive.forget_matching(prefix=space, contains="ANN")["more"]
    assert [each["text"] for each in hive.memories(prefix=space)] == ["pump"] * 4


def test_token_budget_leaves_out_whole_hits(hive, space):
    _, short = hive.remember_many([{"text": "pump " * 99}, {"text": "old pump"}], namespace=space)
    found = hive.recall("pump", prefix=space, budget_tokens=20)
    assert (ids(found["hits"]), found["tokens"], found["omitted"]) == ([short], 2, 1)


def test_taxonomy_counts_current_memories_by_subtree(hive, space):
    for below in ("/a-b", "/a/x", "/a/y/z", ""):
        hive.update(hive.remember("one", namespace=space + below)["id"], text="two")
    rows = [tuple(each.values()) for each in hive.taxonomy(prefix=space, depth=2)["namespaces"]]
    assert rows == [(space, 1, 4), (f"{space}/a", 0, 2), (f"{space}/a-b", 1, 1)]


def test_changes_waits_for_a_write_and_replays_no_forgotten_text(hive, space):
    cursor = hive.changes(prefix=space)["cursor"]
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(hive.changes, prefix=space, cursor=cursor, wait_s=60)
        hive.remember("elsewhere")
        id = hive.remember("pump", namespace=space)["id"]
    assert ids(waiting.result()["changes"]) == [id]
    hive.forget([id])
    replay = hive.changes(prefix=space, cursor=cursor, count=1)
    assert [(each["state"], each["text"]) for each in replay["changes"]] == [("forgotten", "")]
    (forget,) = hive.changes(prefix=space, cursor=replay["cursor"])["changes"]
    assert (forget["kind"], forget["targets"]) == ("forget", [id])


@pytest.mark.parametrize(
    ("name", "arguments", "error"),
    [
        ("remember", {"text": "a", "confidence": float("nan")}, ConfigError),
        ("remember", {"text": "a", "title": "t" * 1_025}, DeltaTooLarge),
        ("remember", {"text": "a", "metadata": {"a": "x" * 40_000}}, DeltaTooLarge),
        (
            "remember",
            {"text": "a", "metadata": {"a": json.loads("[" * 99 + "]" * 99)}},
            ConfigError,
        ),
        ("remember", {"text": "a", "metadata": {"a": {1: 2}}}, ConfigError),
        ("remember_many", {"items": [{"text": "a"}, {"text": "b", "titel": "t"}]}, ConfigError),
        ("update", {"id": "abcdef"}, ConfigError),
        ("list", {"cursor": "é"}, ConfigError),
        ("list", {"cursor": "a" * 128}, ConfigError),
        ("list", {"as_of": "last Tuesday"}, ConfigError),
        ("list", {"as_of": 2**70}, ConfigError),
        ("list", {"since": "2026-02-01", "until": "2026-01-01"}, ConfigError),
        ("list", {"org": "nobody"}, NotFound),
        ("forget_matching", {}, ConfigError),
        ("forget_matching", {"contains": " ", "source": "", "org": "", "tags": []}, ConfigError),
        ("forget_matching", {"prefix": "home", "dryrun": True}, ConfigError),
        ("changes", {"wait_s": 61}, ConfigError),
        ("token_create", {"agent": "nobody"}, NotFound),
    ],
)
def test_bad_input_writes_nothing(hive, name, arguments, error):
    cursor = hive.changes()["cursor"]
    with pytest.raises(error) as caught:
        hive.call(name, **arguments)
    assert caught.value.hint
    assert hive.changes(cursor=cursor)["changes"] == []


def test_other_tasks_run_while_a_recall_result_is_built_and_encoded(tmp_path, monkeypatch):
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    turns, seen, hit_view = [], set(), reading.hit_view
    monkeypatch.setattr("hive.node.concurrency.pacing.SLICE_S", 0)
    monkeypatch.setattr(
        reading, "hit_view", lambda *given: seen.add(len(turns)) or hit_view(*given)
    )

    async def take_turns():
        while True:
            turns.append(await trio.lowlevel.checkpoint())

    async def main():
        async with living(Home(tmp_path / "home"), is_online=False) as node:
            await node.call("remember_many", items=[{"text": f"pump {n}"} for n in range(100)])
            await node.call("recall", text="loads the index")
            async with trio.open_nursery() as nursery:
                nursery.start_soon(take_turns)
                result = await node.call("recall", text="pump", count=100)
                assert len(set(ids(result["hits"]))) == 100
                assert len(seen) >= 50
                turns.clear()
                await pacing.encode_result(result)
                assert len(turns) >= 100 // pacing.ENCODE_COUNT
                nursery.cancel_scope.cancel()

    run(main)
