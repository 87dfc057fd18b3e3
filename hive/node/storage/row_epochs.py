"""Tells whether a row number from an earlier run still means the same position in the store.

After a revert, the store gives the row numbers that it lost to other deltas. So each run that hands
out new row numbers has a random *epoch*, and the next start records the row at which it ended. A
position beyond its epoch's end, or with an unknown epoch, belongs to the lost history.

A cursor of `changes` from before a revert repeats from the snapshot on, or is rejected. It is also
rejected after 4,096 later runs of the node have served new changes. A revert can go unnoticed if it
restores the running process too, or if the cursor is from a read-only home.
"""

from __future__ import annotations

import struct
from typing import Final

import trio

from hive.errors import StoreError
from hive.node import clocks
from hive.node.reporting.logs import Log
from hive.protocol.ports import PutMeta, noted
from hive.store.lmdb.store import LmdbStore

META: Final = "row-epochs"
EPOCH_COUNT_MAX: Final = 4_096
NO_EPOCH: Final = 0
"""Of positions from a read-only store, or from a cursor without an epoch."""
_OPEN: Final = 2**64 - 1
_ENTRY: Final = struct.Struct(">QQ")


class RowEpochs:
    """Create it before the run's first delta is stored: that ends the previous epoch."""

    def __init__(self, store: LmdbStore, log: Log) -> None:
        self._store, self._log, self._lock = store, log, trio.Lock()
        kept, last = noted(store, META, _parse) or {}, store.last_row()
        self._ends = {epoch: min(end, last) for epoch, end in kept.items()}
        self._is_saved = True
        if self._ends != kept and not store.is_read_only:
            store.apply([self._write()])

    async def epoch_of(self, row: int) -> int:
        """The epoch to hand out with a row of this store."""
        epoch, end = next(reversed(self._ends.items()), (NO_EPOCH, 0))
        if row <= end and self._is_saved:
            return epoch
        async with self._lock:
            epoch, end = next(reversed(self._ends.items()), (NO_EPOCH, 0))
            if row > end:
                if self._store.is_read_only:
                    return NO_EPOCH
                epoch = int.from_bytes(clocks.entropy(8)) | 1
                self._ends = dict([*self._ends.items(), (epoch, _OPEN)][-EPOCH_COUNT_MAX:])
                self._is_saved = False
            if not self._is_saved:
                try:
                    await trio.to_thread.run_sync(self._store.apply, [self._write()])
                    self._is_saved = True
                except StoreError as error:  # reads must work on a full disk
                    self._log.write("warning", "cursor_epoch_not_saved", reason=str(error))
            return epoch

    def surviving_row(self, epoch: int, row: int) -> int | None:
        """The last row up to `row` that is unchanged since that epoch; None if that is unknown."""
        end = _OPEN if epoch == NO_EPOCH else self._ends.get(epoch)
        if end is None or min(row, end) > self._store.last_row():
            return None
        return min(row, end)

    def _write(self) -> PutMeta:
        return PutMeta(META, b"".join(_ENTRY.pack(*each) for each in self._ends.items()))


def _parse(note: bytes) -> dict[int, int]:
    if len(note) % _ENTRY.size:
        raise ValueError("it ends within an entry")
    return dict(_ENTRY.iter_unpack(note))
