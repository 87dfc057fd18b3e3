"""Gives the transport the verified nodes and current issuers from the trust state."""

from __future__ import annotations

from hive.node import clocks
from hive.transport.ports import KnownNode
from hive.trust.records import IssuerRecord, NodeRecord
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception, RecordId


class TrustLookup:
    """Answers the transport's questions about certificates from the trust state."""

    def __init__(self, trust: TrustState) -> None:
        self._trust = trust

    def node(self, inception: Inception, record_id: RecordId) -> KnownNode | None:
        """A verified node record that is neither revoked nor expired, with its issuer's key."""
        chain = self._trust.chain_of(record_id)
        signed = self._trust.signed(record_id)
        if chain is None or signed is None or not isinstance(signed.record, NodeRecord):
            return None
        now_ms = clocks.read().wall_us // 1_000
        if chain.identity != inception or not self._trust.accepts(chain, now_ms):
            return None
        issuer = self._trust.signed(RecordId(signed.record.issuer_record))
        if self._trust.is_locally_revoked(chain) or issuer is None:
            return None
        if not isinstance(issuer.record, IssuerRecord):
            return None
        return KnownNode(signed.record, issuer.record.key)

    def issuer_anchors(self) -> tuple[bytes, ...]:
        """The certificates of all unexpired issuers.

        This includes issuers that are not valid yet because of clock skew. TLS checks the dates
        itself, and the list is not rebuilt when they become valid.
        """
        from hive.trust.identity.tls import issuer_anchor

        now_ms = clocks.read().wall_us // 1_000
        anchors = []
        for signed in self._trust.records_of(IssuerRecord):
            chain = self._trust.chain_of(signed.id)
            if chain is None or self._trust.accepted_until_ms(chain) < now_ms:
                continue
            if self._trust.is_locally_revoked(chain):
                continue
            assert isinstance(signed.record, IssuerRecord)
            anchors.append(issuer_anchor(signed.record))
        return tuple(anchors)
