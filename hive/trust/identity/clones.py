"""Tracks clones: node identities that enrolled from a duplicate of another node's disk.

A cloned or restored home asks its issuer for a new identity. The issuer names the source in the new
record, as a tag in `storage_backends`: there it is signed, and survives renewals and rotations.
Revoking the source does not by itself invalidate the clone. Instead, issuers refuse to renew the
clone and revoke it.

A revocation can exempt a clone, such as the restored node that replaces its subject. It names the
clone in a seal entry that matches no log. An issuer that is restored from a backup of a retired
identity is a clone that the retirement could not name. It exempts itself by retiring it again.
"""

from __future__ import annotations

import re
from base64 import b64decode, b64encode
from collections.abc import Iterable
from typing import Final, NamedTuple

from hive.trust.envelope import Signed
from hive.trust.records import (
    SEAL_KEEPS_CLONE,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    SealEntry,
)
from hive.trust.revocation import RETIRED, ROTATED
from hive.trust.verification.state import TrustState
from hive.wire.ids import RecordId

SOURCE_COUNT_MAX: Final = 8
"""The most sources in one record. Revoking an older one cascades through the clones in between."""
_TAG: Final = re.compile(r"copy:([A-Za-z0-9+/]{43}):([0-9]{1,12})")


class Source(NamedTuple):
    """A node identity, and the generation of its key when its disk was cloned."""

    inception: bytes
    generation: int


def sources_of(record: NodeRecord) -> list[Source]:
    """The identities that this one descends from, oldest first."""
    found = filter(None, map(_TAG.fullmatch, record.storage_backends))
    return [Source(b64decode(f"{tag[1]}="), int(tag[2])) for tag in found]


def without_sources(backends: Iterable[str]) -> tuple[str, ...]:
    """Only an issuer names sources, so they are removed from an enrolment request."""
    return tuple(each for each in backends if not _TAG.fullmatch(each))


def backends_of_clone(source: NodeRecord) -> tuple[str, ...]:
    """The `storage_backends` of an identity that enrols as a clone of `source`."""
    sources = [*sources_of(source), Source(source.inception, source.generation)]
    tags = [
        f"copy:{b64encode(inception).decode().rstrip('=')}:{generation}"
        for inception, generation in sources[-SOURCE_COUNT_MAX:]
    ]
    return *tags, *without_sources(source.storage_backends)


def keeping(inceptions: Iterable[bytes]) -> list[SealEntry]:
    """The seal entries by which a revocation exempts these clones and their descendants."""
    return [SealEntry(inception, 0, SEAL_KEEPS_CLONE) for inception in dict.fromkeys(inceptions)]


def kept_by(revocation: RevocationRecord) -> list[bytes]:
    return [entry.chain for entry in revocation.seal if entry.head == SEAL_KEEPS_CLONE]


def descends(clone: NodeRecord, subject: Source, reason: str, kept: Iterable[bytes]) -> bool:
    """Whether revoking `subject` for this reason requires revoking `clone` too."""
    if reason == ROTATED:
        return False
    spared = dict.fromkeys(kept)
    if clone.inception in spared:
        return False
    for source in reversed(sources_of(clone)):
        if source.inception == subject.inception:
            return source.generation <= subject.generation or reason == RETIRED
        if source.inception in spared:
            return False
    return False


def retirements_of_sources(trust: TrustState, clone: Signed[NodeRecord]) -> list[RecordId]:
    """The revocations that retire a source of this clone, sorted. Empty if the clone ends too."""
    sources = [each.inception for each in sources_of(clone.record)]
    if (
        not sources
        or trust.is_signer_locally_revoked(clone.id)
        or source_revocation(trust, clone.record)
    ):
        return []
    return sorted(
        signed.id
        for signed in trust.records_of(RevocationRecord)
        if isinstance(record := signed.record, RevocationRecord)
        and (record.org, record.reason) == (clone.record.org, RETIRED)
        and record.subject in sources
    )


def source_revocation(trust: TrustState, clone: NodeRecord) -> RevocationRecord | None:
    """A revocation of one of the sources that does not exempt this clone.

    If a source was retired several times, an exemption in any of those retirements counts.
    """
    if not sources_of(clone):
        return None
    revocations = _revocations_by_issuers(trust, clone.org)
    kept_after_retirement: dict[bytes, list[bytes]] = {}
    for record in revocations:
        if record.reason == RETIRED:
            kept_after_retirement.setdefault(record.subject, []).extend(kept_by(record))
    for record in revocations:
        is_retirement = record.reason == RETIRED
        kept = kept_after_retirement[record.subject] if is_retirement else kept_by(record)
        if descends(clone, Source(record.subject, record.generation), record.reason, kept):
            return record
    return None


def _revocations_by_issuers(trust: TrustState, org: bytes) -> list[RevocationRecord]:
    """The revocations that an organisation has signed with an issuer key or its own keys."""
    return [
        record
        for signed in trust.records_of(RevocationRecord)
        if isinstance(record := signed.record, RevocationRecord) and record.org == org
        if (signer := trust.signed(RecordId(record.signer_record)))
        if isinstance(signer.record, IssuerRecord | OrgRecord)
    ]


def clones_in(trust: TrustState, org: bytes) -> list[NodeRecord]:
    """The newest record of each unrevoked clone in an org, even if expired: it could renew."""
    records = (signed.record for signed in trust.records_of(NodeRecord))
    tagged = {
        each.inception: None
        for each in records
        if isinstance(each, NodeRecord) and each.org == org and sources_of(each)
    }
    found = []
    for chain in filter(None, map(trust.node_chain, tagged)):  # type: ignore[arg-type]
        signed = trust.signed(chain.leaf)
        if signed and isinstance(signed.record, NodeRecord) and not trust.is_locally_revoked(chain):
            found.append(signed.record)
    return found
