"""Recognises full standbys: the nodes that share an organisation's agents, tokens and other state.

A full standby has a mark in its node record, and so does the first node once it has invited one.
The mark is a capability without any action. It grants nothing, and neither a requester nor
`--allow` can ask for one. So only a holder of the issuer key can add it.

A mark counts only under the issuer's current key. Rotating that key therefore excludes every node
that a thief of the old key has marked.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from hive.trust.capability import Capability
from hive.trust.identity.clones import source_revocation
from hive.trust.records import IssuerRecord, NodeRecord, RevocationRecord
from hive.trust.revocation import COMPROMISED
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception, RecordId


def standby_mark(issuer: IssuerRecord) -> Capability:
    return replace(issuer.capabilities[0], actions=0, assertions=())


def has_standby_mark(rights: Sequence[Capability]) -> bool:
    """Of an invite or a node record. It authorises nothing: use `is_full_standby` for that."""
    return any(not right.actions for right in rights)


def without_standby_mark(rights: Sequence[Capability]) -> tuple[Capability, ...]:
    return tuple(right for right in rights if right.actions)


def is_full_standby(trust: TrustState, org: bytes, node: bytes) -> bool:
    """Whether the node with this inception may send and receive the organisation's state.

    Its record may have expired, because a standby renews itself when it returns.
    """
    chain = _marked_chain(trust, org, node)
    return chain is not None and is_under_current_issuer_key(trust, chain)


def is_marked(trust: TrustState, org: bytes, node: bytes) -> bool:
    """Whether the node is among `marked_nodes`. This authorises nothing."""
    return _marked_chain(trust, org, node) is not None


def marked_nodes(trust: TrustState, org: bytes) -> list[Chain]:
    """The organisation's first node and its full standbys, by name.

    This includes those that still lack a rotated issuer key, because they still serve agents.
    """
    records = (signed.record for signed in trust.records_of(NodeRecord))
    inceptions = dict.fromkeys(
        record.inception
        for record in records
        if isinstance(record, NodeRecord) and record.org == org
        if has_standby_mark(record.capabilities)
    )
    chains = filter(None, (_marked_chain(trust, org, node) for node in inceptions))
    return sorted(chains, key=lambda chain: (chain.name, chain.identity))


def secret_exposures(trust: TrustState, own_record: RecordId) -> list[bytes]:
    """An id for each event after which a full standby should replace the secrets that it shares.

    These are the revocation of a standby for a compromise, and each rotation of the issuer key,
    because a thief can mark further nodes until then.
    """
    own = trust.chain_of(own_record)
    if own is None or not has_standby_mark(own.capabilities):
        return []
    issuers = (signed.record for signed in trust.records_of(IssuerRecord))
    rotations = dict.fromkeys(
        issuer.key.digest
        for issuer in issuers
        if isinstance(issuer, IssuerRecord) and issuer.org == own.org and issuer.generation
    )
    return [*rotations, *dict.fromkeys(theft.revocation for theft in thefts(trust, own.org))]


class Theft(NamedTuple):
    """The revocation of a node as compromised, with one of that node's records."""

    revocation: RecordId
    at_ms: int
    node_record: RecordId


def thefts(trust: TrustState, org: bytes) -> list[Theft]:
    """The thefts of the organisation's full standbys."""
    return [
        theft for theft, node in stolen_nodes(trust, org) if has_standby_mark(node.capabilities)
    ]


def stolen_nodes(trust: TrustState, org: bytes) -> list[tuple[Theft, NodeRecord]]:
    """The records of all nodes that the organisation has revoked as compromised."""
    return [
        (Theft(signed.id, revocation.at_ms, member.id), member.record)
        for signed in trust.records_of(RevocationRecord)
        if isinstance(revocation := signed.record, RevocationRecord)
        if (revocation.org, revocation.reason) == (org, COMPROMISED)
        for member in trust.named(revocation.subject.hex(), trust.now_ms)
        if isinstance(member.record, NodeRecord)
    ]


def is_issuer_key_stolen(trust: TrustState, org: bytes) -> bool:
    """Whether a compromised standby has the current issuer key."""
    chains = (trust.chain_of(theft.node_record) for theft in thefts(trust, org))
    return any(chain and is_under_current_issuer_key(trust, chain) for chain in chains)


def is_under_current_issuer_key(trust: TrustState, chain: Chain) -> bool:
    """False once a rotation of the key that signed this node's record is known."""
    signer = next(subject for subject in chain.subjects if subject.kind == IssuerRecord.LABEL)
    records = (signed.record for signed in trust.records_of(IssuerRecord))
    return not any(
        record.inception == signer.inception and record.generation > signer.generation
        for record in records
        if isinstance(record, IssuerRecord)
    )


def _marked_chain(trust: TrustState, org: bytes, node: bytes) -> Chain | None:
    chain = trust.node_chain(Inception(node))
    if chain is None or chain.org != org or not has_standby_mark(chain.capabilities):
        return None
    signed = trust.recalled(chain.leaf)
    if signed is None or not isinstance(signed.record, NodeRecord):
        return None
    is_revoked = trust.is_locally_revoked(chain) or source_revocation(trust, signed.record)
    return None if is_revoked else chain
