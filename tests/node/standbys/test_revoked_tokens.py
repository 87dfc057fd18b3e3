"""A revocation reaches every connected node that has the token, whatever state that node is in."""

from contextlib import nullcontext

import pytest
import trio

from hive.errors import StoreError, Unauthenticated
from hive.node.credentials.tokens import token_hash
from hive.node.monitoring import health
from hive.node.runtime.followers.indexer import Indexer
from simulations.nodes import homes
from simulations.nodes.world import run_world
from tests.support.node.shared_agents_world import (
    FIRST,
    STANDBY,
    issue,
    promote_second,
    token_of,
    with_standby,
    works,
)

pytestmark = pytest.mark.integration


def codes(world, node):
    return {finding["code"] for finding in health.findings(world.node(node))}


async def restore_across_rotation(world):
    """The standby returns with a new identity under the old issuer key."""
    await homes.back_up(world.machines[STANDBY])
    await world.stop(STANDBY)
    await world.call(FIRST, "org_rotate", key="issuer")
    await homes.restore_original(world.machines[STANDBY])
    await world.restart(STANDBY)
    await world.advance(15)


async def require_revocations_both_ways(world, tokens):
    for token, (here, there) in zip(tokens, ((FIRST, STANDBY), (STANDBY, FIRST)), strict=True):
        assert await works(world, there, token)
        task = (await world.call(there, "task_token", bearer=token, task="run"))["token"]
        await world.call(here, "token_revoke", id=token)
        assert not await works(world, there, token)
        assert not await works(world, there, task)


def test_a_standby_restored_across_an_issuer_rotation_gives_and_takes_revocations():
    @with_standby
    async def scenario(world):
        missed = await issue(world, FIRST, "bot")
        tokens = [await token_of(world, FIRST, "bot") for _ in range(2)]
        await restore_across_rotation(world)
        await require_revocations_both_ways(world, tokens)

        await world.stop(STANDBY)
        await world.call(FIRST, "token_revoke", id=missed)
        await world.stop(FIRST)  # which drops what it has not pushed
        await world.restart(FIRST)
        await world.restart(STANDBY)
        assert not await works(world, STANDBY, missed)

        later = await world.machines[FIRST].call("token_create", None, {"agent": "bot"})
        await world.advance(35)
        assert not world.files_containing(STANDBY, token_hash(later["token"]))
        assert "hive doctor" in later["warnings"][0]
        findings = {found["code"]: found for found in health.findings(world.node(STANDBY))}
        assert "If this node or those were restored" in findings["issuer_rotated"]["remedy"]


def test_a_read_that_waits_for_the_index_fails_if_its_token_is_revoked_meanwhile(monkeypatch):
    select = Indexer.select

    async def slow_select(*arguments, **options):
        await trio.sleep(20)  # as while a restored node builds its index
        return await select(*arguments, **options)

    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "bot")
        monkeypatch.setattr(Indexer, "select", slow_select)

        async def list_memories():
            with pytest.raises(Unauthenticated):
                await world.call(STANDBY, "list", bearer=token)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(list_memories)
            await world.advance(6)
            await world.call(FIRST, "token_revoke", id=token)


@pytest.mark.release
def test_a_node_restored_from_before_its_promotion_gives_and_takes_revocations():
    async def scenario(world):
        await homes.back_up(world.machines[STANDBY])
        await promote_second(world)
        tokens = [await issue(world, FIRST, name) for name in ("bot", "app")]
        await homes.restore_original(world.machines[STANDBY])
        await world.restart(STANDBY)
        await world.advance(15)
        await require_revocations_both_ways(world, tokens)

    run_world(0, scenario, names=(FIRST, STANDBY), is_governed=False)


def test_a_clone_of_a_lone_node_gives_and_takes_revocations():
    async def scenario(world):
        tokens = [await issue(world, FIRST, name) for name in ("bot", "app")]
        first = world.machines[FIRST]
        await world.stop(FIRST)
        clone = world.add(STANDBY)
        clone.home.restore(first.home.image())
        settings = clone.home.config_file
        edited = settings.read_text().replace(first.ip, clone.ip)
        settings.write_text(f'bootstrap = ["{first.listen}"]\n{edited}')
        await world.restart(FIRST)
        await clone.start()
        await world.advance(15)
        await require_revocations_both_ways(world, tokens)

    run_world(0, scenario, names=(FIRST,), is_governed=False)


