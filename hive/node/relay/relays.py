"""Chooses the members that can relay for this node, and remembers them for when it has no link.

A node cannot know who can dial it: a colleague on its LAN can, and the next joiner may not. So it
always offers relays, and requesters try the direct addresses first.
"""

from __future__ import annotations

from collections.abc import Callable
from ipaddress import ip_address
from typing import Final, NamedTuple, Protocol

from hive.addresses import format_address, is_numeric, parse_seed, subnet_of
from hive.node.concurrency.committing import commit_in_order
from hive.node.facades.all import Facades
from hive.node.peer_cache import PeerCache
from hive.node.relay.routes import InviteAddresses
from hive.protocol.connections.handshake import KnownPeer
from hive.protocol.ports import PutMeta, Write, noted
from hive.store.lmdb.store import LmdbStore
from hive.trust.identity.departures import departures
from hive.trust.identity.invite import ADDRESS_COUNT_MAX
from hive.wire.codec import Array, Fields, Octets, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Inception, PeerId, peer_id

META: Final = "relays"
SAVED_COUNT_MAX: Final = 32
USED_COUNT: Final = 3
"""The relays in one invite, or for one renewal."""
_ID: Final = Octets(DIGEST_BYTES, DIGEST_BYTES)
_STORED: Final = Array(Fields((Text(255), _ID, _ID)), SAVED_COUNT_MAX)


class OwnAddresses(Protocol):
    """The parts of `AdvertisedAddresses` that the choice needs."""

    @property
    def tls(self) -> tuple[str, int] | None: ...

    @property
    def invite_addresses(self) -> tuple[str, ...]: ...


class Relay(NamedTuple):
    address: str
    node: Inception
    org: Inception

    @property
    def peer(self) -> PeerId:
        return peer_id(self.node, self.org)


def address_of(contact: KnownPeer) -> str:
    """Where a contact would accept a stream. It must have a peer record."""
    assert contact.record is not None
    return format_address((contact.endpoint.host, contact.record.addresses[0].tls_port))


class Relays:
    """`is_dialled` tells whether this node opened its link to a peer."""

    def __init__(
        self,
        facades: Facades,
        store: LmdbStore,
        own: OwnAddresses,
        peers: PeerCache,
        is_dialled: Callable[[PeerId], bool],
    ) -> None:
        self._facades = facades
        self._store = store
        self._own = own
        self._peers = peers
        self._is_dialled = is_dialled

    def contacts(self) -> list[KnownPeer]:
        """The live contacts, the most surely reachable first."""
        found = [
            contact
            for contact in self._facades.network.contacts()
            if contact.record and contact.is_reached and not contact.is_dead
            if self._facades.records.live_chain(contact.chain.leaf)
        ]
        found.sort(key=lambda contact: not self._is_dialled(contact.peer))
        return sorted(found, key=self.is_behind_nat)

    def is_behind_nat(self, contact: KnownPeer) -> bool:
        """Whether its address is translated, with no sign that a port is forwarded."""
        if contact.is_at_signed_address or self._is_dialled(contact.peer):
            return False
        return (contact.endpoint.host, contact.endpoint.port) not in self._peers.seeds

    def live(self) -> list[Relay]:
        """The contacts that probably accept connections, the best first."""
        found = [
            Relay(address_of(contact), Inception(contact.chain.identity), contact.chain.org)
            for contact in self.contacts()
            if not self.is_behind_nat(contact)
        ]
        return sorted(found, key=lambda relay: self._rank(relay.address))

    def known(self) -> list[Relay]:
        """The live relays, then earlier ones that have not moved and are not revoked."""
        found = {relay.address: relay for relay in self.live()}
        present = {contact.peer for contact in self.contacts()} | {self._facades.own.peer}
        for relay in self._saved():
            if relay.peer not in present and not self._is_revoked(relay):
                found.setdefault(relay.address, relay)
        return list(found.values())[:SAVED_COUNT_MAX]

    def writes(self) -> list[Write]:
        """The write that stores the known relays, if one of the best is new."""
        if set(self.live()[: SAVED_COUNT_MAX // 2]).issubset(self._saved()):
            return []
        return [PutMeta(META, encode(tuple(map(tuple, self.known()))))]

    async def save(self) -> None:
        if writes := self.writes():
            await commit_in_order(self._store, writes)

    def best(self) -> list[str]:
        """A few addresses. One may be of a relay that is off, if it is easier to reach."""
        live = [relay.address for relay in self.live()][: USED_COUNT - 1]
        others = [relay.address for relay in self.known()]
        if not others and not self._saved() and self._facades.network.is_alone:
            # This node has just joined, and its invite's relays are the last of its seeds.
            others = [format_address(seed) for seed in reversed(self._peers.seeds)]
        found = dict.fromkeys((*live, *sorted(others, key=self._rank)))
        return [address for address in found if self.is_elsewhere(address)][:USED_COUNT]

    def for_invite(self) -> InviteAddresses:
        """The addresses for an invite; none while this node is offline.

        The first relays are the servers as their records give them, because this node may not have
        met one at its present address.
        """
        own = self._own.invite_addresses
        recorded = map(format_address, reversed(self._peers.servers()))
        servers = list(filter(self.is_elsewhere, recorded))[: USED_COUNT - 1]
        offered = dict.fromkeys((*servers, *self.best()))
        relays = tuple(address for address in offered if own and address not in own)[:USED_COUNT]
        if not all(map(_is_loopback, relays)):
            # A joiner derives its own address from its route to the first one.
            own = tuple(address for address in own if not _is_loopback(address))
        relays = relays[: max(1 + len(servers), ADDRESS_COUNT_MAX - len(own))]
        own = own[: ADDRESS_COUNT_MAX - len(relays)]
        return InviteAddresses(self._facades.own.peer, own, relays)

    def is_elsewhere(self, address: str) -> bool:
        """False on this node's own loopback address, where all nodes can dial each other."""
        own = self._own.tls
        return not (own and _is_loopback(address) and parse_seed(address)[0] == own[0])

    def _rank(self, address: str) -> tuple[bool, bool]:
        """Public addresses sort first, and those in this node's own subnet last."""
        host, port = parse_seed(address)
        own = self._own.tls
        is_near = own is not None and subnet_of(own) == subnet_of((host, port))
        return not ip_address(host).is_global, is_near

    def _is_revoked(self, relay: Relay) -> bool:
        trust = self._facades.trust
        chain = trust.node_chain(relay.node)
        return trust.is_revoked(chain) if chain else relay.org in departures(trust)

    def _saved(self) -> list[Relay]:
        return noted(self._store, META, _decoded) or []


def _decoded(stored: bytes) -> list[Relay]:
    return [Relay(*fields) for fields in decode_untrusted(stored, _STORED, bytes_max=len(stored))]


def _is_loopback(address: str) -> bool:
    host = parse_seed(address)[0]
    return is_numeric(host) and ip_address(host).is_loopback
