"""A namespace that is in use gains a `residency` rule."""

import pytest

from simulations.nodes import operators
from simulations.nodes.pools.templates import POOL, await_ready, reconfigure
from simulations.nodes.retirements.templates import set_policy
from tests.api.retirement.helpers import texts

pytestmark = pytest.mark.integration

SPACE = "acme/eu"
ABROAD = "acme-abroad"


async def write_everywhere(world, written):
    for name in POOL:
        written.append(f"Reading {len(written):02}")
        await world.call(name, "remember", text=written[-1], namespace=SPACE)


async def add_later_nodes(world):
    """Unlike a standby, a writer does not copy the first node's settings."""
    first = world.machines[POOL[0]]
    region = world.node(POOL[0]).own.region
    await operators.enrol_standby(first, world.add("acme-standby"), "", region)
    await operators.enrol_node(first, world.add("acme-writer"), "", region)
    await world.advance(10)
    return "acme-standby", "acme-writer"


@pytest.mark.parametrize("step", [-1, pytest.param(1, marks=pytest.mark.release)])
def test_a_pool_takes_writes_during_the_rollout_and_keeps_them_in_its_region(in_pool, step):
    @in_pool
    async def _(world, *names):
        rule = f"{SPACE}={world.node(POOL[0]).own.region}"
        await operators.enrol_node(world.machines[POOL[0]], world.add(ABROAD), "", "elsewhere")
        written = []
        await write_everywhere(world, written)
        await world.advance(3)
        before = [*written]
        assert await texts(world, ABROAD, SPACE) == before

        for name in names[::step]:
            await reconfigure(world, name, residency=(rule,))
            await await_ready(world)
            await write_everywhere(world, written)
        for name in (*POOL, *await add_later_nodes(world)):
            assert await texts(world, name, SPACE) == written
        assert await texts(world, ABROAD, SPACE) == before


def test_a_node_without_the_rule_edits_and_forgets_what_was_written_under_it(in_world):
    async def scenario(world):
        first, other = POOL[:2]
        await operators.promote(world.machines[first], world.machines[other])
        await reconfigure(world, first, residency=(f"{SPACE}={world.node(first).own.region}",))
        id = (await world.call(first, "remember", text="Draft", namespace=SPACE))["id"]
        await world.settle()
        newer = (await world.call(other, "update", id=id, text="Final"))["id"]
        await world.settle()
        assert await texts(world, first, SPACE) == await texts(world, other, SPACE) == ["Final"]
        await world.call(other, "forget", ids=[newer])
        await world.settle()
        assert await texts(world, first, SPACE) == await texts(world, other, SPACE) == []

    in_world(scenario, names=POOL[:2])


@pytest.mark.release
def test_a_policy_restricts_a_namespace_that_a_pool_uses(in_pool):
    @in_pool
    async def _(world, *names):
        written = []
        await write_everywhere(world, written)
        await set_policy(world, SPACE, f'regions = ["{world.node(POOL[0]).own.region}"]')
        await write_everywhere(world, written)
        await operators.enrol_node(world.machines[POOL[0]], world.add(ABROAD), "", "elsewhere")
        for name in (*POOL, *await add_later_nodes(world)):
            assert await texts(world, name, SPACE) == written
        assert not world.files_containing(ABROAD, "Reading")
