"""A waiting watch costs no work, and gets exactly the events of a plain scan."""

from collections import Counter
from contextlib import suppress

import numpy as np
import pytest
import trio
import trio.lowlevel

from hive import NotFound, Refused, StateError, Unauthenticated
from hive.api.calls import watch_states
from hive.api.change_stream import HEARTBEAT_S
from hive.api.watches import dispatcher, feed
from hive.api.watches.index import WatchIndex
from hive.api.watches.topic import Topic
from hive.api.watches.waiter import Waiter
from hive.errors import StoreError
from hive.node.concurrency import turns
from hive.node.coordination.key_order import KeyOrder
from hive.node.coordination.table import KeyTable
from hive.node.runtime.followers.indexer import Indexer
from tests.api.watches.helpers import Watcher, disconnected, write_tickets
from tests.support.node.node_world import until

pytestmark = pytest.mark.virtual_time


def test_waiting_agents_cause_no_work_and_a_write_is_examined_once(on_site, work):
    @on_site
    async def _(site):
        await site.write("The canteen opens at noon")
        work.clear()
        await site.write("The canteen closes at two")
        alone = work.copy()
        reader = await site.token("reader", "home/notes")
        outsider = await site.token("outsider", "home/outsider")
        topics = []
        for number in range(20):
            wait_s = 60 * (number % 2)
            query = f"corrosion of turbine T{number}00"
            topics.append(await site.watch(reader, wait_s, query=query))
            await site.watch(reader, wait_s, where={"owner": number})
            await site.watch(outsider, wait_s)
        await trio.sleep(1)
        work.clear()
        await trio.sleep(HEARTBEAT_S + 1)
        assert not work
        assert topics[0].page_count == 2
        await site.write("The canteen is closed on Sundays")
        assert work == alone + Counter(analyse_texts=1, Version=1)
        work.clear()
        await site.write("Corrosion of turbine " + " ".join(f"T{at}00" for at in range(20)))
        assert all(watcher.changes for watcher in topics)
        assert work["analyse_texts"] == 1


TEXTS = (
    "Valve nine leaks at the flange",
    "The ballast tank is dry",
    "Ann moved to Berlin",
    "Ticket OPS-3812 is done",
    "Lunch is at noon",
)
NAMESPACES = ("home/a", "home/a/deep", "home/ab", "home/b")
READERS = {"wide": ["home"], "narrow": ["home/a/deep", "home/b"]}
WATCHES = (
    {},
    {"prefix": "home/a"},
    {"query": "valve nine"},
    {"query": "Where does Ann live?", "prefix": "home"},
    {"query": "OPS-3812"},
    {"query": "ballast tank", "where": {"rank": {"$gt": 0}}},
    {"where": {"rank": 1}},
    {"where": {"rank": {"$ne": 1}}, "prefix": "home/b"},
    {"where": {"$or": [{"rank": 0}, {"rank": 2}]}},
    {"key_prefix": "task/"},
)


async def random_step(site, random, ids):
    def pick(options):
        return options[random.integers(len(options))]

    def memory():
        key = pick([None, "task/", "note/"])
        fields = {"text": pick(TEXTS), "metadata": {"rank": pick([0, 1, 2, [1, 2]])}}
        return fields | ({"key": f"{key}{random.integers(10**6)}"} if key else {})

    async def remember():
        items = [memory() for _ in range(pick([1, 4]))]
        await trio.sleep(pick([0, 0.001]))
        ids.extend(
            (await site.call("remember_many", items=items, namespace=pick(NAMESPACES)))["ids"]
        )

    if not ids or not random.integers(4):
        async with trio.open_nursery() as nursery:
            for _ in range(3):
                nursery.start_soon(remember)
        return
    target = pick(ids)
    steps = {
        "update": {"id": target, "text": pick(TEXTS), "metadata": {"rank": pick([0, 1])}},
        "forget": {"ids": [target]},
        "dispute": {"id": target, "because": pick(TEXTS)},
        "kg_invalidate": {"id": target},
        "link": {"subject": "valve nine", "relation": "is", "object": "old", "namespace": "home/a"},
    }
    verb = pick([*steps, "forget"])
    with suppress(NotFound, StateError):  # the target is forgotten or invalid already
        await site.call(verb, **steps[verb])


