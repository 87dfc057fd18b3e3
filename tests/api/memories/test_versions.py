"""The life cycle of a memory on whole nodes, where features meet."""

import sqlite3
from functools import partial

import pytest
import trio

from hive import NotFound, StateError
from hive.graph.model import format_time
from hive.graph.storage.index import GraphIndex
from hive.importers.formats.records import record_of
from hive.node import config
from hive.protocol.recovery.catch_up import CatchUp

KEY = {"key": "code", "namespace": "commons"}


def clients(world):
    return [partial(world.call, name) for name in world.names]


async def listed(call, **filters):
    return sorted(each["text"] for each in (await call("list", **filters))["memories"])


async def set_policy(world, rules):
    source = f'namespace = "acme/x"\n{rules}'
    action = await world.call("acme-1", "policy_propose", source=source, approve=True)
    with trio.fail_after(60):
        while (await world.call("acme-1", "policy_action", id=action["id"]))["state"] != "active":
            await world.advance(1)


async def assert_erased(world, text):
    for name in world.names:
        await world.call(name, "compact")
        assert not world.files_containing(name, text), name


def test_an_expired_memory_never_names_the_next_value_of_its_key(in_world):
    @in_world
    async def _(world):
        a, *_ = clients(world)
        first = await a("remember", text="1111", **KEY)
        second = await a("remember", text="2222", expires_at_ms=world.now_ms + 20, **KEY)
        await world.advance(0.03)
        for each in (first, second):
            with pytest.raises(NotFound):
                await a("get", id=each["id"], reach="federation")
        await a("remember", text="3333", **KEY)
        assert world.node("acme-1").store.delta(bytes.fromhex(first["id"])).delta.body
        with pytest.raises(NotFound):
            await a("get", id=first["id"])


def test_a_read_with_reach_revives_no_version_that_erased_ones_have_replaced(in_world):
    @in_world
    async def _(world):
        a, *_ = clients(world)
        ids = [(await a("remember", text=f"code {number}", **KEY))["id"] for number in range(6)]
        world.node("acme-1").graph.erase_bodies([bytes.fromhex(id) for id in ids[3:]])
        await world.advance(0.1)
        for name in world.names[1:]:
            await world.stop(name)
        for id in ids[:3]:
            with pytest.raises(NotFound):
                await a("get", id=id, reach="federation")


def test_the_next_value_of_a_key_inherits_no_dispute_from_an_expired_memory(in_world):
    @in_world
    async def _(world):
        a, *_ = clients(world)
        first = await a("remember", text="1111", **KEY)
        await a("dispute", id=first["id"], because="tried it")
        await a("remember", text="2222", expires_at_ms=world.now_ms + 20, **KEY)
        await world.advance(0.03)
        third = await a("remember", text="3333", **KEY)
        assert world.node("acme-1").store.delta(bytes.fromhex(first["id"])).delta.body
        assert (await a("get", id=third["id"]))["disputed_by"] == []
        assert (await a("get", **KEY))["disputed_by"] == []


@pytest.mark.parametrize("stance", ["dispute", "confirm"])
def test_an_earlier_version_takes_no_stance_once_the_latest_has_expired(in_world, stance):
    @in_world
    async def _(world):
        a, *_ = clients(world)
        first = await a("remember", text="1111", **KEY)
        await a("remember", text="2222", expires_at_ms=world.now_ms + 20, **KEY)
        await world.advance(0.03)
        assert world.node("acme-1").store.delta(bytes.fromhex(first["id"])).delta.body
        with pytest.raises(StateError, match="is gone"):
            await a(stance, id=first["id"], because="tried it")


def test_a_later_policy_does_not_revive_what_an_expiry_replaced(in_world):
    @in_world
    async def _(world):
        a, b, *_ = clients(world)
        key = {"key": "code", "namespace": "acme/x"}
        first = await a("remember", text="door zq1111", **key)
        await set_policy(world, "")
        await world.settle()
        await world.stop("acme-2")
        await a("remember", text="door zq2222", ttl_s=3_600, **key)
        await set_policy(world, '[approval]\napprovers = ["acme"]\nactions = ["forget"]')
        await world.jump(0.1)
        await world.settle()
        for call in (a, b):
            assert await listed(call) == []
            assert (await call("taxonomy"))["total"] == 0
            for named in (key, {"id": first["id"]}, {"id": first["id"], "reach": "federation"}):
                with pytest.raises(NotFound):
                    await call("get", **named)
        await world.advance(10)
        await assert_erased(world, "door zq")


