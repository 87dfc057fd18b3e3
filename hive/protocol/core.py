"""The state that all components of a peer share."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from hive.policy.table import PolicyTable
from hive.protocol import refusals
from hive.protocol.events import Effect, SendFrame, SignAs
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.quota import StorageQuotas
from hive.protocol.limits.rate_limits import Budgets
from hive.protocol.machine import Sign, Token
from hive.protocol.messages import WantRevocations
from hive.protocol.ports import EpochPort, StoreReader
from hive.protocol.refusals import Refusal
from hive.protocol.state.access_policy import AccessPolicy
from hive.protocol.state.contacts import Contacts
from hive.protocol.state.freshness import Freshness
from hive.protocol.state.pending import PendingStore
from hive.protocol.state.quarantine import Quarantine
from hive.trust.chain import Chain
from hive.trust.keys import PublicKey
from hive.trust.state import TrustState
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import Digest, FederationId, Inception, PeerId, RecordId, peer_id
from hive.wire.randomness import Stream

ROUTE_COUNT_MAX = 16_384
_DELTA_PARTS = ("intake", "draft", "receipt")


class CustodyPort(Protocol):
    """Which private keys this node can sign with, by key digest."""

    def holds(self, key: Digest) -> bool:
        """Whether `SignAs` with this key will be answered."""


@dataclass(slots=True)
class OwnNode:
    """This node: its identity, and the record that is its newest."""

    peer: PeerId
    inception: Inception
    org: Inception
    name: str
    region: str
    key: PublicKey
    record: RecordId
    boot: int
    cell: str


@dataclass(slots=True)
class Tokens:
    """Tokens for work in flight, each with the part it belongs to and that part's own token.

    Routes of deltas are kept apart: their parts bound themselves, and no flood of other work may
    make an answer to them go astray.
    """

    _next: int = 1
    _of_deltas: dict[Token, tuple[str, Token]] = field(default_factory=dict)
    _routes: BoundedMap[Token, tuple[str, Token]] = field(
        default_factory=lambda: BoundedMap(ROUTE_COUNT_MAX)
    )

    def fresh(self) -> Token:
        """A token never used before in this process."""
        self._next += 1
        return Token(self._next)

    def route(self, part: str, inner: Token) -> Token:
        """An outer token that leads back to a part and its own token."""
        outer = self.fresh()
        if part in _DELTA_PARTS:
            self._of_deltas[outer] = (part, inner)
        else:
            self._routes.put(outer, (part, inner))
        return outer

    def resolve(self, outer: Token) -> tuple[str, Token] | None:
        """Where an answer belongs; once."""
        return self._of_deltas.pop(outer, None) or self._routes.pop(outer)


@dataclass(slots=True, kw_only=True)
class Core:
    """The state that the parts of a peer share."""

    federation: FederationId
    own: OwnNode
    trust: TrustState
    reader: StoreReader
    pending: PendingStore
    freshness: Freshness
    quarantine: Quarantine
    budgets: Budgets
    quotas: StorageQuotas
    epochs: EpochPort
    custody: CustodyPort
    contacts: Contacts
    policies: PolicyTable
    access: AccessPolicy
    stream: Stream
    tokens: Tokens = field(default_factory=Tokens)
    connected: dict[PeerId, None] = field(default_factory=dict)
    """The peers with an open link, in the order in which they connected."""

    def update_region(self, node: Inception, org: Inception) -> None:
        """Takes a contact's region from its newest record, even if it showed an older one last."""
        peer, newest = peer_id(node, org), self.trust.node_chain(node)
        if newest is not None and peer in self.contacts.regions:
            self.contacts.regions.put(peer, newest.region)

    def sign(self, part: str, sign: Sign) -> SignAs:
        """Asks for a signature by this node's own key, to be answered to a part."""
        return SignAs(
            self.tokens.route(part, sign.token), self.own.key.digest, sign.label, sign.digest
        )

    def want_revocations(self, peer: PeerId) -> SendFrame:
        """Asks a peer for the list of revocations, unless it is the one held here."""
        return SendFrame(peer, WantRevocations(self.trust.revocation_root()).to_body())

    def live_chain(self, record: RecordId, now: Now) -> Chain | None:
        """The chain of a record that is valid now and not revoked."""
        chain = self.trust.chain_of(record)
        if chain is None or not chain.is_valid_at(now.wall_us // MILLISECOND_US):
            return None
        return None if self.trust.is_revoked(chain) else chain

    def is_known_revoked(self, record: RecordId) -> bool:
        """Whether this node knows both the record and a revocation of it."""
        chain = self.trust.chain_of(record)
        return chain is not None and self.trust.is_revoked(chain)

    def lack_of_leaf(self, records: Sequence[RecordId]) -> Refusal:
        """Why an agent with these records can neither write nor recall: renewal mends an end by
        date, and no revocation."""
        chains = map(self.trust.chain_of, records)
        if any(chain is not None and self.trust.is_revoked(chain) for chain in chains):
            return Refusal(refusals.REVOKED, "a record in this agent's chain was revoked")
        detail = "this node has no valid record and key for this agent"
        return Refusal(refusals.LEAF_NOT_VALID, detail)


Effects = list[Effect]
