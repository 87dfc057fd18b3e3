"""Runs the orderer of claims on the pool's table, for namespaces that only the pool holds."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from contextlib import closing
from operator import attrgetter
from pathlib import Path
from typing import NamedTuple

from hive.node import clocks
from hive.node.coordination.requests import Coordinating, Ordering
from hive.node.memories.admission import error_of
from hive.node.pool.table import PoolTable, Term
from hive.protocol.authoring import FENCED
from hive.protocol.coordination.messages import OrderRequest, Status
from hive.protocol.coordination.orderer import Orderer
from hive.protocol.coordination.service import Order, Ordered
from hive.protocol.coordination.table import (
    ENDED_KEPT_MS,
    NO_VALUE,
    SOLO,
    Entry,
    Position,
    Table,
    pack,
    page_of,
    unpack,
)
from hive.protocol.ports import DropMeta, PutMeta, StoreReader
from hive.wire.ids import PeerId


class PoolOrdering(Ordering):
    def __init__(
        self,
        node: Coordinating,
        namespace: str,
        table: PoolTable,
        term: Term,
        has_lease: Callable[[Term, int], bool],
    ) -> None:
        super().__init__(node, namespace)
        self._table = table
        self._has_lease = has_lease
        self._term = term

    async def _order(self, order: Order) -> Ordered:
        if not self._has_lease(self._term, clocks.read().monotonic_us):
            raise error_of(FENCED)
        return _decide(self._table, self._term, order)


class _Excerpt(NamedTuple):
    """The entries that one request names."""

    position: Position
    pages: dict[int, bytes]


def _decide(table: PoolTable, term: Term, order: Order) -> Ordered:
    """The answer counts once the table is replicated."""
    pages = defaultdict[int, bytes](bytes)
    now = clocks.read()
    for change in order.changes:
        known = unpack(table.get(_key(change.key)))
        pages[page_of(change.key)] += pack(_as_of(entry, now.wall_us // 1_000) for entry in known)
    revision = max((entry.revision for entry in unpack(b"".join(pages.values()))), default=0)
    orderer = Orderer(_Excerpt(Position(0, revision), pages), 0)
    orderer.submit(PeerId(b""), OrderRequest(SOLO, 0, order.nonce, int(order.verb), order.changes))
    batch = orderer.decide(now)
    for entry in unpack(b"".join(batch.pages.values())):
        _put(table, term, entry)
    ((_, reply),) = batch.replies
    return Ordered(Status(reply.status), tuple(unpack(reply.entries)))


def _as_of(entry: Entry, now_ms: int) -> Entry:
    """A released claim has ended, even if the previous primary's clock was ahead."""
    is_released = entry.value == NO_VALUE
    return entry._replace(until_ms=min(entry.until_ms, now_ms)) if is_released else entry


def carry_over(store: StoreReader, table: PoolTable, term: Term) -> None:
    """Keeps the claims that the founder of a pool granted as a lone node."""
    for entry in unpack(b"".join(Table(store, SOLO).pages.values())):
        known = unpack(table.get(_key(entry.key)))
        if all((old.revision, old.until_ms) < (entry.revision, entry.until_ms) for old in known):
            _put(table, term, entry)


def carry_back(store: StoreReader, home: Path) -> tuple[PutMeta | DropMeta, ...]:
    """The writes that keep a pool's claims on a node that goes on without it."""
    with closing(PoolTable(home)) as table:
        pooled = unpack(b"".join(entry.value for entry in table.entries_under(_key(b""))))
    own = Table(store, SOLO)
    entries = sorted([*unpack(b"".join(own.pages.values())), *pooled], key=attrgetter("revision"))
    newest = {entry.key: entry for entry in entries}  # the pool's wins a tie
    pages = defaultdict[int, bytes](bytes)
    for entry in newest.values():
        pages[page_of(entry.key)] += pack([entry])
    revision = max([own.position.revision, *(entry.revision for entry in pooled)])
    return own.writes(Position(own.position.term, revision), pages)


def _put(table: PoolTable, term: Term, entry: Entry) -> None:
    table.put(term, _key(entry.key), pack([entry]), entry.until_ms + ENDED_KEPT_MS)


def _key(digest: bytes) -> bytes:
    return b"claim/" + digest
