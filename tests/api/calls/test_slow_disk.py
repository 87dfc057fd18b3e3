"""A write whose lease ends while it waits for the disk is never reported as plainly refused."""

import pytest
import trio

from hive.api.errors import from_plain, to_plain
from hive.errors import HiveError, NotYetDurable, Refused
from tests.support.node.offline import LAPTOP, run, set_policy, texts


async def outlast_the_lease(world, call, *, voter_returns=False):
    """The result or error of a call during which the disk stalls and the voter is unreachable."""
    await set_policy(world, "refuse_credentials = true")
    await world.advance(3)
    store, outcomes = world.node(LAPTOP).store, []

    async def attempt():
        try:
            outcomes.append(await call())
        except HiveError as error:
            outcomes.append(from_plain(to_plain(error)))

    store.release = lambda: None
    async with trio.open_nursery() as nursery:
        nursery.start_soon(attempt)
        await world.advance(0.01)
        if voter_returns:
            world.node(LAPTOP).access.gate.lease_until_us = 0
        else:
            world.partition(LAPTOP)
            await world.advance(12)
        del store.release
        store.release()
    return outcomes[0]


def test_the_next_lease_acknowledges_a_stored_write():
    @run
    async def _(world, laptop, office):
        result = await outlast_the_lease(
            world, lambda: laptop("remember", text="stored", queue=False), voter_returns=True
        )
        assert (await laptop("show", id=result["id"]))["state"] == "live"


@pytest.mark.parametrize("queue", [False, True])
def test_without_another_lease_the_error_names_the_stored_write(queue):
    @run
    async def _(world, laptop, office):
        error = await outlast_the_lease(world, lambda: laptop("remember", text="kept", queue=queue))
        assert isinstance(error, NotYetDurable)
        await world.settle()
        assert (await laptop("wait_durable", ids=error.ids))["ids"] == error.ids
        assert await texts(office) == ["kept"]


def test_a_batch_that_is_refused_halfway_lists_what_was_stored():
    @run
    async def _(world, laptop, office):
        await set_policy(world, "refuse_credentials = true")
        await world.advance(3)
        node = world.node(LAPTOP)
        submit, gate = node.store.submit, node.access.gate

        def lose_the_lease(writes, done):
            gate.lease_until_us, gate.is_unavailable = 0, True
            submit(writes, done)

        node.store.submit = lose_the_lease
        with pytest.raises(Refused, match=r"no_lease.* 64 earlier writes") as raised:
            await laptop("remember_many", items=[{"text": f"n{n}"} for n in range(99)], queue=False)
        stored = {each["id"] for each in (await laptop("list", count=100))["memories"]}
        assert set(from_plain(to_plain(raised.value)).ids) == stored
