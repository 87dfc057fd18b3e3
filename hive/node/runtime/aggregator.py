"""Computes the aggregates that the peer has authorised, in a worker thread.

Each granted namespace has a table in memory. A running node builds it in the background, and every
query first catches up with the store. Without a grant, nothing is loaded or kept.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Final

import trio

from hive.errors import HiveError
from hive.node.runtime.driver import Driver
from hive.protocol.aggregates.holder import Compute, Computed
from hive.protocol.aggregates.messages import Figures
from hive.protocol.ports import Row
from hive.trust.capability import covers_namespace
from hive.wire.ids import RecordId

if TYPE_CHECKING:
    from hive.privacy.table import RecordTable

READ_COUNT: Final = 512
GATHER_S: Final = 1.0
INSTALL_HINT: Final = "install the extra on the holder, with `pip install '.[privacy]'`"


def has_opendp() -> bool:
    return find_spec("opendp") is not None


@dataclass(slots=True)
class _Followed:
    table: RecordTable
    last_row: int = 0
    erased: list[int] = field(default_factory=list)


class Aggregator:
    """The tables of one node, by namespace and privacy unit."""

    def __init__(self, driver: Driver) -> None:
        self._driver, self._peer = driver, driver.peer
        self._tables: dict[tuple[str, str], _Followed] = {}
        self._lock = trio.Lock()
        self._changed = trio.Event()

    def store_changed(self, erased_rows: Sequence[int]) -> None:
        """Must be called after each commit, before the writer is answered."""
        for each in self._tables.values():
            each.erased += erased_rows
        self._changed.set()

    async def run(self) -> None:
        """Follows the grants and the store until cancelled."""
        holder = self._peer.aggregates
        while True:
            await trio.sleep(GATHER_S)
            self._changed = trio.Event()
            wanted = [
                (name, g.unit) for _, name, g in holder.budgets.grants() if holder.keeps(name)
            ]
            try:
                async with self._lock:
                    self._tables = {k: each for k, each in self._tables.items() if k in wanted}
                    is_needed = wanted and self._driver.links is not None and has_opendp()
                    for prefix, unit in wanted if is_needed else ():
                        await self._current(prefix, unit)
            except Exception as error:  # noqa: BLE001 (a broken extra must not stop the node)
                self._log_failure(error)
            await self._changed.wait()

    async def serve(self, job: Compute) -> None:
        """Computes the figures and hands them to the peer."""
        try:
            result = await self.compute(job) if has_opendp() else "no_opendp"
        except Exception as error:  # noqa: BLE001 (P13: no peer's input may stop the node)
            self._log_failure(error)
            result = "failed"
        with suppress(HiveError):  # the driver has logged it, and the asker tries another holder
            await self._driver.ask(Computed(job.ticket, result))

    async def compute(self, job: Compute) -> Figures:
        """One noise draw over the present contents of the store."""
        async with self._lock:
            table = await self._current(job.prefix, job.grant.unit)
            from hive.privacy.bounding import Bounds, bounded_counts
            from hive.privacy.noise import add_noise

            bounds, expiry = Bounds.of(job.grant, job.query), self._peer.write_queue.expiry
            expired_ms = {name: expiry.expired_up_to_ms(name) for name in job.namespaces}

            def draw() -> Figures:
                if job.is_trial:
                    return add_noise({"": 0}, bounds, job.cost)
                counts = bounded_counts(table, job.query, expired_ms, bounds)
                return add_noise(counts, bounds, job.cost)

            return await trio.to_thread.run_sync(draw)

    async def _current(self, prefix: str, unit: str) -> RecordTable:
        followed = self._tables.get((prefix, unit))
        if followed is None or 2 * followed.table.erased_count > len(followed.table):
            await trio.to_thread.run_sync(import_module, "hive.privacy.noise")
            from hive.privacy.table import RecordTable

            followed = self._tables[prefix, unit] = _Followed(RecordTable(unit))
        try:
            await self._catch_up(followed, prefix)
        except BaseException:
            del self._tables[prefix, unit]  # it may hold part of a batch
            raise
        return followed.table

    async def _catch_up(self, followed: _Followed, prefix: str) -> None:
        store, org_of = self._driver.store, self._peer.core.trust.org_of
        last = store.last_row()
        while followed.last_row < last:
            batch = await trio.to_thread.run_sync(
                store.rows_after, Row(followed.last_row), READ_COUNT
            )
            records = [
                (held, org_of(RecordId(held.delta.header.leaf)) or b"")
                for held in batch
                if covers_namespace(prefix, held.delta.header.namespace)
            ]
            await trio.to_thread.run_sync(followed.table.add, records)
            followed.last_row = batch[-1].row if batch else last
        if erased := followed.erased:
            followed.erased = []
            await trio.to_thread.run_sync(followed.table.erase, erased)

    def _log_failure(self, error: Exception) -> None:
        reason = f"{type(error).__name__}: {error}"[:200]
        self._driver.log.write("error", "aggregate_failed", reason=reason)
