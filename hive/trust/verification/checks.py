"""The checks on a trust record (ingress step 9), one per refusal reason.

A check returns None if the record passes, and otherwise the detail of the refusal. Its docstring
states the rule that it enforces. `chain.STEPS` orders and numbers the checks.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import Final, TypeAlias

from hive.trust import links
from hive.trust.capability import Capability, are_narrower, are_within, is_narrower_place
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import Signed
from hive.trust.links import DATED, IDENTITIES, Case, Requirement
from hive.trust.records import (
    SEAL_KEEPS_CLONE,
    AgentRecord,
    FreshnessRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    PagedRevocation,
    RevocationRecord,
    RootRecord,
    inception,
    kind_of,
)
from hive.trust.seals.head_tree import seal_root
from hive.wire.clock import HLC_AHEAD_MS_MAX
from hive.wire.ids import Inception
from hive.wire.schema import Record

NODE_CAP_FACTOR: Final = 4
NODE_CAP_MARGIN: Final = 1_024

Rank: TypeAlias = tuple[int, bool, int]
"""A record's sort key: generation, whether its start time has passed, and its start time."""


def foreign_federation(case: Case) -> str | None:
    """The first root must hash to the federation id, and other records must contain that id."""
    federation = case.known.federation
    if isinstance(case.record, RootRecord) and not case.record.number:
        return None if bytes(case.signed.id) == federation else "another federation's first root"
    named = getattr(case.record, "federation", b"")
    return None if named == federation else f"it names {bytes(named).hex()[:12]}"


def empty_life(case: Case) -> str | None:
    """A validity period must start before it ends."""
    record = case.record
    if isinstance(record, DATED) and record.not_before_ms >= record.not_after_ms:
        return "it expires before it becomes valid"
    return None


def life_too_long(case: Case) -> str | None:
    """A validity period must not exceed the maximum for the record's kind."""
    record = case.record
    if not isinstance(record, DATED):
        return None
    life_ms = record.not_after_ms - record.not_before_ms
    life_ms_max = links.LIVES_MS_MAX[type(record)]
    return (
        f"its lifetime of {life_ms} ms exceeds {life_ms_max} ms" if life_ms > life_ms_max else None
    )


def begins_ms(record: Record) -> int:
    """When a record begins or is dated; 0 for one without a date."""
    at_ms: int = record.not_before_ms if isinstance(record, DATED) else getattr(record, "at_ms", 0)
    return at_ms


def has_begun(record: Record, now_ms: int) -> bool:
    """Whether a record's start time has passed, allowing for clock skew."""
    return begins_ms(record) - now_ms <= HLC_AHEAD_MS_MAX


def precedence(record: OrgRecord | IssuerRecord | NodeRecord | AgentRecord, now_ms: int) -> Rank:
    """Ranks an identity's records: by generation, then by the latest start time that has passed.

    A record admitted while this peer's clock was ahead ranks low until its start time.
    """
    return record.generation, has_begun(record, now_ms), record.not_before_ms


def not_yet_valid(case: Case) -> str | None:
    """A record must not start further in the future than the tolerated clock skew.

    Revocations are exempt: they apply immediately, even if the signer's clock is ahead.
    """
    if isinstance(case.record, RevocationRecord):
        return None
    ahead_ms = begins_ms(case.record) - case.now_ms
    return f"it becomes valid in {ahead_ms} ms" if ahead_ms > HLC_AHEAD_MS_MAX else None


def signer_unknown(case: Case) -> str | None:
    """The record's signer and predecessor must already be admitted."""
    return "its signer or predecessor is not known" if links.missing_of(case) else None


def signer_of_wrong_kind(case: Case) -> str | None:
    """The signer must be of a kind that `links.SIGNER_KINDS` allows for this record."""
    kinds = links.SIGNER_KINDS[kind_of(case.record)]
    if case.signer is None or isinstance(case.signer.record, kinds):
        return None
    return f"a {case.signer.record.LABEL} cannot sign a {case.record.LABEL}"


