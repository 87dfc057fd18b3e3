"""Computes the aggregates that the peer has authorised, in a worker thread.

Each granted namespace has a table in memory. A running node builds it in the background, and every
query first catches up with the store. Without a grant, nothing is loaded or kept.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Final

import trio

from hive.errors import HiveError, extra_hint
from hive.lazy_dataclass import dataclass
from hive.node.concurrency.pacing import paced_map
from hive.node.concurrency.waiting import delays_s
from hive.node.runtime.driver import Driver
from hive.node.runtime.followers.follower import StoreFollower
from hive.protocol.aggregates.holder import Compute, Computed
from hive.protocol.aggregates.messages import Figures
from hive.protocol.limits.backoff import Delays
from hive.protocol.ports import Row
from hive.trust.capability import covers_namespace
from hive.wire.ids import DeltaId, RecordId

if TYPE_CHECKING:
    from hive.privacy.table import RecordTable
READ_COUNT: Final = 512
GATHER_S: Final = 1.0
RETRIES: Final = delays_s(60, 240)
INSTALL_HINT: Final = f"install the extra on the holder: {extra_hint('privacy')}"


def has_opendp() -> bool:
    return find_spec("opendp") is not None


@dataclass(slots=True)
class _Followed:
    table: RecordTable
    last_row: int = 0


class Aggregator(StoreFollower):
    """The tables of one node, by namespace and privacy unit."""

    failures = (Exception,)  # a broken OpenDP installation must not stop the node
    gather_s = GATHER_S

    def __init__(
        self,
        driver: Driver,
        is_current: Callable[[], bool],
        *,
        uncommitted_rows: Callable[[Sequence[str]], Awaitable[list[int]]],
        expired_rows: Callable[[Sequence[str]], Awaitable[frozenset[int]]],
    ) -> None:
        super().__init__(driver.store)
        self._is_current = is_current
        self._driver, self._facades = driver, driver.facades
        self._tables: dict[tuple[str, str], _Followed] = {}
        self._uncommitted_rows = uncommitted_rows
        self._expired_rows = expired_rows
        self._changed.set()

    async def serve(self, job: Compute) -> None:
        """Computes the figures and hands them to the peer."""
        try:
            result = self._refusal(job) or await self.compute(job)
        except Exception as error:  # noqa: BLE001 (P13: no peer's input may stop the node)
            self._failed(error)
            result = "failed"
        with suppress(HiveError):  # the driver has logged it, and the asker tries another holder
            await self._driver.ask(Computed(job.ticket, result))

    def _refusal(self, job: Compute) -> str:
        """Only the trial is declined for a stale node, because the asker pays after it."""
        if not has_opendp():
            return "no_opendp"
        return "stale" if job.is_trial and not self._is_current() else ""

    async def compute(self, job: Compute) -> Figures:
        """Computes an aggregate over the current store, and adds freshly drawn noise."""
        void = await self._uncommitted_rows(list(job.namespaces))
        void += await self._expired_rows(job.namespaces)
        hidden = map(DeltaId, self._facades.retention.hidden_ids())
        void += filter(None, await paced_map(self._reader.row_of, hidden))
        async with self._lock:
            table = await self._table(job.prefix, job.grant.unit)
            await self.catch_up()
            from hive.privacy.bounding import Bounds, bounded_counts
            from hive.privacy.noise import add_noise

            bounds, expiry = Bounds.of(job.grant, job.query), self._facades.retention
            expired_ms = {name: expiry.expired_up_to_ms(name) for name in job.namespaces}

            def draw() -> Figures:
                if job.is_trial:
                    return add_noise({"": 0}, bounds, job.cost)
                counts = bounded_counts(table, job.query, expired_ms, bounds, void)
                return add_noise(counts, bounds, job.cost)

            return await trio.to_thread.run_sync(draw)

    async def _table(self, prefix: str, unit: str) -> RecordTable:
        """The table for a prefix and unit. It starts empty if it is new or was mostly erased."""
        followed = self._tables.get((prefix, unit))
        if followed is None or 2 * followed.table.erased_count > len(followed.table):
            await trio.to_thread.run_sync(import_module, "hive.privacy.noise")
            from hive.privacy.table import RecordTable

            followed = self._tables[prefix, unit] = _Followed(RecordTable(unit))
            self.row = 0
        return followed.table

    def _granted(self) -> list[tuple[str, str]]:
        budgets = self._facades.budgets
        return [(name, g.unit) for _, name, g in budgets.grants() if budgets.is_held_here(name)]

    # Following the store. `row` is that of the table that is furthest behind.

    @property
    def is_open(self) -> bool:
        return True

    async def _open(self) -> None:
        """Does nothing, because the tables are in memory."""

    def _is_needed(self) -> bool:
        return bool(self._tables or self._granted())

    async def _background_pass(self) -> None:
        async with self._lock:
            granted = self._granted()
            self._tables = {key: each for key, each in self._tables.items() if key in granted}
            if granted and self._driver.links is not None and has_opendp():
                for prefix, unit in granted:
                    await self._table(prefix, unit)
            await self.catch_up()

    async def _add(self) -> None:
        last, org_of = self._reader.last_row(), self._facades.trust.org_of
        after = min((each.last_row for each in self._tables.values()), default=last)
        batch = await trio.to_thread.run_sync(self._reader.rows_after, Row(after), READ_COUNT)
        self.row = batch[-1].row if batch else last
        for (prefix, _), followed in self._tables.items():
            records = [
                (held, org_of(RecordId(held.delta.header.leaf)) or b"")
                for held in batch
                if held.row > followed.last_row
                and covers_namespace(prefix, held.delta.header.namespace)
            ]
            await trio.to_thread.run_sync(followed.table.add, records)
            followed.last_row = max(followed.last_row, self.row)

    async def _erase(self, rows: Sequence[int]) -> None:
        for followed in self._tables.values():
            await trio.to_thread.run_sync(followed.table.erase, rows)

    async def _interrupted(self, error: BaseException) -> None:
        self._tables.clear()  # a table may hold part of a batch

    def _failed(self, error: Exception) -> Delays:
        reason = f"{type(error).__name__}: {error}"[:200]
        self._driver.log.write("error", "aggregate_failed", reason=reason)
        return RETRIES

    async def scrub(self) -> None:
        """The tables have no files, so dropping their rows is enough."""
        if self._tables:
            await super().scrub()
