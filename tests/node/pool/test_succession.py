"""What clients keep when a node founds a pool or leaves it."""

import pytest

from hive.errors import Conflict
from simulations.nodes import operators
from simulations.nodes.pools.templates import await_ready, reconfigure
from tests.api.test_idempotency_keys import post

pytestmark = pytest.mark.integration


def test_claims_stay_held_whenever_a_lone_node_gains_or_loses_the_setting(in_world):
    async def scenario(world):
        for number, pool in enumerate(("web", "", "web")):
            await world.call("acme-1", "claim", name=f"task-{number}", ttl_s=900)
            await reconfigure(world, "acme-1", http_pool=pool)
            with pytest.raises(Conflict):
                await world.call("acme-1", "claim", name=f"task-{number}")

    in_world(scenario, names=("acme-1",))


def test_another_node_continues_the_founders_cursors_and_knows_its_writes(in_world):
    async def scenario(world):
        token = (await world.call("acme-1", "token_create"))["token"]

        async def call(name, operation, **arguments):
            return await world.call(name, operation, None, token, **arguments)

        first = await call("acme-1", "remember", text="First", once=True)
        feed = await call("acme-1", "changes")
        await call("acme-1", "remember", text="Second")
        page = await call("acme-1", "list", count=1)
        await reconfigure(world, "acme-1", http_pool="web")
        await await_ready(world, world.names)
        await operators.enrol_standby(world.machines["acme-1"], world.add("acme-2"))
        await reconfigure(world, "acme-2", http_pool="web")
        await await_ready(world, world.names)
        feed = await call("acme-2", "changes", cursor=feed["cursor"])
        assert [event["text"] for event in feed["changes"]] == ["Second"]
        page = await call("acme-2", "list", count=1, cursor=page["cursor"])
        assert [memory["text"] for memory in page["memories"]] == ["First"]

        await reconfigure(world, "acme-1", http_pool="")
        await world.advance(4)
        assert len(world.node("acme-2").pool.membership.members) == 1
        assert (await call("acme-2", "remember", text="First", once=True))["id"] == first["id"]

    in_world(scenario, names=("acme-1",))


def test_a_node_that_has_left_continues_the_pools_cursors(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.call(primary, "remember", text="First")
        feeds = [await world.call(name, "changes") for name in (follower, other)]
        await world.call(primary, "remember", text="Second")
        page = await world.call(primary, "list", count=1)
        await reconfigure(world, other, http_pool="")
        page = await world.call(other, "list", count=1, cursor=page["cursor"])
        assert [memory["text"] for memory in page["memories"]] == ["First"]
        for feed in feeds:
            rest = await world.call(other, "changes", cursor=feed["cursor"])
            assert rest["changes"][-1]["text"] == "Second"
            assert not (await world.call(other, "changes", cursor=rest["cursor"]))["changes"]
        assert len(rest["changes"]) == 1


def test_idempotency_keys_follow_a_node_into_its_pool_and_out_of_it(in_world):
    async def scenario(world):
        before = await post(world, "acme-1", "a", "remember", text="Shipped")
        await reconfigure(world, "acme-1", http_pool="web")
        assert await post(world, "acme-1", "a", "remember", text="Shipped") == before
        during = await post(world, "acme-1", "b", "remember", text="Shipped")
        await reconfigure(world, "acme-1", http_pool="")
        assert await post(world, "acme-1", "b", "remember", text="Shipped") == during != before

    in_world(scenario, names=("acme-1",))