def signer_of_other_org(case: Case) -> str | None:
    """The record's org is its signer's org."""
    own = links.org_of(case.signed)
    if own is None or case.signer is None or isinstance(case.record, OrgRecord):
        return None
    signers = links.org_of(case.signer)
    return None if signers is None or signers == own else "its signer belongs to another org"


def signer_superseded(case: Case) -> str | None:
    """An org record must start before the root that signed it was replaced, or have a cover.

    A covered record is admitted only as the signer of others; see `void_records`.
    """
    if not isinstance(case.record, OrgRecord) or case.signer is None:
        return None
    if case.record.not_before_ms < case.known.reign_ends_ms(case.signer.id):
        return None
    if case.known.cover_of(case.record):
        return None
    return "its root was not in force at its start time"


def signed_outside_life(case: Case) -> str | None:
    """A revocation or freshness statement must be dated within its signer's validity period."""
    record, signer = case.record, case.signer
    if not isinstance(record, RevocationRecord | FreshnessRecord) or signer is None:
        return None
    dates = signer.record
    if isinstance(dates, DATED) and dates.not_before_ms <= record.at_ms <= dates.not_after_ms:
        return None
    return "its signer was not valid at the time of signing"


def unsound_key(case: Case) -> str | None:
    """Every key is a canonical point of the main subgroup."""
    for position, key in enumerate(links.keys_of(case.record)):
        if not case.known.is_sound(key):
            return f"key {position}"
    return None


def repeated_key(case: Case) -> str | None:
    """No key or next-key commitment may appear twice."""
    digests = [key.digest for key in links.keys_of(case.record)]
    committed, _ = links.commitment_of(case.record)
    if len(dict.fromkeys(digests)) < len(digests):
        return "a key appears twice"
    return None if len(dict.fromkeys(committed)) == len(committed) else "a commitment appears twice"


def unreachable_threshold(case: Case) -> str | None:
    """The record must list enough keys, holders and commitments to meet its thresholds."""
    record = case.record
    if not isinstance(record, RootRecord | OrgRecord):
        return None
    signer_count = len(record.keys)
    if isinstance(record, RootRecord):
        signer_count = len(dict.fromkeys(entry.holder for entry in record.keys))
    if record.threshold > signer_count:
        return f"{record.threshold} of {signer_count}"
    if record.next_threshold > len(record.next_digests):
        return f"next {record.next_threshold} of {len(record.next_digests)}"
    return None


def foreign_signature(case: Case) -> str | None:
    """Only keys that the record needs have signed it, so its envelope cannot be padded."""
    allowed = _digests(key for need in case.requirements for key in need.keys)
    for entry in case.signed.signatures:
        if entry.key_digest not in allowed:
            return f"key {entry.key_digest.hex()[:12]} is not one of its signers"
    return None


def threshold_not_met(case: Case) -> str | None:
    """Enough different keys of the signer have signed."""
    return _unmet_threshold(case, [need for need in case.requirements if not need.is_commitment])


def _unmet_threshold(case: Case, needs: Sequence[Requirement]) -> str | None:
    for need in needs:
        count = len(_signers(case.signed, need))
        if count < need.threshold:
            return f"{count} of {need.threshold} of {need.what}"
    return None


def holders_not_distinct(case: Case) -> str | None:
    """A root's threshold must be met by distinct organisations, not just distinct keys."""
    for need in case.requirements:
        signers = _signers(case.signed, need) if need.holders else []
        holders = dict.fromkeys(need.holders[position] for position in signers)
        if len(holders) < min(need.threshold, len(signers)):
            return f"{len(holders)} of {need.threshold} holders of {need.what}"
    return None


def _signers(signed: Signed[Record], need: Requirement) -> list[int]:
    """The positions of the needed keys that appear among the signatures, each key once."""
    present = _digests_of_entries(signed)
    first = {key.digest: position for position, key in reversed(list(enumerate(need.keys)))}
    return [position for digest, position in first.items() if digest in present]


def _digests_of_entries(signed: Signed[Record]) -> dict[bytes, None]:
    return dict.fromkeys(entry.key_digest for entry in signed.signatures)


def _digests(keys: Iterable[PublicKey]) -> dict[bytes, PublicKey]:
    return {key.digest: key for key in keys}


