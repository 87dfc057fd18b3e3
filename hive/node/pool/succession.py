"""What a pool keeps about its founder and its former primaries, so that clients can continue."""

from __future__ import annotations

from typing import Final, NamedTuple

from hive.node.pool.stored import CURSOR_SECRET_META
from hive.node.pool.table import FOR_EVER_MS, PoolTable, Term
from hive.protocol.ports import StoreReader
from hive.wire.ids import DIGEST_BYTES, Inception

PRIMARY_COUNT_MAX: Final = 16
_FOUNDER: Final = b"founder"
_PRIMARIES: Final = b"primaries"


class Founder(NamedTuple):
    node: Inception
    cursor_secret: bytes


def founder(table: PoolTable) -> Founder | None:
    """None if the founder had issued no cursor."""
    value = table.get(_FOUNDER)
    return Founder(Inception(value[:DIGEST_BYTES]), value[DIGEST_BYTES:]) if value else None


def record_founder(table: PoolTable, term: Term, node: Inception, store: StoreReader) -> None:
    if secret := store.meta(CURSOR_SECRET_META):
        table.put(term, _FOUNDER, node + secret, FOR_EVER_MS)


def primaries(table: PoolTable) -> list[Inception]:
    """The most recent ones first, including those that have left the pool."""
    value = table.get(_PRIMARIES)
    return [Inception(value[at : at + DIGEST_BYTES]) for at in range(0, len(value), DIGEST_BYTES)]


def record_primary(table: PoolTable, term: Term, node: Inception) -> None:
    nodes = list(dict.fromkeys([node, *primaries(table)]))
    table.put(term, _PRIMARIES, b"".join(nodes[:PRIMARY_COUNT_MAX]), FOR_EVER_MS)
