"""The state that all components of a peer share."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field, replace
from typing import Protocol

from hive.lazy_dataclass import dataclass
from hive.policy.table import PolicyTable
from hive.protocol import refusals
from hive.protocol.events import Effect, SendFrame, SignAs
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.quota import StorageQuotas
from hive.protocol.limits.rate_limits import Budgets
from hive.protocol.machine import Check, Sign, Token, Verify
from hive.protocol.messages import WantRevocations
from hive.protocol.ports import EpochPort, StoreReader
from hive.protocol.refusals import Refusal
from hive.protocol.state.access_policy import AccessPolicy
from hive.protocol.state.confirmed_clock import ConfirmedClock
from hive.protocol.state.contacts import Contacts
from hive.protocol.state.formats import Formats
from hive.protocol.state.freshness import Freshness
from hive.protocol.state.hidden import HiddenDeltas
from hive.protocol.state.holding import Holding
from hive.protocol.state.pending import PendingStore
from hive.protocol.state.quarantine import Quarantine
from hive.protocol.state.stalls import Stalls
from hive.protocol.state.timeout_clock import TimeoutClock
from hive.protocol.timers import Timers
from hive.trust.crypto.keys import PublicKey
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import Digest, FederationId, Inception, PeerId, RecordId, peer_id
from hive.wire.randomness import Stream

ROUTE_COUNT_MAX = 16_384


class CustodyPort(Protocol):
    """Which private keys this node can sign with, by key digest."""

    def holds(self, key: Digest) -> bool:
        """Whether this node has the key."""


@dataclass(slots=True)
class OwnNode:
    """This node's identity and its newest record."""

    peer: PeerId
    inception: Inception
    org: Inception
    name: str
    region: str
    key: PublicKey
    record: RecordId
    boot: int
    cell: str


class TokenOwner(Protocol):
    """Receives the results of the `Verify` and `SignAs` effects that it asked for."""

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        """Handles the result of `Verify`: one verdict for each check."""

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        """Handles the result of `SignAs`. The signature is empty if signing failed."""


class StoreOwner(Protocol):
    """Learns when the `Store` effects that it asked for are durable."""

    def stored(self, token: Token, now: Now) -> Effects: ...

    def reschedule(self) -> None: ...


@dataclass(slots=True)
class Tokens:
    """Maps the token of an effect to the owner that waits for it, and to the owner's own token."""

    _next: int = 1
    _of_deltas: dict[Token, tuple[TokenOwner, Token]] = field(default_factory=dict)
    _of_stores: dict[Token, StoreOwner] = field(default_factory=dict)
    _routes: BoundedMap[Token, tuple[TokenOwner, Token]] = field(
        default_factory=lambda: BoundedMap(ROUTE_COUNT_MAX)
    )

    def fresh(self) -> Token:
        """A token never used before in this process."""
        self._next += 1
        return Token(self._next)

    def route(self, owner: TokenOwner, inner: Token) -> Token:
        """A new token whose result goes to `owner`. A full table evicts its oldest route."""
        outer = self.fresh()
        self._routes.put(outer, (owner, inner))
        return outer

    def route_delta(self, owner: TokenOwner, inner: Token) -> Token:
        """Like `route`, but never evicted. For ingress and authoring, which limit themselves."""
        outer = self.fresh()
        self._of_deltas[outer] = (owner, inner)
        return outer

    def route_store(self, owner: StoreOwner) -> Token:
        """A new token for a `Store`. Every one ends in `resolve_store`, even if it fails."""
        token = self.fresh()
        self._of_stores[token] = owner
        return token

    def resolve_store(self, token: Token) -> StoreOwner | None:
        return self._of_stores.pop(token, None)

    def resolve(self, outer: Token) -> tuple[TokenOwner | None, Token]:
        """Removes a route and returns it. The owner is None if the route was lost."""
        return self._of_deltas.pop(outer, None) or self._routes.pop(outer) or (None, outer)


