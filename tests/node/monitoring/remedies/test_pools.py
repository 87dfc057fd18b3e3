"""The remedies for a pool that lacks a node, a right or a voter."""

from functools import partial

from hive.node.reporting.findings import Code
from simulations.nodes import operators
from simulations.nodes.pools.templates import POOL, await_ready, form_pool, reconfigure
from tests.support.node.remedies import Remedy, remedy_of

FIRST, SECOND, THIRD = POOL
in_a_pool = partial(remedy_of, names=POOL, setup=form_pool)


@in_a_pool(Code.POOL_DEGRADED, Code.POOL_TOO_SMALL)
async def test_a_lost_member_is_retired_and_replaced(world):
    await await_ready(world)
    await world.remove(THIRD)
    remedy = await Remedy.of(world, FIRST, Code.POOL_DEGRADED)
    await remedy.run("hive retire", "--yes", NAME=THIRD)
    await remedy.clears()

    remedy = await Remedy.of(world, FIRST, Code.POOL_TOO_SMALL)
    invite = await remedy.run("hive invite", NAME="acme-4")
    await operators.join_node(world.add("acme-4"), invite)
    await reconfigure(world, "acme-4", http_pool="web")
    await await_ready(world, world.names)
    await remedy.clears()


@in_a_pool(Code.POOL_NO_MAJORITY)
async def test_the_last_member_retires_the_lost_majority(world):
    await await_ready(world)
    for name in (SECOND, THIRD):
        await world.crash(name)
        await world.remove(name)
    remedy = await Remedy.of(world, FIRST, Code.POOL_NO_MAJORITY)
    for name in (SECOND, THIRD):
        await remedy.run("hive retire", "--yes", NAME=name)
    await remedy.clears()


@remedy_of(Code.POOL_FORMING, names=(FIRST, SECOND))
async def test_a_pool_forms_once_a_lost_standby_is_retired(world):
    await operators.promote(world.machines[FIRST], world.machines[SECOND])
    await world.settle()
    await world.remove(SECOND)
    await reconfigure(world, FIRST, http_pool="web")
    remedy = await Remedy.of(world, FIRST, Code.POOL_FORMING)
    await remedy.run("hive retire", "--yes", NAME=SECOND)
    await await_ready(world, [FIRST])
    await remedy.clears()


@remedy_of(Code.POOL_MISFIT, names=(FIRST, SECOND))
async def test_a_writer_becomes_a_standby_to_join_a_pool(world):
    for name in (FIRST, SECOND):
        await reconfigure(world, name, http_pool="web")
    remedy = await Remedy.of(world, SECOND, Code.POOL_MISFIT)
    invite = await remedy.run("hive invite", on=FIRST, NAME=SECOND)
    await remedy.run("hive join", invite)
    await await_ready(world, world.names)
    await remedy.clears()


@in_a_pool(Code.POOL_NEEDS_VOTER)
async def test_the_members_become_voters(world):
    await await_ready(world)
    policy = 'namespace = "acme/app"\nretention_days = 365'
    await world.call(FIRST, "policy_propose", source=policy, approve=True)
    remedy = await Remedy.of(world, THIRD, Code.POOL_NEEDS_VOTER)
    await remedy.run("hive governance voters", on=FIRST)
    await world.advance(5)
    await world.crash(FIRST)
    await world.advance(20)  # the policy's lease has ended by then
    await remedy.clears(namespace="acme/app")
