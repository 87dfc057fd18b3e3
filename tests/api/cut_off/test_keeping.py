"""A revocation cuts off only what it must, and only a person's decision erases that."""

import pytest

from hive.errors import StateError
from hive.protocol.ports import all_cut_offs
from simulations.nodes import operators
from simulations.nodes.retirements.templates import set_policy
from tests.api.cut_off.helpers import texts
from tests.support.node.shared_agents_world import FIRST, RIGHTS

pytestmark = pytest.mark.integration

DESK = "acme-2"


async def kept(world, node):
    return [entry["text"] for entry in (await world.call(node, "cut_off_list"))["entries"]]


def test_a_write_that_a_seal_missed_stays_until_somebody_decides(in_world):
    async def scenario(world):
        await world.call(DESK, "agent_issue", name="clerk", capabilities=RIGHTS)
        await world.call(DESK, "remember", text="Two seals", agent="clerk", durability="quorum:2")
        world.partition(DESK)
        await world.call(DESK, "remember", text="Valve two sticks", agent="clerk")
        await world.call(DESK, "remember", text="Shortlived", agent="clerk", ttl_s=86_400)
        dropped = await world.call(DESK, "remember", text="Unwanted", agent="clerk")
        await world.call(FIRST, "revoke", name="clerk", reason="retired", wait_s=1)
        await world.settle()
        await world.advance(5)
        await world.call(DESK, "cut_off_drop", ids=[dropped["id"]])
        await world.jump(31)
        await world.settle()
        for node in (FIRST, DESK):
            for _ in range(2):
                await world.call(node, "compact")
            assert await kept(world, node) == ["Valve two sticks"]
            assert len([*all_cut_offs(world.node(node).store)]) == 1
            assert not world.files_containing(node, "Shortlived")
            assert "writes_cut_off" in str(await world.call(node, "doctor"))
        await world.call(FIRST, "cut_off_restore", all=True)
        await world.settle()
        assert await texts(world, DESK) == ["Two seals", "Valve two sticks"]

    in_world(scenario, names=(FIRST, DESK))


def test_a_retired_nodes_write_that_is_found_after_30_days_waits_for_the_operator(in_world):
    async def scenario(world):
        world.partition(DESK)
        await world.call(DESK, "remember", text="Before the retirement")
        await world.remove(DESK)
        await world.call(FIRST, "revoke", name=DESK, reason="retired", wait_s=1)
        await world.jump(31)
        await world.settle()
        sources = [str(world.machines[DESK].home.store)]
        await world.call(FIRST, "retire", name=DESK, sources=sources)
        await world.advance(30)
        assert await texts(world, FIRST) == []
        assert await kept(world, FIRST) == ["Before the retirement"]

    in_world(scenario, names=(FIRST, DESK))


def test_the_only_node_of_a_region_keeps_a_revoked_agents_writes_and_its_place(in_world):
    async def scenario(world):
        await operators.enrol_node(world.machines[FIRST], world.add(DESK), "", "eu-west")
        await world.settle()
        await set_policy(world, "acme/eu", 'regions = ["eu-*"]')
        await world.call(DESK, "agent_issue", name="clerk", capabilities=RIGHTS)
        await world.call(DESK, "remember", text="Lives in Bonn", namespace="acme/eu", agent="clerk")
        await world.advance(40)
        assert not (await world.call(FIRST, "revoke", name="clerk")).get("warnings")
        with pytest.raises(StateError, match="last running copy of acme/eu"):
            await world.call(FIRST, "revoke", name=DESK, reason="retired")
        await world.settle()
        assert await texts(world, DESK) == ["Lives in Bonn"]
        await world.call(DESK, "remember", text="Still writes", namespace="acme/eu")
        await world.call(FIRST, "revoke", name=DESK, wait_s=1)  # a theft meets no obstacle
        assert world.members == (FIRST,)

    in_world(scenario, names=(FIRST,))
