"""What `retire --from` takes from a home, besides entries and histories."""

import pytest

from tests.node.standbys.shared_agents_world import FIRST, STANDBY, issue, with_standby, works


@pytest.mark.integration
def test_a_token_that_only_the_lost_standby_revoked_ends_with_its_home():
    async def scenario(world):
        tokens = [await issue(world, FIRST, name) for name in ("kept", "leaked")]
        world.partition(STANDBY)
        await world.call(STANDBY, "token_revoke", id=tokens[1])
        await world.remove(STANDBY)
        home = world.machines[STANDBY].home
        terms = {"name": STANDBY, "sources": [str(home.store)], "accept_losses": True}
        await world.call(FIRST, "retire", **terms)
        assert [await works(world, FIRST, token) for token in tokens] == [True, False]

        for file in home.path.glob("tokens.sqlite*"):
            file.write_bytes(b"damaged" * 100)
        assert "token revocations" in str((await world.call(FIRST, "retire", **terms))["warnings"])

    with_standby(scenario)
