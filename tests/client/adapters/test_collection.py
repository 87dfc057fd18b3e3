"""What the adapters share, against a real node and without the frameworks."""

from dataclasses import replace

import pytest

from hive import (
    Client,
    DeltaTooLarge,
    NotPermitted,
    NotYetDurable,
    Refused,
    TransportError,
    connect,
    initialise,
)
from hive.client.adapters import batches
from hive.client.adapters.collection import Collection
from hive.client.adapters.json_values import stored_form, to_json
from hive.client.adapters.value_filter import ValueFilter
from hive.node import config
from hive.node.home import Home


@pytest.fixture(scope="module")
def hive(tmp_path_factory):
    home = Home(tmp_path_factory.mktemp("collection") / "home")
    initialise(home.path, listen="127.0.0.1:0")
    config.write(home.config_file, replace(home.settings(), quota_namespace_mib_max=1))
    with connect(home.path) as client:
        yield client


class Link:
    """Adds arguments to each call, and raises `errors` in turn after each stored request."""

    def __init__(self, hive):
        self.hive, self.errors, self.added, self.memory_count = hive, [], {}, 0

    def call(self, verb, arguments):
        result = self.hive.call(verb, **arguments, **self.added)
        self.memory_count += len(result.get("memories", ()))
        if verb == "remember_many" and self.errors:
            raise self.errors.pop(0)
        return result


@pytest.fixture
def link(hive):
    return Link(hive)


@pytest.fixture
def items(link, request):
    return Collection(Client(link), "test.items", None, request.node.name)


@pytest.fixture
def small_requests(monkeypatch):
    monkeypatch.setattr(batches, "REQUEST_ITEM_COUNT_MAX", 2)


def batch(keys, text):
    return [{"key": key, "text": text, "indexed": False} for key in keys]


def texts(items):
    return {each["key"]: each["text"] for each in items.whole(items.list())}


def test_an_invalid_item_in_a_later_request_takes_the_batch_back(items, small_requests):
    items.put([*batch("a", "." * 70_000), *batch("z", "old")])
    before = texts(items)
    with pytest.raises(DeltaTooLarge):
        items.put(batch(["a", "b", "c" * 20_000], "new"), deleted=["z"])
    assert texts(items) == before
    items.put(batch("abc", "new"), deleted=["z", "absent"])
    assert texts(items) == dict.fromkeys("abc", "new")


def test_an_overwrite_that_kept_the_first_date_is_taken_back(items, small_requests):
    items.put(batch("ab", "old"))
    overwrites = batch(["a", "b", "c" * 20_000], "new")
    with pytest.raises(DeltaTooLarge):
        items.put(each | {"first_created_field": "since"} for each in overwrites)
    assert texts(items) == dict.fromkeys("ab", "old")


def test_a_put_returns_the_keys_that_were_taken(items, small_requests):
    items.put(batch("bdz", "old"))
    added = [*batch("abcd", "new"), *batch("z", "." * 70_000)]
    assert sorted(items.put((x | {"if_absent": True} for x in added), once=True)) == list("bdz")


@pytest.mark.integration
def test_a_quota_that_stops_a_request_midway_takes_it_back(items):
    items.put(batch("0", "old"))
    with pytest.raises(Refused, match="quota"):
        items.put(batch(map(str, range(130)), "." * 10_000))
    assert texts(items) == {"0": "old"}


def test_a_deletion_that_is_not_permitted_stops_the_batch(hive, link, items):
    items.put(batch("z", "another agent's"))
    grants = [{"prefix": "home", "actions": ["recall", "remember", "forget_own"]}]
    hive.agent_issue(name="clerk", capabilities=grants)
    link.added = {"agent": "clerk"}
    with pytest.raises(NotPermitted):
        items.put(batch("a", "new"), deleted=["z"])
    assert list(texts(items)) == ["z"]


def test_a_batch_goes_on_after_a_lost_response_or_late_replicas(link, items, small_requests):
    link.errors = [TransportError("lost"), *(NotYetDurable("late", ids=[id]) for id in "xy")]
    with pytest.raises(NotYetDurable) as raised:
        items.put(batch("abcde", "new"))
    assert (raised.value.ids, len(texts(items))) == (["x", "y"], 5)
    link.errors = [TransportError("lost")] * 2
    with pytest.raises(TransportError, match="part of the batch may be stored"):
        items.put(batch("abcde", "newer"))


def test_a_skipped_item_stores_no_parts(hive, items):
    items.put(batch("a", ""))
    items.put([{"key": "a", "text": "." * 70_000, "if_absent": True}], once=True)
    assert len(hive.list(namespace=items.namespace)["memories"]) == 1


def test_prefixes_and_offsets_fetch_no_other_items(link, items):
    items.put(batch((f"{n % 3}.x..{n}" for n in range(30)), "text"))
    assert list(items.key_prefixes("", "..", 2)) == ["0.x..", "1.x..", "2.x.."]
    assert [each["key"][-1] for each in items.list(offset=25, count=2)] == list("43210")
    assert link.memory_count == 5


@pytest.mark.integration
def test_a_deletion_that_needs_approval_is_requested(served):
    hive = served.operator
    items = Collection(hive, "openai.session", "home/held-items", None)
    items.put([{"key": key, "text": key} for key in ("a/1", "b/1", "b/2")])
    policy = 'namespace = "home/held-items"\n[approval]\napprovers = ["home"]\nactions = ["forget"]'
    hive.policy_propose(source=policy, approve=True, wait_s=60)
    for delete in (lambda: items.forget_all("a/"), lambda: items.put([], deleted=["b/1", "b/2"])):
        with pytest.raises(Refused, match="pending action"):
            delete()


def test_a_value_filter_asks_the_node_nothing_until_it_is_narrowed(hive):
    calls = Link(hive)
    items = Collection(Client(calls), "langgraph.store", "home/filtered", None)
    body = "leak " * 8_000
    values = {"small": {"body": "dry"}, "large": {"body": body}, "other": {"body": body + "!"}}
    items.put([stored_form(to_json(x), "", ()) | {"key": key} for key, x in values.items()])
    for prefix, wanted, is_exact in (("", body, False), ("small", "dry", True)):
        calls.memory_count = 0
        found = ValueFilter(items, prefix, {"body": wanted})
        assert calls.memory_count == 0
        for _ in range(2):
            (memory,) = found.passing(items.list(prefix, where=found.where))
            assert values[memory["key"]] == {"body": wanted}
            found.narrow()
        assert found.is_exact == is_exact
