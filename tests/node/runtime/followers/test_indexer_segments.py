"""The indexer loads, repairs and scrubs a large namespace beside the reads of others."""

import threading

import pytest
import trio

from hive.search.embedders.static import StaticEmbedder
from hive.search.index import SearchIndex
from hive.search.storage.segments import columns, segment
from hive.search.storage.segments.files import MappedFile
from hive.store.memory_store import MemoryStore
from tests.support.node.builders import make_indexer
from tests.support.store.store_deltas import chain_of, pen, put

pytestmark = pytest.mark.integration

COUNT = 640
EMBEDDER = StaticEmbedder()


@pytest.fixture
def store(tmp_path, monkeypatch):
    """It has `COUNT` memories in `commons`, whose index is saved."""
    monkeypatch.setattr(columns, "TAIL_ROWS_MAX", 8)
    made = MemoryStore()
    made.apply(put(chain_of(COUNT, pen(namespace="commons"), together=64)))
    indexer = indexer_of(made, tmp_path)
    trio.run(indexer.catch_up)
    assert not indexer.projection.needs_flush
    indexer.close()
    return made


def indexer_of(store, folder, **given):
    return make_indexer(store, lambda: SearchIndex(folder, EMBEDDER, is_lazy=True), **given)


def test_the_first_read_of_a_damaged_namespace_is_complete(store, tmp_path, monkeypatch):
    first_id = store.rows_after(0, 1)[0].delta.id
    [path] = [path for path in tmp_path.glob("*/*.segment") if first_id in path.read_bytes()]
    path.write_bytes(path.read_bytes().replace(first_id, bytes(32)))
    reasons = []
    indexer = indexer_of(store, tmp_path, log_repair=reasons.append)
    fed = []
    feed = indexer.projection.feed
    monkeypatch.setattr(indexer.projection, "feed", lambda rows: fed.extend(rows) or feed(rows))
    assert trio.run(indexer.counts, ["commons"]) == {"commons": COUNT}
    assert (len(reasons), indexer.projection.complete_row) == (1, COUNT)
    assert len(fed) < COUNT / 2


def test_a_read_that_fails_on_a_damaged_segment_repairs_it(store, tmp_path):
    indexer = indexer_of(store, tmp_path)

    async def main():
        expected = await indexer_of(store, None).search("memory", ("commons",), 5, False)
        await indexer.catch_up()
        with pytest.raises(IndexError):
            await indexer.read(lambda index: index.still_found([])[0])
        assert not indexer.last_repair
        last = indexer.projection._vectors.columns("commons").segments[-1]
        slots = last.inverted.slots.tobytes()
        with (tmp_path / "vectors" / last.file.name).open("r+b") as file:
            file.seek(file.read().index(slots))
            file.write(b"\xff" * len(slots))
        found = await indexer.search("memory", ("commons",), 5, False)
        assert "checksum" in indexer.last_repair
        assert found == expected

    trio.run(main)


def test_doctor_finds_and_repairs_damage_to_a_segment_in_use(in_world, monkeypatch):
    monkeypatch.setattr(columns, "TAIL_ROWS_MAX", 8)

    @in_world
    async def _(world):
        node = world.node("acme-1")
        items = [{"text": f"pump {number}"} for number in range(20)]
        await world.call("acme-1", "remember_many", items=items, namespace="acme/notes")
        [hit] = (await world.call("acme-1", "search", text="pump 3"))["hits"]
        node.indexer.projection.snapshot()
        for path in node.home.recall.rglob("*.segment"):
            damaged = path.read_bytes().replace(bytes.fromhex(hit["id"]), bytes(32))
            with path.open("r+b") as file:
                file.write(damaged)
        assert not (await world.call("acme-1", "search", text="pump 3"))["hits"]
        report = await world.call("acme-1", "doctor")
        assert "search_index_damaged" in [finding["code"] for finding in report["findings"]]
        assert (await world.call("acme-1", "search", text="pump 3"))["hits"] == [hit]


@pytest.mark.parametrize("slow", ["load", "scrub"])
def test_a_private_write_is_found_during_slow_work(store, tmp_path, monkeypatch, slow):
    indexer = indexer_of(store, tmp_path)
    indexer.projection.forget([1])
    owner, name = (MappedFile, "verify") if slow == "load" else (segment, "write_arrays")
    original = getattr(owner, name)
    has_started = threading.Event()
    may_finish = threading.Event()

    def stopped(*arguments):
        has_started.set()
        assert may_finish.wait(60)
        return original(*arguments)

    monkeypatch.setattr(owner, name, stopped)

    async def main():
        async with trio.open_nursery() as nursery:
            if slow == "load":
                nursery.start_soon(indexer.counts, ["commons"])
            else:
                nursery.start_soon(indexer.scrub)
            assert await trio.to_thread.run_sync(has_started.wait, 60)
            store.apply(put(chain_of(1)))
            hits, _ = await indexer.search("memory", ("acme/notes",), 5, False)
            may_finish.set()
        assert len(hits) == 1

    trio.run(main)


def test_bulk_writes_leave_a_backlog_of_at_most_one_request(in_world, monkeypatch):
    monkeypatch.setattr("hive.node.runtime.followers.indexer.PACED_COUNT", 20)

    @in_world
    async def _(world):
        await world.call("acme-1", "remember", text="pump", namespace="acme/notes")
        await world.call("acme-1", "recall", text="pump")
        for request in range(4):
            items = [{"text": f"pump {request} {number}"} for number in range(100)]
            await world.call("acme-1", "remember_many", items=items, namespace="acme/notes")
            assert world.node("acme-1").indexer.backlog_count < 120
