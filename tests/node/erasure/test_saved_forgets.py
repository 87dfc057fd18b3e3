"""A forget ahead of its log stays in force after a restart without contact."""

import pytest

from tests.node.erasure.test_early_forgets import (
    SHARED,
    is_served,
    leaks,
    lower_quota,
    narrow_interest,
    write_readings,
    write_secrets,
)
from tests.node.storage.helpers import ACME, BELL, until

pytestmark = pytest.mark.integration


async def restart_alone(world):
    await world.crash(ACME)
    world.partition(ACME)
    await world.restart(ACME)


@pytest.mark.parametrize(
    "obstacle", [lower_quota, pytest.param(narrow_interest, marks=pytest.mark.release)]
)
def test_no_read_shows_the_text_after_a_restart(in_world, obstacle):
    @in_world
    async def _(world):
        kept, ids = await write_secrets(world)
        await obstacle(world)
        await write_readings(world, 1)
        await world.call(BELL, "forget", ids=ids)
        await world.advance(2)
        assert not await is_served(world, ids[0])

        await restart_alone(world)
        assert not await leaks(world, ids)
        assert await is_served(world, kept)


def test_it_is_saved_once_a_full_disk_has_room(in_world):
    @in_world
    async def _(world):
        _, ids = await write_secrets(world)
        await lower_quota(world)
        world.fill_disk(ACME)
        await world.call(BELL, "forget", ids=ids[:1])
        await until(world, lambda: world.node(ACME).retention.hidden_ids())
        await world.advance(3)
        world.partition(ACME)
        world.repair_disk(ACME)
        await world.advance(20)

        await restart_alone(world)
        assert not await is_served(world, ids[0])


def test_an_idle_node_does_not_serve_its_hidden_memories_again_and_again(in_world, monkeypatch):
    @in_world
    async def _(world):
        items = [{"text": f"Reading {number}"} for number in range(40)]
        ids = (await world.call(BELL, "remember_many", namespace=SHARED, items=items))["ids"]
        await lower_quota(world)
        await world.call(BELL, "forget", ids=ids)
        await until(world, lambda: len(world.node(ACME).retention.hidden_ids()) == len(ids))
        await world.advance(5)

        read = []
        server = world.node(ACME).peer.replication.reconciler._server
        monkeypatch.setattr(server, "_as_shown", lambda held: read.append(held.delta.id) or held)
        await world.advance(60)
        assert not {id.hex() for id in read} & set(ids)
