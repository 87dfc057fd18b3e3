"""Helpers that several test files of this package use."""

from __future__ import annotations

from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import issue_node
from hive.trust.records import NodeRecord, RevocationRecord
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.wire.ids import FederationId, Inception, RecordId
from simulations.peers.world.federation import FOUNDED_MS, Federation, Org
from tests.support.protocol.peer_federation import EU, key


def ended(
    federation: Federation, signer: RecordId, subject: bytes, *names: str
) -> Signed[RevocationRecord]:
    """A revocation of bell, or of one of its records, signed with these keys."""
    return sign_record(
        make_revocation(
            federation=FederationId(federation.id),
            org=Inception(federation.orgs["bell"].record.record.inception),
            signer_record=signer,
            subject=Inception(subject),
            generation=0,
            reason=COMPROMISED,
            at_ms=FOUNDED_MS + 5_000,
        ),
        *(key(name) for name in names),
    )


def deputy(org: Org, name: str) -> Signed[NodeRecord]:
    """A node that may issue agents, and so revoke them."""
    return issue_node(
        org.issuer,
        org.issuer_key,
        name=name,
        key=key(name).public,
        datagram_key=org.datagram_key(name).public,
        next_key_digest=key(f"{name}-next").public.digest,
        place=EU,
        custody_class="memory",
        capabilities=org.issuer.record.capabilities,
        not_before_ms=FOUNDED_MS,
    )
