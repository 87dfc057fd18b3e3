import re

import pytest

from tests.node.monitoring.federation.helpers import hint, restore


async def govern(world, action, **options):
    draft = await world.call("acme-1", "governance_draft", action=action, **options)
    await world.call("acme-1", "governance_apply", charter=draft["charter"])
    await world.advance(15)


@pytest.mark.parametrize("loss", ["restored", "revoked"])
def test_nobody_is_told_to_wait_for_a_voter_that_cannot_return(in_world, loss):
    @in_world
    async def scenario(world):
        await world.call("acme-1", "policy_propose", source='namespace = "acme"', approve=True)
        await world.call("bell-1", "policy_propose", source='namespace = "bell"', approve=True)
        await govern(world, "voters", voters=["acme-2"])
        if loss == "restored":
            await restore(world, "acme-2")
            assert "A root holder (acme) must run" in await hint(world, "acme-2")
            assert "A root holder (acme) must run" in str(await world.call("bell-1", "doctor"))
        else:
            await world.stop("acme-2")
            await world.revoke_node("acme-2")
            await world.advance(15)
        assert re.search(f"{loss}.*`hive governance reset` here", await hint(world, "acme-1"))
        await govern(world, "reset")
        for node in world.members:
            assert await world.call(node, "remember", text="accepted")
