"""A revoked token at a standby whose disk fails."""

import pytest

from tests.support.node.shared_agents_world import FIRST, STANDBY, issue, with_standby, works


@pytest.mark.integration
@pytest.mark.parametrize("fault", ["fill_disk", "hang_disk"])
def test_a_standby_refuses_a_token_whose_revocation_it_cannot_store_yet(fault):
    async def scenario(world):
        revoked = await issue(world, FIRST, "bot")
        kept = await issue(world, FIRST, "other")
        assert await works(world, STANDBY, revoked)
        getattr(world, fault)(STANDBY, "tokens.sqlite")
        assert (await world.call(FIRST, "token_revoke", id=revoked))["unreached"] == [STANDBY]
        assert not await works(world, STANDBY, revoked)
        assert await works(world, STANDBY, kept)

        world.repair_disk(STANDBY)
        await world.advance(35)
        assert [token["agent"] for token in world.node(STANDBY).tokens.all()] == ["other"]

    with_standby(scenario)
