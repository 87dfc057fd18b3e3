"""Relates the rows of this node's store to those of another, which numbers them differently."""

from __future__ import annotations

import struct
from bisect import bisect_right
from operator import itemgetter
from typing import Final

from hive.node.storage.pool_state import MARKS_META
from hive.protocol.pool.messages import RowPosition
from hive.protocol.ports import PutMeta, StoreReader
from hive.wire.ids import PeerId

MARK_COUNT_MAX: Final = 256
_MARK: Final = struct.Struct(">Q8sQ")


class RowMap:
    """Each mark says: "by this row of mine, I had all that the other node had by that row"."""

    def __init__(self, store: StoreReader, peer: PeerId) -> None:
        self.name = MARKS_META + peer.hex()
        stored = store.meta(self.name) or b""
        fields = () if len(stored) % _MARK.size else _MARK.iter_unpack(stored)
        self._marks = [(own, RowPosition(epoch, row)) for own, epoch, row in fields]
        if not self._marks or self._marks[-1][0] > store.last_row():
            self._marks = [(0, RowPosition())]
        self._is_saved = True

    @property
    def newest(self) -> RowPosition:
        return self._marks[-1][1]

    def at(self, own_row: int) -> RowPosition:
        return self._marks[bisect_right(self._marks, own_row, key=itemgetter(0)) - 1][1]

    def add(self, own_row: int, position: RowPosition) -> None:
        """`own_row` is the highest row here among the deltas since the previous mark."""
        marks = self._marks
        if position == self.newest:
            return
        marks.append((max(own_row, marks[-1][0]), position))
        self._is_saved = False
        if len(marks) > MARK_COUNT_MAX:  # older marks become ever sparser
            del marks[1 : MARK_COUNT_MAX // 2 : 2]

    def take_writes(self) -> list[PutMeta]:
        """If these are lost, the node only compares more rows after its next start."""
        if self._is_saved:
            return []
        self._is_saved = True
        packed = (_MARK.pack(own, other.epoch, other.row) for own, other in self._marks)
        return [PutMeta(self.name, b"".join(packed))]