def may_not_issue(case: Case) -> str | None:
    """A node needs `issue_agent` to sign an agent record or a revocation."""
    if case.signer is None or not isinstance(case.signer.record, NodeRecord):
        return None
    if not isinstance(case.record, AgentRecord | RevocationRecord):
        return None
    if links.issuable_of(case.signer.record):
        return None
    return "the node does not hold issue_agent"


def rights_amplified(case: Case) -> str | None:
    """Each capability, assertions included, is a subset of one of the signer's (P3)."""
    if case.signer is None:
        return None
    offered = links.issuable_of(case.signer.record)
    for capability in _delegated(case.record):
        if not are_narrower((capability,), offered):
            assertions = ", ".join(capability.assertions) or "none"
            return f"{capability.prefix!r}, actions {capability.actions:#x}, asserts {assertions}"
    return None


def _delegated(record: Record) -> Sequence[Capability]:
    """The capabilities that the signer delegates through this record."""
    return () if isinstance(record, OrgRecord) else links.capabilities_of(record)


def region_outside(case: Case) -> str | None:
    """An issuer stays within its org's regions, a node within its issuer's."""
    record = case.record
    offered = getattr(case.signer.record, "regions", ()) if case.signer else ()
    wanted: Sequence[str] = ()
    match record:
        case IssuerRecord():
            if not is_narrower_place(record.regions, offered):
                return "the issuer's regions exceed its org's"
            return _capability_outside(record)
        case NodeRecord():
            wanted = (record.region,)
    return (
        f"region {wanted[0]} is not allowed by its signer"
        if not are_inside(wanted, offered)
        else None
    )


def are_inside(wanted: Sequence[str], offered: Sequence[str]) -> bool:
    """Whether every wanted region is offered. Empty `offered` means every region."""
    return not offered or are_within(wanted, offered)


def _capability_outside(record: IssuerRecord) -> str | None:
    for capability in record.capabilities:
        if not is_narrower_place(capability.regions, record.regions):
            return f"the capability under {capability.prefix!r} exceeds the issuer's regions"
    return None


def revokes_beyond(case: Case) -> str | None:
    """Only an org may revoke itself, up to the signing generation. A root revokes only orgs."""
    record, signer = case.record, case.signer
    if not isinstance(record, RevocationRecord) or signer is None:
        return None
    own = signer.record
    if isinstance(own, IDENTITIES) and own.inception == record.subject:
        if not isinstance(own, OrgRecord):
            return "only an organisation can revoke itself"
        if record.generation > own.generation:
            return (
                f"generation {record.generation} cannot be revoked by keys of generation "
                f"{own.generation}"
            )
    if isinstance(own, RootRecord):
        return None if record.subject == record.org else "a root can revoke only organisations"
    return None


def freshness_not_named(case: Case) -> str | None:
    """A statement is by an issuer that the root names, a member signer or this organisation."""
    record, signer = case.record, case.signer
    if not isinstance(record, FreshnessRecord) or signer is None:
        return None
    if isinstance(signer.record, IssuerRecord) and signer.record.inception != record.issuer:
        return "the statement's issuer is not its signer"
    is_own = case.known.own_org is not None and links.org_of(signer) == case.known.own_org
    if is_own or record.issuer in case.known.freshness_issuers:
        return None
    return None if case.known.is_by_member_signer(record) else "the root does not list its issuer"


def signer_revoked(case: Case) -> str | None:
    """A freshness statement needs an unrevoked issuer. Other records are admitted as history."""
    if not isinstance(case.record, FreshnessRecord) or case.signer is None:
        return None
    ended = case.known.is_signer_locally_revoked(case.signer.id)
    return "its issuer is revoked" if ended else None


def wrong_generation(case: Case) -> str | None:
    """A root number must increase by one, and a generation must be consistent with `previous`."""
    record = case.record
    if isinstance(record, RootRecord):
        return _wrong_root_number(record, case.signer)
    if not isinstance(record, IDENTITIES):
        return None
    if case.previous is None:
        if record.previous:
            return "its predecessor's id is malformed"
        return "a later generation names no predecessor" if record.generation else None
    previous = case.previous.record
    if type(previous) is not type(record) or not isinstance(previous, IDENTITIES):
        return f"its predecessor is a {previous.LABEL}"
    if record.generation in (max(previous.generation, 1), previous.generation + 1):
        return None
    return f"{record.generation} after {previous.generation}"