@pytest.mark.integration
@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.release)])
def test_every_watch_gets_the_events_of_a_plain_scan(on_site, monkeypatch, seed):
    monkeypatch.setattr(dispatcher, "BATCH_COUNT", 3)
    monkeypatch.setattr(dispatcher, "BEHIND_ROWS_MAX", 6)
    monkeypatch.setattr(feed, "FEW_ROWS", 1)

    async def plain_scan(watcher):
        with monkeypatch.context() as patch:
            patch.setattr(feed, "FEW_ROWS", feed.SCAN_ROWS_MAX)
            await watcher.poll()

    @on_site
    async def _(site):
        random = np.random.default_rng(seed)
        pairs = []
        for name, prefixes in READERS.items():
            waiting = await site.token(name, *prefixes)
            scanning = await site.token(f"{name}-twin", *prefixes)
            for arguments in WATCHES:
                scan = Watcher(site.api, scanning, arguments)
                await scan.poll()
                wait_s = float(random.choice([0, 0, 0.3, 60]))
                count = int(random.choice([2, 100]))
                pairs.append((await site.watch(waiting, wait_s, count=count, **arguments), scan))
        ids = []
        for _ in range(30):
            await random_step(site, random, ids)
            await trio.sleep(0.1)
            for watcher, scan in pairs:
                await plain_scan(scan)
                assert watcher.changes == scan.changes, scan.arguments
        for name, prefixes in READERS.items():
            sharing = await site.token(f"{name}-sharing", *prefixes)
            alone = await site.token(f"{name}-alone", *prefixes)
            for arguments in WATCHES:
                shared = Watcher(site.api, sharing, arguments | {"from_start": True})
                plain = Watcher(site.api, alone, shared.arguments)
                await shared.poll()
                await plain_scan(plain)
                assert shared.changes == plain.changes, arguments
        events = {change.get("event") for _, scan in pairs for change in scan.changes}
        assert events >= {None, "memory", "retraction"}


@pytest.mark.parametrize("wait_s", [0, 60])
def test_a_watch_ends_within_a_second_of_losing_its_credential(on_site, wait_s):
    @on_site
    async def _(site):
        tokens = {name: await site.token(name, "home") for name in ("kept", "token", "agent")}
        tokens["brief"] = await site.token("brief", "home", expires_in_s=3)
        watchers = {name: await site.watch(token, wait_s) for name, token in tokens.items()}
        await trio.sleep(4)
        assert isinstance(watchers["brief"].error, Unauthenticated)
        await site.call("token_revoke", id=tokens["token"])
        await trio.sleep(1)
        assert isinstance(watchers["token"].error, Unauthenticated)
        await site.call("revoke", name="agent")
        await trio.sleep(1)
        assert isinstance(watchers["agent"].error, Refused)
        await site.write("Only for those who are left")
        assert [name for name in watchers if watchers[name].changes] == ["kept"]


def test_a_policy_narrows_widens_and_audits_a_waiting_stream(on_site):
    @on_site
    async def _(site):
        async def set_policy(rules):
            action = await site.call("policy_propose", source=f'namespace = "home/notes"\n{rules}')
            assert (await site.call("policy_approve", id=action["id"]))["state"] == "active"

        watcher = await site.watch(await site.token("reader", "home"))
        rule = '@id("no") forbid (principal, action == Hive::Action::"recall", resource);'
        await set_policy(f"rules = '{rule}'")
        await site.write("denied")
        await site.write("elsewhere", "home/other")
        await set_policy("audit_reads = true")
        id = await site.write("allowed")
        await until(lambda: len(watcher.texts) > 1, "the read is recorded and sent")
        assert watcher.texts == ["elsewhere", "allowed"]
        assert id in repr(await site.call("audit_log", prefix="home/notes"))


