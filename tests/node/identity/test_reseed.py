"""Replacing the workload seed after the theft of a node."""

from types import SimpleNamespace

import pytest

from hive.errors import NotPermitted
from simulations.nodes.standbys.topics import Rules
from simulations.nodes.world import run_world
from tests.support.node.shared_agents_world import FIRST, ORDINARY, STANDBY, promote_second

pytestmark = pytest.mark.integration

SECOND = STANDBY
"""That node's name where it may be an ordinary writer."""


async def with_rule(world):
    await Rules(SimpleNamespace(world=world, call=world.call)).add(FIRST, "pods")
    await world.call(ORDINARY, "workload_list")


async def with_standby_and_rule(world):
    await promote_second(world)
    await with_rule(world)


def run(scenario, setup=with_standby_and_rule):
    run_world(0, scenario, setup=setup, names=(FIRST, STANDBY, ORDINARY), is_governed=False)


async def sign_in(world, node, subject):
    workloads = world.node(node).workloads
    (rule,) = workloads.rules.active.values()
    with world.machines[node].command():
        return (await workloads.enrolment.agent_of(rule, subject)).hex()


async def write(world, node, subject):
    agent = await sign_in(world, node, subject)
    return (await world.call(node, "remember", agent=agent, text=f"{subject} at {node}"))["id"]


async def steal_standby(world):
    await world.advance(5)
    stolen = world.node(STANDBY).signers.derived
    await world.remove(STANDBY)
    await world.call(FIRST, "revoke", name=STANDBY, wait_s=1)
    await world.call(FIRST, "org_rotate", key="issuer")
    return stolen


def test_workloads_keep_their_identities_and_revocations_under_keys_that_the_thief_lacks():
    async def scenario(world):
        await write(world, ORDINARY, "web")
        web = await sign_in(world, ORDINARY, "web")
        reader = await sign_in(world, FIRST, "reader")
        await world.call(FIRST, "revoke", name=await sign_in(world, FIRST, "gone"), wait_s=1)
        stolen = await steal_standby(world)
        await world.call(FIRST, "keys_reseed")
        for _ in range(2):
            await world.call(FIRST, "rotate", name="pods-web")
            await world.advance(1)
        await world.stop(FIRST)
        await world.settle()
        for node in (ORDINARY, FIRST):
            for subject in ("web", "new"):
                await write(world, node, subject)
                record = world.node(node).agents.signed(f"pods-{subject}").record
                assert not stolen.find(record.name, record.generation, record.key.digest)
                assert not stolen.find(record.name, record.generation + 1, record.next_key_digest)
            assert await sign_in(world, node, "web") == web
            assert await sign_in(world, node, "reader") == reader
            with pytest.raises(NotPermitted, match="revoked"):
                await sign_in(world, node, "gone")

    run(scenario)


@pytest.mark.parametrize("setup", [with_rule, with_standby_and_rule])
def test_the_thief_of_a_writer_lacks_the_keys_after_a_reseed(setup):
    async def scenario(world):
        await write(world, ORDINARY, "web")
        web = await sign_in(world, ORDINARY, "web")
        stolen = world.node(ORDINARY).signers.derived
        await world.remove(ORDINARY)
        await world.call(FIRST, "revoke", name=ORDINARY, wait_s=1)
        await world.call(SECOND, "workload_list")
        assert "warnings" not in await world.call(FIRST, "keys_reseed")
        for _ in range(2):
            await world.call(FIRST, "rotate", name="pods-web")
            await world.advance(1)
        await world.call(SECOND, "workload_list")
        for node in (SECOND, FIRST):
            for subject in ("web", "new"):
                await write(world, node, subject)
                record = world.node(node).agents.signed(f"pods-{subject}").record
                assert not stolen.find(record.name, record.generation, record.key.digest)
            assert await sign_in(world, node, "web") == web

    run(scenario, setup)


def test_a_node_without_the_issuer_key_says_that_the_seed_stays():
    async def scenario(world):
        await world.remove(SECOND)
        await world.call(FIRST, "revoke", name=SECOND, wait_s=1)
        await world.advance(5)
        (warning,) = (await world.call(ORDINARY, "keys_reseed"))["warnings"]
        assert "repeat this command on a running first node" in warning

    run(scenario, with_rule)


def test_the_seed_stays_without_a_theft():
    async def scenario(world):
        await world.call(FIRST, "keys_reseed")
        assert len(world.node(FIRST).signers.derived.shared) == 1

    run(scenario)
