"""Gives peers the contacts and membership view that they would have after joining."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from hive.errors import ConfigError
from hive.protocol.connections.handshake import KnownPeer, own_member
from hive.protocol.core import OwnNode
from hive.protocol.events import Endpoint
from hive.protocol.membership.cell import scope_of
from hive.protocol.membership.events import Introduction
from hive.protocol.membership.messages import SIGNED_LABEL, Standing, Statement
from hive.protocol.membership.messages import Signed as SignedStatement
from hive.protocol.membership.view import Member
from hive.protocol.peer import Peer
from hive.protocol.peer_records import PeerRecord, SignedRecord
from hive.trust.crypto.keys import Ed25519Key
from hive.trust.envelope import Signed
from hive.trust.records import NodeRecord
from hive.trust.verdicts import Admitted
from hive.trust.verification.state import TrustState
from hive.wire import merkle
from hive.wire.clock import MILLISECOND_US, MonotonicUs
from hive.wire.ids import Digest
from hive.wire.version import OWN

from ..peers.world.federation import (
    START_US,
    own_node,
    peer_record,
)

BOOT: Final = 1
INCARNATION: Final = BOOT << 20
NOW_MS: Final = START_US // MILLISECOND_US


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


def _admit(trust: TrustState, signed: Signed[Any]) -> None:
    verdict = trust.judge(signed, NOW_MS)
    if not isinstance(verdict, Admitted):
        raise ConfigError(f"a fleet record was refused: {verdict}")
