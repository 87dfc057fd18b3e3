"""The hashes of revoked credentials, as a kind of the organisation's digests.

Besides revoked tokens, these are cancelled or used invites and removed workload rules. Such a hash
grants and reveals nothing. To make one, a node needs the token, the invite's secret, or the rule
and its seed. A revocation takes effect in memory, so it waits for no disk.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import trio

from hive.errors import MalformedFrame
from hive.node.credentials.tokens import TOKEN_COUNT_MAX, TokenTable
from hive.node.standbys.kind import Kind, Row
from hive.wire.ids import DIGEST_BYTES

TOKENS_KIND: Final = "tokens"
"""The kind in which full standbys share all tokens, both valid and revoked."""
SAVE_WAIT_S: Final = 2
"""How long a merge waits for the disk. It is below the deadline of the peer's request."""


class RevokedHashes(Kind):
    """A row is the hash of a revoked credential."""

    name = "revoked-tokens"

    def __init__(self, table: TokenTable) -> None:
        self._table = table

    def rows(self) -> Iterator[Row]:
        return (Row(bytes.fromhex(sha256), b"") for sha256 in self._table.revoked())

    def read(self, key: bytes) -> Row | None:
        return Row(key, b"") if self._table.is_revoked(key.hex()) else None

    async def merge(self, rows: Sequence[Row]) -> None:
        await self._table.revoke([row.key.hex() for row in rows])

    async def take(self, untrusted: Sequence[bytes], *, is_trusted: bool) -> bool:
        """Like `merge`, but leaves the write to the table. False if it is not stored in time.

        Beyond a limit, only a full standby may add hashes of tokens that this node does not hold.
        """
        if any(len(key) != DIGEST_BYTES for key in untrusted):
            raise MalformedFrame("the hash of a revoked token has the wrong length")
        hashes = [key.hex() for key in untrusted]
        if not is_trusted and self._table.revoked_count() >= TOKEN_COUNT_MAX:
            hashes = list(filter(self._table.get, hashes))
        self._table.refuse(hashes)
        return await self._table.wait_until_saved(trio.current_time() + SAVE_WAIT_S)
