"""Sends the organisation's revocations ahead of its tokens and keys.

Gossip carries them too, but a standby that has just joined or returned may have no link yet.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hive.node.standbys.kind import VALUE_BYTES_MAX, Kind, Row
from hive.trust.records import RevocationRecord
from hive.trust.verification.state import TrustState
from hive.wire.ids import RecordId


class SharedRevocations(Kind):
    """A row is a record's id. One with a seal that is too large for a message is left to gossip."""

    name = "revocations"

    def __init__(self, trust: TrustState, org: bytes) -> None:
        self._trust = trust
        self._org = org

    async def revision(self) -> object:
        return self._trust.revocation_index

    def rows(self) -> Iterator[Row]:
        return filter(None, map(self.read, self._trust.revocation_ids()))

    def read(self, key: bytes) -> Row | None:
        signed = self._trust.signed(RecordId(key))
        if signed is None or not isinstance(signed.record, RevocationRecord):
            return None
        is_shared = signed.record.org == self._org and len(signed.body) <= VALUE_BYTES_MAX
        return Row(key, b"") if is_shared else None

    def records(self, key: bytes) -> list[RecordId]:
        return [RecordId(key)]

    async def merge(self, rows: Sequence[Row]) -> None:
        """The records are all that there is to store."""
