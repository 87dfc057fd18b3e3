"""Seeded random operations give the same results on `HiveStore` as on `InMemoryStore`."""

import asyncio
import json
import os
import sys
import time
from datetime import UTC, datetime
from random import Random  # noqa: TID251 (seeded)
from types import SimpleNamespace
from unittest.mock import patch

from hive_client import connect
from hive_client.adapters.langgraph import HiveStore
from langgraph.store.base import GetOp, Item, ListNamespacesOp, MatchCondition, PutOp, SearchOp
from langgraph.store.memory import InMemoryStore

LABELS = ["Alice", "alice", "ann@example", "auth0|123", "蜂 /", "ann", "ann-2"]
KEYS = ["k", "K", "", ".k", "a..b", "e\u0301", "\xe9"]
TEXTS = ["pump seven", "valve nine", "e\u0301", ""]
ALL = 1_000


def labels(random, least):
    return tuple(random.choices(LABELS, k=random.randint(least, 2)))


def operation(random):
    kind = random.choices(("put", "delete", "get", "search", "list"), (8, 2, 3, 4, 2))[0]
    namespace, key = labels(random, 1), random.choice(KEYS)
    if kind == "put":
        value = {"n": random.choice([-1, 0, 2, 2.5, 10]), "text": random.choice(TEXTS)}
        value |= random.choice([{}, {"in": {"a": random.choice(KEYS)}}, {"list": [1, "a"]}])
        if random.random() < 0.03:
            value["large"] = "蜂" * random.choice([9_000, 40_000])
        return PutOp(namespace, key, value, index=random.choice([None, False, ["text"]]))
    if kind == "search":
        comparison = {random.choice(["$eq", "$ne", "$gt", "$gte", "$lt", "$lte"]): 2}
        filters = [None, {"n": comparison}, {"text": random.choice(TEXTS)}, {"list": [1, "a"]}]
        filters += [{"in": {"a": key}}, {"list": None}, {"in": {"$ne": None}, "n": 0}]
        query = random.choice([None, "pump", "unrelated"])
        return SearchOp(labels(random, 0), random.choice(filters), ALL, query=query)
    if kind == "list":
        path = tuple(random.choices([*LABELS, "*"], k=random.randint(0, 2)))
        condition = MatchCondition(random.choice(["prefix", "suffix"]), path)
        depth = random.choice([None, 1])
        return ListNamespacesOp((condition,), depth, random.randint(1, 9), random.randint(0, 2))
    return GetOp(namespace, key) if kind == "get" else PutOp(namespace, key, None)


def plain(result):
    """A result without its times and ranking."""
    if isinstance(result, Item):
        return result.namespace, result.key, json.dumps(result.value)
    if result and isinstance(result[0], Item):
        return sorted(map(plain, result), key=lambda item: item[:2])
    return result


def reference_results(items, ops):
    """`InMemoryStore` keeps listing a namespace that was emptied or only read, so use a new one."""
    results = []
    for op in ops:
        store = InMemoryStore()
        store.batch([PutOp(item.namespace, item.key, item.value) for item in items])
        results += store.batch([op])
    return results


async def check_that_merged_calls_have_their_own_outcomes(store):
    values = [{"n": object() if n == 70 else n} for n in range(100)]
    puts = (store.aput(("a",), f"{n}", value) for n, value in enumerate(values))
    outcomes = await asyncio.gather(*puts, return_exceptions=True)
    assert [n for n, each in enumerate(outcomes) if each] == [70]
    items = await asyncio.gather(*(store.aget(("a",), f"{n % 50}") for n in range(200)))
    assert [item.value for item in items] == values[:50] * 4
    assert len({id(item.value) for item in items}) == 200
    await asyncio.gather(*(store.adelete(("a",), f"{n}") for n in range(100)))
    assert await store.asearch(()) == []


def check_that_pages_of_ties_have_each_item_once(store):
    store.batch([PutOp(("o",), f"{n}", {"text": f"Order {n} was refunded"}) for n in range(120)])
    for limit in (10, 45):
        pages = (
            store.search((), query="refunded", limit=limit, offset=at)
            for at in range(0, 130, limit)
        )
        assert sorted(int(item.key) for page in pages for item in page) == list(range(120))
    every = {"text": {"$ne": ""}}
    pages = (store.search((), filter=every, limit=15, offset=at) for at in range(0, 130, 15))
    assert sorted(int(item.key) for page in pages for item in page) == list(range(120))


