"""What lets clients continue when a node founds a pool, takes it over or leaves it."""

from __future__ import annotations

from contextlib import closing
from typing import Final, NamedTuple

from hive.batches import batched
from hive.node.concurrency.committing import commit_in_order
from hive.node.pool import claims
from hive.node.pool.host import PoolHost
from hive.node.pool.table import FOR_EVER_MS, PoolTable, Term, scrub_unused
from hive.node.storage.pool_state import CURSOR_SECRET_META, FORMER_SECRET_META, STATE_META
from hive.protocol.ports import DropMeta, PutMeta, StoreReader
from hive.wire.ids import DIGEST_BYTES, Inception

PRIMARY_COUNT_MAX: Final = 16
CURSOR_SECRET: Final = b"cursor-secret"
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
    return [Inception(part) for part in batched(value, DIGEST_BYTES)]


def record_primary(table: PoolTable, term: Term, node: Inception) -> None:
    nodes = list(dict.fromkeys([node, *primaries(table)]))
    table.put(term, _PRIMARIES, b"".join(nodes[:PRIMARY_COUNT_MAX]), FOR_EVER_MS)


async def leave(node: PoolHost) -> None:
    """Drops this node's vote. It keeps the pool's claims, idempotency keys and cursors."""
    home = node.home.path
    with closing(PoolTable(home)) as table:
        secret = PutMeta(FORMER_SECRET_META, table.get(CURSOR_SECRET))
    writes = [*claims.carry_back(node.store, home), secret, DropMeta(STATE_META)]
    await commit_in_order(node.store, writes)
    await scrub_unused(home, node.store, has_left=True)
