"""What every part of a peer shares: who it is, what it knows, and how tokens find their way."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, Protocol

from hive.errors import StoreError
from hive.memory.delta import Header
from hive.memory.namespaces import COMMONS
from hive.policy.decisions import ALLOW, DENY, Decision
from hive.policy.regions import admits, intersect
from hive.policy.table import PolicyTable
from hive.protocol import refusals
from hive.protocol.events import Effect, SendFrame, SignAs
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.quota import StorageQuotas
from hive.protocol.limits.rate_limits import Budgets
from hive.protocol.machine import Sign, Token
from hive.protocol.messages import WantRevocations
from hive.protocol.ports import EpochPort, LawPort, PutMeta, StoreReader, noted
from hive.protocol.refusals import Refusal
from hive.protocol.state.access import GovernedRules, decide_recall
from hive.protocol.state.freshness import Freshness
from hive.protocol.state.holders import Holders
from hive.protocol.state.pending import PendingStore
from hive.protocol.state.quarantine import Quarantine
from hive.protocol.state.write_gate import WriteGate
from hive.trust.capability import covers_namespace
from hive.trust.chain import Chain
from hive.trust.keys import PublicKey
from hive.trust.state import TrustState
from hive.wire.clock import HLC_MAX, MILLISECOND_US, Hlc, Now
from hive.wire.codec import Array, Fields, Text, decode_untrusted, encode
from hive.wire.ids import Digest, FederationId, Inception, PeerId, RecordId, peer_id
from hive.wire.randomness import Stream

ROUTE_COUNT_MAX = 16_384
REGION_COUNT_MAX = 8_192
REGIONS_META: Final = "signed-regions"
_REGIONS: Final = Array(Fields((Text(255), Array(Text(255), 256))), 2**20)
_REGIONS_BYTES_MAX: Final = 256 * 1024 * 1024
_DELTA_PARTS = ("intake", "draft", "receipt")


class CustodyPort(Protocol):
    """Which private keys this node can sign with, by key digest."""

    def holds(self, key: Digest) -> bool:
        """Whether `SignAs` with this key will be answered."""


class Attested(Protocol):
    """A contact's verified chain and the protocol version agreed with it (0: not yet)."""

    chain: Chain
    version: int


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
    law: LawPort
    stream: Stream
    tokens: Tokens = field(default_factory=Tokens)
    connected: dict[PeerId, None] = field(default_factory=dict)
    regions: BoundedMap[PeerId, str] = field(default_factory=lambda: BoundedMap(REGION_COUNT_MAX))
    """Where contacts stand, by their verified records; more than contacts are remembered."""

    signed_regions: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The regions that all bound deltas of a namespace name. Only a policy overrides them."""

    contact: Callable[[PeerId], Attested | None] = lambda peer: None
    """Looks up a contact; set by the handshake layer."""

    policies: PolicyTable = field(default_factory=PolicyTable)
    holders: Holders = field(init=False)
    gate: WriteGate = field(init=False)

    def __post_init__(self) -> None:
        self.law = GovernedRules(self.law, self.policies)
        self.gate = WriteGate(self.policies)
        self.holders = Holders(self.trust, self.law)

    def speaks(self, peer: PeerId, version: int) -> bool:
        """Whether the protocol version agreed with a contact is at least `version`."""
        contact = self.contact(peer)
        return contact is not None and contact.version >= version

    def org_of(self, peer: PeerId) -> Inception | None:
        """The verified organisation of this node or of a contact."""
        if peer == self.own.peer:
            return self.own.org
        contact = self.contact(peer)
        return None if contact is None else contact.chain.org

    def recover(self) -> None:
        """What was noted of regions; of a store without notes, what its oldest and newest say."""
        kept = noted(self.reader, REGIONS_META, _parse_regions)
        if kept is not None:
            self.signed_regions = kept
            return
        for namespace in self.reader.namespaces():
            oldest = self.reader.summaries(namespace, Hlc(0), Hlc(HLC_MAX), 1)
            newest = max(self.reader.heads(namespace), key=lambda head: head.hlc)
            for id in (*(each.id for each in oldest), newest.delta):
                held = self.reader.delta(id)
                if held is not None:
                    self.bind(held.delta.header)

    def bind(self, header: Header) -> bool:
        """Notes the regions that a delta names; whether that is to be kept with it."""
        if not header.residency:
            return False
        known = self.signed_regions.get(header.namespace)
        self.signed_regions[header.namespace] = both = _in_both(known, header.residency)
        return known != both

    def regions_note(self) -> PutMeta:
        """What is bound to regions, to be kept."""
        return _note(self.signed_regions)

    def is_free(self, namespace: str) -> bool:
        """Whether the namespace is bound to no regions (P7)."""
        return not self.admissible_set(namespace)

    def is_public(self, namespace: str) -> bool:
        """Whether the namespace's ids are never blinded, wherever they are cited."""
        is_common = covers_namespace(COMMONS, namespace) and self.holders.is_shared(namespace)
        return is_common and self.is_free(namespace)

    def admissible_set(self, namespace: str) -> tuple[str, ...]:
        """The regions that may hold a namespace, by law and by what authors signed; empty: all."""
        lawful, signed = self.law.regions(namespace), self.signed_regions.get(namespace)
        is_binding = signed and not self.policies.of(namespace).sets_residency
        return _in_both(signed, lawful) if is_binding else lawful

    def may_be_in(self, regions: tuple[str, ...], namespace: str) -> bool:
        """Whether all of these regions may hold a namespace; without any, whether everybody may."""
        bound = self.admissible_set(namespace)
        return not bound or (bool(regions) and all(admits(bound, each) for each in regions))

    def may_hold(self, peer: PeerId, namespace: str, residency: tuple[str, ...] = ()) -> bool:
        """The gate for everything that leaves this node: organisation (P15) and region (P7).

        A node passes on nothing of a namespace that its own organisation may not hold. A peer that
        is not a contact may hold only what everybody may.
        """
        orgs = self.holders.of(namespace)
        if self.own.org not in orgs or self.policies.is_incomplete():
            return False
        if len(orgs) < self.trust.org_count and self.org_of(peer) not in orgs:
            return False
        is_governed = peer != self.own.peer and self.policies.of(namespace)
        if is_governed and not self.speaks(peer, self.policies.protocol):
            return False  # it would enforce nothing, and void every later epoch
        return self.may_reside(peer, namespace, residency)

    def may_recall(self, agent: Chain, namespace: str, at_ms: int, region: str = "") -> bool:
        """The read check. `region` is that of the agent's node, if it asks from another."""
        return self.recall_decision(agent, namespace, at_ms, region).effect == ALLOW

    def recall_decision(
        self, agent: Chain, namespace: str, at_ms: int, region: str = ""
    ) -> Decision:
        """`may_recall` with its reason."""
        policy, region = self.policies.of(namespace), region or self.own.region
        is_remote = region != self.own.region
        decision = decide_recall(
            policy, self.holders, agent, namespace, at_ms, region=region, cross_region=is_remote
        )
        if decision.effect != ALLOW:
            return decision
        if self.may_hold(self.own.peer, namespace) and self.may_be_in((region,), namespace):
            return decision
        return Decision(DENY, f"the agent's node may not hold {namespace}")

    def may_name(self, peer: PeerId, prefix: str) -> bool:
        """Whether a peer may hear a prefix: it may hold the prefix, or something below it."""
        if self.may_hold(peer, prefix):
            return True
        held = self.holders.prefixes(self.org_of(peer)) if prefix else ("",)
        return any(covers_namespace(prefix, each) for each in held) and self.may_reside(
            peer, prefix
        )

    def may_reside(self, peer: PeerId, namespace: str, residency: tuple[str, ...] = ()) -> bool:
        """The region half of `may_hold`: by policy, and by the regions that authors signed."""
        bound = self.admissible_set(namespace)
        if residency and not self.policies.of(namespace).sets_residency:
            bound = _in_both(bound, residency)
        if not bound:
            return True
        region = self.own.region if peer == self.own.peer else self.regions.get(peer)
        return admits(bound, region) if region else False

    def place_anew(self, node: Inception, org: Inception) -> None:
        """A contact stands where its newest record says, whichever of them was shown last."""
        peer, newest = peer_id(node, org), self.trust.node_chain(node)
        if newest is not None and peer in self.regions:
            self.regions.put(peer, newest.region)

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


def noted_regions(reader: StoreReader) -> dict[str, tuple[str, ...]]:
    """Of each namespace that a store noted as bound the regions that may hold it."""
    return noted(reader, REGIONS_META, _parse_regions) or {}


def regions_noted_in(*readers: StoreReader) -> tuple[PutMeta, ...]:
    """What is bound to regions by the note of any of these stores, to be kept."""
    found: dict[str, tuple[str, ...]] = {}
    for reader in readers:
        with suppress(StoreError):  # a damaged note is why a store is replaced
            for name, regions in noted_regions(reader).items():
                found[name] = _in_both(found.get(name), regions)
    return (_note(found),) if found else ()


def _in_both(known: tuple[str, ...] | None, named: tuple[str, ...]) -> tuple[str, ...]:
    return named if known == named else intersect((known or (), named))


def _note(regions: Mapping[str, tuple[str, ...]]) -> PutMeta:
    return PutMeta(REGIONS_META, encode(tuple(sorted(regions.items()))))


def _parse_regions(note: bytes) -> dict[str, tuple[str, ...]]:
    regions = decode_untrusted(note, _REGIONS, bytes_max=_REGIONS_BYTES_MAX)
    return {name: tuple(named) for name, named in regions}
