"""The stored requests to the root's holders."""

import pytest

from simulations.nodes import operators
from simulations.nodes.world import run_world


@pytest.mark.integration
def test_a_request_that_expired_under_a_wrong_clock_returns_when_that_is_corrected():
    async def scenario(world):
        async def pending():
            return [x["name"] for x in (await world.call("acme-1", "org_requests"))["requests"]]

        invited = await world.call("acme-1", "org_invite", name="bell")
        await operators.org_join(world.add("bell-1"), invited["invite"]).ask()
        await world.machines["acme-1"].set_clock(8)
        assert await pending() == []
        await world.machines["acme-1"].set_clock(0)
        assert await pending() == ["bell"]

    run_world(0, scenario, names=("acme-1",))
