"""Agents gain the namespace of an accepted project."""

import pytest

from simulations.nodes import operators
from tests.support.hosts.team import Clone

pytestmark = pytest.mark.integration

FIRST = "acme-1"
PARTNER = "bell-1"
STANDBY = "bell-2"


@pytest.mark.parametrize("restarts", [False, True], ids=["at once", "after a restart"])
def test_a_companys_standby_learns_the_rights_that_its_agents_have_gained(in_world, restarts):
    async def scenario(world):
        grants = (await world.call(PARTNER, "capabilities", agent=""))["grants"]
        await world.call(PARTNER, "agent_issue", name="host", capabilities=grants)
        await operators.enrol_standby(world.machines[PARTNER], world.add(STANDBY))
        shared = (await Clone(world, FIRST).call("project_invite", name="bell"))["namespace"]
        await world.settle()
        await world.advance(3)
        if restarts:
            await world.stop(STANDBY)
        await Clone(world, PARTNER).call("project_bind", namespace=shared)
        if restarts:
            await world.crash(PARTNER)
            await world.settle()
        await world.advance(10 if restarts else 1)
        for agent in ("host", ""):
            grants = (await world.call(STANDBY, "capabilities", agent=agent))["grants"]
            assert shared in [grant["prefix"] for grant in grants]

    in_world(scenario, names=(FIRST, PARTNER))
