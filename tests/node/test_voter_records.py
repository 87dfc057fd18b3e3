"""A restarted voter has lost the records of other organisations that no stored delta cites."""

import pytest

from simulations.nodes import operators


async def propose(world, rules=""):
    source = f'namespace = "acme/plans"\n{rules}'
    return (await world.call("acme-1", "policy_propose", source=source, approve=True))["id"]


async def state_of(world, action):
    await world.advance(3)
    return (await world.call("acme-1", "policy_action", id=action))["state"]


async def restart_all(world):
    await world.settle()
    for node in world.names:
        await world.stop(node)
    await world.settle()


async def retire_newest_node(world):
    await operators.enrol_node(world.machines["bell-1"], world.add("bell-2"))
    await world.settle()
    await world.remove("bell-2")
    await world.call("bell-1", "revoke", name="bell-2", reason="retired", wait_s=1)


async def expel(world):
    await world.call("acme-1", "org_expel", name="cora", wait_s=1)
    await world.remove("cora-1")


async def stop_partner(world):
    await world.remove("cora-1")


@pytest.mark.parametrize("remove", [retire_newest_node, expel, stop_partner])
def test_a_policy_needs_no_record_of_a_node_that_is_gone(in_world, remove):
    @in_world
    async def _(world):
        await remove(world)
        await restart_all(world)
        assert await state_of(world, await propose(world)) == "active"


def test_a_first_policy_needs_no_record_of_an_owners_retired_node(in_world):
    @in_world
    async def _(world):
        await retire_newest_node(world)
        await restart_all(world)
        source = 'namespace = "commons/plans"'
        action = await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.settle()
        for node in ("bell-1", "cora-1"):
            await world.call(node, "policy_approve", id=action["id"])
        assert await state_of(world, action["id"]) == "active"


def test_the_leader_asks_its_neighbours_for_the_record_of_an_earlier_approver(in_world):
    @in_world
    async def _(world):
        rights = [{"prefix": "commons", "actions": ["recall"]}]
        await world.call("bell-1", "agent_issue", name="legal", capabilities=rights)
        await propose(world, '[approval]\napprovers = ["bell/legal", "cora"]')
        await world.settle()
        change = await propose(world)
        await world.call("bell-1", "policy_approve", id=change, agent="legal")
        await world.stop("acme-1")
        await world.settle()
        await world.call("cora-1", "policy_approve", id=change)
        assert await state_of(world, change) == "active"
