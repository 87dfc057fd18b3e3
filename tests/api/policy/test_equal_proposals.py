"""Every owner can run the same `policy_propose`, as often as it likes."""

import pytest
import trio

pytestmark = pytest.mark.integration
NAMES = ("acme-1", "bell-1", "cora-1")
SOURCE = 'namespace = "commons/plans"\nretention_days = 30\n'


async def propose(world, node, source=SOURCE, approve=True):
    return await world.call(node, "policy_propose", source=source, approve=approve)


async def states(world):
    history = await world.call("acme-1", "policy_history", namespace="commons/plans")
    return [action["state"] for action in history["actions"]]


def test_owners_vote_on_one_proposal_and_a_repetition_changes_nothing(in_world):
    async def scenario(world):
        first = await propose(world, "acme-1")
        assert first["changed"]
        assert not (await propose(world, "acme-1"))["changed"]
        for node in NAMES[1:]:
            done = await propose(world, node)
        assert (done["id"], done["state"]) == (first["id"], "active")
        for node in NAMES:
            again = await propose(world, node, approve=node != "bell-1")
            assert (again["epoch"], again["changed"]) == (done["epoch"], False)
        assert await states(world) == ["active"]

        # An earlier version is a change again, once another has replaced it.
        for source in (SOURCE.replace("30", "60"), SOURCE):
            for node in NAMES:
                assert (await propose(world, node, source))["changed"]
        assert await states(world) == ["superseded", "superseded", "active"]

    in_world(scenario, names=NAMES)


def test_owners_that_propose_at_the_same_moment_agree(in_world):
    async def scenario(world):
        async with trio.open_nursery() as nursery:
            for node in NAMES:
                nursery.start_soon(propose, world, node)
        await world.settle()
        assert [state for state in await states(world) if state != "stale"] == ["active"]

    in_world(scenario, names=NAMES)


def test_an_owner_can_keep_a_proposal_that_no_other_can_withdraw(in_world):
    async def scenario(world):
        theirs = await propose(world, "acme-1")
        own = await propose(world, "bell-1", approve=False)
        assert (await propose(world, "bell-1", approve=False))["id"] == own["id"] != theirs["id"]
        await propose(world, "bell-1")
        await world.call("acme-1", "policy_withdraw", id=theirs["id"])
        other = await propose(world, "cora-1", SOURCE + "# not equal\n")
        assert other["id"] != own["id"]
        for node in ("cora-1", "acme-1"):
            done = await propose(world, node)
        assert (done["id"], done["state"]) == (own["id"], "active")

    in_world(scenario, names=NAMES)


def test_an_owner_that_rejected_a_proposal_can_make_an_equal_one(in_world):
    async def scenario(world):
        for node in NAMES:
            await propose(world, node, SOURCE + "owner_threshold = 2\n")
        theirs = await propose(world, "acme-1")
        assert (await world.call("bell-1", "policy_reject", id=theirs["id"]))["state"] == "pending"
        own = await propose(world, "bell-1")
        assert (own["changed"], own["id"] != theirs["id"]) == (True, True)

    in_world(scenario, names=NAMES)
