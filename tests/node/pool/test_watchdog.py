"""A node keeps its role only while its commits succeed in time."""

import pytest

from hive.errors import QuorumNotMet, StoreError
from hive.node.monitoring import health
from hive.node.monitoring.currency import is_ready_for_reads
from simulations.nodes.pools.templates import POOL, await_ready, primary_of
from tests.node.pool.steady_calls import steady_calls
from tests.node.pool.test_pool import outage

pytestmark = pytest.mark.integration


@pytest.mark.parametrize(
    ("fault", "files"),
    [
        ("fill_disk", "pool.sqlite"),
        ("hang_disk", "*"),
        pytest.param("fill_disk", "*", marks=pytest.mark.release),
        pytest.param("hang_disk", "pool.sqlite", marks=pytest.mark.release),
        pytest.param("fill_disk", "store", marks=pytest.mark.release),
        pytest.param("hang_disk", "store", marks=pytest.mark.release),
        pytest.param("hang_disk", "graph/*", marks=pytest.mark.release),
    ],
)
def test_writes_resume_within_ten_seconds_of_a_fault_of_the_primarys_disk(in_pool, fault, files):
    @in_pool
    async def _(world, primary, follower, other):
        async with steady_calls(world, follower) as (client,):
            await world.advance(1)
            getattr(world, fault)(primary, files)
            await world.advance(12)
        assert client.longest_pause_s < 10
        assert outage(world, primary).startswith("pool_disk_failing")
        successor = primary_of(world)
        world.repair_disk(primary)
        await await_ready(world)
        assert primary_of(world) == successor != primary
        for key in client.stored:
            await world.call(primary, "get", key=key)


def test_a_call_at_a_hung_primary_ends(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        world.hang_disk(primary)
        with pytest.raises(QuorumNotMet, match="may have"):
            await world.call(primary, "remember", text="In doubt")


@pytest.mark.release
def test_a_failed_commit_of_the_tokens_counts_until_that_file_works_again(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        world.fill_disk(primary, "tokens.sqlite")
        with pytest.raises(StoreError):
            await world.call(primary, "token_create")
        await world.advance(12)
        assert "tokens.sqlite" in outage(world, primary)
        world.repair_disk(primary)
        await await_ready(world)


@pytest.mark.release
def test_a_follower_with_a_hung_disk_is_left_out(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        async with steady_calls(world, other) as (client,):
            world.hang_disk(follower)
            await world.advance(6)
        assert not client.errors
        assert client.longest_pause_s < 5
        assert outage(world, follower).startswith("pool_disk_failing")


def test_the_primary_stays_while_all_disks_are_slow(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        term = world.node(primary).pool.primary.term
        async with steady_calls(world, primary):
            for stall_s in (6, 3.4, 4):
                for name in POOL:
                    world.hang_disk(name)
                await world.advance(stall_s)
                for name in POOL:
                    world.repair_disk(name)
                await world.advance(0.3)
        await await_ready(world)
        assert world.node(primary).pool.primary.term == term


def test_a_pool_whose_disks_are_all_full_still_answers_reads(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.call(primary, "remember", text="Kept", key="k")
        await world.advance(1)
        for name in POOL:
            world.fill_disk(name)
        await world.advance(9)
        for name in POOL:
            assert not health.is_ready(world.node(name))
            assert is_ready_for_reads(world.node(name))
            await world.call(name, "get", key="k")
