"""Reading one's writes on another node, and following keys and metadata in the change feed."""

from functools import partial

import pytest
import trio

from hive import ConfigError, NotFound, NotYetReplicated
from hive.client.failover import AsyncFailoverLink
from hive.client.http import NotSent

HERE = {"namespace": "commons"}


def test_a_read_waits_for_the_writes_that_it_names(in_world):
    @in_world
    async def _(world):
        one, two = (partial(world.call, name, **HERE) for name in ("acme-1", "acme-2"))
        for text in ("pump", "valve", "gate"):
            id = (await one("remember", text=text, key="k"))["id"]
            assert not world.node("acme-2").store.has(bytes.fromhex(id))
            assert (await two("get", key="k", must_see=[id]))["text"] == text
            assert (await world.call("bell-1", "search", text=text, must_see=[id]))["hits"]
        (forget,) = (await one("forget", key="k"))["forgets"]
        assert not (await two("list", must_see=[id, forget["id"]]))["memories"]

        world.partition("acme-2")
        id = (await one("remember", text="brief", ttl_s=1))["id"]
        with pytest.raises(NotYetReplicated, match=id[:16]):
            await two("list", must_see=[id])
        world.heal()
        assert not (await two("list", must_see=[id], must_see_timeout_s=60))["memories"]
        with pytest.raises(ConfigError, match="not a valid id"):
            await two("list", must_see=["yesterday"])


def test_an_unreadable_write_counts_as_absent(in_world):
    @in_world
    async def _(world):
        id = (await world.call("acme-1", "remember", text="x", key="a/b", namespace="acme"))["id"]
        grants = [{"prefix": "commons", "actions": ["recall"]}]
        await world.call("acme-1", "agent_issue", name="clerk", capabilities=grants)
        with pytest.raises(NotYetReplicated):
            await world.call("acme-1", "list", "clerk", must_see=[id], must_see_timeout_s=0)
        for agent, prefixes in ((None, ["a/"]), ("clerk", [])):
            found = await world.call("acme-1", "key_prefixes", agent, namespace="acme")
            assert found["prefixes"] == prefixes


def test_key_prefixes_reflect_queued_puts_and_forgets(in_world):
    @in_world
    async def _(world):
        call = partial(world.call, "acme-2", **HERE)
        await call("remember_many", items=[{"key": key, "text": "x"} for key in ("a/1", "c/1")])
        world.partition("acme-2")
        await world.advance(120)
        assert (await call("remember", text="x", key="b/1", queue=True))["queued"]
        await call("forget", key="a/1", queue=True)
        assert (await call("key_prefixes"))["prefixes"] == ["b/", "c/"]
        assert (await call("key_prefixes", start_after="b/"))["prefixes"] == ["c/"]


class WorldLink:
    def __init__(self, world, node):
        self.world, self.node, self.is_down = world, node, False

    async def is_ready(self, for_reads):
        return None

    async def call(self, verb, arguments):
        if self.is_down:
            raise NotSent("down")
        return await self.world.call(self.node, verb, **arguments)


def test_after_a_failover_a_client_reads_its_writes_or_gets_one_error(in_world):
    @in_world
    async def _(world):
        one, two = WorldLink(world, "acme-1"), WorldLink(world, "acme-2")
        call, key = AsyncFailoverLink([one, two]).call, {"key": "k", **HERE}
        await call("remember_many", {"items": [{"key": "k", "text": "first"}], **HERE})
        one.is_down = True
        assert (await call("forget", key))["memory"]["text"] == "first"
        one.is_down, two.is_down = False, True
        with pytest.raises(NotFound):
            await call("get", key)

        world.partition("acme-1")
        await call("remember", {"text": "stranded", **key})
        one.is_down, two.is_down = True, False
        with trio.fail_after(1):
            await call("remember", {"text": "needs no earlier write", **HERE})
        with pytest.raises(NotYetReplicated):
            await call("get", key)
        with pytest.raises(NotFound):
            await call("get", key)


def test_changes_carry_keys_and_metadata_and_are_filtered_by_them(in_world):
    @in_world
    async def _(world):
        write, read = (
            partial(world.call, "acme-1", **HERE),
            partial(world.call, "bell-1", "changes"),
        )

        async def put(key, state, text="pump seven", **more):
            done = await write("remember", text=text, key=key, metadata={"state": state}, **more)
            return done["id"]

        earlier = await put("task/0", "open")
        wanted = {"where": {"state": {"$in": ["open"]}}, "key_prefix": "task/"}
        cursor = (await read(must_see=[earlier], **wanted))["cursor"]
        await put("task/1", "open")
        await put("task/1", "done")
        await put("task/2", "open", "lunch menu", indexed=False)
        await put("task/3", "open", ttl_s=1)
        await put("note", "open")
        await put("task/4", "done")
        for key in ("task/4", "task/0"):
            await write("forget", key=key)
        await world.advance(2)
        *puts, forget = (await read(cursor=cursor, **wanted))["changes"]
        assert [(x["key"], x["metadata"]["state"]) for x in puts] == [
            ("task/1", "open"),
            ("task/2", "open"),
        ]
        assert forget["targets"] == [earlier]
        relevant = (await read(from_start=True, query="pump seven", **wanted))["changes"]
        assert [each["key"] for each in relevant] == ["task/1"]
        keys = {each.get("key") for each in (await read(from_start=True))["changes"]}
        assert keys == {"task/1", "task/2", "note", None}
        await world.stop("bell-1")
        await world.restart("bell-1")
        assert forget in (await read(cursor=cursor, **wanted))["changes"]
