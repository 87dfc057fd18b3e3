"""Asks relays which nodes they reach, and for the organisations that this node has missed.

A node learns of an organisation from gossip while it is on, or by meeting one of its nodes. Two
nodes behind NATs never meet, so each asks its best relay whenever that link is new.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Sequence
from itertools import accumulate
from typing import Final

import trio

from hive.errors import HiveError
from hive.federation.file import newest, orgs_of, what_rests_under
from hive.lazy_dataclass import dataclass
from hive.node.facades.all import Facades
from hive.node.issuer.client import Exchange
from hive.node.orgs.ledger import now_ms
from hive.node.relay import messages
from hive.node.relay.messages import LISTED_COUNT_MAX, RelayAnswer, RelayQuery, Target
from hive.node.relay.relays import Relay
from hive.node.relay.router import Router
from hive.node.relay.routes import Route
from hive.node.reporting.logs import Log
from hive.protocol.limits.bounded import in_turn
from hive.wire.ids import PeerId, RecordId

ASKED_COUNT_MAX: Final = 16
DEADLINE_S: Final = 8
ROUTES_PER_NODE: Final = 3
RETRY_S: Final = 30


@dataclass(slots=True, kw_only=True)
class RelayQueries:
    """`ask` sends a signed body on a route, and returns the body of the verified reply."""

    facades: Facades
    router: Router
    ask: Callable[[str, bytes, Exchange], Awaitable[bytes]]
    admit: Callable[[Sequence[bytes]], Awaitable[object]]
    log: Log
    _source: PeerId | None = None
    """The relay that last supplied organisations. While it stays linked, gossip suffices."""
    _catch_up_count: int = 0

    def answer(self, query: RelayQuery) -> RelayAnswer:
        """Records that do not fit are left for the next query."""
        known = set(query.org_records)
        missing = [id for id in self._org_records() if id not in known]
        records = what_rests_under(self.facades.trust, missing) if missing else ()
        count = sum(size <= messages.RECORDS_BYTES_MAX for size in accumulate(map(len, records)))
        targets = self.router.forwarder.targets()[:LISTED_COUNT_MAX]
        return RelayAnswer(tuple(targets), records[: min(count, messages.RECORD_COUNT_MAX)])

    async def routes(
        self, orgs: Collection[bytes] | None, *, with_unlinked: bool
    ) -> dict[PeerId, list[str]]:
        """Routes to the nodes that relays claim to reach. Each relay gets an equal share."""
        listed = [("", target) for target in self.router.forwarder.polling.targets()]
        relays = self.router.relays.known() if with_unlinked else self.router.relays.live()

        async def ask(relay: Relay) -> None:
            targets = await self._query(Route.to_node(relay.address, relay.peer), self.router.dial)
            listed.extend((relay.address, target) for target in targets or ())

        with trio.move_on_after(DEADLINE_S):
            async with trio.open_nursery() as nursery:
                for relay in relays[:ASKED_COUNT_MAX]:
                    nursery.start_soon(ask, relay)
        found: dict[PeerId, list[str]] = {}
        for address, target in in_turn(dict.fromkeys(listed), lambda pair: pair[0].encode()):
            if target.peer != self.facades.own.peer and (orgs is None or target.org in orgs):
                found.setdefault(target.peer, []).append(str(Route.to_node(address, target.peer)))
        return {peer: found[peer][:ROUTES_PER_NODE] for peer in list(found)[:LISTED_COUNT_MAX]}

    async def catch_up(self, after_suspend: bool) -> None:
        """Call it when the links have changed. It retries until a later call takes over."""
        relays = self.router.relays
        linked = (
            relay.peer
            for relay in relays.live()
            if self.facades.network.is_connected(relay.peer) and relays.is_elsewhere(relay.address)
        )
        best = next(linked, None)
        if best == self._source and not after_suspend:
            return
        self._source = best
        self._catch_up_count += 1
        number = self._catch_up_count
        while best and number == self._catch_up_count and not self.facades.departure.own:
            if await self._query(Route.to_node("", best), self.router.exchange) is not None:
                return
            await trio.sleep(RETRY_S)

    async def _query(self, route: Route, send: Exchange) -> tuple[Target, ...] | None:
        """Admits the relay's records and returns its targets; None if it did not answer."""
        try:
            query = RelayQuery(tuple(self._org_records()[: messages.RECORD_COUNT_MAX]))
            untrusted = await self.ask(str(route), query.to_body(), send)
            answer = RelayAnswer.from_body_untrusted(untrusted)
            await self.admit(answer.records)
        except (HiveError, OSError) as error:
            self.log.write("debug", "relay_unanswered", reason=str(error))
            return None
        return answer.targets

    def _org_records(self) -> list[RecordId]:
        trust = self.facades.trust
        orgs = newest(orgs_of(trust), now_ms())
        return [org.id for org in orgs if not trust.is_signer_revoked(org.id)]
