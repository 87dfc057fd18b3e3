"""Verifies trust records, and derives a leaf's effective rights from its chain.

A record is verified once, on admission, against the records admitted before it. Every admitted
record therefore has a verified chain up to the first root, R(0), whose id is the federation id.
Building a chain later needs no cryptography.

Expired records are admitted, because an old delta is checked as of the time it was written. A
chain's validity period is the intersection of the periods of its records.

These are the substeps of ingress step 9, cheapest first. Refusals cite their numbers.

- 9.1 Federation: R(0) hashes to the federation id, and every other record contains that id.
- 9.2 Validity period: it is not empty, too long for its kind, or in the future.
- 9.3 Signer: it is known (otherwise the record waits) and of the right kind and org. A root must
  have been in force, and the signer of a revocation or freshness statement must have been valid.
- 9.4 Keys: none is small-order, non-canonical or repeated, and the thresholds can be met.
- 9.5 Threshold: enough distinct keys signed (for roots, of distinct holders), and no others.
- 9.6 Rights: capabilities, regions and assertions are within the signer's. A signing node needs
  `issue_agent`. Revocations and freshness statements stay within the signer's authority.
- 9.7 Generation: a rotation advances it by one and is signed by the committed keys. Generation 0
  hashes to its inception, and a seal hashes to its root.
- 9.8 Quota: the org's concurrently valid nodes stay within a cap far above its quota.
- 9.9 Signatures: all verify (TUF 1.0 section 5.3 for roots, KERI pre-rotation for keys).

A rotation needs both the signer and the committed keys, so neither a stolen current key nor an
issuer alone can take over an identity. If two roots have the same number, both are kept and the
smaller id wins, so the order of arrival does not matter.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.trust import links
from hive.trust.capability import Capability
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import Signed
from hive.trust.links import DATED, IDENTITIES, Case, Known
from hive.trust.records import IssuerRecord, NodeRecord, OrgRecord, RootRecord, SessionRecord
from hive.trust.revocation import Subject
from hive.trust.verdicts import Reason, TrustRefusal
from hive.trust.verification import checks
from hive.wire.ids import Inception, RecordId
from hive.wire.schema import Record

CHAIN_LENGTH_MAX: Final = 6
"""Root, org, issuer, node, agent, session."""


@dataclass(frozen=True, slots=True)
class Step:
    """One check with its number and the reason it refuses with."""

    number: str
    reason: Reason
    refuses: Callable[[Case], str | None]


STEPS: Final[tuple[Step, ...]] = (
    Step("9.1", Reason.FOREIGN_FEDERATION, checks.foreign_federation),
    Step("9.2", Reason.EMPTY_LIFE, checks.empty_life),
    Step("9.2", Reason.LIFE_TOO_LONG, checks.life_too_long),
    Step("9.2", Reason.NOT_YET_VALID, checks.not_yet_valid),
    Step("9.3", Reason.SIGNER_UNKNOWN, checks.signer_unknown),
    Step("9.3", Reason.SIGNER_OF_WRONG_KIND, checks.signer_of_wrong_kind),
    Step("9.3", Reason.SIGNER_OF_OTHER_ORG, checks.signer_of_other_org),
    Step("9.3", Reason.SIGNER_SUPERSEDED, checks.signer_superseded),
    Step("9.3", Reason.SIGNED_OUTSIDE_LIFE, checks.signed_outside_life),
    Step("9.4", Reason.UNSOUND_KEY, checks.unsound_key),
    Step("9.4", Reason.REPEATED_KEY, checks.repeated_key),
    Step("9.4", Reason.UNREACHABLE_THRESHOLD, checks.unreachable_threshold),
    Step("9.5", Reason.FOREIGN_SIGNATURE, checks.foreign_signature),
    Step("9.5", Reason.THRESHOLD_NOT_MET, checks.threshold_not_met),
    Step("9.5", Reason.HOLDERS_NOT_DISTINCT, checks.holders_not_distinct),
    Step("9.6", Reason.MAY_NOT_ISSUE, checks.may_not_issue),
    Step("9.6", Reason.RIGHTS_AMPLIFIED, checks.rights_amplified),
    Step("9.6", Reason.REGION_OUTSIDE, checks.region_outside),
    Step("9.6", Reason.REVOKES_BEYOND, checks.revokes_beyond),
    Step("9.6", Reason.FRESHNESS_NOT_NAMED, checks.freshness_not_named),
    Step("9.6", Reason.SIGNER_REVOKED, checks.signer_revoked),
    Step("9.7", Reason.WRONG_GENERATION, checks.wrong_generation),
    Step("9.7", Reason.BROKEN_COMMITMENT, checks.broken_commitment),
    Step("9.7", Reason.WRONG_INCEPTION, checks.wrong_inception),
    Step("9.7", Reason.WRONG_SEAL, checks.wrong_seal),
    Step("9.8", Reason.QUOTA_EXCEEDED, checks.quota_exceeded),
    Step("9.9", Reason.FORGED_SIGNATURE, checks.forged_signature),
)


def judge(case: Case, steps: Sequence[Step]) -> TrustRefusal | None:
    """The refusal of the first failing step, or None if the record passes every step."""
    for step in steps:
        detail = step.refuses(case)
        if detail is not None:
            return TrustRefusal(step.reason, detail, step.number)
    return None


@dataclass(frozen=True, slots=True)
class Chain:
    """A leaf record's identity, effective capabilities and validity, derived from its ancestors.

    `kind` is the leaf's label ("org", "issuer", "node", "agent", "session"). A session acts for its
    parent, so its `identity_kind`, name, region, identity and generation are the parent's. `region`
    is set only for nodes. `issuer` is an inception, empty for an org.
    """

    leaf: RecordId
    kind: str
    identity_kind: str
    identity: Inception
    org: Inception
    org_name: str
    name: str
    key: PublicKey
    region: str
    generation: int
    capabilities: tuple[Capability, ...]
    not_before_ms: int
    not_after_ms: int
    record_ids: tuple[RecordId, ...]
    issuer: Inception
    subjects: tuple[Subject, ...]
    custody_class: str = ""
    own_not_after_ms: int = 0
    """The first expiry among the records that the organisation signs itself: issuer and below."""
    is_under_void_record: bool = False
    """Whether its organisation record is void, so that it should be renewed under a valid one."""

    def is_valid_at(self, wall_ms: int) -> bool:
        """Whether every record of the chain is valid at this time. Ignores revocations."""
        return self.not_before_ms <= wall_ms <= self.not_after_ms

    def is_valid_within_org_at(self, wall_ms: int) -> bool:
        """Like `is_valid_at`, but the organisation's record and the root may have expired."""
        return self.not_before_ms <= wall_ms <= max(self.not_after_ms, self.own_not_after_ms)

    def allows(self, action: int, namespace: str, region: str, wall_ms: int) -> bool:
        """Whether any capability permits the action for the given namespace, region and time.

        A shared namespace also needs `is_valid_at`, which ingress and the access policy check.
        """
        return self.is_valid_within_org_at(wall_ms) and any(
            capability.allows(action, namespace, region, wall_ms)
            for capability in self.capabilities
        )


