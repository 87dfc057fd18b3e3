"""A retired writer's agents work on every standby, and not only on its successor."""

import pytest
import trio

from tests.support.node.shared_agents_world import FIRST, STANDBY, issue, promote_second, works

WRITER = "acme-3"


@pytest.mark.integration
def test_a_standby_that_gets_the_keys_early_also_gets_the_new_records(in_world):
    async def scenario(world):
        tokens = [await issue(world, WRITER, kind, kind) for kind in ("keyring", "derived")]
        agents = world.node(FIRST).agents
        adopt = agents.adopt_from

        async def adopt_slowly(*arguments):
            await trio.sleep(1)  # signing takes no virtual time
            await adopt(*arguments)

        agents.adopt_from = adopt_slowly
        await world.call(FIRST, "retire", name=WRITER, to=FIRST)
        await world.advance(2)
        assert [await works(world, STANDBY, token) for token in tokens] == [True, True]

    in_world(scenario, names=(FIRST, STANDBY, WRITER), setup=promote_second)
