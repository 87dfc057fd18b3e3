import shutil

import pytest

from hive.errors import StoreError
from hive.node import config
from hive.node.config import MIB
from simulations.nodes.floods.loads import FLOODED
from tests.node.storage.helpers import ACME, PRIVATE, findings, flood, use_private_memory

pytestmark = pytest.mark.integration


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