def test_a_watch_whose_rights_grow_misses_nothing_before_the_next_check(on_site, monkeypatch):
    @on_site
    async def _(site):
        token = await site.token("reader", "home")
        with monkeypatch.context() as earlier:
            earlier.setattr(Waiter, "_readable_prefixes", lambda waiter: ("home/other",))
            watcher = await site.watch(token)
            await trio.sleep(dispatcher.CHECK_S + 0.01)
        site.api.node.access.policies.revision += 1
        await site.write("Now readable")
        assert not watcher.changes
        await trio.sleep(1)
        assert watcher.texts == ["Now readable"]


def test_the_watches_of_a_coordinated_key_share_their_checks(on_site, monkeypatch):
    @on_site
    async def _(site):
        source = 'namespace = "home/notes"\ncoordinated = true'
        await site.call("policy_propose", source=source, approve=True)
        token = await site.token("reader", "home")
        watchers = [await site.watch(token, key_prefix="task/") for _ in range(30)]
        check = KeyOrder._check
        checks = []

        async def remote_check(*arguments):
            checks.append(arguments)
            await trio.sleep(0.01)
            await check(*arguments)

        monkeypatch.setattr(KeyOrder, "_check", remote_check)
        await site.write("open", key="task/1")
        await trio.sleep(0.5)
        assert {watcher.changes[0]["state"] for watcher in watchers} == {"live"}
        assert len(checks) < 10


def test_one_watch_asks_about_a_slow_commit_for_all(on_site, monkeypatch):
    swap = KeyTable.swap
    settle = KeyOrder.settle
    questions = []

    async def slow_swap(*arguments):
        await trio.sleep(0.5)
        await swap(*arguments)

    @on_site
    async def _(site):
        source = 'namespace = "home/notes"\ncoordinated = true'
        await site.call("policy_propose", source=source, approve=True)
        token = await site.token("reader", "home")
        watchers = [await site.watch(token) for _ in range(20)]
        monkeypatch.setattr(KeyTable, "swap", slow_swap)
        monkeypatch.setattr(
            KeyOrder, "settle", lambda *given: questions.append(1) or settle(*given)
        )
        await site.write("open", key="task/1")
        assert {watcher.changes[0]["state"] for watcher in watchers} == {"live"}
        assert 30 < len(questions) < 60


@pytest.mark.parametrize("slow_step", [(Indexer, "select"), (feed, "may_pass")])
def test_a_call_does_not_wait_for_all_the_watches_that_resume(on_site, monkeypatch, slow_step):
    original = getattr(*slow_step)

    async def slow(*arguments):
        await trio.sleep(0.01)
        return await original(*arguments)

    @on_site
    async def _(site):
        watchers = await disconnected(site, [{"key_prefix": "1/"}] * 20)
        await write_tickets(site, feed.SCAN_COUNT + 1)
        monkeypatch.setattr(*slow_step, slow)
        async with trio.open_nursery() as nursery:
            for watcher in watchers:
                nursery.start_soon(watcher.poll)
            await trio.sleep(0.001)
            await site.call("changes")
            assert sum(len(watcher.changes) for watcher in watchers) < 10
        assert all(watcher.changes for watcher in watchers)


def test_many_queries_resume_before_their_searches_and_miss_nothing(on_site, monkeypatch):
    seed = Topic._seed
    may_seed = trio.Event()

    async def slow_seed(topic):
        with turns.waiting():
            await may_seed.wait()
        await seed(topic)

    monkeypatch.setattr(Topic, "_seed", slow_seed)

    @on_site
    async def _(site):
        early, late, edited = [
            await site.write(f"Valve nine {word}") for word in ("leaks", "drips", "rusts")
        ]
        edit = (await site.call("update", id=edited, text="It was painted"))["id"]
        unrelated = await site.write("Lunch is at noon")
        watchers = await disconnected(site, [{"query": "valve nine"}] * 7)
        for watcher in watchers:
            site.nursery.start_soon(watcher.follow, 0, trio.TASK_STATUS_IGNORED)
            await trio.sleep(0.01)
        await site.call("dispute", id=edit, because="Nobody came")
        await trio.sleep(0.1)
        await site.call("forget", ids=[early])
        await trio.sleep(0.1)
        assert [len(watcher.changes) for watcher in watchers] == [0, 0, 0, 0, 2, 2, 2]
        may_seed.set()
        await trio.sleep(1)
        await site.call("forget", ids=[unrelated, late])
        await trio.sleep(0.1)
        for watcher in watchers:
            assert [change["targets"] for change in watcher.changes[-2:]] == [[early], [late]]


