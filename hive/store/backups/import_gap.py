"""Finds the forgets whose digests a restore or a revert has lost.

The digests that keep erased text out of imports stay within the organisation. If its only node is
restored, a partner returns the later forgets, but not their digests. The store therefore notes the
*gap*: from which row on it received what it had lost, and when it was restored.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Final, NamedTuple

from hive.memory.deltas.authority import OrgOf
from hive.memory.deltas.delta import Kind
from hive.protocol.ports import PutMeta, StoreReader
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, RecordId

GAP_META: Final = "import-gap"


class Gap(NamedTuple):
    first_row: int
    restored_ms: int

    @classmethod
    def of(cls, store: StoreReader) -> Gap | None:
        saved = store.meta(GAP_META)
        return cls(int.from_bytes(saved[:8]), int.from_bytes(saved[8:16])) if saved else None


def gap_mark(store: StoreReader, first_row: int, restored_ms: int) -> PutMeta:
    """The write that notes a gap. It also covers an earlier one."""
    if earlier := Gap.of(store):
        first_row = min(first_row, earlier.first_row)
    return PutMeta(GAP_META, first_row.to_bytes(8) + restored_ms.to_bytes(8))


def has_lost_digests(
    store: StoreReader,
    gap: Gap,
    namespaces: Container[str],
    has_digests: Callable[[DeltaId], bool],
    org: bytes,
    org_of: OrgOf,
) -> bool:
    """Whether a forget in the gap erased a memory of this organisation that has no digests."""
    for forget in store.forgets():
        if forget.namespace not in namespaces or has_digests(forget.target):
            continue
        made, target = store.delta(forget.forgetting), store.delta(forget.target)
        if made is None or target is None or made.row < gap.first_row:
            continue
        header = target.delta.header
        is_own = (
            header.kind in (Kind.MEMORY, Kind.SUPERSEDE) and org_of(RecordId(header.leaf)) == org
        )
        is_earlier = hlc_wall_ms(made.delta.header.hlc) <= gap.restored_ms
        if is_own and is_earlier and not target.delta.body:
            return True
    return False
