"""Asks relays which nodes they reach, and exchanges the roots and organisations that either missed.

A node learns of an organisation's record from gossip while it is on, or by meeting one of its
nodes. Two nodes behind NATs never meet, so each compares records with its best relay whenever that
link is new. This also delivers what a root holder signed while the relay was off.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Sequence
from itertools import accumulate
from typing import Final

import trio

from hive.errors import HiveError
from hive.federation.file import newest, orgs_of, what_rests_under
from hive.lazy_dataclass import dataclass
from hive.node.clocks import now_ms
from hive.node.facades.all import Facades
from hive.node.relay import messages
from hive.node.relay.dialling import Exchange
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

    async def answer(self, query: RelayQuery) -> RelayAnswer:
        await self.admit(query.records)
        known = set(query.known)
        return RelayAnswer(
            targets=tuple(self.router.forwarder.targets()[:LISTED_COUNT_MAX]),
            records=self._envelopes([id for id in self._known() if id not in known]),
            wanted=tuple(id for id in query.known if self.facades.trust.signed(id) is None),
        )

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

    async def catch_up(self, newly_linked: Collection[PeerId]) -> None:
        """Call it when the links have changed. It retries until a later call takes over."""
        relays = self.router.relays
        linked = (
            relay.peer
            for relay in relays.live()
            if self.facades.network.is_connected(relay.peer) and relays.is_elsewhere(relay.address)
        )
        best = next(linked, None)
        if best == self._source and best not in newly_linked:
            return
        self._source = best
        self._catch_up_count += 1
        number = self._catch_up_count
        while best and number == self._catch_up_count and not self.facades.departure.own:
            if await self._query(Route.to_node("", best), self.router.exchange) is not None:
                return
            await trio.sleep(RETRY_S)

    async def _query(self, route: Route, send: Exchange) -> tuple[Target, ...] | None:
        """Exchanges records and returns the relay's targets; None if it did not answer."""
        try:
            untrusted = await self.ask(str(route), RelayQuery(self._known()).to_body(), send)
            answer = RelayAnswer.from_body_untrusted(untrusted)
            await self.admit(answer.records)
            wanted = set(answer.wanted)
            if records := self._envelopes([id for id in self._known() if id in wanted]):
                await self.ask(str(route), RelayQuery(self._known(), records).to_body(), send)
        except (HiveError, OSError) as error:
            self.log.write("debug", "relay_unanswered", reason=str(error))
            return None
        return answer.targets

    def _known(self) -> tuple[RecordId, ...]:
        trust = self.facades.trust
        orgs = newest(orgs_of(trust), now_ms())
        ids = [trust.root.id] if trust.root else []
        ids += [org.id for org in orgs if not trust.is_signer_revoked(org.id)]
        return tuple(ids[: messages.RECORD_COUNT_MAX])

    def _envelopes(self, ids: Sequence[RecordId]) -> tuple[bytes, ...]:
        """These records, after their signers'. What does not fit is left for the next query."""
        records = what_rests_under(self.facades.trust, ids) if ids else ()
        count = sum(size <= messages.RECORDS_BYTES_MAX for size in accumulate(map(len, records)))
        return records[: min(count, messages.RECORD_COUNT_MAX)]