def _wrong_root_number(record: RootRecord, signer: Signed[Record] | None) -> str | None:
    if signer is None or not isinstance(signer.record, RootRecord):
        return None
    expected = signer.record.number + 1
    return None if record.number == expected else f"got number {record.number}, expected {expected}"


def broken_commitment(case: Case) -> str | None:
    """A rotation must be signed by the committed keys, and a renewal must not change any key."""
    short = _unmet_threshold(case, [need for need in case.requirements if need.is_commitment])
    record = case.record
    if short or not isinstance(record, IDENTITIES) or case.previous is None:
        return short
    previous = case.previous.record
    if links.is_rotation(record, previous):
        return None
    same_keys = links.keys_of(record) == links.keys_of(previous)
    if same_keys and links.commitment_of(record) == links.commitment_of(previous):
        return None
    return "a renewal must not change the keys or commitment"


def wrong_inception(case: Case) -> str | None:
    """Generation 0 must hash to its inception. Later ones must keep the inception and org."""
    record = case.record
    if not isinstance(record, IDENTITIES):
        return None
    if case.previous is not None:
        previous = case.previous.record
        same = isinstance(previous, IDENTITIES) and previous.inception == record.inception
        if same and links.org_of(case.previous) == links.org_of(case.signed):
            return None
        return "its predecessor belongs to another identity"
    org = b"" if isinstance(record, OrgRecord) else record.org
    digests, _ = links.commitment_of(record)
    begun = inception(record.LABEL, links.keys_of(record), digests, org)
    return None if begun == record.inception else "its initial keys do not match its inception id"


def wrong_seal(case: Case) -> str | None:
    """A seal lists each chain once, in order, under the root that is signed."""
    record = case.record
    if not isinstance(record, RevocationRecord):
        return None
    if any(left.chain >= right.chain for left, right in pairwise(record.seal)):
        return "its entries are not sorted, or a chain appears twice"
    if isinstance(record, PagedRevocation):
        return "it lists log heads outside its pages" if _lists_heads(record) else None
    return (
        None
        if seal_root(record.seal) == record.seal_root
        else "its Merkle root does not match its entries"
    )


def _lists_heads(record: RevocationRecord) -> bool:
    return any(entry.head != SEAL_KEEPS_CLONE for entry in record.seal)


def quota_exceeded(case: Case) -> str | None:
    """Caps the nodes of a hostile issuer. The issuer itself enforces the exact quota.

    A verifier cannot: it may get a node's record before the revocation that freed its place, or
    after the records of a later, higher quota.
    """
    record, signer = case.record, case.signer
    if not isinstance(record, NodeRecord) or signer is None:
        return None
    org_id = links.signer_id_of(signer.record)
    org = case.known.signed(org_id) if org_id else None
    if org is None or not isinstance(org.record, OrgRecord):
        return None
    inception, cap = Inception(record.org), node_cap(org.record.node_quota)
    if (count := case.known.node_count(inception, record, cap)) < cap:
        return None
    quota = max(org.record.node_quota, case.known.highest_node_quota(inception))
    return (
        f"{count} nodes are far beyond the quota of {quota}" if count >= node_cap(quota) else None
    )


def node_cap(quota: int) -> int:
    """The most nodes of one org, retired ones included, whose records may overlap in time."""
    return NODE_CAP_FACTOR * quota + NODE_CAP_MARGIN


def forged_signature(case: Case) -> str | None:
    """Every signature verifies under the strict profile."""
    keys = _digests(key for need in case.requirements for key in need.keys)
    label = case.record.LABEL
    for entry in case.signed.signatures:
        key = keys.get(entry.key_digest)
        if key and not case.known.verifies(key, label, case.signed.subject, entry.octets):
            return f"the signature of key {entry.key_digest.hex()[:12]} is invalid"
    return None
