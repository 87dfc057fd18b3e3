"""The search indexer: batches, snapshots, erasures and its priority against clients."""

from __future__ import annotations

import resource
import shutil
import threading
import unicodedata
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import trio
import trio.testing

from hive.client.client import connect
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Held
from hive.node import clocks
from hive.node.home import Home, initialise
from hive.node.runtime.followers import indexer
from hive.node.runtime.followers.indexer import (
    FEED_ROWS,
    FEW_GRAPHED_ROWS,
    FEW_ROWS,
    FORGOTTEN_ROWS,
    GRAPHED_ROWS,
    SAVE_SHARE,
    Indexer,
)
from hive.protocol.ports import DropBody, PutDelta, PutForget, Row, Truncate
from hive.search.backend import Query, SearchBackend
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import Entry, SearchIndex, SearchIndexConfig
from hive.search.storage.hnsw import VectorsConfig
from hive.search.storage.tombstones import TombstoneLog
from hive.store.memory_store import MemoryStore
from tests.support.node.builders import make_indexer
from tests.support.node.node_world import living, run, until
from tests.support.store.store_deltas import chain_of, pen, put

COUNT = 12 * FEED_ROWS


class Watched(SearchIndex):
    """Records when each snapshot began and ended."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, StaticEmbedder())
        self.saves: list[tuple[int, int]] = []

    def snapshot(self) -> None:
        began_us = clocks.read().monotonic_us
        super().snapshot()
        self.saves.append((began_us, clocks.read().monotonic_us))


def test_snapshots_during_a_long_backlog_take_at_most_a_fiftieth_of_the_time(
    tmp_path: Path, monkeypatch: Any
) -> None:
    monkeypatch.setattr(indexer, "SAVE_AFTER_ROWS", FEED_ROWS - 1)
    store = MemoryStore()
    store.apply(put(chain_of(COUNT)))
    projection = Watched(tmp_path)
    following = make_indexer(store, lambda: projection)
    trio.run(following.catch_up)
    assert projection.last_row == COUNT
    assert projection.saves
    spans = zip(projection.saves, projection.saves[1:], strict=False)
    for (began_us, ended_us), (next_us, _) in spans:
        assert next_us - ended_us >= SAVE_SHARE * (ended_us - began_us) * 0.9
    following.close()
    assert SearchIndex(tmp_path, StaticEmbedder()).last_row == COUNT


def test_a_query_behind_a_backlog_is_counted_as_waiting_and_goes_before_a_snapshot(
    tmp_path: Path, monkeypatch: Any
) -> None:
    monkeypatch.setattr(indexer, "SAVE_AFTER_ROWS", FEED_ROWS + 1)
    store, projection, counts = MemoryStore(), Watched(tmp_path), []
    store.apply(put(chain_of(2 * FEED_ROWS + 8)))

    def make() -> SearchIndex:
        counts.append(following.waiting_count)
        return projection

    following = make_indexer(store, make)
    assert trio.run(following.read, lambda index: index.last_row) == store.last_row()
    assert (counts, following.waiting_count, projection.saves) == ([1], 0, [])


class Counted(SearchIndex):
    """Records the size of each batch."""

    def __init__(self) -> None:
        super().__init__(None, StaticEmbedder())
        self.fed: list[int] = []

    def feed(self, entries: Iterable[Entry]) -> int:
        self.fed.append(super().feed(entries))
        return self.fed[-1]


async def in_background(
    following: Indexer, meanwhile: Callable[[Indexer], Awaitable[None]]
) -> None:
    """Runs the background loop until `meanwhile` returns."""
    async with trio.open_nursery() as nursery:
        following.start()
        nursery.start_soon(following.follow)
        await trio.lowlevel.checkpoint()
        await meanwhile(following)
        nursery.cancel_scope.cancel()


def followed(is_awaited: bool, meanwhile: Callable[[Indexer], Awaitable[None]]) -> Counted:
    """Indexes a long backlog in the background until `meanwhile` returns."""
    store, projection = MemoryStore(), Counted()
    store.apply(put(chain_of(COUNT)))
    following = make_indexer(store, lambda: projection, is_awaited=lambda: is_awaited)
    following.start()

    trio.run(in_background, following, meanwhile)
    assert projection.last_row == COUNT == sum(projection.fed)
    return projection


@pytest.mark.slow
@pytest.mark.parametrize("is_awaited", [True, False])
def test_batches_are_small_while_a_client_waits_and_the_backlog_is_still_indexed(
    is_awaited: bool, monkeypatch: Any
) -> None:
    monkeypatch.setattr(indexer, "GIVE_WAY_S", 0)

    async def until_done(following: Indexer) -> None:
        while following.projection.last_row < COUNT:
            await trio.lowlevel.checkpoint()

    most = FEW_ROWS if is_awaited else FEED_ROWS
    assert max(followed(is_awaited, until_done).fed) == most


def test_the_indexer_reports_that_it_is_behind_until_the_backlog_is_short(monkeypatch: Any) -> None:
    monkeypatch.setattr(indexer, "GIVE_WAY_S", 0)
    told: list[bool] = []

    async def until_done(following: Indexer) -> None:
        while following.projection.last_row < COUNT:
            told.append(following.is_behind)
            await trio.lowlevel.checkpoint()

    followed(True, until_done)
    assert any(told)
    assert not told[-1]


class Graphed(SearchIndex):
    """Puts every row into an HNSW graph, and records the size of each step."""

    def __init__(self, directory: Path | None = None) -> None:
        config = SearchIndexConfig(vectors=VectorsConfig(exact_items_max=0))
        super().__init__(directory, StaticEmbedder(), config)
        self.counts: list[int] = []
        self.is_grown = trio.Event()

    def grow_graphs(self, count_max: int) -> int:
        self.counts.append(count_max)
        grown_count = super().grow_graphs(count_max)
        if not grown_count:
            trio.from_thread.run_sync(self.is_grown.set)
        return grown_count


@pytest.mark.parametrize("is_awaited", [True, False])
@pytest.mark.integration  # it waits for five seconds
def test_hnsw_graphs_grow_in_the_background_in_smaller_steps_while_a_client_waits(
    is_awaited: bool, monkeypatch: Any
) -> None:
    """A row takes about 0.5 ms, so large steps would delay a client by up to a second."""
    monkeypatch.setattr(indexer, "GATHER_S", 0)
    store, projection = MemoryStore(), Graphed()
    store.apply(put(chain_of(2 * FEW_GRAPHED_ROWS)))
    following = make_indexer(store, lambda: projection, is_awaited=lambda: is_awaited)

    async def main() -> None:
        await following.catch_up()
        assert projection.counts == []
        await in_background(following, lambda _: projection.is_grown.wait())

    trio.run(main)
    assert projection.counts == ([FEW_GRAPHED_ROWS] * 3 if is_awaited else [GRAPHED_ROWS] * 2)


def test_a_crash_loses_little_of_the_hnsw_graphs(tmp_path: Path, monkeypatch: Any) -> None:
    """Graphs grow after all rows are indexed, so their growth must trigger snapshots of its own."""
    monkeypatch.setattr(indexer, "SAVE_AFTER_ROWS", FEED_ROWS)
    monkeypatch.setattr(indexer, "SAVE_SHARE", 0)
    store, projection = MemoryStore(), Graphed(tmp_path)
    store.apply(put(chain_of(COUNT)))
    following = make_indexer(store, lambda: projection)

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            following.start()
            nursery.start_soon(following.follow)
            await projection.is_grown.wait()
            nursery.cancel_scope.cancel()

    trio.run(main)
    again = Graphed(tmp_path)
    assert again.last_row == COUNT
    assert SearchIndex.grow_graphs(again, COUNT) <= FEED_ROWS + GRAPHED_ROWS


def test_recall_answers_while_the_disk_has_no_room_for_a_snapshot(
    tmp_path: Path, monkeypatch: Any
) -> None:
    """A snapshot needs as much disk space as the whole index, whereas a write needs very little."""
    monkeypatch.setattr(indexer, "SAVE_AFTER_ROWS", COUNT // 3)
    store, failures = MemoryStore(), list[str]()
    deltas = chain_of(COUNT)
    store.apply(put(deltas))
    following = make_indexer(
        store, lambda: SearchIndex(tmp_path, StaticEmbedder()), failures.append
    )
    namespaces = (deltas[0].header.namespace,)
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (400_000, limits[1]))
    try:
        hits, _ = trio.run(following.search, "1", namespaces, 5, False)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert len(hits) == 5
    assert len(failures) == 1
    following.close()
    assert SearchIndex(tmp_path, StaticEmbedder()).last_row == COUNT


def test_reading_the_indexers_position_does_not_block_while_the_index_opens() -> None:
    """`hive status` reads it on the event loop, which must not wait for a large index to load."""
    may_open = threading.Event()
    store, projection = MemoryStore(), Counted()
    store.apply(put(chain_of(3)))
    following = make_indexer(store, lambda: projection if may_open.wait(30) else Counted())
    opening = threading.Thread(target=trio.run, args=(following.catch_up,))
    opening.start()
    assert following.followed_row is None
    may_open.set()
    opening.join()
    assert following.followed_row == 3


class Busy(MemoryStore):
    """A store that gets a write after each page is read."""

    def __init__(self, coming: list[Delta]) -> None:
        super().__init__()
        self._coming = coming

    def rows_after(self, row: Row, count_max: int, *, with_proof: bool = True) -> Sequence[Held]:
        found = super().rows_after(row, count_max)
        self.apply(put(self._coming))
        return found


def test_a_row_written_while_the_indexer_skips_truncated_rows_is_indexed() -> None:
    gone, kept = chain_of(3), chain_of(1, pen("bob"))
    store, projection = Busy(kept), Counted()
    store.apply([*put(gone), Truncate(gone[0].header.chain, 0)])
    following = make_indexer(store, lambda: projection)
    trio.run(following.catch_up)
    trio.run(following.catch_up)
    assert projection.last_delta == kept[0].id


def test_startup_removes_only_the_erased_rows_that_the_index_still_has(
    tmp_path: Path,
) -> None:
    """Without a running node, every command pays this startup cost."""
    store, deltas = MemoryStore(), chain_of(9)
    store.apply(put(deltas))
    make = partial(SearchIndex, tmp_path, StaticEmbedder())

    def taken_out() -> list[int]:
        following = make_indexer(store, make)
        trio.run(following.apply_erasures)
        rows = TombstoneLog(tmp_path / "forgotten").rows()
        trio.run(following.catch_up)
        following.close()
        return rows

    assert taken_out() == []
    store.apply([DropBody(delta.id) for delta in deltas[:6]])
    assert taken_out() == [1, 2, 3, 4, 5, 6]
    store.apply([DropBody(deltas[7].id)])
    assert taken_out() == [8]


class Forgetful(SearchIndex):
    """Records the size of each removal."""

    def __init__(self) -> None:
        super().__init__(None, StaticEmbedder())
        self.counts: list[int] = []

    def forget(self, row_ids: Sequence[int]) -> None:
        self.counts.append(len(row_ids))
        super().forget(row_ids)


def test_a_bulk_erasure_is_applied_in_small_steps() -> None:
    """Otherwise revoking an agent with 10,000 memories would stop recall for half a minute."""
    store, projection = MemoryStore(), Forgetful()
    store.apply(put(chain_of(COUNT)))
    following = make_indexer(store, lambda: projection)
    trio.run(following.catch_up)
    following.store_changed(range(1, COUNT))
    trio.run(following.apply_erasures)
    assert projection.still_found(range(1, COUNT + 1)) == [COUNT]
    assert max(projection.counts) == FORGOTTEN_ROWS


def test_a_search_catches_up_in_full_batches_while_the_background_yields() -> None:
    assert max(followed(True, Indexer.catch_up).fed) == FEED_ROWS


def test_a_memory_forgotten_before_its_commit_leaves_the_index(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A memory and its forget are queued together, and the indexer runs between their commits."""
    initialise(tmp_path / "one", listen="127.0.0.1:0")
    shutil.copytree(tmp_path / "one", tmp_path / "two")
    brought: list[str] = []
    held: list[Any] = []

    async def write() -> None:
        async with living(Home(tmp_path / "one"), is_online=False) as node:
            id = (await node.call("remember", text="the code is 4711"))["id"]
            brought.append((await node.call("bundle", ids=[id]))["bundle"])
            (forget,) = (await node.call("forget", ids=[id]))["forgets"]
            brought.append((await node.call("bundle", ids=[forget["id"]]))["bundle"])

    async def follow() -> None:
        async with living(Home(tmp_path / "two"), is_online=False) as node:
            store, following = node.node.store, node.node.indexer
            submit = store.submit
            monkeypatch.setattr(store, "submit", lambda *batch: held.append(batch))
            for count, bundle in enumerate(brought, 1):
                take = partial(node.call, "take_bundle", bundle=bundle)
                node.node.nursery.start_soon(take)
                await until(lambda count=count: len(deltas_in(held)) == count, "it waits")  # type: ignore[misc]
            monkeypatch.undo()
            for writes, done in held:
                if forgets(writes):
                    await until(lambda: store.heads("home"), "the memory is durable")
                    await following.catch_up()
                    assert following.projection.search("code", ["home"], 1).hits
                submit(writes, done)
            await until(
                lambda: not following.projection.search("code", ["home"], 1).hits, "it left", 30
            )

    run(write)
    run(follow)


