"""The doctor names a region or an organisation whose loss would stop the others."""

import re
from functools import partial

import pytest

from simulations.nodes import operators

pytestmark = pytest.mark.integration


async def losses(world, node):
    advice = "\n".join((await world.call(node, "doctor"))["advice"])
    return set(re.findall(r"loss of \w+ ([\w-]+) would stop (?:the|all shared) (\w+)", advice))


def test_the_founder_is_named_on_its_own_node_and_on_a_partners(in_world):
    @partial(in_world, names=("acme-1", "bell-1"))
    async def _(world):
        for node in world.names:
            assert await losses(world, node) == {("acme", "voters"), ("acme", "writes")}


@pytest.mark.parametrize("is_governed", [pytest.param(False, marks=pytest.mark.release), True])
def test_a_region_is_named_until_a_standby_is_elsewhere(in_world, is_governed):
    @partial(in_world, names=("acme-1",), is_governed=is_governed)
    async def _(world):
        first = world.machines["acme-1"]
        assert not await losses(world, "acme-1")
        await operators.enrol_node(first, world.add("acme-2"), region="us-east")
        await world.settle()
        await world.advance(10)
        voters = {("local", "voters")} if is_governed else set()
        assert await losses(world, "acme-1") == {("local", "writes"), *voters}
        await operators.enrol_standby(first, world.add("acme-3"), region="eu-west")
        await world.settle()
        assert await losses(world, "acme-1") == voters
        if is_governed:
            draft = await world.call(
                "acme-1", "governance_draft", action="voters", voters=list(world.names)
            )
            await world.call("acme-1", "governance_apply", charter=draft["charter"])
            await world.advance(10)
            assert not await losses(world, "acme-1")
