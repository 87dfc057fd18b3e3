"""A write that fails with its primary takes effect before the next primary serves, or never."""

import pytest
import trio

from hive.errors import Conflict, HiveError, NotFound, QuorumNotMet, Refused
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import MemoryBody
from hive.memory.deltas.delta import SALT_BYTES, Kind
from hive.protocol.authoring import FENCED, UNSTAGED
from hive.protocol.commands import Author, Authored, ReleaseBatch
from simulations.nodes.pools.templates import POOL, await_ready, primary_of

pytestmark = pytest.mark.integration


async def texts(world, name):
    return sorted(memory["text"] for memory in (await world.call(name, "list"))["memories"])


async def recover(world):
    world.heal()
    await await_ready(world)
    await world.advance(2)


def cut_off_after_staging(world, name, refusal):
    """With a refusal, the node acts as if the majority's confirmation had been lost."""
    driver = world.node(name).driver
    tell = driver.tell

    def cut_first(command):
        if isinstance(command, ReleaseBatch):
            world.partition(name)
            driver.tell = tell
            command = ReleaseBatch(command.token, refusal)
        tell(command)

    driver.tell = cut_first


async def write_outside_the_pool(node):
    draft = Draft(Kind.MEMORY, MemoryBody(bytes(SALT_BYTES), "outside", "", (), 0, 0))
    agent = node.agents.find(node.settings.agent)
    return await node.driver.ask(Author(agent, node.settings.namespace, (draft,)))


def files_with(world, text):
    files = (file for name in POOL for file in world.machines[name].home.path.glob("pool.sqlite*"))
    return [file for file in files if text in file.read_bytes()]


def test_a_put_that_no_majority_had_does_not_revive_a_forgotten_key(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        first = await world.call(primary, "remember", text="zqmarker 1", key="k")
        world.partition(primary)
        with pytest.raises(QuorumNotMet, match="may have"):
            await world.call(
                primary, "remember", text="zqmarker 2", key="k", if_version=first["id"]
            )
        await world.call(follower, "forget", key="k")
        await recover(world)
        with pytest.raises(NotFound):
            await world.call(other, "get", key="k")
        assert isinstance(await write_outside_the_pool(world.node(primary)), Authored)
        assert not files_with(world, b"zqmarker")


@pytest.mark.parametrize("refusal", [None, UNSTAGED], ids=["stored", "refused"])
def test_the_next_primary_finishes_a_write_that_a_majority_had(in_pool, refusal):
    @in_pool
    async def _(world, primary, follower, other):
        token = (await world.call(primary, "token_create"))["token"]
        items = [{"text": "a"}, {"text": "b"}]
        cut_off_after_staging(world, primary, refusal)
        with pytest.raises(QuorumNotMet, match="may have"):
            await world.call(primary, "remember_many", None, token, items=items, once=True)
        if refusal:
            assert (await write_outside_the_pool(world.node(primary))).refusal == FENCED
        await world.advance(1)
        assert await texts(world, other) == ["a", "b"]
        await world.call(follower, "remember_many", None, token, items=items, once=True)
        await recover(world)
        await write_outside_the_pool(world.node(primary))
        await world.advance(1)
        for name in POOL:
            assert await texts(world, name) == ["a", "b", "outside"]


def test_a_later_takeover_discards_what_only_a_crashed_primary_had(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        async def write():
            with pytest.raises(HiveError):
                await world.call(primary, "remember", text="lost")

        await world.call(primary, "remember", text="kept")
        await world.advance(1)
        world.partition(primary)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(write)
            await trio.sleep(1.5)
            await world.crash(primary)
        await world.call(follower, "remember", text="later")
        await world.restart(primary)
        await recover(world)
        assert not world.node(primary).pool.table.staged
        await world.stop(primary_of(world))
        assert await texts(world, primary) == ["kept", "later"]


def test_a_restarted_primary_that_reuses_a_staged_position_loses_neither_write(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        cut_off_after_staging(world, primary, UNSTAGED)
        with pytest.raises(QuorumNotMet):
            await world.call(primary, "remember", text="staged")
        await world.crash(primary)
        await world.call(follower, "remember", text="later")
        await world.restart(primary)
        assert isinstance(await write_outside_the_pool(world.node(primary)), Authored)
        await world.settle()
        await await_ready(world)
        for name in POOL:
            assert await texts(world, name) == ["later", "outside", "staged"]


def test_no_write_overtakes_an_inherited_one_that_ingress_defers(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        put = {"key": "k", "if_absent": True}
        is_synced = trio.Event()
        for name in (follower, other):
            world.node(name).access.policies.is_syncing = lambda: not is_synced.is_set()
        cut_off_after_staging(world, primary, None)
        with pytest.raises(QuorumNotMet):
            await world.call(primary, "remember", text="first", **put)
        with pytest.raises(Refused, match="previous primary"):
            await world.call(follower, "remember", text="second", **put)
        assert await texts(world, follower) == []
        is_synced.set()
        await world.advance(1)
        with pytest.raises(Conflict):
            await world.call(follower, "remember", text="second", **put)
        await world.call(follower, "remember", text="third", key="k")


def test_an_idle_pool_clears_its_staged_copies(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.call(primary, "remember", text="stored")
        await world.advance(1)
        assert not any(world.node(name).pool.table.staged for name in POOL)


def test_a_forget_in_a_stopped_home_leaves_no_staged_copy(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.call(primary, "remember", text="zqmarker", key="k")
        await world.crash(follower)
        await world.machines[follower].call_stopped("forget", None, {"key": "k"})
        await world.machines[follower].call_stopped("compact", None, {})
        assert not world.files_containing(follower, "zqmarker")
