"""Counts the rows that this process decodes from any store, as a measure of cost."""

import traceback
from contextlib import contextmanager

import pytest

from hive.memory.deltas.joined import Joined, StoredRun
from hive.protocol import peer
from hive.store.lmdb import blocks
from hive.store.lmdb.entries import EntryReader


def update_indexes(client):
    """Makes both indexes catch up, so that they read nothing in the background."""
    client.recall("anything")
    client.call("kg_links")


@contextmanager
def counting_rows():
    """Yields a list that gets one item for each decoded row, single or in a block.

    The peer's own sweeps over new rows run on timers, and are not counted.
    """
    rows = []

    def counted(decode):
        def call(*given, **named):
            if all(frame.f_globals is not vars(peer) for frame, _ in traceback.walk_stack(None)):
                rows.append(None)
            return decode(*given, **named)

        return call

    blocks.deltas_in.cache_clear()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Joined, "delta_at", counted(Joined.delta_at))
        patch.setattr(StoredRun, "delta_at", counted(StoredRun.delta_at))
        patch.setattr(EntryReader, "unpack", counted(EntryReader.unpack))
        yield rows
