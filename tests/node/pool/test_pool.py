"""How a pool forms, grows and shrinks, and what it tells a node that does not fit."""

from dataclasses import replace

import pytest

from hive.errors import ConfigError, Conflict, StateError
from hive.node.config import NodeConfig
from hive.node.monitoring import health
from hive.node.monitoring.currency import is_ready_for_reads
from hive.node.pool.service import PoolUnavailable
from hive.protocol.pool.frames import PoolFrame
from hive.protocol.pool.messages import Trait
from simulations.nodes import homes, operators
from simulations.nodes.pools.templates import POOL, await_ready, primary_of, reconfigure

pytestmark = pytest.mark.integration


async def voters(world, name):
    nodes = (await world.call(name, "status"))["pool"]["nodes"]
    return [node["name"] for node in nodes if node["is_voter"]]


def outage(world, name):
    found = health.outages(world.node(name), for_reads=True)[-1]
    return f"{found['code']}: {found['cause']} {found['detail']}"


async def retire(world, at, name):
    await world.call(at, "revoke", name=name, reason="retired", wait_s=1)


@pytest.mark.parametrize("name", ["two words", "x" * 64, "web\n"])
def test_an_invalid_name_is_refused(name):
    with pytest.raises(ConfigError, match="http_pool"):
        NodeConfig(http_pool=name)


def test_a_node_is_replaced_and_the_new_one_continues_feeds_and_claims(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.call(primary, "remember", text="Before")
        await world.call(primary, "claim", name="task", ttl_s=900)
        cursor = (await world.call(other, "changes"))["cursor"]
        await operators.enrol_standby(world.machines["acme-1"], world.add("acme-4"))
        await reconfigure(world, "acme-4", http_pool="web")
        await await_ready(world, world.names)
        assert await voters(world, "acme-4") == list(world.names)
        await retire(world, other, primary)
        await world.advance(8)
        assert await voters(world, other) == [follower, other, "acme-4"]
        assert not is_ready_for_reads(world.node(primary))
        await world.call("acme-4", "remember", text="After")
        page = await world.call("acme-4", "changes", cursor=cursor)
        assert [event["text"] for event in page["changes"]] == ["After"]
        with pytest.raises(Conflict):
            await world.call("acme-4", "claim", name="task")


def test_a_pool_of_two_is_warned_and_survives_a_restart_but_no_crash(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await reconfigure(world, other, http_pool="")
        await world.advance(4)
        assert "pool" not in await world.call(other, "status")
        assert "two cannot survive a crash" in str(await world.call(primary, "doctor"))
        for stopped, left in ((primary, follower), (follower, primary)):
            await world.stop(stopped)
            await world.call(left, "remember", text=left, key="k")
            await world.restart(stopped)
            assert (await world.call(stopped, "get", key="k"))["text"] == left
            await await_ready(world, [primary, follower])
        await world.crash(follower)
        await world.advance(4)
        with pytest.raises(PoolUnavailable):
            await world.call(primary, "remember", text="Refused")


def test_the_last_node_goes_on_once_the_lost_ones_are_revoked(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.call(other, "claim", name="task", ttl_s=900)
        await world.crash(primary)
        await world.crash(follower)
        with pytest.raises(StateError, match="the voters have no quorum"):
            await retire(world, other, "acme-1")
        await world.call(other, "revoke", name=primary, wait_s=1)
        await world.advance(15)
        assert follower in outage(world, other)
        await world.call(other, "revoke", name=follower, wait_s=1)
        await await_ready(world, [other])
        await world.call(other, "remember", text="Alone")
        with pytest.raises(Conflict):
            await world.call(other, "claim", name="task")


def test_a_node_does_not_found_a_pool_while_a_standby_is_silent(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        world.partition(other)
        await reconfigure(world, other, http_pool="")
        await reconfigure(world, other, http_pool="web")
        await world.advance(13)
        assert outage(world, other).startswith("pool_forming")
        world.heal()
        await await_ready(world)
        assert await voters(world, other) == list(POOL)


def test_a_member_with_a_mistyped_pool_name_serves_nothing_and_stays_a_member(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        for _ in range(2):
            await reconfigure(world, other, http_pool="wbe")
            await world.advance(4)
            assert "it belongs to 'web'" in outage(world, other)
            with pytest.raises(PoolUnavailable, match="another pool"):
                await world.call(other, "claim", name="task")
        assert await voters(world, primary) == list(POOL)
        await reconfigure(world, other, http_pool="web")
        await await_ready(world)


@pytest.mark.release
def test_a_node_takes_another_pool_name_after_leaving_or_as_the_only_member(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await reconfigure(world, other, http_pool="")
        for pool in ("second", "third"):
            await reconfigure(world, other, http_pool=pool)
            await await_ready(world)
            assert await voters(world, other) == [other]


def test_a_node_of_another_region_or_release_says_why_it_is_unready(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await operators.enrol_standby(world.machines["acme-1"], world.add("acme-4"), region="eu")
        await reconfigure(world, "acme-4", http_pool="web")
        await world.advance(3)
        membership = world.node(other).pool.membership
        membership.traits = (Trait("release", "pool protocol 2"), *membership.traits[1:])
        await world.advance(1)
        assert "region is 'eu' here" in outage(world, "acme-4")
        assert "release is 'pool protocol 2' here" in outage(world, other)
        assert await voters(world, primary) == list(POOL)


def test_a_node_that_is_no_standby_is_unready_and_its_frames_are_ignored(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await operators.enrol_node(world.machines["acme-1"], world.add("acme-4"))
        await reconfigure(world, "acme-4", http_pool="web")
        await world.settle()
        assert "lacks the rights" in outage(world, "acme-4")
        outsider = world.node("acme-4")
        membership = world.node(primary).pool.membership
        hello = membership.hello(1)
        older = replace(hello.committed[0], entry=replace(hello.committed[0].entry, generation=1))
        hello = replace(hello, node=outsider.pool.membership.node, committed=(older,))
        frame = PoolFrame(0, False, 0, True, hello.to_body())
        outsider.driver.links.send(membership.own, frame.to_body())
        await world.advance(0.1)
        assert primary_of(world) == primary


def test_a_pool_returns_after_a_reverted_disk_and_after_days_without_power(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.call(primary, "remember", text="Kept", key="k")
        await world.revert(primary)
        assert (await world.call(primary, "get", key="k"))["text"] == "Kept"
        for name in POOL:
            await world.crash(name)
        await world.jump(8)
        await world.settle()
        await await_ready(world)
        for name in POOL:
            await world.call(name, "remember", text=name, key="k")


def test_a_restored_node_takes_the_vote_of_its_former_identity(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await homes.back_up(world.machines[other])
        await world.call(primary, "remember", text="Later", key="k")
        await homes.restore_in_place(world.machines[other])
        await world.restart(other)
        await await_ready(world)
        await world.advance(4)
        assert await voters(world, primary) == list(POOL)
        await world.crash(primary)
        await await_ready(world, [follower, other])
        await world.advance(4)
        assert (await world.call(other, "get", key="k"))["text"] == "Later"