def check_that_pages_of_approximate_recalls_have_each_item_once(hive, store):
    """The store has the 120 items of the check for ties."""
    send = hive.call

    def approximate(verb, /, **arguments):
        if verb != "recall":
            return send(verb, **arguments)
        count = arguments["count"]
        found = send(verb, **arguments | {"count": count + 5})
        Random(count).shuffle(found["hits"])
        return found | {"hits": found["hits"][:count], "exact": False}

    with patch.object(hive, "call", approximate):
        pages = [store.search((), query="refunded", limit=25, offset=x) for x in range(0, 125, 25)]
    assert sorted(int(item.key) for page in pages for item in page) == list(range(120))


def check_that_a_put_and_a_query_take_one_request(hive, store):
    with patch.object(hive, "call", wraps=hive.call) as call:
        store.put(("o",), "0", {"text": "Order 0 was refunded"})
        store.search((), query="refunded", limit=50)
    assert [each.args[0] for each in call.call_args_list] == ["remember_many", "recall"]


def check_that_filters_see_large_members(store):
    for n in range(8):
        body = "leak " * (1, 8_000, 30_000, 1)[n % 4]
        store.put(("t",), f"{n}", {"n": n, "ticket": {"open": n < 5, "body": body}})
    cases = [
        ({"ticket": {"open": True}}, "01234"),
        ({"ticket": {"open": {"$ne": True}}, "n": {"$lt": 7}}, "56"),
        ({"ticket": {"body": "leak " * 8_000}}, "15"),
        ({"ticket": None}, ""),
    ]
    for filter, keys in cases:
        for query in (None, "leak"):
            pages = (
                store.search((), query=query, filter=filter, limit=2, offset=at) for at in (0, 2, 4)
            )
            assert sorted(item.key for page in pages for item in page) == list(keys), (keys, query)


def check_that_puts_keep_created_at_and_move_updated_at(store):
    for count in (1, 20):
        seen = []
        for value in ({"n": 1}, {"n": 1}, {"n": 2}, {"n": "x" * 40_000}, {"n": 1}):
            store.batch(
                [PutOp((f"{count}",), f"{n}", value if n == 0 else {}) for n in range(count)]
            )
            seen.append(store.get((f"{count}",), "0"))
            time.sleep(0.002)  # the times have milliseconds
        assert len({item.created_at for item in seen}) == 1
        assert [item.updated_at for item in seen] == sorted({item.updated_at for item in seen})
    store.delete(("1",), "0")
    store.put(("1",), "0", {})
    assert store.get(("1",), "0").created_at > seen[-1].created_at


def check_what_the_sqlite_store_accepts(store):
    at = datetime(2026, 5, 1, tzinfo=UTC)
    for padding in ("", "x" * 40_000):
        value = {"zz": [{"b": 1, "a": {"d": 1, "c": 2}}], "at": at, "a": padding}
        store.put(("v",), "k", value)
        (item,) = store.search(("v",), filter={"at": {"$gte": at}})
        assert json.dumps(item.value) == json.dumps(value | {"at": at.isoformat()})
    store.put(("v",), "k", {}, ttl=0)
    assert store.get(("v",), "k") is None


