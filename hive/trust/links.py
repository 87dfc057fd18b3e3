"""The rules for each kind of record: who signs it, with how many keys, and for how long.

This module only looks rules up. `checks` enforces them.
"""

from __future__ import annotations

from typing import Final, Protocol

from hive.lazy_dataclass import dataclass
from hive.trust import records
from hive.trust.capability import ALL_ACTIONS, FOREVER_MS, ISSUE_AGENT, Capability
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import Signed
from hive.trust.records import (
    AgentRecord,
    FreshnessRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    RootRecord,
    SessionRecord,
)
from hive.trust.seals.paged_seals import SealPage
from hive.wire.ids import DIGEST_BYTES, Digest, FederationId, Inception, RecordId
from hive.wire.schema import Record

DATED: Final = (RootRecord, OrgRecord, IssuerRecord, NodeRecord, AgentRecord, SessionRecord)
"""Record kinds with a validity period. The others have one timestamp."""

IDENTITIES: Final = (OrgRecord, IssuerRecord, NodeRecord, AgentRecord)
"""Record kinds that have their own identity, which can be renewed and rotated."""

LIVES_MS_MAX: Final[dict[type[Record], int]] = {
    RootRecord: records.ROOT_LIFE_MS,
    OrgRecord: records.ORG_LIFE_MS,
    IssuerRecord: records.ISSUER_LIFE_MS,
    NodeRecord: records.NODE_LIFE_MS,
    AgentRecord: records.AGENT_LIFE_MS,
    SessionRecord: records.SESSION_LIFE_MS,
}

SIGNER_KINDS: Final[dict[type[Record], tuple[type[Record], ...]]] = {
    RootRecord: (RootRecord,),
    OrgRecord: (RootRecord,),
    IssuerRecord: (OrgRecord,),
    NodeRecord: (IssuerRecord,),
    AgentRecord: (IssuerRecord, NodeRecord),
    SessionRecord: (AgentRecord, NodeRecord),
    RevocationRecord: (RootRecord, OrgRecord, IssuerRecord, NodeRecord),
    FreshnessRecord: (IssuerRecord,),
}


class Known(Protocol):
    """The state that a record is verified against. `state.TrustState` implements it."""

    @property
    def federation(self) -> FederationId:
        """The federation that every record must name."""

    @property
    def freshness_issuers(self) -> tuple[bytes, ...]:
        """The issuers whose freshness statements count."""

    def is_by_member_signer(self, statement: FreshnessRecord) -> bool:
        """Whether a statement counts through its organisation's role."""

    @property
    def own_org(self) -> bytes | None:
        """The organisation whose issuers' statements count for its private namespaces."""

    def signed(self, record_id: RecordId) -> Signed[Record] | None:
        """An admitted record."""

    def recalled(self, record_id: RecordId) -> Signed[Record] | None:
        """An admitted record, read from the store if it was evicted from memory."""

    def reign_ends_ms(self, root: RecordId) -> int:
        """The start time of the root's successor; 0 if the root was never in force."""

    def cover_of(self, void: OrgRecord) -> tuple[int, RecordId] | None:
        """Until when a valid record covers a void one, and that record's id."""

    def is_signer_revoked(self, record_id: RecordId) -> bool:
        """Whether a known revocation applies to the chain of a signing record."""

    def is_signer_locally_revoked(self, record_id: RecordId) -> bool:
        """Whether a signing record's chain is revoked, apart from this organisation's own exit."""

    def is_sound(self, key: PublicKey) -> bool:
        """The cached result of `keys.is_sound`."""

    def verifies(self, key: PublicKey, label: str, subject: Digest, signature: bytes) -> bool:
        """The result of `keys.verify`, which may be cached."""

    def highest_node_quota(self, org: Inception) -> int:
        """The highest quota in the known records of an organisation."""

    def node_count(self, org: Inception, apart_from: NodeRecord, enough: int) -> int:
        """How many other nodes of the org are valid during the record's validity period."""


@dataclass(frozen=True, slots=True)
class Case:
    """A record being verified, with its signer and predecessor if they are known."""

    signed: Signed[Record]
    now_ms: int
    known: Known
    signer: Signed[Record] | None
    previous: Signed[Record] | None
    requirements: tuple[Requirement, ...]

    @property
    def record(self) -> Record:
        """The record itself."""
        return self.signed.record


@dataclass(frozen=True, slots=True)
class Requirement:
    """At least `threshold` of `keys` must sign, from distinct `holders` if those are given.

    `is_commitment` means that `keys` are the new keys that match the predecessor's commitments.
    """

    what: str
    threshold: int
    keys: tuple[PublicKey, ...]
    holders: tuple[str, ...] = ()
    is_commitment: bool = False


def signer_id_of(record: Record) -> RecordId | None:
    """The record whose keys sign this one; None for R(0), which signs itself."""
    match record:
        case RootRecord():
            return RecordId(record.previous) if record.number else None
        case OrgRecord():
            return RecordId(record.root_record)
        case IssuerRecord():
            return RecordId(record.org_record)
        case NodeRecord() | FreshnessRecord():
            return RecordId(record.issuer_record)
        case AgentRecord() | SessionRecord():
            return RecordId(record.parent_record)
        case RevocationRecord():
            return RecordId(record.signer_record)
        case SealPage():
            return RecordId(record.revocation)
    raise TypeError(f"{type(record).__name__} is not a trust record")


