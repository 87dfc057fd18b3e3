"""Signs freshness statements without a peer."""

from __future__ import annotations

from hive.trust.crypto.keys import SigningKey
from hive.trust.envelope import Signed, sign_record
from hive.trust.records import (
    FreshnessRecord,
    IssuerRecord,
)
from hive.wire.ids import Digest


def state_freshness(
    issuer: Signed[IssuerRecord],
    signer: SigningKey,
    *,
    index: int,
    at_ms: int,
    revocation_count: int,
    revocation_root: Digest,
    epoch_root: Digest,
) -> Signed[FreshnessRecord]:
    """Signs a freshness statement: the revocations and policy epochs that an issuer knows now."""
    record = FreshnessRecord(
        federation=issuer.record.federation,
        issuer=issuer.record.inception,
        issuer_record=issuer.id,
        index=index,
        at_ms=at_ms,
        revocation_count=revocation_count,
        revocation_root=revocation_root,
        epoch_root=epoch_root,
    )
    return sign_record(record, signer)
