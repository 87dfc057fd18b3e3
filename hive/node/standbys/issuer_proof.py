"""Checks that another node of the organisation holds the issuer key.

Nothing else shows that. The first node's record may have no right and no mark, and each node
reports its own `may_issue` to the roster.
"""

from __future__ import annotations

from hive.federation.file import current_issuers
from hive.node.standbys.channel import Channel, Session
from hive.node.standbys.messages import IssuerProof
from hive.trust.crypto.keys import verify
from hive.trust.verification.state import TrustState
from hive.wire.ids import Digest, digest


def proof_subject(session: Session) -> Digest:
    """What the issuer signs. It is valid only for this session."""
    return digest(IssuerProof.LABEL, session.key)


async def proves_issuer_key(channel: Channel, trust: TrustState, session: Session) -> bool:
    """Asks the peer for its proof. Raises a `HiveError` if it does not answer."""
    proof = IssuerProof.from_body_untrusted(await channel.ask(session, IssuerProof()))
    return bool(proof.signature) and any(
        verify(issuer.record.key, IssuerProof.LABEL, proof_subject(session), proof.signature)
        for issuer in current_issuers(trust)
        if issuer.record.org == session.peer.org
    )
