"""Rotates a key in one call, for a test that holds all keys."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Sequence

from hive.lazy_dataclass import dataclass
from hive.trust.crypto.keys import PublicKey, SigningKey
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.rotation import _require_committed, next_generation
from hive.trust.records import (
    AGENT_LIFE_MS,
    ISSUER_LIFE_MS,
    NODE_LIFE_MS,
    ORG_LIFE_MS,
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    RootRecord,
    SealEntry,
)
from hive.trust.revocation import ROTATED, make_revocation
from hive.wire.ids import Digest, FederationId, Inception, RecordId
from hive.wire.schema import Record


@dataclass(frozen=True, slots=True)
class Rotation[T: Record]:
    """The new generation and the seal of the old one."""

    record: Signed[T]
    revocation: Signed[RevocationRecord]


def rotate_agent(
    parent: Signed[IssuerRecord] | Signed[NodeRecord],
    signer: SigningKey,
    old: Signed[AgentRecord],
    *,
    revealed: SigningKey,
    next_digest: Digest,
    seal: Iterable[SealEntry],
    now_ms: int,
    life_ms: int = AGENT_LIFE_MS,
) -> Rotation[AgentRecord]:
    """Signs an agent's next generation and revokes the old one. The caller holds all keys."""
    key = revealed.public
    record = next_generation(
        parent.id, old, key=key, next_digest=next_digest, now_ms=now_ms, life_ms=life_ms
    )
    signed = sign_record(record, signer, revealed)
    return Rotation(signed, _seal_old(old, parent.id, (signer,), seal, now_ms))


def rotate_node(
    issuer: Signed[IssuerRecord],
    signer: SigningKey,
    old: Signed[NodeRecord],
    *,
    revealed: SigningKey,
    next_digest: Digest,
    datagram_key: bytes,
    seal: Iterable[SealEntry],
    now_ms: int,
    life_ms: int = NODE_LIFE_MS,
) -> Rotation[NodeRecord]:
    """Signs a node's next generation and revokes the old one. The caller holds all keys."""
    record = next_generation(
        issuer.id,
        old,
        key=revealed.public,
        next_digest=next_digest,
        datagram_key=datagram_key,
        now_ms=now_ms,
        life_ms=life_ms,
    )
    signed = sign_record(record, signer, revealed)
    return Rotation(signed, _seal_old(old, issuer.id, (signer,), seal, now_ms))


def rotate_issuer(
    org: Signed[OrgRecord],
    signers: Sequence[SigningKey],
    old: Signed[IssuerRecord],
    *,
    revealed: SigningKey,
    next_digest: Digest,
    seal: Iterable[SealEntry],
    now_ms: int,
    life_ms: int = ISSUER_LIFE_MS,
) -> Rotation[IssuerRecord]:
    """The issuer's next generation; what the old one issued must be issued again."""
    _require_committed(old.record, (revealed.public,))
    record = dataclasses.replace(
        old.record,
        org_record=org.id,
        key=revealed.public,
        next_key_digest=next_digest,
        generation=old.record.generation + 1,
        previous=old.id,
        not_before_ms=now_ms,
        not_after_ms=now_ms + life_ms,
    )
    signed = sign_record(record, *signers, revealed)
    return Rotation(signed, _seal_old(old, org.id, signers, seal, now_ms))


def next_org(
    root: Signed[RootRecord],
    old: Signed[OrgRecord],
    *,
    keys: Sequence[PublicKey],
    threshold: int,
    next_digests: Sequence[bytes],
    next_threshold: int,
    now_ms: int,
    life_ms: int = ORG_LIFE_MS,
) -> OrgRecord:
    """The org's next generation, unsigned: roots and revealed keys sign it in a ceremony."""
    _require_committed(old.record, keys)
    return dataclasses.replace(
        old.record,
        root_record=root.id,
        keys=tuple(keys),
        threshold=threshold,
        next_digests=tuple(next_digests),
        next_threshold=next_threshold,
        generation=old.record.generation + 1,
        previous=old.id,
        not_before_ms=now_ms,
        not_after_ms=now_ms + life_ms,
    )


def seal_org(
    old: Signed[OrgRecord],
    new: Signed[OrgRecord],
    signers: Sequence[SigningKey],
    *,
    seal: Iterable[SealEntry],
    now_ms: int,
) -> Signed[RevocationRecord]:
    """Revokes an org's old generation with the keys of its new one."""
    return _seal_old(old, new.id, signers, seal, now_ms)


def rotate_org(
    root: Signed[RootRecord],
    root_signers: Sequence[SigningKey],
    old: Signed[OrgRecord],
    *,
    revealed: Sequence[SigningKey],
    threshold: int,
    next_digests: Sequence[bytes],
    next_threshold: int,
    seal: Iterable[SealEntry],
    now_ms: int,
) -> Rotation[OrgRecord]:
    """Runs `next_org` and `seal_org` for a caller that holds all the keys."""
    record = next_org(
        root,
        old,
        keys=[key.public for key in revealed],
        threshold=threshold,
        next_digests=next_digests,
        next_threshold=next_threshold,
        now_ms=now_ms,
    )
    signed = sign_record(record, *root_signers, *revealed)
    return Rotation(signed, seal_org(old, signed, revealed, seal=seal, now_ms=now_ms))


def _seal_old(
    old: Signed[OrgRecord] | Signed[IssuerRecord] | Signed[NodeRecord] | Signed[AgentRecord],
    signer_record: RecordId,
    signers: Sequence[SigningKey],
    seal: Iterable[SealEntry],
    now_ms: int,
) -> Signed[RevocationRecord]:
    record = old.record
    revocation = make_revocation(
        federation=FederationId(record.federation),
        org=Inception(record.inception if isinstance(record, OrgRecord) else record.org),
        signer_record=signer_record,
        subject=Inception(record.inception),
        generation=record.generation,
        reason=ROTATED,
        at_ms=now_ms,
        seal=seal,
    )
    return sign_record(revocation, *signers)
