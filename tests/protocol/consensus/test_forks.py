"""A node that learns of a fork of the governance log enforces both branches' read rules."""

import pytest

pytestmark = pytest.mark.integration

VOTER = "acme-1"
NO_CLERK = """namespace = "acme/patients"
rules = '''@id("no-clerk") forbid (principal, action == Hive::Action::"recall", resource)
when { principal.name == "clerk" };'''
"""


async def clerk_reads(world):
    listed = await world.call(VOTER, "list", agent="clerk", prefix="acme")
    return bool(listed["memories"])


async def add_entries(world, count):
    for _ in range(count):
        await world.call(VOTER, "governance_probe")


@pytest.mark.parametrize(("lost_count", "new_count"), [(70, 1), (0, 30)], ids=["shorter", "longer"])
def test_a_reverted_voter_enforces_a_lost_read_rule_until_the_reset(
    in_world, lost_count, new_count
):
    @in_world
    async def scenario(world):
        await world.call(VOTER, "agent_issue_many", items=[{"name": "clerk"}])
        await world.call(VOTER, "remember", text="Ada is ill", namespace="acme/patients")
        await world.advance(10)
        await world.snapshot(VOTER)
        await world.call(VOTER, "policy_propose", source=NO_CLERK, approve=True)
        await add_entries(world, lost_count)
        await world.advance(15)
        world.partition(VOTER)
        await world.revert(VOTER)
        await world.advance(5)
        await add_entries(world, new_count)
        assert await clerk_reads(world)

        world.heal()
        await world.advance(40)
        assert not await clerk_reads(world)
        assert (await world.call(VOTER, "list", prefix="acme"))["memories"]
        assert "governance_forked" in str(await world.call(VOTER, "doctor"))

        world.partition(VOTER)
        await world.stop(VOTER)
        await world.restart(VOTER)
        assert not await clerk_reads(world)

        drafted = await world.call(VOTER, "governance_draft", action="reset")
        assert "acme/patients" in str(drafted["warnings"])
        await world.call(VOTER, "governance_apply", charter=drafted["charter"])
        await world.advance(5)
        assert await clerk_reads(world)
