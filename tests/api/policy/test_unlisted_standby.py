"""A first policy waits for a standby that has been away since before the log began."""

from functools import partial

import pytest

from simulations.nodes import operators

pytestmark = pytest.mark.integration
SOURCE = 'namespace = "acme/hr"\naudit_reads = true'


@pytest.mark.parametrize("does_return", [True, False])
def test_the_policy_waits_until_the_standby_returns_or_is_retired(in_world, does_return):
    @partial(in_world, names=("acme-1",), is_governed=False)
    async def _(world):
        await operators.enrol_standby(world.machines["acme-1"], world.add("acme-2"))
        await world.settle()
        world.partition("acme-2")
        await world.jump(3)
        await world.advance(60)
        await world.restart("acme-1")
        await operators.enable_governance(world.machines["acme-1"])
        propose = partial(world.call, "acme-1", "policy_propose", source=SOURCE, approve=True)
        action = await propose(wait_s=30)
        assert (action["state"], "acme-2" in action["waiting_for"]) == ("prepared", True)
        if does_return:
            await world.settle()
        else:
            await world.call("acme-1", "retire", name="acme-2", accept_losses=True)
        await world.advance(30)
        assert (await world.call("acme-1", "policy_action", id=action["id"]))["state"] == "active"
