"""Keys, metadata filters, scopes and idempotent batches on an embedded node."""

import itertools
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime, timedelta, timezone

import pytest

from hive import ConfigError, DeltaTooLarge, NotFound, NotPermitted, StoreError, connect, initialise
from hive.api.registry import operations
from hive.errors import Conflict
from hive.memory.deltas.metadata import METADATA_BYTES_MAX
from hive.node.runtime.followers.indexer import Indexer

NUMBERS = itertools.count()
KEYS = ["-", " ", "a", "A", "a ", "caf\u00e9", "cafe\u0301", "a\0b", "../x", "%_\\", "k" * 16_384]


@pytest.fixture(scope="module")
def hive(tmp_path_factory):
    home = tmp_path_factory.mktemp("keys") / "home"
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
def at():
    return {"namespace": f"home/keys-{next(NUMBERS)}"}


def texts(result):
    return [each["text"] for each in result.get("hits", result.get("memories"))]


def test_keys_are_exact_and_belong_to_one_namespace(hive, at):
    hive.remember_many([{"text": f"v{n}", "key": key} for n, key in enumerate(KEYS)], **at)
    for n, key in enumerate(KEYS):
        memory = hive.get(key=key, **at)
        assert (memory["key"], memory["text"]) == (key, f"v{n}")
    assert texts(hive.list(key_prefix="caf\u00e9", **at)) == ["v5"]
    with pytest.raises(NotFound):
        hive.get(key="a")
    with pytest.raises(DeltaTooLarge):
        hive.remember("x", key="k" * 16_385, **at)


def test_get_many_returns_what_get_does_for_the_keys_that_have_a_memory(hive, at):
    hive.remember_many([{"text": "old", "key": key} for key in "abc"], **at)
    hive.remember("new", key="a", **at)
    hive.forget(key="b", **at)
    found = hive.get_many(["c", "absent", "b", "a"], **at)["memories"]
    assert [each["id"] for each in found] == [hive.get(key=key, **at)["id"] for key in "ca"]
    assert [each["text"] for each in found] == ["old", "new"]
    hive.agent_issue(name="outsider", capabilities=[{"prefix": "home/x", "actions": ["recall"]}])
    assert hive.get_many(["a"], agent="outsider", **at)["memories"] == []


def test_a_batch_reports_the_items_whose_keys_were_taken(hive, at):
    items = [{"text": "tea", "key": key, "if_absent": True} for key in "abc"]
    assert "kept" not in hive.call("remember_many", items=items[1:2], once=True, **at)
    assert hive.call("remember_many", items=items, once=True, **at)["kept"] == [1]


def test_an_upsert_replaces_every_field_whoever_wrote_it(hive, at):
    first = hive.remember("tea", key="drink", tags=["old"], **at)
    again = hive.remember("tea", key="drink", tags=["old"], **at)
    second = hive.remember("[removed]", key="drink", agent="other", **at)
    assert (first["changed"], again["changed"], again["id"]) == (True, False, first["id"])
    assert second["supersedes"] == first["id"]
    assert hive.get(first["id"])["tags"] == []
    assert texts(hive.list(**at)) == ["[removed]"]
    hive.update(first["id"], text="coffee")
    page = hive.history(key="drink", count=2, **at)
    rest = hive.history(key="drink", cursor=page["cursor"], **at)
    assert texts(page) + texts(rest) == ["coffee", "[removed]", "tea"]


def test_an_upsert_can_keep_the_first_creation_time(hive, at):
    def put(text, **fields):
        item = {"text": text, "key": "k", "first_created_field": "since", **fields}
        return hive.call("remember_many", items=[item], **at)["ids"], hive.get(key="k", **at)

    first_ms = 1_700_000_000_000
    ids, first = put("tea", created_at_ms=first_ms)
    assert first["metadata"] == {}
    assert put("tea", created_at_ms=first_ms)[0] == ids
    for text in ("coffee", "milk"):
        ids, later = put(text, metadata={"a": 1})
        assert later["metadata"] == {"a": 1, "since": first_ms}
        assert later["created_at_ms"] > first_ms
        assert put(text, metadata={"a": 1})[0] == ids
    with pytest.raises(DeltaTooLarge):
        put("juice", metadata={"a": "." * (METADATA_BYTES_MAX - 10)})
    with pytest.raises(ConfigError, match="needs a key"):
        put("juice", key=None)
    hive.forget(key="k", **at)
    assert put("water")[1]["metadata"] == {}


