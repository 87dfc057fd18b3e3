"""A simulated federation with all its keys, and the true permissions for the checks.

Keys derive from names, so every process builds the same records.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Final

from hive.protocol.core import OwnNode
from hive.protocol.events import Endpoint
from hive.protocol.peer_records import Address, PeerRecord, SignedRecord
from hive.trust.capability import ALL_ACTIONS, FOREVER_MS, Capability
from hive.trust.crypto.boxes import DatagramKey
from hive.trust.crypto.keys import Ed25519Key, SigningKey
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import (
    NODE_QUOTA,
    NodePlace,
    identity_of,
    issue_agent,
    issue_node,
    make_issuer,
    make_org,
    org_inception,
)
from hive.trust.records import (
    AGENT_LIFE_MS,
    KEY_COUNT_MAX,
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RootKey,
    RootRecord,
    SealEntry,
)
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.trust.roots import federation_of, first_root
from hive.wire.clock import MILLISECOND_US
from hive.wire.ids import Digest, FederationId, Inception, PeerId, peer_id

FOUNDED_MS: Final = 1_700_000_000_000
START_US: Final = (FOUNDED_MS + 1_000) * MILLISECOND_US
"""Wall time at virtual time zero."""

COMMONS: Final = "commons"
"""The prefix that every organisation may write to."""


KeyOf = Callable[[str], Ed25519Key]
"""A function that derives a signing key from a name."""


@lru_cache(maxsize=65_536)
def key(name: str) -> Ed25519Key:
    """The signing key derived from a name."""
    return Ed25519Key(hashlib.sha256(b"simulation key " + name.encode()).digest())


@lru_cache(maxsize=65_536)
def datagram_key(name: str) -> DatagramKey:
    """The datagram encryption key derived from a name."""
    return DatagramKey(hashlib.sha256(b"simulation datagram key " + name.encode()).digest())


@dataclass(frozen=True, slots=True)
class Org:
    """An organisation and its issuer. `label` gives each federation different keys."""

    name: str
    label: str
    record: Signed[OrgRecord]
    issuer: Signed[IssuerRecord]
    key_of: KeyOf = key

    @property
    def id(self) -> Inception:
        """The organisation's identity."""
        return Inception(self.issuer.record.org)

    @property
    def issuer_key(self) -> Ed25519Key:
        """The issuer's signing key."""
        return self.key_of(f"{self.label}/{self.name}-issuer")

    def key(self, name: str) -> Ed25519Key:
        """The key of one of its nodes or agents."""
        return self.key_of(f"{self.label}/{self.name}/{name}")

    def datagram_key(self, name: str) -> DatagramKey:
        """The key for the datagrams of one of its nodes."""
        return datagram_key(f"{self.label}/{self.name}/{name}")

    def peer_id_of(self, name: str) -> PeerId:
        """The id that one of its nodes has, without the cost of issuing its record."""
        next_digest = self.key(f"{name}-next").public.digest
        return peer_id(
            identity_of(NodeRecord, self.id, self.key(name).public, next_digest), self.id
        )

    def node(
        self, name: str, place: NodePlace, not_before_ms: int = FOUNDED_MS
    ) -> Signed[NodeRecord]:
        """Issues a node record."""
        return _node(self, name, place, not_before_ms)

    def agent(
        self,
        name: str,
        not_before_ms: int = FOUNDED_MS,
        life_ms: int = AGENT_LIFE_MS,
        capabilities: tuple[Capability, ...] = (),
    ) -> Signed[AgentRecord]:
        """Issues an agent record, by default with all rights to its org and the commons."""
        held = capabilities or _everything(self.name)
        return _agent(self, name, not_before_ms, life_ms, held)

    def revocation(
        self,
        agent: Signed[AgentRecord] | Signed[NodeRecord],
        at_us: int,
        seal: Sequence[SealEntry] = (),
    ) -> bytes:
        """The agent's revocation. Only what `seal` lists stays valid."""
        revocation = make_revocation(
            federation=FederationId(self.issuer.record.federation),
            org=Inception(self.issuer.record.org),
            signer_record=self.issuer.id,
            subject=Inception(agent.record.inception),
            generation=agent.record.generation,
            reason=COMPROMISED,
            at_ms=(START_US + at_us) // MILLISECOND_US,
            seal=seal,
        )
        return sign_record(revocation, self.issuer_key).to_bytes()


@lru_cache(maxsize=65_536)
def _node(org: Org, name: str, place: NodePlace, not_before_ms: int) -> Signed[NodeRecord]:
    return issue_node(
        org.issuer,
        org.issuer_key,
        name=name,
        key=org.key(name).public,
        datagram_key=org.datagram_key(name).public,
        next_key_digest=org.key(f"{name}-next").public.digest,
        place=place,
        custody_class="memory",
        not_before_ms=not_before_ms,
    )


@lru_cache(maxsize=65_536)
def _agent(
    org: Org, name: str, not_before_ms: int, life_ms: int, capabilities: tuple[Capability, ...]
) -> Signed[AgentRecord]:
    return issue_agent(
        org.issuer,
        org.issuer_key,
        name=name,
        key=org.key(name).public,
        next_key_digest=org.key(f"{name}-next").public.digest,
        custody_class="memory",
        capabilities=capabilities,
        not_before_ms=not_before_ms,
        life_ms=life_ms,
    )


