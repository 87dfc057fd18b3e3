"""Shares of the disk and the search index, on whole nodes with simulated volumes."""

import shutil

import pytest

from hive.errors import StoreError
from hive.node import config
from hive.node.config import MIB
from hive.node.monitoring.prometheus import exposition
from simulations.nodes import operators
from simulations.nodes.floods.loads import FLOODED, flood_calls, resize_volume, restart_with

pytestmark = pytest.mark.integration

ACME = "acme-1"
BELL = "bell-1"
CORA = "cora-1"
PRIVATE = "acme/notes"


async def flood(world, load, size_kib, node=BELL):
    ids = []
    for operation, arguments in flood_calls(load, size_kib, seed=1):
        ids += (await world.call(node, operation, **arguments))["ids"]
    await world.advance(3)
    return ids


async def until(world, condition, seconds=30):
    for _ in range(seconds):
        if condition():
            return
        await world.advance(1)
    assert condition()


def has_text(world, id, node=ACME):
    held = world.node(node).store.delta(bytes.fromhex(id))
    return bool(held and held.delta.body)


async def held_back(world, node=ACME):
    store = (await world.call(node, "status"))["store"]
    return [(held["org_name"], held["resource"]) for held in store["held_back"]]


async def findings(world):
    return {found["code"]: found for found in (await world.call(ACME, "doctor"))["findings"]}


async def use_private_memory(world, node=ACME):
    note = await world.call(node, "remember", text="Valve nine sticks", namespace=PRIVATE)
    for scope in ({"prefix": "acme"}, {}):
        hits = (await world.call(node, "recall", text="valve nine", **scope))["hits"]
        assert hits[0]["id"] == note["id"]
    await world.call(node, "forget", ids=[note["id"]])
    await world.call(node, "compact")
    assert world.files_containing(node, "Valve nine") == []


def test_a_partner_cannot_fill_the_disk_and_resumes_when_it_grows(in_world):
    @in_world
    async def _(world):
        await resize_volume(world, ACME, 8)
        ids = await flood(world, "metadata", 2_000)
        assert await held_back(world) == [("bell", "disk")]
        assert 'hive_quota_held_back{org="bell",resource="disk"} 1' in exposition(world.node(ACME))
        store = (await world.call(ACME, "status"))["store"]
        assert (
            0 < store["guaranteed_bytes"] < store["bytes_used"] < store["capacity_bytes"] < 2 * MIB
        )
        await use_private_memory(world)

        small = await world.call(CORA, "remember", text="Hello", namespace=FLOODED)
        await until(world, lambda: has_text(world, small["id"]))
        await world.call(CORA, "forget", ids=[small["id"]])
        await until(world, lambda: not has_text(world, small["id"]))
        await world.revoke_node("acme-2")

        finding = (await findings(world))["org_held_back"]
        assert "bell" in finding["detail"]
        assert "enlarge" in finding["remedy"]
        assert not has_text(world, ids[-1])
        for prefix, is_complete in ((FLOODED, False), (PRIVATE, True)):
            found = await world.call(ACME, "recall", text="x", prefix=prefix, reach="federation")
            assert found["reach"]["complete"] == is_complete
        # A newer, short log must not end the fetching of the long one.
        await world.call(BELL, "remember", text="Later", namespace="commons/later")
        await world.advance(2)
        await resize_volume(world, ACME, 64)
        await until(world, lambda: has_text(world, ids[-1]))
        await world.advance(2)
        assert "org_held_back" not in await findings(world)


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


def test_an_index_that_cannot_be_opened_is_a_finding(in_world):
    @in_world
    async def _(world):
        folder = world.machines[ACME].home.recall
        await world.stop(ACME)
        shutil.rmtree(folder, ignore_errors=True)
        folder.touch()
        await world.restart(ACME)
        assert str(folder) in (await findings(world))["search_failing"]["remedy"]
        await world.stop(ACME)
        folder.unlink()
        await world.restart(ACME)
        assert "search_failing" not in await findings(world)


def test_a_search_that_failed_once_is_a_finding(in_world, monkeypatch):
    def fail(index, query):
        raise StoreError("cannot search for " + query.text, hint="check the disk")

    @in_world
    async def _(world):
        await world.call(ACME, "remember", text="Valve nine sticks", namespace=PRIVATE)
        with monkeypatch.context() as patch:
            patch.setattr("hive.search.index.SearchIndex.query", fail)
            with pytest.raises(StoreError):
                await world.call(ACME, "recall", text="valve")
        finding = (await findings(world))["read_failed"]
        assert finding["detail"].startswith("recall: StoreError")
        assert "valve" not in str(finding)


def test_a_store_stays_searchable_when_the_default_limit_is_below_its_index(in_world, monkeypatch):
    """Release 0.7 allowed 4,096 MiB on any machine."""

    @in_world
    async def _(world):
        await flood(world, "documents", 1_500)
        monkeypatch.setattr(config, "_default_search_limit_mib", lambda: 1)
        await world.stop(ACME)
        shutil.rmtree(world.machines[ACME].home.recall)
        await world.settle()
        assert (await world.call(ACME, "recall", text="pump1", prefix=FLOODED, exact=True))["hits"]
        assert world.node(ACME).indexer.size_bytes > 1.1 * MIB
        await use_private_memory(world)
