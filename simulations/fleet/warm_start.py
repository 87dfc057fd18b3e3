"""Builds cells of peers that start converged.

A cell's members share one trust state and base membership view. Node and agent signatures are
placeholders; trust records and freshness statements are really signed. Peers use the internet
settings without DHT lookups. Super-peers start with the contacts they need to form rings.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cache, partial
from typing import Any, Final

from hive.errors import ConfigError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import MemoryBody
from hive.memory.deltas.delta import Kind
from hive.policy.durability import LocalDurability
from hive.policy.epochs import OneEpoch
from hive.policy.rules import CapabilityRules
from hive.protocol.config import PeerConfig
from hive.protocol.connections.handshake import KnownPeer, own_member
from hive.protocol.core import OwnNode
from hive.protocol.events import Endpoint
from hive.protocol.membership.cell import scope_of
from hive.protocol.membership.events import Introduction
from hive.protocol.membership.messages import SIGNED_LABEL, Standing, Statement
from hive.protocol.membership.messages import Signed as SignedStatement
from hive.protocol.membership.view import Member, View
from hive.protocol.peer import Peer
from hive.protocol.peer_records import PeerRecord, SignedRecord
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.protocol.settings.dissemination import DisseminationConfig
from hive.protocol.settings.membership import SwimConfig
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.store.memory_store import MemoryStore
from hive.trust.crypto.keys import Ed25519Key, PublicKey
from hive.trust.envelope import Signed, parse_untrusted
from hive.trust.identity.issuing import NodePlace, issue_agent, issue_node
from hive.trust.records import NodeRecord
from hive.trust.verdicts import Admitted
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire import merkle
from hive.wire.clock import MILLISECOND_US, MonotonicUs
from hive.wire.ids import Digest, Inception, PeerId
from hive.wire.version import OWN

from ..engine.randomness import Draws, entity_key
from ..peers.components.membership import signature_of
from ..peers.world.federation import (
    COMMONS,
    FOUNDED_MS,
    START_US,
    Federation,
    Org,
    found,
    own_node,
    peer_record,
)
from ..peers.world.ports import ports_without_node
from .message_modes import Mode
from .roster import ORGS, FleetConfig, Roster, digest_of, key_of

BOOT: Final = 1
INCARNATION: Final = BOOT << 20
LABEL: Final = "fleet"
PORT: Final = 7_000
NOW_MS: Final = START_US // MILLISECOND_US
FOR_ALL: Final = f"{COMMONS}/all"
"""The namespace that every cell subscribes to."""


class Keys:
    """One node's keys.

    Issuers always sign with Ed25519; nodes and agents only in `Mode.EARNEST`.
    """

    __slots__ = ("_is_earnest", "_publics", "_signers")

    def __init__(self, own: Ed25519Key, mode: Mode) -> None:
        self._is_earnest = mode is Mode.EARNEST
        self._publics: tuple[PublicKey, ...] = (own.public,)
        self._signers: tuple[Ed25519Key, ...] = (own,) if self._is_earnest else ()

    def holds(self, key: Digest) -> bool:
        """Whether the node can sign with this key."""
        return any(held.digest == key for held in self._publics)

    def take(self, key: Ed25519Key) -> None:
        """Adds an agent's key."""
        self._publics = (*self._publics, key.public)
        if self._is_earnest:
            self._signers = (*self._signers, key)

    def take_issuer(self, signer: Ed25519Key) -> None:
        """Adds an issuer's key."""
        self._publics = (*self._publics, signer.public)
        self._signers = (*self._signers, signer)

    def sign(self, key: Digest, label: str, digest: Digest) -> bytes:
        """Signs with the key whose digest is `key`."""
        for signer in self._signers:
            if signer.public.digest == key:
                return signer.sign(label, digest)
        (public,) = (held for held in self._publics if held.digest == key)
        return signature_of(public.octets, label, digest)


