"""Shares the hashes of bearer tokens. A revoked token is an empty value, which always wins."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from hive.node.credentials.tokens import StoredToken, TokenTable
from hive.node.standbys.kind import Kind, Row
from hive.node.standbys.revoked_tokens import TOKENS_KIND
from hive.wire.codec import Fields, Integer, Octets, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES

_REVOKED: Final = b""
_VALUE: Final = Fields(
    (Text(255), Octets(DIGEST_BYTES, DIGEST_BYTES), Text(1_024), Integer(), Integer())
)


class SharedTokens(Kind):
    name = TOKENS_KIND

    def __init__(self, table: TokenTable) -> None:
        self._table = table

    def rows(self) -> Iterator[Row]:
        """A token whose revocation is not saved yet appears twice. Its later row counts."""
        yield from map(_row_of, self._table.scan())
        for sha256 in self._table.revoked():
            yield Row(bytes.fromhex(sha256), _REVOKED)

    def read(self, key: bytes) -> Row | None:
        if self._table.is_revoked(key.hex()):
            return Row(key, _REVOKED)
        token = self._table.get(key.hex())
        return _row_of(token) if token else None

    async def merge(self, rows: Sequence[Row]) -> None:
        if revoked := [row.key.hex() for row in rows if row.value == _REVOKED]:
            await self._table.revoke(revoked)
        if tokens := [_token_of(row) for row in rows if row.value != _REVOKED]:
            await self._table.add(*tokens)


def agent_of(row: Row) -> bytes:
    """The inception that an unrevoked token names."""
    return bytes.fromhex(_token_of(row)["inception"])


def _row_of(token: StoredToken) -> Row:
    agent = token["agent"], bytes.fromhex(token["inception"])
    fields = *agent, token["label"], token["created_at_ms"], token["expires_at_ms"]
    return Row(bytes.fromhex(token["sha256"]), encode(fields))


def _token_of(row: Row) -> StoredToken:
    agent, inception, label, created_at_ms, expires_at_ms = decode_untrusted(
        row.value, _VALUE, bytes_max=2_048
    )
    return StoredToken(
        sha256=row.key.hex(),
        agent=agent,
        inception=inception.hex(),
        label=label,
        created_at_ms=created_at_ms,
        expires_at_ms=expires_at_ms,
    )