with connect(sys.argv[1], token=os.environ.get("HIVE_TOKEN")) as hive:
    ties = HiveStore(hive, "home/ties")
    check_that_pages_of_ties_have_each_item_once(ties)
    check_that_pages_of_approximate_recalls_have_each_item_once(hive, ties)
    check_that_a_put_and_a_query_take_one_request(hive, ties)
    check_that_filters_see_large_members(HiveStore(hive, "home/filters"))
    check_that_puts_keep_created_at_and_move_updated_at(HiveStore(hive, "home/times"))
    check_what_the_sqlite_store_accepts(HiveStore(hive, "home/values"))
    asyncio.run(check_that_merged_calls_have_their_own_outcomes(HiveStore(hive, "home/merged")))
    for seed in range(3):
        random, reference = Random(seed), InMemoryStore()
        store = HiveStore(hive, scope_id=f"Seed {seed}")
        for _ in range(60):
            ops = [operation(random) for _ in range(random.randint(1, 4))]
            expected = reference_results(reference.search((), limit=ALL), ops)
            reference.batch(ops)
            results = asyncio.run(store.abatch(ops)) if seed == 1 else store.batch(ops)
            for op, ours, theirs in zip(ops, results, expected, strict=True):
                assert plain(ours) == plain(theirs), (seed, op)
        for query in (None, "pump"):
            pages = [store.search((), query=query, limit=7, offset=at) for at in range(0, 140, 7)]
            found = [item for page in pages for item in page]
            assert plain(found) == plain(reference.search((), limit=ALL)), (seed, query)
        assert found[0].value["text"] == "pump seven"

    store = HiveStore(hive)
    assert store.search(()) == [], "the stores of its scopes are separate"
    store.put(("a",), "empty", {})
    store.put(("a",), "brief", {"n": 1}, ttl=0.01)
    give_up_at = time.perf_counter() + 60
    while store.get(("a",), "brief", refresh_ttl=False):
        assert time.perf_counter() < give_up_at
        time.sleep(0.1)
    assert plain(store.search(("a",))) == [(("a",), "empty", "{}")]

    store = HiveStore(hive, "home/large", durability="local")
    values = {
        "chosen": {"raw": "lorem ipsum " * 7_000, "summary": 'a\n"zebra"'},
        "at the end": {"raw": "lorem ipsum " * 2_700, "summary": "zebra"},
        "not chosen": {"raw": "zebra " * 14_000, "summary": "okapi"},
        "cut": {"summary": "shipped \ud83d", "n": 3},
    }
    for key, value in values.items():
        store.put(("a",), key, value, index=None if key == "at the end" else ["summary"])
    hits = hive.search("zebra", namespace="home/large")["hits"]
    assert {hit["key"] for hit in hits} == {"a..chosen", "a..at the end"}
    store.put(("a",), "unindexed", {}, index=False)
    *scored, unindexed = store.search(("a",), query="okapi " * 14_000)
    assert {item.key: item.value for item in scored} == values
    assert all(0 <= item.score <= scored[0].score <= 1 for item in scored)
    assert unindexed.score is None
    for bound, count in ((float("inf"), 1), (10**100, 1), (float("nan"), 0)):
        assert len(store.search((), filter={"n": {"$lt": bound}})) == count

    store.put(("t",), "k", values["chosen"], ttl=0.5)
    place = {"key": "t..k", "namespace": "home/large/langgraph.store"}
    first, item = hive.get(**place), store.get(("t",), "k", refresh_ttl=False)
    while hive.get(**place)["expires_at_ms"] == first["expires_at_ms"]:
        assert store.get(("t",), "k") == item
        time.sleep(0.2)
    assert store.search(("t",))[0].updated_at == item.updated_at
    expiries = {x.get("expires_at_ms") for x in hive.memories(namespace="home/large")} - {None}
    assert min(expiries) > first["expires_at_ms"], "its parts are refreshed too"

    def writes_of(ops, after_s, before_write=lambda: None):
        """The size of each write request of a batch that runs this long after the first put."""
        sizes, send = [], hive.call

        def counting(verb, /, **arguments):
            if verb in ("update", "remember_many"):
                before_write()
                sizes.append(len(arguments.get("items", [0])))
            return send(verb, **arguments)

        now = SimpleNamespace(wall_us=int((start_s + after_s) * 1e6), monotonic_us=0)
        clock = patch(f"{HiveStore.__module__}.read_clock", lambda: now)
        with clock, patch.object(hive, "call", counting):
            store.batch(ops)
        return sizes

    store, place = HiveStore(hive, "home/ttl"), {"namespace": "home/ttl/langgraph.store"}
    store.batch([PutOp(("t",), f"{n}", {"n": n}, ttl=1) for n in range(16)])
    items = store.search((), limit=16, refresh_ttl=False)
    start_s, reads = items[-1].updated_at.timestamp(), [SearchOp((), limit=16), GetOp(("t",), "3")]
    assert writes_of(reads, 8) == []
    assert writes_of(reads, 59) == [16]
    assert store.search((), limit=16, refresh_ttl=False) == items
    old = {each["id"] for each in hive.memories(**place)}
    assert len(writes_of(reads, 59, lambda: hive.forget(key="t..3", **place))) == 9
    new = {each["id"] for each in hive.memories(**place)}
    assert len(new) == len(new - old) == 15, "a deleted item stays so, and stops no other refresh"