def test_concurrent_upserts_and_compare_and_set_lose_nothing(hive, at):
    def claim(number):
        try:
            return hive.remember("0", key="n", if_absent=True, title=str(number), **at)
        except Conflict:
            return None

    def increment(_):
        while True:
            seen = hive.get(key="n", **at)
            try:
                return hive.remember(
                    str(int(seen["text"]) + 1), key="n", if_version=seen["id"], **at
                )
            except Conflict:
                continue

    with ThreadPoolExecutor(4) as pool:
        assert len(list(filter(None, pool.map(claim, range(4))))) == 1
        list(pool.map(increment, range(8)))
        list(pool.map(lambda n: hive.remember(f"v{n}", key="k", **at), range(4)))
    assert hive.get(key="n", **at)["text"] == "8"
    assert len(hive.list(**at)["memories"]) == 2


def test_forget_by_key_is_an_atomic_pop(hive, at):
    old = hive.remember("one", key="k", **at)["id"]
    new = hive.remember("two", key="k", **at)["id"]
    with pytest.raises(Conflict):
        hive.forget(key="k", if_version=old, **at)
    assert len(hive.forget(key="k", dry_run=True, **at)["targets"]) == 2
    with ThreadPoolExecutor(3) as pool:
        results = list(pool.map(lambda _: hive.forget(key="k", **at), range(3)))
    assert [each["memory"]["id"] for each in results if "memory" in each] == [new]
    assert hive.list(include_superseded=True, **at)["memories"] == []
    assert hive.remember("three", key="k", if_absent=True, **at)["supersedes"] is None


def test_keyed_writes_and_forgets_work_while_the_search_index_is_broken(hive, at, monkeypatch):
    async def broken(*arguments, **options):
        raise StoreError("the index is full")

    hive.remember("one", key="k", **at)
    monkeypatch.setattr(Indexer, "_read", broken)
    assert hive.remember("two", key="k", **at)["supersedes"]
    assert len(hive.forget(key="k", **at)["targets"]) == 2


@pytest.mark.parametrize(
    "wrong",
    [
        {"if_absent": True},
        {"key": "k", "if_absent": True, "if_version": "abcdef"},
        {"ttl_s": 0},
        {"ttl_s": 5, "expires_at_ms": "2999-01-01"},
        {"expires_at_ms": 1_900_000_000},
        {"expires_at_ms": "2001-01-01"},
        {"valid_from_ms": "soon"},
        {"scope_id": ""},
        {"scope_id": []},
        {"scope_id": list("abcdefg")},
    ],
)
def test_a_bad_write_stores_nothing(hive, at, wrong):
    with pytest.raises(ConfigError):
        hive.remember("x", **at, **wrong)
    assert hive.list(**at)["memories"] == []


def test_a_batch_is_rejected_as_a_whole_and_is_idempotent_with_once(hive, at):
    items = [
        {"text": "plain"},
        {"text": "plain"},
        {"text": "brief", "ttl_s": 500},
        {"text": "keyed", "key": "a", "ttl_s": 500},
        {"text": "new", "key": "b", "if_absent": True},
    ]
    ids = hive.remember_many(items, once=True, **at)
    assert hive.remember_many(items, once=True, **at) == ids
    assert ids[0] == ids[1]
    with pytest.raises(Conflict, match="item 4"):
        hive.remember_many(items, **at)
    with pytest.raises(ConfigError, match="same key"):
        hive.remember_many([{"text": "x", "key": "c"}, {"text": "y", "key": "c"}], **at)
    assert len(hive.list(include_superseded=True, **at)["memories"]) == 4


def test_deduplication_ignores_a_text_that_an_update_replaced(hive, at):
    hive.update(hive.remember("A", once=True, **at)["id"], text="B")
    hive.remember("A", once=True, **at)
    assert texts(hive.list(**at)) == ["A", "B"]


