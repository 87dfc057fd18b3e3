"""The route that pushes take."""

import pytest

from tests.support.node.shared_agents_world import FIRST, STANDBY, with_standby, works


@pytest.mark.integration
def test_a_session_that_began_by_dialling_moves_to_the_link():
    async def scenario(world):
        node = world.node(FIRST)
        await world.call(FIRST, "token_create")
        (remote,) = node.standbys._remotes.values()
        link = remote._routes()[0]
        remote._session = remote._session._replace(route=node.org_peer_addresses()[0])
        token = (await world.call(FIRST, "token_create"))["token"]
        assert remote._session.route == link
        assert await works(world, STANDBY, token)

    with_standby(scenario)
