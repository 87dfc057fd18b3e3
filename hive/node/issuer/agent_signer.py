"""Keeps an agent's records under one signer for as long as that signer is valid.

A node can revoke only what it signed, so a record from a second signer would let a stolen key
outlive the revocation.
"""

from __future__ import annotations

from typing import Final

from hive.errors import NotPermitted
from hive.federation.file import issuers_of
from hive.node.trust.signers import Signers
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord, IssuerRecord, NodeRecord
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception, RecordId

LEAVING_MS: Final = 3_600_000
"""A node whose record expires within this time counts as gone, because a running node renews its
record much earlier."""


def require_same_parent(
    trust: TrustState,
    agent: Signed[AgentRecord],
    parent: IssuerRecord | NodeRecord,
    now_ms: int,
) -> None:
    """Raises `NotPermitted` if another signer that is still valid must renew this agent."""
    signed = trust.recalled(RecordId(agent.record.parent_record))
    above = signed.record if signed else None
    if not isinstance(above, NodeRecord):
        if isinstance(parent, NodeRecord):
            raise NotPermitted("only its issuer can renew it")
        return  # any issuer of the organisation can revoke it
    node = (
        None
        if above.inception == parent.inception
        else trust.node_chain(Inception(above.inception))
    )
    if node and trust.accepts(node, now_ms + LEAVING_MS) and not trust.is_locally_revoked(node):
        raise NotPermitted(
            f"node {node.name} issued it and renews it for as long as that node is valid"
        )


def ended_issuer(trust: TrustState, signers: Signers) -> NotPermitted | None:
    """The error for a node that holds an issuer key whose record is not valid now."""
    if not any(signers.holds(issuer.record.key.digest) for issuer in issuers_of(trust)):
        return None
    return NotPermitted(
        "this node's issuer record is not currently valid",
        hint="run `hive doctor` on the issuer's node for the cause and remedy",
    )