def previous_id_of(record: Record) -> RecordId | None:
    """The record that committed to this one's key, or whose renewal it is; None in generation 0."""
    if isinstance(record, OrgRecord | IssuerRecord | NodeRecord | AgentRecord) and record.previous:
        return RecordId(record.previous)
    return None


def named_by(record: Record) -> tuple[RecordId, ...]:
    """The ids of a record's dependencies: its signer and its predecessor, if any."""
    return tuple(found for found in (signer_id_of(record), previous_id_of(record)) if found)


def case_of(signed: Signed[Record], now_ms: int, known: Known) -> Case:
    """Looks up a record's signer, predecessor and required signatures."""
    signer_id, previous_id = signer_id_of(signed.record), previous_id_of(signed.record)
    signer = known.signed(signer_id) if signer_id else None
    previous = known.signed(previous_id) if previous_id else None
    needs = requirements(signed.record, signer, previous)
    return Case(signed, now_ms, known, signer, previous, needs)


def missing_of(case: Case) -> tuple[RecordId, ...]:
    """The ids of the record's dependencies that are not known."""
    signer_id, previous_id = signer_id_of(case.record), previous_id_of(case.record)
    named = ((signer_id, case.signer), (previous_id, case.previous))
    return tuple(
        record_id
        for record_id, signed in named
        if signed is None and record_id is not None and len(record_id) == DIGEST_BYTES
    )


def keys_of(record: Record) -> tuple[PublicKey, ...]:
    """The keys that a record introduces."""
    match record:
        case RootRecord():
            return tuple(entry.key for entry in record.keys)
        case OrgRecord():
            return record.keys
        case IssuerRecord() | NodeRecord() | AgentRecord() | SessionRecord():
            return (record.key,)
    return ()


def org_of(signed: Signed[Record]) -> bytes | None:
    """The org that a record names; None for kinds without that field, such as roots and
    sessions."""
    match signed.record:
        case OrgRecord():
            return signed.record.inception
        case IssuerRecord() | NodeRecord() | AgentRecord() | RevocationRecord():
            return signed.record.org
    return None


def is_rotation(record: Record, previous: Record) -> bool:
    """Whether the record opens a new generation and so reveals committed keys."""
    if not isinstance(record, IDENTITIES) or not isinstance(previous, IDENTITIES):
        return False
    return record.generation == previous.generation + 1


def requirements(
    record: Record, signer: Signed[Record] | None, previous: Signed[Record] | None
) -> tuple[Requirement, ...]:
    """Whose signatures the record needs, and how many."""
    if isinstance(record, RootRecord) and not record.number:
        return (_of_root("its own keys", record),)
    found = [_of_signer(signer)]
    if isinstance(record, RootRecord) and signer is not None:
        if isinstance(signer.record, RootRecord):
            found.append(_committed_roots(record, signer.record))
    elif previous is not None and is_rotation(record, previous.record):
        found.append(_committed(record, previous.record))
    return tuple(found)


def _of_root(what: str, root: RootRecord) -> Requirement:
    keys = tuple(entry.key for entry in root.keys)
    return Requirement(what, root.threshold, keys, tuple(entry.holder for entry in root.keys))


def _of_signer(signer: Signed[Record] | None) -> Requirement:
    """The signer's own threshold; a signer without keys of its own can never meet it."""
    if signer is None:
        return Requirement("an unknown signer", 1, ())
    record = signer.record
    if isinstance(record, RootRecord):
        return _of_root("the root", record)
    threshold = record.threshold if isinstance(record, OrgRecord) else 1
    return Requirement(f"the {record.LABEL}", threshold, keys_of(record))


def _committed_roots(record: RootRecord, previous: RootRecord) -> Requirement:
    revealed = [entry for entry in record.keys if entry.key.digest in previous.next_digests]
    return Requirement(
        "the committed root keys",
        previous.next_threshold,
        tuple(entry.key for entry in revealed),
        tuple(entry.holder for entry in revealed),
        is_commitment=True,
    )


def _committed(record: Record, previous: Record) -> Requirement:
    digests, threshold = commitment_of(previous)
    keys = tuple(key for key in keys_of(record) if key.digest in digests)
    return Requirement("the committed keys", threshold, keys, is_commitment=True)


def commitment_of(record: Record) -> tuple[tuple[bytes, ...], int]:
    """The digests of the next generation's keys, and how many of them must sign."""
    match record:
        case RootRecord() | OrgRecord():
            return record.next_digests, record.next_threshold
        case IssuerRecord() | NodeRecord() | AgentRecord():
            return (record.next_key_digest,), 1
    return (), 1


def capabilities_of(record: Record) -> tuple[Capability, ...]:
    """The capabilities of a record's holder. An org has every action in the prefixes it owns."""
    match record:
        case OrgRecord():
            return tuple(
                Capability(prefix, ALL_ACTIONS, record.regions, record.assertions, FOREVER_MS)
                for prefix in record.namespaces
            )
        case IssuerRecord() | NodeRecord() | AgentRecord() | SessionRecord():
            return record.capabilities
    return ()


def issuable_of(record: Record) -> tuple[Capability, ...]:
    """The capabilities that a signer may delegate. For a node, only those with `issue_agent`."""
    found = capabilities_of(record)
    if isinstance(record, NodeRecord):
        return tuple(capability for capability in found if capability.actions & ISSUE_AGENT)
    return found
