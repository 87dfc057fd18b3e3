import sqlite3
import threading
from unittest.mock import Mock

import pytest
import trio

from hive.errors import StoreError
from hive.graph.storage.index import GraphIndex
from hive.node.runtime.followers import graph_indexer
from tests.support.node.node_world import bytes_under, found, living, run, until

pytestmark = pytest.mark.integration


def test_the_graph_is_read_written_and_erased_while_a_scrub_copies_it(tmp_path, monkeypatch):
    home = found(tmp_path, ("acme",)).member("acme")
    entered = threading.Event()
    release = threading.Event()
    copy = GraphIndex.copy_frozen

    def slow_copy(index):
        entered.set()
        assert release.wait(60)
        copy(index)

    async def main():
        async with living(home, is_online=False) as acme:

            async def link(name):
                return (await acme.call("link", subject="ann", relation="has", object=name))["id"]

            async def objects():
                return {one["object"] for one in (await acme.call("kg_links"))["links"]}

            first, second, _ = [await link(name) for name in ("asthma", "diabetes", "bicycle")]
            assert len(await objects()) == 3
            await acme.call("forget", ids=[first])
            disk_full = Mock(side_effect=sqlite3.OperationalError("disk is full"))
            monkeypatch.setattr(GraphIndex, "copy_frozen", disk_full)
            with pytest.raises(StoreError, match="disk is full"):
                await acme.node.graph.scrub()
            monkeypatch.setattr(GraphIndex, "copy_frozen", slow_copy)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(acme.node.graph.scrub)
                await until(entered.is_set, "the copy has begun")
                await link("kayak")
                await acme.call("forget", ids=[second])
                assert await objects() == {"bicycle", "kayak"}
                release.set()
            assert await objects() == {"bicycle", "kayak"}
            assert b"asthma" not in bytes_under(acme.node.home.graph)
            await acme.node.graph.scrub()
            assert b"diabetes" not in bytes_under(acme.node.home.graph)

    monkeypatch.setattr(graph_indexer, "LOCKED_SCRUB_BYTES_MAX", 0)
    run(main)