def deltas_in(held: list[Any]) -> list[object]:
    return [write for writes, _ in held for write in writes if isinstance(write, PutDelta)]


def forgets(writes: Iterable[object]) -> bool:
    return any(isinstance(write, PutForget) for write in writes)


def test_a_query_scores_the_same_in_nfc_and_nfd(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        hive.remember("The café opens at nine")
        hive.remember("The library opens at ten")
        forms = [unicodedata.normalize(form, "café") for form in ("NFC", "NFD")]
        scores = [[hit["score"] for hit in hive.recall(form)["hits"]] for form in forms]
    assert scores[0] == scores[1]


def test_keys_store_and_index_are_private_in_an_existing_public_folder(tmp_path: Path) -> None:
    """An administrator often creates a service's folder first, readable by others."""
    home = Home(tmp_path / "srv")
    home.path.mkdir()
    home.path.chmod(0o755)
    initialise(home.path, listen="127.0.0.1:0")
    with connect(home.path) as hive:
        hive.remember("the walrus sleeps")
        hive.recall("walrus")
    modes = {
        path.name: path.stat().st_mode & 0o077 for path in (home.keys, home.store, home.recall)
    }
    assert modes == dict.fromkeys(modes, 0)


def test_only_quick_queries_run_on_the_event_loop(monkeypatch: Any) -> None:
    store, deltas = MemoryStore(), chain_of(FEW_ROWS + 4)
    following = make_indexer(store, lambda: SearchIndex(None, StaticEmbedder()))
    query = Query("memory", (deltas[0].header.namespace,), 10)

    async def is_on_loop(asked: Query | None) -> bool:
        def read(index: SearchBackend) -> threading.Thread:
            assert index.last_row == store.last_row()
            index.query(query)
            return threading.current_thread()

        return await following.read(read, query=asked) is threading.current_thread()

    async def scenario() -> None:
        monkeypatch.setattr("hive.node.runtime.followers.follower.QUICK_US_MAX", 10**9)
        loaders = []
        monkeypatch.setattr(
            indexer, "_load_classifier", lambda: loaders.append(threading.get_ident())
        )
        assert not await is_on_loop(query), "the model has to be loaded"
        store.apply(put(deltas[:2]))
        assert await is_on_loop(query)
        store.apply(put(deltas[2:]))
        feeders = []
        feed = following.projection.feed

        def noting_feed(entries: Iterable[Entry]) -> int:
            feeders.append(threading.current_thread())
            return feed(entries)

        monkeypatch.setattr(following.projection, "feed", noting_feed)
        assert await is_on_loop(query)
        [feeder] = feeders
        assert feeder is not threading.current_thread(), "many rows have to be indexed"
        for long in (None, replace(query, count=100), replace(query, text="memory " * 200)):
            assert not await is_on_loop(long)
        with monkeypatch.context() as patch:
            patch.setattr("hive.search.index.QUICK_ROWS_MAX", 1)
            assert not await is_on_loop(query)
        monkeypatch.setattr("hive.node.runtime.followers.follower.QUICK_US_MAX", -1)
        monkeypatch.setattr("hive.node.runtime.followers.follower.SLOW_PAUSE_MULTIPLE", 10**12)
        assert await is_on_loop(query)
        assert not await is_on_loop(query), "the last one was slow"
        assert [each == threading.get_ident() for each in loaders] == [False]

    trio.run(scenario)


def test_a_quick_query_does_not_block_the_event_loop_while_a_thread_uses_the_index() -> None:
    entered = threading.Event()
    may_leave = threading.Event()

    class Quick(SearchIndex):
        def is_quick(self, query: Query) -> bool:
            return True

    following = make_indexer(MemoryStore(), lambda: Quick(None, StaticEmbedder()))

    def use_index(_) -> None:
        entered.set()
        assert may_leave.wait(60)

    async def ask() -> None:
        # The query has no text, so that it does not wait for the classifier to load.
        assert await following.read(lambda _: may_leave.is_set(), query=Query("", (), 1))

    async def scenario() -> None:
        await following.catch_up()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(following.read, use_index)
            await trio.to_thread.run_sync(entered.wait)
            nursery.start_soon(ask)
            await trio.testing.wait_all_tasks_blocked()
            may_leave.set()

    trio.run(scenario)


def test_no_query_is_quick_during_an_erasure_pass(monkeypatch) -> None:
    index = SearchIndex(None, StaticEmbedder())
    query = Query("x", (), 1)
    monkeypatch.setattr(StaticEmbedder, "is_loaded", True)
    seen = []
    monkeypatch.setattr(index, "_save", lambda erases: seen.append(index.is_quick(query)))
    index.purge()
    assert seen == [False]
    assert index.is_quick(query)
