"""A rotation recovers a revoked agent only if its node knew of the revocation."""

import pytest

from tests.support.node.shared_agents_world import FIRST, STANDBY, issue, with_standby, works


@pytest.mark.integration
@pytest.mark.parametrize(("custody", "rotation_count"), [("derived", 1), ("keyring", 2)])
def test_a_revocation_wins_over_a_rotation_during_a_partition(custody, rotation_count):
    async def scenario(world):
        token = await issue(world, FIRST, "bot", custody)
        world.partition(STANDBY)
        await world.call(FIRST, "revoke", name="bot", wait_s=1)
        for _ in range(rotation_count):
            await world.call(STANDBY, "rotate", name="bot")
        await world.settle()
        await world.advance(70)
        assert not await works(world, FIRST, token)
        assert not await works(world, STANDBY, token)

        for _ in range(2):
            await world.call(STANDBY, "rotate", name="bot")
        await world.advance(5)
        assert await works(world, FIRST, token)

    with_standby(scenario)
