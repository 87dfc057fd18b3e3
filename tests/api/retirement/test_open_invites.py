"""The invites of a retired standby."""

import pytest

from simulations.nodes import operators
from tests.support.node.shared_agents_world import FIRST, ORDINARY, STANDBY, with_standby


@pytest.mark.integration
def test_a_retired_node_that_still_runs_leaves_its_invites_to_the_others():
    async def scenario(world):
        made = await world.call(FIRST, "invite", name=ORDINARY)
        await world.call(FIRST, "retire", name=FIRST, to=STANDBY)
        await world.settle()
        await world.advance(8)
        await operators.join_node(world.add(ORDINARY), made["invite"])
        assert not (await world.call(STANDBY, "invite_list"))["invites"]

    with_standby(scenario)