@dataclass(slots=True)
class FleetPeer:
    """One peer of a fleet, with its driver's state."""

    peer: Peer
    id: PeerId
    store: MemoryStore
    keys: Keys
    contacts: tuple[Introduction, ...] = ()
    """The peers that it knows in other cells."""
    agent: Inception | None = None
    tick_at: int | None = None
    due_at: int | None = None
    streams: dict[int, bool] = field(default_factory=dict)
    """Streams by peer number: True if open, False while opening."""
    bytes_sent: int = 0
    is_up: bool = True

    @property
    def machine(self) -> Peer:
        return self.peer


@dataclass(frozen=True, slots=True)
class Card:
    """A node's key, and what a handshake would tell others about it."""

    own: OwnNode
    key: Ed25519Key
    record: Signed[NodeRecord]
    listing: SignedRecord
    listed: PeerRecord
    at: Endpoint
    introduction: Introduction

    @classmethod
    def of(cls, record: Signed[NodeRecord], key: Ed25519Key, at: Endpoint) -> Card:
        """The card of a node in its first boot."""
        own = own_node(record, BOOT)
        listing = peer_record(own, key, at)
        listed = PeerRecord.from_body_untrusted(listing.body)
        return cls(own, key, record, listing, listed, at, own_member(own))

    def member(self, sign: Callable[[str, Digest], bytes]) -> Member:
        """The node as a live member of its cell."""
        peer, scope = self.own.peer, scope_of(self.introduction.place.cell_scope)
        statement = Statement.of(scope, peer, peer, Standing.ALIVE, INCARNATION)
        signature = sign(SIGNED_LABEL, merkle.root([statement.to_body()]))
        proof = SignedStatement.of(statement, signature)
        return Member(self.introduction, Standing.ALIVE, INCARNATION, proof, (), MonotonicUs(0))

    def add_to(self, peer: Peer) -> KnownPeer:
        """Adds the node to a peer's contacts, as if a handshake had finished."""
        _admit(peer.core.trust, self.record)
        chain = peer.core.trust.chain_of(self.own.record)
        assert chain is not None
        known = KnownPeer(
            self.own.peer,
            chain,
            self.at,
            self.record.record.datagram_key,
            is_reached=True,
            version=OWN.newest,
            record=self.listed,
            signed=self.listing,
        )
        peer.handshakes.known.put(chain.org, known.peer, known)
        peer.handshakes.change_count += 1
        peer.core.contacts.regions.put(known.peer, self.own.region)
        if not len(peer.discovery.table):
            peer.discovery.table.add_contact(peer.handshakes.contact_of(known))
        return known