def test_a_first_node_restored_from_before_its_standby_gives_it_a_rotated_key():
    async def scenario(world):
        await homes.back_up(world.machines[FIRST])
        await promote_second(world)
        await homes.restore_original(world.machines[FIRST])
        await world.restart(FIRST)
        await world.advance(15)
        await world.call(FIRST, "org_rotate", key="issuer")
        await world.advance(15)
        assert await works(world, STANDBY, await issue(world, FIRST, "bot"))

    run_world(0, scenario, names=(FIRST, STANDBY), is_governed=False)


def test_a_revocation_on_a_full_disk_is_delivered_and_stored_once_there_is_room():
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "bot")
        world.fill_disk(FIRST)
        with pytest.raises(StoreError, match=f"disk is full.*Stored on: {STANDBY}"):
            await world.call(FIRST, "token_revoke", id=token)
        assert not await works(world, FIRST, token)
        assert not await works(world, STANDBY, token)
        assert "token_revocations_unsaved" in codes(world, FIRST)

        await world.stop(STANDBY)
        world.repair_disk(FIRST)
        await world.advance(1.5)
        assert "token_revocations_unsaved" not in codes(world, FIRST)
        await world.crash(FIRST)
        await world.restart(FIRST)
        assert not await works(world, FIRST, token)


@pytest.mark.release
@pytest.mark.parametrize("partition_s", [14, 50])
def test_a_revocation_arrives_within_ten_seconds_of_a_partitions_end(partition_s):
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "bot")
        world.partition(STANDBY)
        await world.call(FIRST, "token_revoke", id=token)
        await world.advance(partition_s)
        world.heal()
        first = world.node(FIRST)
        while not first.network.is_connected(world.node(STANDBY).own.peer):
            await world.advance(0.5)
        await world.advance(10)
        assert not await works(world, STANDBY, token)


def test_a_stopping_node_stores_its_unsaved_revocations(in_world):
    async def scenario(world):
        token = await issue(world, FIRST, "bot")
        world.fill_disk(FIRST)
        with pytest.raises(StoreError):
            await world.call(FIRST, "token_revoke", id=token)
        await world.advance(0.1)
        world.repair_disk(FIRST)
        await world.stop(FIRST)
        await world.restart(FIRST)
        assert not await works(world, FIRST, token)

    in_world(scenario, names=(FIRST,))


@pytest.mark.parametrize("node", [FIRST, STANDBY])
def test_a_hung_disk_holds_up_no_revocation(node):
    @with_standby
    async def scenario(world):
        tokens = [await issue(world, FIRST, name) for name in ("bot", "app")]
        world.hang_disk(node)
        async with trio.open_nursery() as nursery:
            for token in tokens:
                nursery.start_soon(lambda id: world.call(FIRST, "token_revoke", id=id), token)
                await trio.sleep(3)
                assert not await works(world, FIRST, token)
                assert not await works(world, STANDBY, token)
            world.repair_disk(node)


@pytest.mark.release
@pytest.mark.parametrize("key", ["node", "issuer"])
def test_a_standby_with_a_full_disk_takes_revocations_after_a_rotation(key):
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "bot")
        kept = await issue(world, FIRST, "app")
        world.fill_disk(STANDBY)
        if key == "node":
            await world.call(FIRST, "rotate", name="node")
        else:
            await world.call(FIRST, "org_rotate", key="issuer")
        await world.advance(5)
        await world.call(FIRST, "token_revoke", id=token)
        assert not await works(world, STANDBY, token)
        assert await works(world, STANDBY, kept)


@pytest.mark.parametrize("node", [FIRST, STANDBY])
def test_an_agents_revocation_ends_its_tokens_despite_a_full_disk(node):
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "bot")
        world.fill_disk(node)
        with pytest.raises(StoreError) if node == FIRST else nullcontext():
            await world.call(FIRST, "revoke", name="bot", wait_s=1)
        await world.advance(1)
        assert not await works(world, FIRST, token)
        assert not await works(world, STANDBY, token)
        world.repair_disk(node)
        await world.advance(2)
        await world.stop(STANDBY if node == FIRST else FIRST)
        await world.crash(node)
        await world.restart(node)
        assert not await works(world, node, token)
