"""Staged text from before a takeover does not travel, and erasure receipts wait for it."""

from contextlib import closing

import pytest
import trio

from hive.errors import HiveError
from hive.node.pool.fetcher import TIMEOUT_S
from hive.node.pool.table import PoolTable, Term
from hive.protocol.erasure.receipts import Progress
from hive.protocol.pool.messages import StagedBatch
from simulations.nodes.pools.templates import POOL, await_ready

TEXT = "zqmarker"


def test_a_table_takes_no_batch_from_before_its_last_takeover(tmp_path):
    """Release 0.9 sends such batches."""

    async def scenario(old, new):
        old.stage(Term(1, 1), bytes(32), StagedBatch("acme", 1, bytes(32), (), (TEXT.encode(),)))
        await old.save()
        new.adopt_staged(Term(1, 2))
        await new.merge(b"old", *old.changes_after(0))
        assert not new.remnants
        await old.merge(b"new", *new.changes_after(0))
        assert not old.staged

    (tmp_path / "old").mkdir()
    with closing(PoolTable(tmp_path / "old")) as old, closing(PoolTable(tmp_path)) as new:
        trio.run(scenario, old, new)


@pytest.mark.integration
def test_a_returning_primary_neither_sends_erased_text_nor_confirms_its_erasure(
    in_pool, monkeypatch
):
    @in_pool
    async def _(world, primary, follower, other):
        async def write():
            with pytest.raises(HiveError):
                await world.call(primary, "remember", text=TEXT)

        world.partition(primary)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(write)
            await trio.sleep(1.5)
            await world.crash(primary)
        repeated = (await world.call(follower, "remember", text=TEXT))["id"]
        await world.call(follower, "forget", ids=[repeated])
        for name in (follower, other):
            await world.call(name, "compact")

        await world.advance(TIMEOUT_S)  # an answer that was sent before the crash is void by now
        received = []
        may_learn = trio.Event()
        merge = PoolTable.merge

        async def merge_last_at_the_returning_node(table, peer, entries, sequence):
            received.extend(entry.value for entry in entries)
            if table not in (world.node(name).pool.table for name in (follower, other)):
                await may_learn.wait()
            await merge(table, peer, entries, sequence)

        monkeypatch.setattr(PoolTable, "merge", merge_last_at_the_returning_node)
        await world.settle()
        await world.advance(2)
        await world.call(primary, "compact")
        node = world.node(primary)
        erased = node.store.delta(bytes.fromhex(repeated))
        assert world.files_containing(primary, TEXT)
        assert node.storage.eraser.progress(erased) is Progress.PENDING

        may_learn.set()
        await await_ready(world)
        await world.advance(1)
        assert node.storage.eraser.progress(erased) is Progress.ERASED
        assert not any(TEXT.encode() in value for value in received)
        assert not any(world.files_containing(name, TEXT) for name in POOL)