class WarmStart:
    """Builds converged cells. The same cell number and seed give the same cell in any process."""

    def __init__(self, config: FleetConfig, seed: bytes, mode: Mode = Mode.BYTES) -> None:
        self._mode = mode
        self.config = config
        self.seed = seed
        self.federation: Federation = found(ORGS, LABEL, config.peer_count)
        self.roster = Roster(config, self.federation)
        self._super_peer = cache(self._card)
        self._peer_config = PeerConfig(
            trust=TrustConfig.for_simulation(),
            membership=SwimConfig.for_internet(),
            discovery=replace(DiscoveryConfig.for_internet(), lookups_max=0, lookups_waiting_max=0),
            dissemination=DisseminationConfig.for_internet(),
            reconciliation=ReconciliationConfig.for_internet(),
        )

    def settle(self, cell: int) -> list[FleetPeer]:
        """Builds a cell's peers, which have their contacts and see each other alive."""
        trust = TrustState(self.federation.id, self._peer_config.trust)
        for envelope in self.federation.records:
            _admit(trust, parse_untrusted(envelope))
        cards = [self._card(number) for number in self.config.numbers(cell)]
        for card in cards:
            _admit(trust, card.record)
        base = View.of(self._member(card) for card in cards)
        config = replace(self._peer_config, interest=(namespace_of(cell), FOR_ALL))
        hosts = [self._host(card, config, trust, base) for card in cards]
        for place, host in enumerate(hosts):
            for other in contacts_of(place, len(cards), self.config.contact_count):
                cards[other].add_to(host.peer)
            self._introduce_ring_members(host, cell)
            self._assign_keys(host, self.config.numbers(cell)[place], place, trust)
        return hosts

    def _card(self, number: int) -> Card:
        org = self._org(number)
        key, place = key_of(number, "node"), self.config.place(number // self.config.cell_size)
        signed = issue_node(
            org.issuer,
            org.issuer_key,
            name=f"node-{number}",
            key=key.public,
            datagram_key=digest_of(number, "datagrams"),
            next_key_digest=Digest(digest_of(number, "next")),
            place=NodePlace(place.region, "zone-1", f"{place.cluster}/{place.cell}"),
            custody_class="memory",
            not_before_ms=FOUNDED_MS,
        )
        return Card.of(signed, key, endpoint_of(number))

    def _org(self, number: int) -> Org:
        return self.federation.orgs[ORGS[number % len(ORGS)]]

    def _host(self, card: Card, config: PeerConfig, trust: TrustState, base: View) -> FleetPeer:
        store, keys, own = MemoryStore(), Keys(card.key, self._mode), card.own
        ports = ports_without_node(
            reader=store,
            custody=keys,
            epochs=OneEpoch(),
            law=CapabilityRules(),
            durability=LocalDurability(),
            trust=trust,
            members=base.copy_for(own.peer),
        )
        peer = Peer(config, self.federation.id, own, card.listing, ports, seed=self.seed)
        return FleetPeer(peer, own.peer, store, keys)

    def _member(self, card: Card) -> Member:
        return card.member(partial(Keys(card.key, self._mode).sign, card.own.key.digest))

    def _introduce_ring_members(self, host: FleetPeer, cell: int) -> None:
        """Introduces a super-peer to the other members of its rings."""
        own = (ring.members for ring in self.roster.rings() if host.id in ring.members)
        met = {number: None for members in own for number in members.values()}
        remote = [self._super_peer(at) for at in met if at not in self.config.numbers(cell)]
        for card in remote:
            card.add_to(host.peer)
        host.contacts = tuple(card.introduction for card in remote)

    def _assign_keys(self, host: FleetPeer, number: int, place: int, trust: TrustState) -> None:
        """Gives issuer keys to the first peers of a cell, and an agent to each author."""
        org = self._org(number)
        if place < len(ORGS):
            host.keys.take_issuer(org.issuer_key)
        if number not in self.config.authors:
            return
        key = key_of(number, "agent")
        signed = issue_agent(
            org.issuer,
            org.issuer_key,
            name=f"agent-{number}",
            key=key.public,
            next_key_digest=Digest(digest_of(number, "agent-next")),
            custody_class="memory",
            capabilities=org.agent("any").record.capabilities,
            not_before_ms=FOUNDED_MS,
        )
        _admit(trust, signed)
        host.keys.take(key)
        host.agent = Inception(signed.record.inception)
        host.peer.record_sync.agents[host.agent] = signed.id


def endpoint_of(number: int) -> Endpoint:
    """Where a peer listens."""
    return Endpoint(f"node-{number}", PORT)


def number_at(endpoint: Endpoint) -> int:
    """The number of the peer that listens at an endpoint."""
    return int(endpoint.host.removeprefix("node-"))


def namespace_of(cell: int) -> str:
    """The namespace that only this cell subscribes to."""
    return f"{COMMONS}/cell-{cell}"


def contacts_of(place: int, count: int, contact_count: int) -> tuple[int, ...]:
    """The positions of the contacts of position `place` in a circle of `count` peers.

    Contacts lie at the same fixed distances in both directions, so they are mutual.
    """
    steps: dict[int, None] = {}
    reach = max(1, count // (contact_count + 1))
    for turn in range(contact_count // 2):
        step = 1 + turn * reach
        steps[(place + step) % count] = steps[(place - step) % count] = None
    steps.pop(place, None)
    return tuple(steps)


def draft_of(number: int, seed: bytes) -> Draft:
    """The memory that a peer's agent writes."""
    salt = Draws(seed, "salt", entity_key(number)).bits31().to_bytes(32, "big")
    return Draft(Kind.MEMORY, MemoryBody(salt, f"peer {number} was here", "fleet", (), 0, 0))


def _admit(trust: TrustState, signed: Signed[Any]) -> None:
    verdict = trust.judge(signed, NOW_MS)
    if not isinstance(verdict, Admitted):
        raise ConfigError(f"a fleet record was refused: {verdict}")
