"""Revocations, and the seals that decide which deltas of a revoked key stay valid.

A revocation names a subject and a generation. Its seal lists the last valid sequence and head of
each of the subject's logs; an omitted log is sealed at 0. Revocations are kept permanently, because
old deltas must stay verifiable. If several apply, a position is valid only if every seal includes
it. Retirement revokes all generations, including future ones. After a revocation for any other
reason, the identity can continue with its next generation.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping
from itertools import islice
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.trust.envelope import Signed
from hive.trust.records import (
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    PagedRevocation,
    RevocationRecord,
    RootRecord,
    SealEntry,
    SessionRecord,
)
from hive.trust.seals.head_tree import seal_root
from hive.trust.seals.paged_seals import SealPages, root_of
from hive.trust.verdicts import GOOD, Sealed, Standing, Undecided
from hive.wire.ids import Digest, FederationId, Inception, RecordId
from hive.wire.schema import Record

ROTATED: Final = "rotated"
COMPROMISED: Final = "compromised"
RETIRED: Final = "retired"

_SUBJECTS: Final[dict[type[Record], tuple[str, ...]]] = {
    RootRecord: (OrgRecord.LABEL,),
    OrgRecord: tuple(
        cls.LABEL for cls in (OrgRecord, IssuerRecord, NodeRecord, AgentRecord, SessionRecord)
    ),
    IssuerRecord: (NodeRecord.LABEL, AgentRecord.LABEL, SessionRecord.LABEL),
    NodeRecord: (AgentRecord.LABEL, SessionRecord.LABEL),
}
"""The kinds of subject that each kind of signer can revoke."""


def make_revocation(
    *,
    federation: FederationId,
    org: Inception,
    signer_record: RecordId,
    subject: Inception,
    generation: int,
    reason: str,
    at_ms: int,
    seal: Iterable[SealEntry] = (),
) -> RevocationRecord:
    """The unsigned revocation, its entries sorted by chain."""
    entries = tuple(sorted(seal, key=lambda entry: entry.chain))
    return RevocationRecord(
        federation=federation,
        org=org,
        signer_record=signer_record,
        subject=subject,
        generation=generation,
        reason=reason,
        at_ms=at_ms,
        seal_root=seal_root(entries),
        seal=entries,
    )


@dataclass(frozen=True, slots=True)
class Subject:
    """One identity of a chain: what a revocation can name."""

    kind: str
    inception: bytes
    generation: int


@dataclass(frozen=True, slots=True)
class _Entry:
    """One revocation, indexed for lookups."""

    id: RecordId
    org: bytes
    generation: int
    reason: str
    kinds: tuple[str, ...]
    signer: bytes | None
    seal: Mapping[bytes, tuple[int, bytes]] | None
    """The last valid position of each listed chain; None if the seal is in pages."""
    is_by_root: bool

    def reaches(self, org: bytes, subject: Subject, subjects: tuple[Subject, ...]) -> bool:
        """Whether the revocation applies to `subject`, one of a chain's `subjects`."""
        return (
            self.org == org
            and (subject.generation <= self.generation or self.reason == RETIRED)
            and subject.kind in self.kinds
            and (self.signer is None or any(other.inception == self.signer for other in subjects))
        )


class RevocationIndex:
    """All admitted revocations by subject. `TrustState` limits their number."""

    def __init__(self, pages: SealPages) -> None:
        self.pages = pages
        self._by_subject: dict[bytes, list[_Entry]] = {}
        self._sorted: tuple[RecordId, ...] | None = ()
        self._ids: dict[RecordId, _Entry] = {}

    def add(self, signed: Signed[RevocationRecord], signer: Record) -> None:
        """Indexes an admitted revocation. `signer` is the record whose keys signed it."""
        record = signed.record
        if isinstance(record, PagedRevocation):
            self.pages.expect(signed.id, root_of(record))
        seal = {item.chain: (item.last_sequence, item.head) for item in record.seal}
        entry = _Entry(
            signed.id,
            record.org,
            record.generation,
            record.reason,
            _SUBJECTS[type(signer)],
            signer.inception if isinstance(signer, NodeRecord) else None,
            None if isinstance(record, PagedRevocation) else seal,
            isinstance(signer, RootRecord),
        )
        self._by_subject.setdefault(record.subject, []).append(entry)
        self._ids[signed.id] = entry
        self._sorted = None

    @property
    def count(self) -> int:
        """The number of revocations, which never decreases."""
        return len(self._ids)

    def ids(self) -> tuple[RecordId, ...]:
        """The ids of all revocations, sorted."""
        if self._sorted is None:
            self._sorted = tuple(sorted(self._ids))
        return self._sorted

    def first_ids(self, count: int) -> list[RecordId]:
        """The ids of the `count` revocations that were admitted first, sorted."""
        return sorted(islice(self._ids, count))

    def exits_of(self, org: bytes, is_replaced: Callable[[int], bool]) -> list[RecordId]:
        """The revocations that end an organisation's membership.

        These are its retirement, and any revocation of its current keys by the root. `is_replaced`
        tells whether the organisation has rotated a generation of its keys.
        """
        return [
            entry.id
            for entry in self._by_subject.get(org, ())
            if entry.org == org and OrgRecord.LABEL in entry.kinds
            if entry.reason == RETIRED or (entry.is_by_root and not is_replaced(entry.generation))
        ]

    def first_reaching(
        self, org: bytes, subjects: tuple[Subject, ...], apart_from: Container[RecordId] = ()
    ) -> Sealed | None:
        """The first revocation that applies to any of the subjects, regardless of its seal."""
        for entry in self._reaching(org, subjects, apart_from):
            return Sealed(entry.reason, entry.id)
        return None

    def reasons_for(self, org: bytes, identity: bytes) -> list[str]:
        """The reason of each revocation that names an identity, whoever signed it."""
        return [entry.reason for entry in self._by_subject.get(identity, ()) if entry.org == org]

    def all_reaching(self, org: bytes, subjects: tuple[Subject, ...]) -> list[RecordId]:
        """Every revocation that applies to any of the subjects."""
        return [entry.id for entry in self._reaching(org, subjects)]

    def standing(
        self,
        org: bytes,
        subjects: tuple[Subject, ...],
        chain: Digest,
        sequence: int,
        delta_id: bytes,
        apart_from: Container[RecordId] = (),
    ) -> Standing:
        """Whether this log position is within the seal of every revocation of the subjects."""
        found: Standing = GOOD
        for entry in self._reaching(org, subjects, apart_from):
            end = self.seal_entry(entry.id, chain)
            if end is None:
                found = Undecided(entry.id)
            elif sequence >= end.last_sequence and (sequence, delta_id) != (
                end.last_sequence,
                end.head,
            ):
                return Sealed(entry.reason, entry.id)
        return found

    def seal_entry(self, revocation: RecordId, chain: bytes) -> SealEntry | None:
        """A chain's entry, with sequence 0 if the seal omits it; None if its page is missing."""
        seal = self._ids[revocation].seal
        if seal is None:
            return self.pages.entry(revocation, chain)
        return SealEntry(chain, *seal.get(chain, (0, b"")))

    def _reaching(
        self, org: bytes, subjects: tuple[Subject, ...], apart_from: Container[RecordId] = ()
    ) -> Iterable[_Entry]:
        if not self._by_subject:
            return
        for subject in subjects:
            for entry in self._by_subject.get(subject.inception, ()):
                if entry.reaches(org, subject, subjects) and entry.id not in apart_from:
                    yield entry