def walk(leaf: RecordId, known: Known) -> Chain | None:
    """The chain of an admitted leaf; None if a record is missing, or void without a cover."""
    links_up: list[Signed[Record]] = []
    at: RecordId | None = leaf
    while at is not None and len(links_up) < CHAIN_LENGTH_MAX:
        signed = known.recalled(at)
        if signed is None:
            return None
        links_up.append(signed)
        at = None if isinstance(signed.record, RootRecord) else links.signer_id_of(signed.record)
    path = links_up[::-1]
    if len(path) < 2 or not isinstance(path[0].record, RootRecord):
        return None
    org = path[1]
    if not isinstance(org.record, OrgRecord):
        return None
    chain = _chain_along(path, org.record)
    if chain is None or org.record.not_before_ms < known.reign_ends_ms(path[0].id):
        return chain
    if org.id == leaf or (cover := known.cover_of(org.record)) is None:
        return None
    return replace(chain, not_after_ms=min(chain.not_after_ms, cover[0]), is_under_void_record=True)


def _chain_along(path: Sequence[Signed[Record]], org: OrgRecord) -> Chain | None:
    leaf = path[-1]
    holder = path[-2] if isinstance(leaf.record, SessionRecord) else leaf
    identity = holder.record
    dated = [link.record for link in path if isinstance(link.record, DATED)]
    if not isinstance(identity, IDENTITIES) or not isinstance(leaf.record, DATED):
        return None
    return Chain(
        leaf=leaf.id,
        kind=leaf.record.LABEL,
        identity_kind=identity.LABEL,
        identity=Inception(identity.inception),
        org=Inception(org.inception),
        org_name=org.name,
        name=identity.name if not isinstance(identity, IssuerRecord) else "",
        key=links.keys_of(leaf.record)[0],
        region=identity.region if isinstance(identity, NodeRecord) else "",
        generation=identity.generation,
        capabilities=links.capabilities_of(leaf.record),
        not_before_ms=max(record.not_before_ms for record in dated),
        not_after_ms=min(record.not_after_ms for record in dated),
        record_ids=tuple(link.id for link in path),
        issuer=_issuer_of(path),
        subjects=tuple(_subject(link) for link in path[1:]),
        custody_class=getattr(identity, "custody_class", ""),
        own_not_after_ms=min((record.not_after_ms for record in dated[2:]), default=0),
    )


def _issuer_of(path: Sequence[Signed[Record]]) -> Inception:
    for link in path:
        if isinstance(link.record, IssuerRecord):
            return Inception(link.record.inception)
    return Inception(b"")


def _subject(link: Signed[Record]) -> Subject:
    record = link.record
    if isinstance(record, IDENTITIES):
        return Subject(record.LABEL, record.inception, record.generation)
    return Subject(record.LABEL, link.id, 0)
