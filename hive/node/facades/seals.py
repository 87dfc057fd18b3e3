"""Builds seals from the stored logs, and reports on their pages."""

from __future__ import annotations

from hive.node.trust.seals import fitted, seal_in_slices
from hive.protocol.peer import Peer
from hive.protocol.seals.head_collection import CollectedHeads
from hive.trust.records import (
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    SealEntry,
)
from hive.trust.seals.head_tree import HeadPage
from hive.wire.ids import RecordId


class Seals:
    def __init__(self, peer: Peer) -> None:
        self._core, self._sync = peer.core, peer.seal_sync

    async def make(
        self,
        subject: AgentRecord | NodeRecord | IssuerRecord | OrgRecord,
        collected: CollectedHeads,
    ) -> list[SealEntry]:
        """The seal of the subject's logs, from this node's heads and the collected ones."""
        return await seal_in_slices(self._core, subject, collected)

    def fitted(self, draft: RevocationRecord) -> tuple[RevocationRecord, tuple[HeadPage, ...]]:
        """The revocation to sign, and its pages if the seal is too large for the record."""
        return fitted(self._core, draft)

    def is_copied(self, revocation: RecordId) -> bool:
        """Whether another node has confirmed that it stores all pages of this revocation."""
        return self._sync.is_copied(self._core.trust.seal_pages.roots[revocation])

    def missing_counts(self) -> dict[RecordId, int]:
        """The number of pages that this node lacks, by revocation."""
        return self._sync.missing_counts()