@dataclass(slots=True, kw_only=True)
class Core:
    """The state that the components of a peer share. Access decisions are in `access`."""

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
    has_queued_pushes: Callable[[PeerId | None], bool]
    """Whether pushes of a peer, or with None of any peer, wait in the driver's inbox."""
    formats: Formats = field(default_factory=Formats)
    clock: ConfirmedClock = field(default_factory=ConfirmedClock)
    timeout_clock: TimeoutClock = field(default_factory=TimeoutClock)
    stalls: Stalls = field(default_factory=Stalls)
    hidden: HiddenDeltas = field(default_factory=HiddenDeltas)
    tokens: Tokens = field(default_factory=Tokens)
    timers: Timers = field(default_factory=Timers)
    connected: dict[PeerId, None] = field(default_factory=dict)
    """The peers with an open link, in the order in which they connected."""
    now: Now | None = None
    """The time of the current event, for code that is not handed it; None before the first."""
    is_restored: bool = False
    """Whether the store came from a backup."""
    holding: Holding = field(init=False)
    """The rules for losing and regaining a namespace."""

    def __post_init__(self) -> None:
        self.holding = Holding(self.own, self.access, self.reader)

    def update_region(self, node: Inception, org: Inception) -> None:
        """Sets a contact's region from its newest record, even if it presented an older one."""
        peer, newest = peer_id(node, org), self.trust.node_chain(node)
        if newest is not None and peer in self.contacts.regions:
            self.contacts.regions.put(peer, newest.region)

    def sign(self, owner: TokenOwner, sign: Sign) -> SignAs:
        """Asks for a signature by this node's key. The result goes to `owner.signed`."""
        token = self.tokens.route(owner, sign.token)
        return SignAs(token, self.own.key.digest, sign.label, sign.digest)

    def verify(self, owner: TokenOwner, token: Token, checks: tuple[Check, ...]) -> Verify:
        """Asks for signature checks. The result goes to `owner.verified`, with `token`."""
        return Verify(self.tokens.route(owner, token), checks)

    def want_revocations(self, peer: PeerId) -> SendFrame:
        """Asks a peer for its list of revocations. It answers only if the lists differ."""
        return SendFrame(peer, WantRevocations(self.trust.revocation_root()).to_body())

    def live_chain(self, record: RecordId, now: Now) -> Chain | None:
        """The record's trust chain, or None unless it is valid now and not revoked.

        A chain of this node's own organisation outlives the organisation's record, the root and the
        organisation's exit (P19). Use `member_chain` for what other organisations must accept.
        """
        chain = self.trust.chain_of(record)
        if chain is None or not self.trust.accepts(chain, now.wall_us // MILLISECOND_US):
            return None
        return None if self.trust.is_locally_revoked(chain) else chain

    def member_chain(self, record: RecordId, now: Now) -> Chain | None:
        """Like `live_chain`, but the organisation must be a member, with a valid record."""
        chain = self.live_chain(record, now)
        if chain is None or self.trust.is_revoked(chain):
            return None
        return chain if chain.is_valid_at(now.wall_us // MILLISECOND_US) else None

    def is_known_revoked(self, record: RecordId) -> bool:
        """Whether this node knows the record and a revocation of it, other than its own exit."""
        chain = self.trust.chain_of(record)
        return chain is not None and self.trust.is_locally_revoked(chain)

    def lack_of_leaf(self, records: Sequence[RecordId]) -> Refusal:
        """Why an agent with these records cannot write or recall."""
        chains = map(self.trust.chain_of, records)
        if any(chain is not None and self.trust.is_locally_revoked(chain) for chain in chains):
            return Refusal(refusals.REVOKED, "the revocation covers this agent")
        detail = "this node has no valid record and key for this agent"
        reason = refusals.LEAF_NOT_VALID
        if self.now and self.live_chain(self.own.record, self.now) is None:
            reason = replace(reason, remedy=refusals.RENEW_NODE_FIRST)
        return Refusal(reason, detail)


Effects = list[Effect]
