"""The search index neither delays a forget nor outlives its node."""

import gc
import weakref

import pytest

from hive import system
from tests.support.node.node_world import found, living, run

pytestmark = pytest.mark.integration


def test_the_search_index_takes_a_forget_without_waiting_for_the_disk(tmp_path, monkeypatch):
    home = found(tmp_path, ("acme",)).member("acme")
    fsync = system.fsync

    async def main():
        async with living(home, is_online=False) as acme:
            index = acme.node.indexer.projection
            were_locked = []

            def noting_locks(descriptor):
                were_locked.append(index._logging.locked())
                fsync(descriptor)

            secret = await acme.call("remember", text="Ilse has asthma")
            assert (await acme.call("search", text="asthma"))["hits"]
            monkeypatch.setattr(system, "fsync", noting_locks)
            await acme.call("forget", ids=[secret["id"]])
            await acme.call("compact")
            assert set(were_locked) == {False}

    run(main)


def test_a_closed_node_frees_its_index(tmp_path):
    home = found(tmp_path, ("acme",)).member("acme")
    indexes = weakref.WeakSet()

    async def main():
        async with living(home, is_online=False) as acme:
            await acme.call("remember", text="Pump seven leaks")
            await acme.call("search", text="pump")
            indexes.add(acme.node.indexer.projection)

    run(main)
    gc.collect()
    assert not indexes
