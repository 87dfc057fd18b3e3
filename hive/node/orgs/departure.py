"""Finds out that this node's organisation has left or was expelled, and acts on it.

Members disconnect from a revoked node, so one that missed the gossip is never told. While a node
reaches no other organisation, it therefore asks their nodes over anonymous streams. They answer
with the revocation, if there is one. The node erases nothing until it has verified the revocation.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import trio

from hive.errors import HiveError, StateError
from hive.node.network.peer_cache import PeerCache
from hive.node.orgs.exchange import RequestExchange
from hive.node.runtime.driver import Driver
from hive.protocol.machine import Ticked
from hive.protocol.persistence.departure import EraseHeldForOthers, LogsErased
from hive.protocol.persistence.held_for_others import logs_held_for_others, own_departure
from hive.protocol.ports import PutMeta
from hive.store.lmdb.store import LmdbStore
from hive.transport.addresses import format_address
from hive.trust.departures import Departure

ADDRESSES_META: Final = "other-orgs"
ANNOUNCED_META: Final = "departure-announced"
ADDRESS_COUNT_MAX: Final = 16
ASKED_COUNT: Final = 4
"""Nodes asked in one round. Later rounds ask the next ones."""
PAUSE_S: Final = 4
PAUSE_S_MAX: Final = 60
POLL_S: Final = 0.01


class DepartureWatch:
    """Detects the departure and erases others' data. `erase_files` schedules an erasure pass."""

    def __init__(
        self,
        driver: Driver,
        store: LmdbStore,
        exchange: RequestExchange,
        peers: PeerCache,
        erase_files: Callable[[], None],
    ) -> None:
        self._driver, self._core, self._store = driver, driver.peer.core, store
        self._exchange, self._peers, self._erase_files = exchange, peers, erase_files
        self._wake, self._erasing = trio.Event(), trio.Lock()
        self.is_erased = False
        """True once the organisation has departed and only its own data is left here."""
        self._asked_count = 0

    @property
    def own(self) -> Departure | None:
        """The exit of this node's organisation, if there was one."""
        return own_departure(self._core)

    @property
    def is_announced(self) -> bool:
        """Whether a remaining member is known to have the revocation."""
        own = self.own
        return own is not None and (own.is_expelled or bool(self._store.meta(ANNOUNCED_META)))

    @property
    def reaches_members(self) -> bool:
        """Whether a node of another organisation is a live contact."""
        return bool(self._live_addresses())

    def revocation_admitted(self) -> None:
        """Acts at once if the new revocation ends this organisation."""
        if self.own:
            self._wake.set()

    async def run(self) -> None:
        """Watches until cancelled."""
        pause_s = PAUSE_S
        self.revocation_admitted()
        while True:
            with trio.move_on_after(pause_s):
                await self._wake.wait()
            self._wake = trio.Event()
            pause_s = min(2 * pause_s, PAUSE_S_MAX)
            try:
                if self.own:
                    await self.erase()
                    await self.announce()
                elif live := self._live_addresses():
                    pause_s = PAUSE_S
                    await self._remember(live)
                elif self._has_other_orgs():
                    await self._ask(None)
            except HiveError as error:
                hint = error.hint
                self._driver.log.write("error", "departure_failed", reason=str(error), hint=hint)

    async def announce(self) -> None:
        """Hands a departing organisation's revocation to the members, until one has confirmed."""
        if self.own and not self.is_announced and await self._ask(self.own):
            await trio.to_thread.run_sync(self._store.apply, [PutMeta(ANNOUNCED_META, b"1")])

    async def erase(self) -> None:
        """Erases what this node held for others, if its organisation has departed."""
        async with self._erasing:
            if self.is_erased or (own := self.own) is None:
                return
            self._driver.log.write("warning", "departed", reason=str(own), hint="run `hive doctor`")
            await self._driver.wait_for_writes()
            for name in self._store.namespaces():
                answer = await self._driver.ask(EraseHeldForOthers(name))
                if not isinstance(answer, LogsErased):
                    raise StateError(f"{name} could not be erased", hint="run `hive doctor`")
            self._driver.peer.write_queue.cut_off.request_sweep()
            self._driver.post(Ticked())
            while self._core.pending.cuts:  # noqa: ASYNC110
                await trio.sleep(POLL_S)
            self.is_erased = True
            self._erase_files()

    def held_count(self) -> int:
        """How many of other organisations' deltas are still to be erased. Reads the store."""
        names = self._store.namespaces() if self.own else ()
        return sum(h.sequence for name in names for h in logs_held_for_others(self._core, name))

    def _has_other_orgs(self) -> bool:
        root, own = self._core.trust.root, self._core.trust.chain_of(self._core.own.record)
        holders = [each.holder for each in root.record.keys] if root else []
        return self._core.trust.org_count > 1 or (own is not None and own.org_name not in holders)

    def _live_addresses(self) -> list[str]:
        return [
            format_address((each.endpoint.host, each.record.addresses[0].tls_port))
            for _, each in self._driver.peer.handshakes.known.items()
            if each.record and each.is_reached and not each.is_dead
            if each.chain.org != self._core.own.org
        ]

    def _remembered(self) -> list[str]:
        return (self._store.meta(ADDRESSES_META) or b"").decode("utf-8", "replace").split()

    async def _remember(self, live: list[str]) -> None:
        """Saves TLS addresses, because the file of peers has only UDP ports."""
        if len(set(live).intersection(self._remembered())) < min(len(live), ASKED_COUNT):
            value = "\n".join(live[:ADDRESS_COUNT_MAX]).encode()
            await trio.to_thread.run_sync(self._store.apply, [PutMeta(ADDRESSES_META, value)])

    def addresses(self) -> list[str]:
        """TLS addresses of other organisations' nodes, then those of seeds and cached peers."""
        guesses = map(format_address, (*self._peers.seeds, *self._peers.remembered()))
        return list(dict.fromkeys((*self._live_addresses(), *self._remembered(), *guesses)))

    async def _ask(self, departure: Departure | None) -> bool:
        """Asks the next few nodes. True if a member answered with the revocation."""
        known = self.addresses()
        first = self._asked_count % max(1, len(known))
        self._asked_count += ASKED_COUNT
        confirmed = False

        async def ask(address: str) -> None:
            nonlocal confirmed
            try:
                if await self._exchange.knows_departure(address, departure):
                    confirmed = True
                    nursery.cancel_scope.cancel()
            except HiveError as error:
                self._driver.log.write("debug", "membership_unanswered", reason=str(error))

        async with trio.open_nursery() as nursery:
            for address in (known[first:] + known[:first])[:ASKED_COUNT]:
                nursery.start_soon(ask, address)
        return confirmed
