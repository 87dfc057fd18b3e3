"""A key rotation outlives the standby that began it."""

import pytest

from hive.node.issuer.cosigning import end_of
from tests.support.node.shared_agents_world import FIRST, STANDBY, issue, with_standby, write


@pytest.mark.integration
@pytest.mark.parametrize(
    ("caller", "custody", "verb", "terms"),
    [
        (FIRST, "keyring", "retire", {}),
        (STANDBY, "derived", "retire", {}),
        (FIRST, "keyring", "revoke", {"reason": "retired"}),
    ],
)
def test_the_old_key_ends_after_the_rotating_standby_is_retired(caller, custody, verb, terms):
    async def scenario(world):
        token = await issue(world, STANDBY, "bot", custody)
        await world.stop(FIRST)
        assert not (await world.call(STANDBY, "rotate", name="bot"))["is_old_key_ended"]
        await world.settle()
        await world.call(caller, verb, name=STANDBY, **terms)
        await world.remove(STANDBY)
        await world.advance(70)
        node = world.node(FIRST)
        assert end_of(node.trust, node.agents.signed("bot").record)
        await write(world, FIRST, token)

    with_standby(scenario)
