"""Counts the rows that this process decodes from any store, as a measure of cost."""

from contextlib import contextmanager

import pytest

from hive.memory.deltas.joined import Joined
from hive.store.lmdb import blocks
from hive.store.lmdb.entries import EntryReader


@contextmanager
def counting_rows():
    """Yields a list that gets one item for each decoded row, single or in a block."""
    rows = []

    def counted(decode):
        return lambda *given, **named: rows.append(None) or decode(*given, **named)

    blocks.deltas_in.cache_clear()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Joined, "delta_at", counted(Joined.delta_at))
        patch.setattr(EntryReader, "unpack", counted(EntryReader.unpack))
        yield rows
