"""The I/O after this node's organisation has left or was expelled.

The peer's `DepartureErasure` removes others' data from the store. This task then has the files
scrubbed, and hands the revocation to a member over an anonymous stream, since members disconnect
from a revoked node. A node that missed its revocation gets it through `MembershipRenewal`.

For that it asks the other organisations' nodes, at least once a minute.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

import trio

from hive.errors import HiveError
from hive.node.concurrency.committing import commit_in_order
from hive.node.facades.departure import DepartureState
from hive.node.reporting.logs import Log
from hive.protocol.limits.backoff import Delays
from hive.protocol.ports import PutMeta
from hive.store.lmdb.store import LmdbStore
from hive.trust.identity.departures import Departure
from hive.wire.clock import SECOND_US

if TYPE_CHECKING:
    from hive.node.orgs.exchange import RequestExchange

ANNOUNCED_META: Final = "departure-announced"
ASKED_COUNT: Final = 4
"""Nodes asked in one round. Later rounds ask the next ones."""
DELAYS: Final = Delays(4 * SECOND_US, 60 * SECOND_US)


class DepartureWatch:
    """Completes a departure. `erase_files` schedules an erasure pass."""

    def __init__(
        self,
        state: DepartureState,
        store: LmdbStore,
        exchange: Callable[[], RequestExchange],
        erase_files: Callable[[], None],
        log: Log,
    ) -> None:
        self._state, self._store, self._log = state, store, log
        self._exchange, self._erase_files = exchange, erase_files
        self._departed, self._erasing = trio.Event(), trio.Lock()
        self.is_erased = False
        """True once the organisation has departed and only its own data is left here."""

    @property
    def own(self) -> Departure | None:
        """The exit of this node's organisation, if there was one."""
        return self._state.own

    @property
    def is_announced(self) -> bool:
        """Whether a remaining member is known to have the revocation."""
        own = self.own
        return own is not None and (own.is_expelled or bool(self._store.meta(ANNOUNCED_META)))

    def revocation_admitted(self) -> None:
        """Acts at once if the new revocation ends this organisation."""
        if self.own:
            self._departed.set()

    async def run(self) -> None:
        """Waits for a departure, and returns when it is complete."""
        self.revocation_admitted()
        await self._departed.wait()
        attempt_count = 0
        while not (self.is_erased and self.is_announced):
            try:
                await self.erase()
                await self.announce()
            except HiveError as error:
                self._log.write("error", "departure_failed", reason=str(error), hint=error.hint)
            await trio.sleep(DELAYS.after(attempt_count) / SECOND_US)
            attempt_count += 1

    async def erase(self) -> None:
        """After a departure, waits until the store has no others' data, and schedules a pass."""
        async with self._erasing:
            if self.is_erased or (own := self.own) is None:
                return
            self._log.write("warning", "departed", reason=str(own), hint="run `hive doctor`")
            await self._state.wait_until_erased()
            self.is_erased = True
            self._erase_files()

    async def announce(self) -> None:
        """Hands the revocation to the next few members, unless one has already confirmed it."""
        if (own := self.own) is None or self.is_announced:
            return

        async def tell(address: str) -> None:
            try:
                if await self._exchange().knows_departure(address, own):
                    nursery.cancel_scope.cancel()
            except HiveError as error:
                self._log.write("debug", "membership_unanswered", reason=str(error))

        async with trio.open_nursery() as nursery:
            for address in self._exchange().addresses.next(ASKED_COUNT):
                nursery.start_soon(tell, address)
        if nursery.cancel_scope.cancel_called:
            await commit_in_order(self._store, [PutMeta(ANNOUNCED_META, b"1")])
