"""Finds the pending requests of the federation: at this node's contacts, then behind its relays."""

from __future__ import annotations

from collections import defaultdict
from typing import Final, Protocol

import trio

from hive.errors import HiveError
from hive.federation.file import newest
from hive.federation.requests import Request
from hive.lazy_dataclass import dataclass
from hive.node.clocks import now_ms
from hive.node.facades.all import Facades
from hive.node.orgs.addresses import MemberAddresses
from hive.node.orgs.ledger import RequestLedger
from hive.node.relay.routes import Route
from hive.node.reporting.logs import Log
from hive.protocol.connections.handshake import KnownPeer
from hive.trust.verification.chain import Chain
from hive.wire.ids import PeerId, peer_id

ASKED_AT_ONCE_MAX: Final = 32
RELAYED_AT_ONCE_MAX: Final = 6
"""For each relay, which accepts 16 anonymous streams from everybody together."""
SURVEY_DEADLINE_S: Final = 15
"""For each of the two steps."""


@dataclass(frozen=True, slots=True)
class Located:
    """A request, its sponsoring organisation, and the route to its node ("" for this node)."""

    request: Request
    sponsor: str
    address: str = ""


class Asking(Protocol):
    """The parts of `RequestExchange` that a survey needs."""

    addresses: MemberAddresses
    ledger: RequestLedger

    def route_to(self, contact: KnownPeer) -> str: ...

    async def relayed_routes(self, *, with_unlinked: bool) -> dict[PeerId, list[str]]: ...

    async def listing_at(self, address: str) -> tuple[Chain, list[Located]]: ...


class Survey:
    """One search. Each node's requests count once, however many routes lead to it."""

    def __init__(self, exchange: Asking, facades: Facades, log: Log) -> None:
        self._exchange = exchange
        self._facades = facades
        self._log = log
        self._found: dict[PeerId, list[Located]] = {facades.own.peer: []}
        self._answered: dict[str, Chain] = {}
        """The node that answered on each route."""
        self._relayed: dict[PeerId, list[str]] = {}

    async def run(self) -> tuple[list[Located], list[str]]:
        """The requests, and the nodes or whole organisations that did not answer."""
        contacts = {
            self._exchange.route_to(contact): contact
            for contact in self._facades.network.contacts()
            if contact.record and not contact.is_dead
        }
        has_expired = any(org.not_after_ms < now_ms() for org in self._members())
        unlinked = self._exchange.addresses.saved() if has_expired else []
        limit = trio.Semaphore(ASKED_AT_ONCE_MAX)
        with trio.move_on_after(SURVEY_DEADLINE_S):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._find_relayed, has_expired)
                for route in dict.fromkeys((*contacts, *unlinked)):
                    nursery.start_soon(self._ask, route, limit)
        await self._ask_relayed()
        silent = [
            contact.chain
            for route, contact in contacts.items()
            if route not in self._answered and contact.peer not in self._found
        ]
        found = [located for listed in self._found.values() for located in listed]
        return sorted(found, key=lambda located: located.request.expires_ms), self._names(silent)

    def _members(self) -> list[Chain]:
        trust = self._facades.trust
        orgs = newest(self._exchange.ledger.founded.orgs, now_ms())
        chains = (trust.chain_of(org.id) for org in orgs)
        return [chain for chain in chains if chain and not trust.is_revoked(chain)]

    def _names(self, silent: list[Chain]) -> list[str]:
        """A node behind another NAT is never a contact, so only its organisation is known."""
        met = {self._facades.own.org, *(chain.org for chain in (*silent, *self._answered.values()))}
        absent = [org.org_name for org in self._members() if org.org not in met]
        return sorted((*absent, *(f"{chain.org_name}/{chain.name}" for chain in silent)))

    async def _find_relayed(self, has_expired: bool) -> None:
        self._relayed = await self._exchange.relayed_routes(with_unlinked=has_expired)

    async def _ask_relayed(self) -> None:
        limits = defaultdict[str, trio.Semaphore](lambda: trio.Semaphore(RELAYED_AT_ONCE_MAX))

        async def ask(route: str) -> None:
            await self._ask(route, limits[Route.parse(route).address])
            if self._relayed.keys() <= self._found.keys():
                nursery.cancel_scope.cancel()

        with trio.move_on_after(SURVEY_DEADLINE_S):
            async with trio.open_nursery() as nursery:
                for peer, routes in self._relayed.items():
                    for route in () if peer in self._found else routes:
                        nursery.start_soon(ask, route)

    async def _ask(self, route: str, limit: trio.Semaphore) -> None:
        try:
            async with limit:
                signer, listed = await self._exchange.listing_at(route)
        except HiveError as error:
            self._log.write("debug", "org_requests_unanswered", reason=str(error))
            return
        self._answered[route] = signer
        self._found.setdefault(peer_id(signer.identity, signer.org), listed)