def test_invalidations_and_disputes_follow_the_text(in_world):
    @in_world
    async def _(world):
        a, _, bell, _ = clients(world)
        id = (await a("remember", text="Valve nine holds 10 bar", namespace="commons"))["id"]
        second = await a("update", id=id, text="Valve nine holds 12 bar")
        await a("remember", text="The valve was painted", namespace="commons")
        await world.settle()
        await bell("dispute", id=second["id"], because="it leaked")
        await a("kg_invalidate", id=id, reason="faulty gauge")
        await a("update", id=id, tags=["retracted"])
        await world.settle()
        for reach in ("local", "federation"):
            found = await bell("get", id=id, reach=reach)
            assert (found["state"], found["tags"]) == ("invalidated", ["retracted"])
            assert [each.get("earlier_version") for each in found["disputed_by"]] == [None]
            hits = (await bell("recall", text="valve", reach=reach))["hits"]
            assert [each["state"] for each in hits] == ["current", "invalidated"]
        assert await listed(bell, valid_at="now") == ["The valve was painted"]
        assert record_of(found)["valid_until"] == format_time(found["invalidated_from_ms"])

        await a("update", id=id, text="Valve nine holds 9 bar")
        found = await a("get", id=id)
        assert (found["state"], found["disputed_by"][0]["earlier_version"]) == ("current", True)
        assert len(await listed(a, valid_at="now")) == 2


@pytest.mark.parametrize("fault", ["partition", "revert"])
def test_an_edit_that_missed_a_forget_does_not_revive_the_text(in_world, fault):
    @in_world
    async def _(world):
        a, b, bell, _ = clients(world)
        id = (await a("remember", text="gate zq4711", created_at_ms="2020-01-01", **KEY))["id"]
        await world.settle()
        if fault == "revert":
            await world.snapshot("acme-1")
            await a("forget", ids=[id])
            await world.settle()
            world.partition("acme-1")
            await world.revert("acme-1")
        else:
            world.partition("acme-1")
            await b("forget", ids=[id])
        await a("update", id=id, tags=["checked"])
        await world.settle()
        for call in (a, b, bell):
            assert await listed(call, include_superseded=True) == []
        await assert_erased(world, "zq4711")


def test_every_id_of_a_key_names_its_latest_value(in_world):
    @in_world
    async def _(world):
        a, b, *_ = clients(world)
        first = await a("remember", text="first", **KEY)
        await world.settle()
        world.partition("acme-2")
        second = await b("remember", text="second", **KEY)
        await a("remember", text="third", ttl_s=1, **KEY)
        await world.advance(3)
        await a("remember", text="fourth", **KEY)
        await world.settle()
        for each in (first, second):
            for reach in ("local", "federation"):
                assert (await a("get", id=each["id"], reach=reach))["text"] == "fourth"
        await a("forget", ids=[first["id"]])
        assert await listed(a, include_superseded=True) == []


def test_a_cut_off_version_does_not_make_the_one_before_it_current(in_world):
    @in_world
    async def _(world):
        a, b, bell, _ = clients(world)
        rights = [{"prefix": "commons", "actions": ["remember", "recall", "supersede"]}]
        await b("agent_issue", name="scribe", capabilities=rights)
        last = (await b("remember", text="last 1", **KEY))["id"]
        middle = (await b("remember", text="middle 1", namespace="commons"))["id"]
        await b("remember", agent="scribe", text="other", namespace="commons")
        await world.settle()
        world.partition("acme-2")
        await b("update", agent="scribe", id=last, text="last 2")
        await b("update", agent="scribe", id=middle, text="middle 2")
        await b("update", id=middle, text="middle 3")
        await world.revoke_agent("acme-2", "scribe")
        await world.settle()
        for call in (a, b, bell):
            assert await listed(call) == ["last 1", "middle 3", "other"]
            assert (await call("get", id=middle))["text"] == "middle 3"
        assert (await b("get", **KEY))["state"] == "superseded"

        await world.advance(5)  # acme-1 fetches the cut-off entries, and its 30 days begin
        for node in world.names:
            await world.stop(node)
            config.amend(world.machines[node].home.config_file, cut_off_keep_s=30 * 86_400)
            await world.restart(node)
        await world.jump(31)
        await world.settle()
        await assert_erased(world, "last 2")
        assert (await b("recall", text="last"))["hits"][0]["state"] == "superseded"
        assert (await b("remember", text="last 1", **KEY))["changed"]
        assert (await b("get", **KEY))["state"] == "current"


