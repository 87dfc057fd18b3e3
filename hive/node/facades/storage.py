"""The peer's background work on the store: expiry, collection, purges and repairs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

import trio

from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.protocol.machine import Ticked
from hive.protocol.ports import DropBody
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.node.facades.driving import Driving

POLL_S: Final = 0.005


@dataclass(frozen=True, slots=True)
class StorageStatus:
    """The counts of finished work start at 0 when the node starts."""

    expired_body_count: int
    collected_record_count: int
    repaired_count: int
    pending_repair_count: int
    is_purging: bool
    is_sweeping_cut_off: bool


class Storage:
    def __init__(self, driver: Driving) -> None:
        self._driver, self._peer, self._queue = driver, driver.peer, driver.peer.write_queue

    def status(self) -> StorageStatus:
        peer = self._peer
        return StorageStatus(
            expired_body_count=self._queue.expiry.dropped_count,
            collected_record_count=peer.collector.dropped_count,
            repaired_count=peer.repairs.repaired_count,
            pending_repair_count=peer.repairs.pending_count,
            is_purging=peer.retirement.is_purging,
            is_sweeping_cut_off=self._queue.cut_off.is_sweeping,
        )

    def damaged_ids(self) -> list[DeltaId]:
        """The deltas for which a good copy is wanted."""
        return [id for id, _ in self._peer.core.pending.damaged.items()]

    def drop_bodies(self, ids: Sequence[DeltaId]) -> None:
        """Has the peer erase these bodies, so that quotas and followers learn of it."""
        self._queue.retry_later(map(DropBody, ids))
        self._driver.post(Ticked())

    def has_due_expiries(self, now_ms: int) -> bool:
        return self._queue.expiry.deadlines.has_work(now_ms)

    def may_hold_expired(self, now_ms: int) -> bool:
        """Like `has_due_expiries`, and counts the rows that a killed node had not scheduled."""
        return self._queue.expiry.deadlines.may_hold_expired(now_ms)

    def is_time_confirmed(self) -> bool:
        """Whether a sweep erases everything that has expired by the wall clock."""
        core = self._peer.core
        now = clocks.read()
        is_ahead = core.freshness.is_clock_ahead(now) or core.clock.jump_us(now) > 0
        return core.freshness.is_fresh(now) and not is_ahead

    async def sweep_expired(self) -> None:
        """Returns when the peer has submitted the removal of every expired body."""
        expiry, has_backlog = self._queue.expiry, True
        while has_backlog:
            expiry.request_sweep()
            self._driver.post(Ticked())
            await until(lambda: not expiry.is_sweep_requested)
            has_backlog = expiry.has_backlog

    async def sweep_cut_off(self) -> None:
        """Returns when the peer has submitted the erasures that are due to cut-off deltas."""
        keeper = self._queue.cut_off
        keeper.request_sweep()
        while keeper.is_sweeping:
            keeper.hurry()
            self._driver.post(Ticked())
            await trio.sleep(POLL_S)


async def until(condition: Callable[[], bool]) -> None:
    """Polls a condition on the peer's state."""
    while True:
        await trio.sleep(POLL_S)
        if condition():
            return