def test_where_filters_reads_and_forgets_by_the_current_version(hive, at):
    rows = [{"text": f"pump {n}", "key": str(n), "metadata": {"row": n}} for n in range(6)]
    hive.remember_many(rows, **at)
    hive.remember("pump 0", key="0", metadata={"row": 9}, **at)
    late = {"where": {"row": {"$gte": 4}}, **at}
    assert texts(hive.list(**late)) == ["pump 0", "pump 5", "pump 4"]
    assert texts(hive.list(offset=1, count=1, **late)) == ["pump 5"]
    assert [each["text"] for each in hive.memories(count=1, **late)] == texts(hive.list(**late))
    for find in (hive.recall, hive.search):
        found = texts(find("pump", count=3, **late))
        assert sorted(found) == ["pump 0", "pump 4", "pump 5"]
        assert texts(find("pump", offset=1, **late)) == found[1:]
    hive.forget_matching(where={"row": {"$in": [0, 1, 2]}}, **at)
    assert texts(hive.list(**at)) == ["pump 0", "pump 5", "pump 4", "pump 3"]
    with pytest.raises(ConfigError, match="`where` is empty"):
        hive.forget_matching(where={})


def test_unindexed_memories_are_not_searched_and_verbatim_text_is_kept_exactly(hive, at):
    hive.remember("otter", indexed=False, tags=["otter"], key="hidden", **at)
    for text in ("", " \n", "cafe\u0301"):
        id = hive.remember(text, verbatim=True, key="file", **at)["id"]
        assert hive.get(hive.update(id, tags=["t"])["id"])["text"] == text
    assert "otter" in texts(hive.list(**at))
    assert "otter" not in texts(hive.recall("otter", **at)) + texts(hive.search("otter", **at))
    hive.update(hive.get(key="hidden", **at)["id"], indexed=True)
    assert texts(hive.search("otter", **at)) == ["otter"]


def test_any_string_works_as_a_scope_id(hive, at):
    users = ["alice", "Alice", "ann@example.org", "auth0|123", "alice/x", "x" * 500, "x" * 501]
    ids = [hive.remember(user, key="name", scope_id=user, **at)["id"] for user in users]
    for user in users:
        assert texts(hive.list(scope_id=user, **at)) == [user]
        assert hive.get(key="name", scope_id=user, **at)["text"] == user
    decoded = {each.get("scope_id") for each in hive.taxonomy(**at)["namespaces"]}
    assert decoded == {None, *users[1:5]}
    with pytest.raises(NotFound):
        hive.forget([ids[0]], scope_id="Alice", **at)
    hive.forget_matching(scope_id="Alice", **at)
    assert len(hive.list(**at)["memories"]) == len(users) - 1
    with pytest.raises(ConfigError, match="differ"):
        hive.list(prefix="home", **at)


def test_times_may_be_datetimes_or_iso_text(hive, at):
    moment = datetime(2020, 1, 1, 2, tzinfo=timezone(timedelta(hours=2)))
    fields = {"created_at_ms": moment, "valid_from_ms": date(2020, 1, 1), "valid_until_ms": "2021"}
    memory = hive.get(hive.remember("x", ttl_s=timedelta(days=1), **fields, **at)["id"])
    assert memory["created_at_ms"] == memory["valid_from_ms"] == 1_577_836_800_000
    assert 0 <= memory["hlc_ms"] + 86_400_000 - memory["expires_at_ms"] < 60_000
    assert texts(hive.list(since=moment, until=datetime(2020, 1, 2, tzinfo=UTC), **at)) == ["x"]


def test_an_update_changes_the_creation_date_only_if_it_changes_the_text(hive, at):
    first = hive.get(hive.remember("x", **at)["id"])
    for tag in "ab":
        hive.update(first["id"], tags=[tag])
    assert hive.get(first["id"])["created_at_ms"] == first["created_at_ms"]
    rewritten = hive.update(first["id"], text="y")
    assert hive.get(first["id"])["created_at_ms"] == rewritten["hlc_ms"]


def test_setting_an_expiry_needs_the_right_to_forget_earlier_versions(hive, at):
    grants = [{"prefix": "home", "actions": ["remember", "recall", "supersede"]}]
    hive.agent_issue(name="editor", capabilities=grants)
    id = hive.remember("keep", key="k", **at)["id"]
    with pytest.raises(NotPermitted, match="would erase"):
        hive.update(id, ttl_s=1, agent="editor")
    assert hive.remember("edited", key="k", agent="editor", **at)["changed"]
