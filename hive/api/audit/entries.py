"""Finds entries in the stored read logs, newest first. Run it in a worker thread."""

from __future__ import annotations

import heapq
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from hive.memory.deltas.audit import Read, ReadsBody
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Head
from hive.node.presentation import views
from hive.protocol.ports import StoreReader, all_cut_offs
from hive.wire.clock import hlc_wall_ms

PAGE_COUNT_MAX: Final = 256

Position = tuple[int, bytes, int]
"""The delta's timestamp and id, and the entry's index in it."""


class Found(NamedTuple):
    """An entry and the delta that holds it."""

    position: Position
    read: Read
    delta: Delta
    is_cut_off: bool


def cut_off_records(store: StoreReader) -> list[Delta]:
    """The records that a revocation or a fork took out of their logs, and that were not
    reissued."""
    return [
        kept.delta
        for kept in all_cut_offs(store)
        if kept.delta.header.kind == Kind.READS
        if not (store.has(kept.delta.id) or store.reissues_of(kept.delta.id))
    ]


def newest_first(
    store: StoreReader,
    heads: Iterable[Head],
    cut_off: Sequence[Delta],
    before: Position | None,
    since_ms: int,
) -> Iterator[Found]:
    """The entries of these logs and of the cut-off records, below `before`."""
    logs = [_backwards(store, head, before) for head in heads]
    cut_ids = {each.id for each in cut_off}
    merged = heapq.merge(*logs, sorted(cut_off, key=_order, reverse=True), key=_order, reverse=True)
    for delta in merged:
        if hlc_wall_ms(delta.header.hlc) < since_ms:
            return
        body = views.body_of(delta)
        reads = body.reads if isinstance(body, ReadsBody) else ()
        for index in reversed(range(len(reads))):
            position = (*_order(delta), index)
            if before is None or position < before:
                yield Found(position, reads[index], delta, delta.id in cut_ids)


def _order(delta: Delta) -> tuple[int, bytes]:
    return delta.header.hlc, delta.id


def _backwards(store: StoreReader, head: Head, before: Position | None) -> Iterator[Delta]:
    def stamp_at(sequence: int) -> int:
        return next((x.delta.header.hlc for x in store.chain_slice(head.chain, sequence, 1)), 0)

    last, count = head.sequence, 1  # most logs of a large tree contribute nothing to a page
    if before and head.hlc > before[0]:
        last = bisect_right(range(1, last + 1), before[0], key=stamp_at)
    while last > 0:
        first = max(1, last - count + 1)
        page = store.chain_slice(head.chain, first, last - first + 1)
        yield from (held.delta for held in reversed(page))
        last, count = first - 1, min(4 * count, PAGE_COUNT_MAX)
