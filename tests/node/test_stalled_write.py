"""A write whose commit stalls is acknowledged only if its author is still allowed afterwards."""

import pytest
import trio

from hive.errors import HiveError, NotYetDurable, Refused

pytestmark = pytest.mark.integration
NAMES = ("acme-1", "acme-2")


async def outcome_of_stalled_write(world, meanwhile):
    """Returns the result or the error of a write on acme-2, whose disk hangs during `meanwhile`."""
    outcomes = []

    async def write():
        try:
            outcomes.append(
                await world.call("acme-2", "remember", text="late", namespace="commons")
            )
        except HiveError as error:
            outcomes.append(error)

    await world.call("acme-2", "remember", text="early", namespace="commons")
    await world.settle()
    world.hang_disk("acme-2")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(write)
        await world.advance(1)
        assert world.node("acme-2").peer.authoring.in_flight()
        await meanwhile()
        assert not outcomes
        world.repair_disk("acme-2")
    return outcomes[0]


def test_a_write_is_refused_if_its_author_was_revoked_during_the_stall(in_world):
    async def scenario(world):
        async def revoke():
            await world.revoke_agent("acme-1", world.node("acme-2").settings.agent)
            await world.advance(5)

        error = await outcome_of_stalled_write(world, revoke)
        assert isinstance(error, Refused)
        assert error.reason == "revoked"
        listed = (await world.call("acme-1", "list"))["memories"]
        assert [memory["text"] for memory in listed] == ["early"]

    in_world(scenario, names=NAMES)


def test_a_write_is_not_acknowledged_by_a_node_that_may_have_missed_a_revocation(in_world):
    async def scenario(world):
        async def partition():
            world.partition("acme-2")
            await world.advance(70)

        error = await outcome_of_stalled_write(world, partition)
        assert isinstance(error, NotYetDurable)
        assert "freshness issuers" in str(error)

    in_world(scenario, names=NAMES, is_governed=False)


def test_a_long_stall_alone_does_not_fail_a_write(in_world):
    async def scenario(world):
        result = await outcome_of_stalled_write(world, lambda: world.advance(120))
        assert (await world.call("acme-2", "get", id=result["id"]))["text"] == "late"

    in_world(scenario, names=NAMES)
