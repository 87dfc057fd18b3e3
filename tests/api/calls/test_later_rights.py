"""Agents gain the namespace of an accepted project."""

import pytest

from simulations.nodes import operators
from tests.support.hosts.team import Clone

pytestmark = pytest.mark.integration

FIRST = "acme-1"
PARTNER = "bell-1"
STANDBY = "bell-2"


def test_a_companys_standby_learns_the_rights_that_its_agents_have_gained(in_world):
    async def scenario(world):
        grants = (await world.call(PARTNER, "capabilities", agent=""))["grants"]
        await world.call(PARTNER, "agent_issue", name="host", capabilities=grants)
        await operators.enrol_standby(world.machines[PARTNER], world.add(STANDBY))
        await world.settle()
        shared = await Clone(world, FIRST, "shop").share_with(Clone(world, PARTNER, "shop"))
        await world.advance(1)
        grants = (await world.call(STANDBY, "capabilities", agent="host"))["grants"]
        assert shared in [grant["prefix"] for grant in grants]

    in_world(scenario, names=(FIRST, PARTNER))
