"""Sends this node's requests by dialling, over one of its links, or through a relay."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import trio

from hive.errors import TransportError
from hive.node.facades.all import Facades
from hive.node.relay.dialling import DEADLINE_S, exchange
from hive.node.relay.forwarder import Forwarder
from hive.node.relay.messages import ForwardRefusal, ForwardRequest
from hive.node.relay.relays import USED_COUNT, Relays, address_of
from hive.node.relay.routes import Route
from hive.protocol.connections.handshake import KnownPeer
from hive.protocol.limits.bounded import BoundedMap
from hive.transport.tls.proxy import Proxy
from hive.wire.schema import label_of_untrusted

ROUTE_COUNT_MAX: Final = 1_024


class Router:
    """A failed request may be sent again another way, so requests must be idempotent."""

    def __init__(
        self, facades: Facades, relays: Relays, forwarder: Forwarder, proxy: Proxy | None
    ) -> None:
        self._facades = facades
        self.relays = relays
        self.forwarder = forwarder
        self._proxy = proxy
        self._dial_worked: BoundedMap[str, bool] = BoundedMap(ROUTE_COUNT_MAX)
        """The result of the last attempt on each route."""

    def route_to(self, contact: KnownPeer) -> str:
        """Nodes behind one NAT share an address, so their routes also name the node."""
        if contact.is_greeted and self.relays.is_behind_nat(contact):
            return str(Route.to_node(address_of(contact), contact.peer))
        return address_of(contact)

    def issuer_routes(self, addresses: Sequence[str]) -> list[str]:
        """These addresses, then routes to the issuer through relays. Failed ones come last."""
        org = self._facades.own.org
        relays = self.relays.best()
        if not self.relays.live():  # a relay may have moved to the address of a new seed
            answering = (address for address in addresses if self._dial_worked.get(address))
            relays += list(filter(self.relays.is_elsewhere, answering))[:USED_COUNT]
        routes = [*addresses, *(str(Route.to_issuer(relay, org)) for relay in relays)]
        hidden = [target.org for target in self.forwarder.polling.targets()]
        contacts = filter(self.relays.is_behind_nat, self.relays.contacts())
        hidden += [contact.chain.org for contact in contacts]
        if org in hidden:
            routes.insert(0, str(Route.to_issuer("", org)))
        partners = {relay.address for relay in self.relays.known() if relay.org != org}
        useful = dict.fromkeys(route for route in routes if route not in partners)
        found = sorted(useful, key=self._has_failed)
        if not self.relays.live():
            # A partner among the seeds only refuses, but with any revocation that gossip missed.
            found += [address for address in addresses if address in partners]
        return found

    async def exchange(self, route: str, payload: bytes, deadline_s: float = DEADLINE_S) -> bytes:
        """The untrusted answer. Raises `TransportError`. The deadline is for each way."""
        parsed = Route.parse(route)
        if parsed.target and not parsed.address:
            return await self._over_link(parsed, payload, deadline_s)
        if (contact := self._contact_at(parsed)) is None:
            return await self.dial(route, payload, deadline_s)
        link = Route.to_node(parsed.address, contact.peer)
        if self.relays.is_behind_nat(contact) or (
            self._has_failed(route) and self._facades.network.is_connected(contact.peer)
        ):
            try:
                return await self._over_link(link, payload, deadline_s)
            except TransportError:
                return await self.dial(route, payload, deadline_s)
        try:
            return await self.dial(route, payload, deadline_s)
        except TransportError:
            with suppress(TransportError):  # the dial's error says more, as about a proxy
                return await self._over_link(link, payload, deadline_s)
            raise

    def _has_failed(self, route: str) -> bool:
        return self._dial_worked.get(route) is False

    def _contact_at(self, route: Route) -> KnownPeer | None:
        """The contact at the end of a route, unless the route leads through a relay."""
        if route.is_to_issuer or not self._facades.records.live_chain(self._facades.own.record):
            return None
        for contact in self.relays.contacts():
            if address_of(contact) == route.address and contact.peer.startswith(route.target):
                return contact
        return None

    async def dial(self, route: str, payload: bytes, deadline_s: float = DEADLINE_S) -> bytes:
        """Like `exchange`, but never over a link."""
        try:
            untrusted = await exchange(route, payload, deadline_s, proxy=self._proxy)
        except TransportError:
            self._dial_worked.put(route, False)
            raise
        self._dial_worked.put(route, True)
        return untrusted

    async def _over_link(self, route: Route, payload: bytes, deadline_s: float) -> bytes:
        request = ForwardRequest(route.target, route.is_to_issuer, payload)
        with trio.move_on_after(deadline_s):
            untrusted = await self.forwarder.forward(request)
            if label_of_untrusted(untrusted) != ForwardRefusal.LABEL:
                return untrusted
        name = "the issuer's node" if route.is_to_issuer else route.address or route.target.hex()
        raise TransportError(f"{name}: no answer, also over this node's links")
