"""Rotation with pre-rotation (KERI): the next key was committed to before it was needed.

A rotation produces two records: the new generation, signed by the issuer and the new key, and a
revocation with reason "rotated" that seals the old generation's logs. The revocation never comes
first, because the identity could then not write. The old key stays valid without it, so it follows
as soon as the new key is in use and the old key's writes are stored.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Sequence

from hive.errors import StateError
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import Signed
from hive.trust.identity.issuing import renewal_of
from hive.trust.links import commitment_of
from hive.trust.records import (
    NODE_LIFE_MS,
    ORG_LIFE_MS,
    AgentRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    RootRecord,
    SealEntry,
)
from hive.trust.revocation import ROTATED, make_revocation
from hive.wire.ids import FederationId, Inception, RecordId
from hive.wire.schema import Record


def next_generation[M: NodeRecord | AgentRecord](
    parent: RecordId,
    old: Signed[M],
    *,
    key: PublicKey,
    next_digest: bytes,
    now_ms: int,
    datagram_key: bytes = b"",
    life_ms: int = NODE_LIFE_MS,
    custody_class: str = "",
) -> M:
    """A node's or agent's next generation, unsigned: `parent` and the revealed key sign it."""
    _require_committed(old.record, (key,))
    record = dataclasses.replace(
        old.record,
        key=key,
        custody_class=custody_class or old.record.custody_class,
        next_key_digest=next_digest,
        generation=old.record.generation + 1,
        previous=old.id,
        not_before_ms=now_ms,
        not_after_ms=now_ms + life_ms,
    )
    if isinstance(record, NodeRecord):
        return dataclasses.replace(record, issuer_record=parent, datagram_key=datagram_key)
    return dataclasses.replace(record, parent_record=parent)


def end_of_former(
    signer: RecordId, new: NodeRecord | AgentRecord, seal: Iterable[SealEntry], now_ms: int
) -> RevocationRecord:
    """The unsigned revocation of the generation that precedes `new`."""
    return make_revocation(
        federation=FederationId(new.federation),
        org=Inception(new.org),
        signer_record=signer,
        subject=Inception(new.inception),
        generation=new.generation - 1,
        reason=ROTATED,
        at_ms=now_ms,
        seal=seal,
    )


def renew_org(
    root: Signed[RootRecord],
    old: Signed[OrgRecord],
    *,
    not_before_ms: int,
) -> OrgRecord:
    """The same keys, rights and generation with new dates, to be signed by the root's holders."""
    return dataclasses.replace(
        old.record,
        root_record=root.id,
        previous=renewal_of(old),
        not_before_ms=not_before_ms,
        not_after_ms=not_before_ms + ORG_LIFE_MS,
    )


def _require_committed(old: Record, keys: Sequence[PublicKey]) -> None:
    digests, threshold = commitment_of(old)
    if sum(key.digest in digests for key in keys) < threshold:
        raise StateError(
            f"the {old.LABEL}'s last record does not commit to this key",
            hint="use the successor key from the last rotation, or recover it from a backup",
        )