def _everything(org: str) -> tuple[Capability, ...]:
    return tuple(Capability(prefix, ALL_ACTIONS, (), (), FOREVER_MS) for prefix in (org, COMMONS))


@dataclass(frozen=True, slots=True)
class Federation:
    """A root record and the organisations."""

    root: Signed[RootRecord]
    orgs: dict[str, Org] = field(default_factory=dict, hash=False)
    earlier_roots: tuple[Signed[RootRecord], ...] = ()

    @property
    def id(self) -> FederationId:
        """The federation's id, which is that of its first root record."""
        return federation_of(self.root)

    @property
    def holders(self) -> list[Org]:
        """The organisations that hold a root key."""
        return [self.orgs[each.holder] for each in self.root.record.keys]

    @property
    def records(self) -> tuple[bytes, ...]:
        """All roots, and the newest organisation and issuer records, parents first."""
        below = [signed for org in self.orgs.values() for signed in (org.record, org.issuer)]
        return tuple(signed.to_bytes() for signed in (*self.earlier_roots, self.root, *below))

    def chain(self, org: str) -> tuple[bytes, ...]:
        """The records that certify an organisation's nodes: issuer, organisation and root."""
        held = self.orgs[org]
        return (held.issuer.to_bytes(), held.record.to_bytes(), self.root.to_bytes())


def root_key(org: Org, number: int) -> Ed25519Key:
    """An organisation's key in the root with this number."""
    return org.key_of(f"{org.label}/{org.name}-root" + "-next" * number)


@lru_cache(maxsize=64)
def found(
    names: tuple[str, ...],
    label: str,
    node_quota: int = NODE_QUOTA,
    threshold: int = 0,
    key_of: KeyOf = key,
    holder_count: int = KEY_COUNT_MAX,
    freshness_threshold: int = 1,
) -> Federation:
    """Founds a federation whose first `holder_count` organisations each have a root key.

    `node_quota` is the number of nodes that each may have. `threshold` is the number of
    holders needed to sign a root record; 0 means a majority. `freshness_threshold` is the number
    of their issuers that must attest freshness. `hive init` and `hive found` set it to one.
    """
    members = [_Founder(name, label, node_quota, key_of) for name in names]
    founders = members[:holder_count]
    needed = threshold or len(founders) // 2 + 1
    holders = [founder.key("root") for founder in founders]
    root = sign_record(
        first_root(
            name=label,
            keys=[RootKey(founder.name, founder.key("root").public) for founder in founders],
            threshold=needed,
            next_digests=[founder.next_digest("root") for founder in founders],
            next_threshold=needed,
            freshness_issuers=[founder.issuer_identity for founder in founders],
            freshness_threshold=freshness_threshold,
            not_before_ms=FOUNDED_MS,
        ),
        *holders,
    )
    return Federation(root, {member.name: member.found(root, holders) for member in members})


@dataclass(frozen=True, slots=True)
class _Founder:
    """The offline keys of a founding organisation, from which its records are made."""

    name: str
    label: str
    node_quota: int
    key_of: KeyOf

    def key(self, purpose: str) -> Ed25519Key:
        return self.key_of(f"{self.label}/{self.name}-{purpose}")

    def next_digest(self, purpose: str) -> Digest:
        return self.key(f"{purpose}-next").public.digest

    @property
    def issuer_identity(self) -> Inception:
        org = org_inception([self.key("org").public], [self.next_digest("org")])
        return identity_of(IssuerRecord, org, self.key("issuer").public, self.next_digest("issuer"))

    def found(self, root: Signed[RootRecord], holders: Sequence[SigningKey]) -> Org:
        org = make_org(
            root,
            name=self.name,
            keys=[self.key("org").public],
            threshold=1,
            next_digests=[self.next_digest("org")],
            next_threshold=1,
            namespaces=(self.name, COMMONS),
            regions=(),
            not_before_ms=FOUNDED_MS,
            node_quota=self.node_quota,
        )
        record = sign_record(org, *holders)
        issuer = make_issuer(
            record,
            [self.key("org")],
            key=self.key("issuer").public,
            next_key_digest=self.next_digest("issuer"),
            capabilities=_everything(self.name),
            not_before_ms=FOUNDED_MS,
        )
        return Org(self.name, self.label, record, issuer, self.key_of)


def own_node(record: Signed[NodeRecord], boot: int) -> OwnNode:
    """A peer's own identity, built from its node record."""
    node = record.record
    return OwnNode(
        peer=peer_id(Inception(node.inception), Inception(node.org)),
        inception=Inception(node.inception),
        org=Inception(node.org),
        name=node.name,
        region=node.region,
        key=node.key,
        record=record.id,
        boot=boot,
        cell=node.cell,
    )


def peer_record(own: OwnNode, signer: SigningKey, at: Endpoint) -> SignedRecord:
    """The node's listening address, as a record signed with its key."""
    address = Address(at.host, at.port, at.port)
    listing = PeerRecord(own.inception, own.org, own.record, (address,), own.boot)
    body = listing.to_body()
    return SignedRecord(body, signer.sign(PeerRecord.LABEL, listing.id_of(body)))
