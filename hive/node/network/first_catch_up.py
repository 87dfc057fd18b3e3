"""Tracks whether a new node has fetched the memories that were written before it joined.

The state is stored, because a node that restarts halfway has data but is not complete. Later
catch-ups are not tracked: a node with data keeps serving, as in any partition.
"""

from __future__ import annotations

from typing import Final

import trio

from hive.errors import HiveError
from hive.node import clocks
from hive.node.facades.all import Facades
from hive.node.reporting.logs import Log
from hive.protocol.connections.new_peers import DONE, FIRST_CATCH_UP_META, PENDING
from hive.protocol.ports import PutMeta
from hive.store.lmdb.store import LmdbStore
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId

POLL_S: Final = 0.2
STALLED_US: Final = 30 * SECOND_US
"""Once one source has nothing more, peers that deliver nothing for this long are not awaited."""
NOTICE: Final = "This node has not finished its first catch-up, so this answer may be incomplete."


class FirstCatchUp:
    def __init__(
        self,
        facades: Facades,
        store: LmdbStore,
        log: Log,
        *,
        has_seeds: bool,
        is_issuer: bool,
        is_founder: bool,
    ) -> None:
        self._facades, self._store, self._log = facades, store, log
        self._is_issuer, self._is_founder = is_issuer, is_founder
        state = store.meta(FIRST_CATCH_UP_META)
        is_new = state is None and not store.last_row() and (has_seeds or not is_founder)
        if is_new and not store.is_read_only:
            store.apply([PutMeta(FIRST_CATCH_UP_META, PENDING)])
        self._is_done = not (is_new or state == PENDING)
        self._fetched_from: list[PeerId] = []
        """The linked peers that have had nothing more to give at some moment. Under steady writes,
        that may never be true of all at once."""
        self._progress: tuple[int, bool] = (0, False)
        self._progressed_us = 0

    def is_pending(self) -> bool:
        """False on a founder without a link, which may be the first node to start.

        Call it on the event loop.
        """
        if not self._is_done and self._has_caught_up():
            self._is_done = True
            self._store.submit([PutMeta(FIRST_CATCH_UP_META, DONE)], self._saved)
        is_first = self._is_founder and not self._facades.network.connected_count
        return not (self._is_done or is_first)

    async def run(self) -> None:
        """Notices the end even if nobody asks."""
        while not self._is_done:
            await trio.sleep(POLL_S if self._facades.network.connected_count else 5 * POLL_S)
            self.is_pending()

    def _saved(self, error: HiveError | None) -> None:
        if error:
            self._log.write("warning", "first_catch_up_not_saved", reason=str(error))

    def _has_caught_up(self) -> bool:
        network, now_us = self._facades.network, clocks.read().monotonic_us
        # In a new federation every node is new, so the founders must not wait for the others.
        linked = network.linked_peers() if self._is_founder else network.caught_up_peers()
        self._fetched_from = [
            peer for peer in linked if peer in self._fetched_from or network.has_fetched_from(peer)
        ]
        has_source = any(map(self._is_source, self._fetched_from))
        if (progress := (network.catch_up()[0], has_source)) != self._progress:
            self._progress, self._progressed_us = progress, now_us
        if not has_source or self._facades.governance.status().is_catching_up:
            return False
        is_stored = not self._facades.statistics.queues().delta_count
        is_complete = is_stored and self._fetched_from == linked
        return is_complete or now_us - self._progressed_us >= STALLED_US

    def _is_source(self, peer: PeerId) -> bool:
        """A partner's node is no source for private namespaces. An organisation's first node, the
        issuer, has none to fetch."""
        network = self._facades.network
        contact = network.contact(peer)
        if contact is None or self._is_issuer:
            return self._is_issuer
        return network.is_of_own_org(contact) or network.may_hold_interest(contact)
