"""Which organisations have left the federation or were expelled, and which nodes were removed."""

from __future__ import annotations

from typing import cast

from hive.lazy_dataclass import dataclass
from hive.trust.envelope import Signed
from hive.trust.records import OrgRecord, RevocationRecord, RootRecord
from hive.trust.revocation import RETIRED, ROTATED
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception, RecordId


@dataclass(frozen=True, slots=True)
class Departure:
    """An organisation's exit, with the admitted revocation that proves it."""

    org: Inception
    name: str
    org_record: RecordId
    revocation: Signed[RevocationRecord]
    is_expelled: bool
    """True if the root's holders signed the revocation, False if the organisation did."""

    @property
    def at_ms(self) -> int:
        """The revocation's date."""
        return self.revocation.record.at_ms

    def __str__(self) -> str:
        verb = "was expelled from" if self.is_expelled else "has left"
        return f"{self.name} {verb} the federation"


def departures(trust: TrustState) -> dict[Inception, Departure]:
    """The organisations that retired themselves, or whose newest keys the root's holders revoked.

    Revoking the keys that a rotation replaced is no departure.
    """
    if not trust.revocation_index:
        return {}
    newest: dict[bytes, Signed[OrgRecord]] = {}
    for org in cast("tuple[Signed[OrgRecord], ...]", trust.records_of(OrgRecord)):
        before = newest.get(org.record.inception, org)
        if org.record.generation >= before.record.generation and trust.chain_of(org.id):
            newest[org.record.inception] = org
    found = (_departure(trust, org) for org in newest.values())
    return {each.org: each for each in found if each}


def removal_of(trust: TrustState, node: Chain) -> Signed[RevocationRecord] | None:
    """A revocation that ends a node. Key rotations and our own organisation's exit do not."""
    if not trust.is_locally_revoked(node):
        return None
    exits = trust.own_exits()
    for id in sorted(trust.revocations_of(node)):
        revocation = cast("Signed[RevocationRecord]", trust.signed(id))
        if id not in exits and revocation.record.reason != ROTATED:
            return revocation
    return None


def _departure(trust: TrustState, org: Signed[OrgRecord]) -> Departure | None:
    chain = trust.chain_of(org.id)
    if chain is None:
        return None
    for id in sorted(trust.revocations_of(chain)):
        revocation = cast("Signed[RevocationRecord]", trust.signed(id))
        signer = trust.signed(RecordId(revocation.record.signer_record))
        is_by_root = signer is not None and isinstance(signer.record, RootRecord)
        reason = revocation.record.reason
        if reason == RETIRED or (is_by_root and reason != ROTATED):
            return Departure(chain.org, chain.org_name, org.id, revocation, is_by_root)
    return None
