"""Writes that a retired node's seal lacks return once, without a command."""

import pytest

from simulations.nodes import homes
from tests.api.retirement.helpers import texts
from tests.support.node.shared_agents_world import (
    FIRST,
    issue,
)

pytestmark = pytest.mark.integration

OTHER = "acme-2"


def test_a_drill_that_retires_before_its_catch_up_hides_no_write(in_world):
    async def scenario(world):
        former = world.node(FIRST).own.inception.hex()
        await homes.back_up(world.machines[FIRST])
        draft = await world.call(FIRST, "remember", text="Sold 30 lots")
        author = (await world.call(FIRST, "get", id=draft["id"]))["author"]
        await world.call(FIRST, "update", id=draft["id"], text="Sold 40 lots")
        mistake = await world.call(FIRST, "remember", text="A mistake", durability="quorum:2")
        await world.call(FIRST, "forget", ids=[mistake["id"]])
        await world.settle()
        await homes.lose_disk(world.machines[FIRST])
        world.partition(OTHER)
        await world.restart(FIRST)
        await world.call(FIRST, "revoke", name=former, reason="retired", wait_s=1)
        world.heal()
        await world.advance(60)
        assert await texts(world, FIRST) == await texts(world, OTHER) == ["Sold 40 lots"]
        assert (await world.call(FIRST, "get", id=draft["id"]))["author"] == author

    in_world(scenario, names=(FIRST, OTHER))


def test_a_home_is_handed_in_later_but_suspect_writes_wait_for_the_operator(in_world):
    async def scenario(world):
        stolen = await issue(world, OTHER, "bot")
        world.partition(OTHER)
        await world.call(OTHER, "remember", text="Before the retirement")
        await world.call(OTHER, "remember", bearer=stolen, text="By a thief")
        await world.call(FIRST, "revoke", name="bot", wait_s=1)
        await world.call(FIRST, "revoke", name=OTHER, reason="retired", wait_s=1)
        await world.advance(1)
        await world.call(OTHER, "remember", text="After the retirement")
        await world.remove(OTHER)
        for _ in range(2):
            sources = [str(world.machines[OTHER].home.store)]
            done = await world.call(FIRST, "retire", name=OTHER, sources=sources)
            assert await texts(world, FIRST) == ["Before the retirement"]
            assert "hive cut-off list" in str(done["warnings"])

    in_world(scenario, names=(FIRST, OTHER))
