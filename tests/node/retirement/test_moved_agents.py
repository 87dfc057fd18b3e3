"""A writer goes on serving its agents after an interrupted retirement."""

import pytest

from hive.node.retirement.messages import Action, Step
from tests.support.node.shared_agents_world import (
    FIRST,
    STANDBY,
    issue,
    promote_second,
    token_of,
    works,
)

pytestmark = pytest.mark.integration

WRITER = "acme-3"
NAMES = FIRST, STANDBY, WRITER


async def interrupt_after_the_agents_moved(world, successor):
    first = world.node(FIRST)
    taker = world.node(successor).own.inception
    writer = world.node(WRITER).own.inception
    step = Step(attempt=b"1", subject=writer, successor=taker, running=(taker,))
    await first.retirement.run(writer, Action.DRAIN, step)
    await first.retirement.run(taker, Action.TAKE_STATE, step)
    await first.retirement.run(writer, Action.RELEASE, step)


@pytest.mark.parametrize("setup", [promote_second, None], ids=["standby", "writer"])
def test_later_revocations_and_tokens_reach_the_successors(in_world, setup):
    async def scenario(world):
        default = world.node(WRITER).settings.agent
        kept = [await token_of(world, WRITER, default)]
        of_revoked_agent = await issue(world, WRITER, "bot", "derived")
        revoked = await issue(world, WRITER, "clerk", "derived")
        revoked_later = await token_of(world, WRITER, "clerk")
        await interrupt_after_the_agents_moved(world, STANDBY)
        assert await works(world, STANDBY, of_revoked_agent)
        assert await works(world, STANDBY, revoked)
        await world.crash(STANDBY)
        await world.settle()

        kept += [await token_of(world, WRITER, name) for name in ("clerk", default)]
        await world.call(WRITER, "revoke", name="bot")
        await world.call(WRITER, "token_revoke", id=revoked)
        await world.advance(8)
        assert not await works(world, STANDBY, of_revoked_agent)
        assert not await works(world, STANDBY, revoked)
        assert await works(world, WRITER, revoked_later)
        await world.call(STANDBY, "token_revoke", id=revoked_later)
        assert not await works(world, WRITER, revoked_later)

        await world.stop(STANDBY)
        assert not (await world.call(FIRST, "retire", name=WRITER, to=FIRST)).get("warnings")
        for token in (*kept, of_revoked_agent, revoked):
            assert await works(world, FIRST, token) == (token in kept)

    in_world(scenario, names=NAMES, setup=setup)


def test_a_writer_cannot_revoke_the_tokens_of_other_agents(in_world):
    async def scenario(world):
        token = await issue(world, FIRST, "own")
        await interrupt_after_the_agents_moved(world, FIRST)
        sha256 = world.node(FIRST).tokens.all()[0]["sha256"]
        await world.node(WRITER).tokens.revoke([sha256[:12].ljust(64, "0")])  # the public id
        await world.advance(8)
        assert not world.files_containing(WRITER, sha256)
        assert await works(world, FIRST, token)

    in_world(scenario, names=NAMES, setup=promote_second)
