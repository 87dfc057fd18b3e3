"""Costs that must not follow the size of the store, and reads beside an erasure pass."""

import gc
import sqlite3
import threading
import weakref
from functools import partial
from unittest.mock import Mock

import pytest
import trio

from hive import system
from hive.api.calls.idempotency import LOOK_BACK_COUNT
from hive.errors import StoreError
from hive.graph.index import GraphIndex
from hive.node.runtime import group_commit
from hive.node.runtime.followers import graph_indexer
from tests.support.node.node_world import bytes_under, found, living, run, until
from tests.support.store.row_counts import counting_rows

pytestmark = pytest.mark.integration


def test_a_bulk_write_shares_commits_and_later_calls_read_few_rows(in_world, monkeypatch):
    async def scenario(world):
        call = partial(world.call, "acme-1")
        store = world.node("acme-1").store
        monkeypatch.setattr(store, "release", Mock(wraps=store.release))
        await call("remember_many", items=[{"text": f"note {number}"} for number in range(2_048)])
        assert 2 <= store.release.call_count <= 4
        await call("recall", text="note")
        await call("status")
        monkeypatch.setattr(store, "lines", Mock(wraps=store.lines))
        with counting_rows() as rows:
            await call("status")
            await call("list", count=20)
        assert (store.lines.call_count, len(rows) <= 100) == (0, True)
        with counting_rows() as rows:
            await call("remember", text="another note", once=True)
        assert len(rows) <= LOOK_BACK_COUNT + 20

    in_world(scenario, names=("acme-1",))


def test_a_small_write_does_not_wait_for_a_bulk_group():
    commits = group_commit.GroupCommit(Mock(), Mock())
    due_us = partial(commits.release_if_due, 0, has_backlog=True, quiet_us=0)
    commits.submit([Mock()] * 64, Mock(), 0)
    assert due_us() == group_commit.BULK_HOLD_US_MAX
    commits.submit([Mock()], Mock(), 0)
    assert due_us() == group_commit.HOLD_US_MAX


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
