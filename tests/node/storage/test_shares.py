"""Shares of the disk and the search index, on whole nodes with simulated volumes."""

import shutil

import pytest

from hive.errors import StoreError
from hive.node.config import MIB
from simulations.nodes import operators
from simulations.nodes.floods.loads import FLOODED, resize_volume, restart_with
from tests.node.storage.helpers import (
    ACME,
    BELL,
    CORA,
    PRIVATE,
    findings,
    flood,
    has_text,
    held_back,
    until,
    use_private_memory,
)

pytestmark = pytest.mark.integration


def test_a_held_back_partners_forgets_apply_also_after_an_outage(in_world):
    @in_world
    async def _(world):
        await resize_volume(world, ACME, 6)
        ids = await flood(world, "metadata", 2_000)
        assert all(has_text(world, id) for id in ids[:2])
        await world.call(BELL, "forget", ids=ids[:1])
        await until(world, lambda: not has_text(world, ids[0]), seconds=2)

        await world.crash(ACME)
        await world.call(BELL, "forget", ids=ids[1:2])
        await world.advance(5)
        await world.restart(ACME)
        await until(world, lambda: not has_text(world, ids[1]), seconds=60)
        assert not has_text(world, ids[-1])
        assert "inconsistent" not in await findings(world)

        await world.call(BELL, "forget", ids=ids[2:-1])  # the remedy that needs no more space
        await until(world, lambda: has_text(world, ids[-1]))
        await world.settle()


@pytest.mark.parametrize(
    "remedy", ["search_memory_mib_max", pytest.param("forget", marks=pytest.mark.release)]
)
def test_a_partner_cannot_fill_the_index_and_each_remedy_works(in_world, remedy):
    @in_world
    async def _(world):
        await restart_with(world, ACME, search_memory_mib_max=1)
        await world.settle()
        ids = await flood(world, "documents", 1_200)
        for _ in range(20):  # also between the attempts with which bell approaches the limit
            await world.advance(0.5)
            assert await held_back(world) == [("bell", "index")]
        assert 0 < world.node(ACME).indexer.size_bytes < MIB
        await use_private_memory(world)
        found = await findings(world)
        assert "search_failing" not in found
        assert remedy in found["org_held_back"]["remedy"]

        if remedy == "forget":
            await world.call(BELL, "forget", ids=ids[:-5])
        else:
            await restart_with(world, ACME, search_memory_mib_max=8)
        await until(world, lambda: has_text(world, ids[-1]))
        listed = await world.call(ACME, "list", prefix=FLOODED, count=1)
        assert listed["memories"][0]["id"] == ids[-1]
        await world.advance(2)
        assert await held_back(world) == []


def test_private_recall_works_when_the_store_has_more_than_the_index_may_hold(in_world):
    """Release 0.6 left such homes behind, and so does a lower limit."""

    @in_world
    async def _(world):
        await flood(world, "documents", 1_500)
        await restart_with(world, ACME, search_memory_mib_max=1)
        await use_private_memory(world)

        await world.stop(ACME)
        shutil.rmtree(world.machines[ACME].home.recall)
        stopped = world.machines[ACME]
        note = await stopped.call_stopped("remember", None, {"text": "Gate", "namespace": PRIVATE})
        recalled = await stopped.call_stopped("recall", None, {"text": "gate", "prefix": "acme"})
        assert [hit["id"] for hit in recalled["hits"]] == [note["id"]]
        await world.settle()
        await use_private_memory(world)
        assert world.node(ACME).indexer.size_bytes < 1.1 * MIB
        with pytest.raises(StoreError, match="memory limit"):
            await world.call(ACME, "recall", text="pump1", prefix=FLOODED, exact=True)
        found = await findings(world)
        assert "bell" in found["org_held_back"]["detail"]
        assert "search_memory_mib_max" in found["search_failing"]["remedy"]

        await restart_with(world, ACME, search_memory_mib_max=8)
        assert (await world.call(ACME, "recall", text="pump1", prefix=FLOODED, exact=True))["hits"]
        assert not {"org_held_back", "search_failing"} & (await findings(world)).keys()


@pytest.mark.release
def test_a_new_node_with_a_small_volume_finishes_its_first_catch_up(in_world):
    @in_world
    async def _(world):
        await flood(world, "metadata", 2_000)
        await flood(world, "links", 1_500, node=CORA)
        note = await world.call(ACME, "remember", text="Gate code", namespace=PRIVATE)
        newcomer = world.add("acme-3")
        await resize_volume(world, "acme-3", 6)
        await operators.enrol_node(world.machines[ACME], newcomer)
        catch_up = world.node("acme-3").networking.first_catch_up
        await until(world, lambda: not catch_up.is_pending(), seconds=120)
        assert has_text(world, note["id"], "acme-3")
        assert await held_back(world, "acme-3") == [("bell", "disk"), ("cora", "disk")]
        await use_private_memory(world, "acme-3")