def test_the_cursor_of_an_idle_stream_advances_and_skips_nothing(on_site, monkeypatch):
    monkeypatch.setattr("hive.api.change_stream.HEARTBEAT_S", 0.1)

    @on_site
    async def _(site):
        token = await site.token("reader", "home/notes")
        watcher = await site.watch(token)
        first_cursor = watcher.cursor
        await site.write("unreadable", "home/other")
        await trio.sleep(3)
        resumed = Watcher(site.api, token, {})
        resumed.cursor = watcher.cursor
        assert resumed.cursor != first_cursor
        await trio.sleep(3)  # past the read that keeps its agent active
        await site.write("readable")
        await resumed.poll()
        assert resumed.texts == watcher.texts == ["readable"]


def test_a_slow_stream_gets_what_was_written_while_it_sent(on_site):
    @on_site
    async def _(site):
        token = await site.token("reader", "home")
        await site.watch(token, prefix="home/other")
        slow = Watcher(site.api, token, {"query": "valve nine"})
        may_go_on = trio.Event()

        async def receive(page):
            await Watcher.receive(slow, page)
            if page["changes"]:
                await may_go_on.wait()

        slow.receive = receive
        await site.nursery.start(slow.follow, 0)
        for text in ("Valve nine leaks", "Lunch is at noon", "Valve nine is repaired"):
            await site.write(text)
        may_go_on.set()
        await trio.sleep(0.05)
        assert slow.texts == ["Valve nine leaks", "Valve nine is repaired"]


def test_a_call_is_served_while_a_write_reaches_many_watches(on_site):
    @on_site
    async def _(site):
        token = await site.token("reader", "home")
        watchers = [await site.watch(token) for _ in range(100)]
        await site.api.call("remember", {"text": "For everyone"})
        while not any(watcher.changes for watcher in watchers):
            await trio.lowlevel.checkpoint()
        await site.api.call("changes", {})
        assert not all(watcher.changes for watcher in watchers)
        await trio.sleep(0.05)
        assert all(watcher.texts == ["For everyone"] for watcher in watchers)


def test_watches_read_for_themselves_if_the_dispatcher_fails(on_site, monkeypatch):
    async def fail(*arguments):
        raise StoreError("unreadable")

    monkeypatch.setattr(WatchIndex, "examine", fail)

    @on_site
    async def _(site):
        watcher = await site.watch(await site.token("reader", "home"), query="valve nine")
        for text in TEXTS:
            await site.write(text)
        assert watcher.texts == [TEXTS[0]]


def test_a_filter_with_too_many_matches_reports_the_forget_of_its_oldest(on_site, monkeypatch):
    monkeypatch.setattr(watch_states, "WATCHED_COUNT_MAX", 65)
    monkeypatch.setattr("hive.api.watches.feed_filter.WATCHED_COUNT_MAX", 65)

    @on_site
    async def _(site):
        watcher = await site.watch(await site.token("reader", "home"), key_prefix="task/")
        oldest = await site.write("First", key="task/first")
        items = [{"text": "Next", "key": f"task/{number}"} for number in range(65)]
        await site.call("remember_many", items=items)
        await trio.sleep(1)
        await site.call("forget", ids=[oldest])
        await trio.sleep(1)
        assert watcher.changes[-1]["targets"] == [oldest]


def test_the_least_recently_used_states_go_when_all_have_too_many_ids(monkeypatch):
    monkeypatch.setattr(watch_states, "ID_COUNT_MAX", 3 * watch_states.EMPTY_STATE_IDS)
    states = watch_states.WatchStates()
    for key in "abc":
        states.put(watch_states.WatchState(key))
    states.get("a").matched.add(b"id")
    states.put(states.get("a"))
    assert [key for key in "abc" if states.get(key)] == ["a", "c"]