def test_a_concurrent_put_is_listed_once_the_later_one_is_forgotten(in_world):
    @in_world
    async def _(world):
        a, b, bell, _ = clients(world)
        world.partition("acme-2")
        await b("remember", text="earlier", **KEY)
        await world.advance(0.1)
        await a("remember", text="later", ttl_s=3_600, **KEY)
        await world.advance(2)
        world.heal()
        world.partition("acme-1")
        with trio.fail_after(30):
            while len(await listed(bell, include_superseded=True)) < 2:
                await world.advance(1)
        assert await listed(bell) == ["later"]
        await a("forget", **KEY)
        await world.settle()
        assert await listed(bell) == await listed(a) == ["earlier"]


def test_an_expiry_beyond_a_policys_cut_erases_no_earlier_version_elsewhere(in_world):
    @in_world
    async def _(world):
        a, b, *_ = clients(world)
        key = {"key": "code", "namespace": "acme/x"}
        await set_policy(world, "")
        await world.settle()
        await b("remember", text="protected", **key)
        await world.settle()
        world.partition("acme-2")
        await b("remember", text="brief", ttl_s=1, **key)
        await set_policy(world, '[approval]\napprovers = ["acme"]\nactions = ["forget"]')
        await world.settle()
        await world.advance(5)
        assert await listed(a) == await listed(b) == []
        assert await listed(a, include_superseded=True) == ["protected"]


def test_keys_work_while_the_graphs_file_cannot_be_written(in_world, monkeypatch):
    add = GraphIndex.add

    def add_on_a_full_disk(index, *arguments, **options):
        if index._path:
            raise sqlite3.OperationalError("database or disk is full")
        add(index, *arguments, **options)

    @in_world
    async def _(world):
        a, *_ = clients(world)
        await a("remember", text="first", **KEY)
        monkeypatch.setattr(GraphIndex, "add", add_on_a_full_disk)
        await a("remember", text="second", **KEY)
        assert await listed(a) == ["second"]
        assert len((await a("forget", **KEY))["targets"]) == 2
        assert await listed(a, include_superseded=True) == []


def test_an_expired_id_names_its_memory_on_a_node_that_does_not_keep_it(in_world):
    @in_world
    async def _(world):
        a, _, bell, _ = clients(world)
        await set_policy(world, 'readers = ["bell"]')
        await world.settle()
        put = partial(a, "remember", key="code", namespace="acme/x")
        ids = [(await put(text=text, ttl_s=1))["id"] for text in ("first", "second")]
        await put(text="third")
        await world.advance(3)
        for id in ids:
            assert (await bell("get", id=id, reach="federation"))["text"] == "third"
        await a("forget", ids=ids)
        await world.settle()
        with pytest.raises(NotFound):
            await bell("get", id=ids[0], reach="federation")


def test_an_update_that_waits_for_its_log_builds_on_what_arrives(in_world, monkeypatch):
    @in_world
    async def _(world):
        a, *_ = clients(world)
        id = (await a("remember", text="first", namespace="commons"))["id"]
        await world.settle()
        await world.snapshot("acme-1")
        lost = await a("update", id=id, text="second")
        await world.settle()
        world.partition("acme-1")
        await world.revert("acme-1")
        store = world.node("acme-1").store
        monkeypatch.setattr(
            CatchUp, "is_behind", lambda *_: not store.has(bytes.fromhex(lost["id"]))
        )
        world.heal()
        with trio.fail_after(60):
            assert (await a("update", id=id, tags=["blue"]))["supersedes"] == lost["id"]
        assert await listed(a) == ["second"]
