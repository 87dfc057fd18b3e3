"""What a restore carries over from a newer store, so that nothing ended comes back."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from typing import Final

from hive.memory.deltas.log import State
from hive.memory.reissue import is_copy_of
from hive.protocol.limits.quota import NOTHING_COUNTED
from hive.protocol.policy.retirement import PURGING, tombstone, tombstones
from hive.protocol.ports import (
    DropBody,
    DropCutOff,
    PutCutOff,
    PutDelta,
    PutForget,
    PutFork,
    PutRecord,
    Row,
    Truncate,
    Write,
    all_cut_offs,
)
from hive.protocol.state.rule_table import merge_stored_regions
from hive.protocol.state.withdrawn import stored_withdrawals
from hive.store.lmdb.reader import LmdbReader
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, Digest

_PAGE: Final = 256


def logs_as_in(newer: LmdbReader, restored: LmdbReader) -> Iterator[Write]:
    """Carries over the newer store's records, forgets, forks, retirements and expiries."""
    for id, envelope in newer.records_by_id():
        yield PutRecord(id, envelope)
    for forget in newer.forgets():
        yield PutForget(forget)
    for fork in newer.forks():
        yield PutFork(fork.id, fork.chain, fork.sequence, fork.generation, fork.proof)
    # A retirement has deleted its namespace's forgets, so only its tombstone keeps them in effect.
    yield from (tombstone(prefix, PURGING) for prefix in tombstones(newer))
    yield from stored_withdrawals(newer)
    yield from merge_stored_regions(newer, restored)
    for chain, end in _last_missing_forgets(newer, restored).items():
        yield from _catch_up_log(newer, restored, chain, end)
    yield from map(DropBody, _expired(newer))
    yield from NOTHING_COUNTED


def cut_offs_as_in(newer: LmdbReader, restored: LmdbReader) -> Iterator[Write]:
    """Carries over the newer store's cut-off deltas, and drops those that it erased."""
    for kept in all_cut_offs(restored):
        if newer.cut_off(kept.delta.id) is None and not newer.has(kept.delta.id):
            yield DropCutOff(kept.delta.id)
    for kept in all_cut_offs(newer):
        yield PutCutOff(kept.delta, kept.cut_at_ms)
        if kept.row:
            yield DropBody(kept.delta.id)


def _expired(newer: LmdbReader) -> Iterator[DeltaId]:
    """The deltas whose bodies expired: still in state LIVE, but erased."""
    last = Row(0)
    while rows := newer.erased_rows(last, _PAGE):
        for last in rows:
            for held in newer.rows_after(Row(last - 1), 1):
                if held.row == last and held.state is State.LIVE:
                    yield held.delta.id


def _last_missing_forgets(newer: LmdbReader, restored: LmdbReader) -> dict[Digest, int]:
    """For each log with forgets that the backup lacks, the sequence of the last such forget.

    This store may be their only source for peers that were offline. A copy in another namespace
    that outlived a forget counts too, because the backup is about to lose the original.
    """
    ends: dict[Digest, int] = {}
    needed: dict[DeltaId, None] = {}
    for forget in newer.forgets():
        needed[forget.forgetting] = None
        for copy in filter(None, map(newer.delta, newer.reissues_of(forget.target))):
            if copy.delta.body and is_copy_of(copy.delta.header, forget.target):
                needed[copy.delta.id] = None
    for id in needed:
        made = None if restored.has(id) else newer.delta(id)
        if made is not None:
            header = made.delta.header
            ends[header.chain] = max(header.sequence, ends.get(header.chain, 0))
    return ends


def _catch_up_log(
    newer: LmdbReader, restored: LmdbReader, chain: Digest, end: int
) -> Iterator[Write]:
    """The writes that make a log match the newer store, up to `end` or a damaged entry."""
    before = restored.head(chain)
    both = range(1, min(end, before.sequence if before else 0) + 1)
    common_count = bisect_left(
        both, True, key=lambda at: newer.at(chain, at) != restored.at(chain, at)
    )
    yield Truncate(chain, common_count, keep_at_ms=max(1, hlc_wall_ms(newer.newest_hlc())))
    for first in range(common_count + 1, end + 1, _PAGE):
        page = newer.chain_slice(chain, first, min(_PAGE, end + 1 - first))
        for sequence, held in enumerate(page, first):
            if held.delta.header.sequence != sequence:
                return
            yield PutDelta(held.delta, held.state)
        if len(page) < min(_PAGE, end + 1 - first):
            return
