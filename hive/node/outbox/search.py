"""Answers the other nodes of the organisation about this node's outbox, for their subject requests.

A queued write never leaves its node, so the asking node gets only a count. A search erases nothing:
only this node's operator has seen the write. A held edit (`hive.memory.held_edits`) may not have
reached the asking node either, so it counts as such a write.

A case does not keep its term, so its certificate cannot search again. This node therefore remembers
which writes a case's search has matched, and which it has cleared. Any other write from before the
request counts as a match, as after a restart.
"""

from __future__ import annotations

from typing import Annotated, Final, NamedTuple

import trio

from hive.memory.deltas.delta import Delta
from hive.memory.erasure.terms import TERM_BYTES_MAX, Term
from hive.node.concurrency.pacing import paced_map
from hive.node.concurrency.waiting import until
from hive.node.erasure.eraser import Eraser
from hive.node.erasure.matching import Matcher
from hive.node.erasure.remains import undecided_copies
from hive.node.facades.all import Facades
from hive.node.outbox.queue import Outbox
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.ports import StoreReader
from hive.trust.capability import covers_namespace
from hive.wire.clock import hlc_wall_ms
from hive.wire.codec import Flag, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, DeltaId
from hive.wire.schema import Record, record

CASE_COUNT_MAX: Final = 256
PASS_WAIT_S: Final = 2
POLL_S: Final = 0.1


@record("outbox-query", 1, bytes_max=4_096)
class OutboxQuery(Record):
    """With a `term`, searches the writes at or below `prefix`. Without one, counts the writes up to
    `before_ms` that no search of `case` has cleared, and its later matches."""

    case: Annotated[bytes, Octets(0, DIGEST_BYTES)]
    before_ms: Annotated[int, Integer()]
    prefix: Annotated[str, Text(NAMESPACE_BYTES_MAX)] = ""
    term: Annotated[str, Text(TERM_BYTES_MAX)] = ""


@record("outbox-report", 1, bytes_max=64)
class OutboxReport(Record):
    write_count: Annotated[int, Integer()]
    has_remnants: Annotated[bool, Flag()]
    """Whether the store's file may still have a write that was discarded."""


class _Unsent(NamedTuple):
    delta: Delta
    at_ms: int


class _Search(NamedTuple):
    searched: frozenset[DeltaId] = frozenset()
    matched: frozenset[DeltaId] = frozenset()


class OutboxSearch:
    def __init__(
        self, store: StoreReader, facades: Facades, outbox: Outbox, eraser: Eraser
    ) -> None:
        self._store = store
        self._facades = facades
        self._outbox = outbox
        self._eraser = eraser
        self._searches: BoundedMap[bytes, _Search] = BoundedMap(CASE_COUNT_MAX)

    async def report(self, query: OutboxQuery, region: str) -> OutboxReport:
        """It leaves out the namespaces that may not be in the asking node's region."""
        access = self._facades.access
        writes = [
            write
            for write in await self._unsent()
            if access.may_be_in((region,), write.delta.header.namespace)
        ]
        search = self._searches.get(query.case) or _Search()
        if query.term:
            matched = await self._matches(query, writes)
            if query.case:
                searched = frozenset(write.delta.id for write in writes)
                self._searches.put(
                    query.case, _Search(searched, search.matched & searched | matched)
                )
            return OutboxReport(len(matched), has_remnants=False)
        count = sum(
            delta.id in search.matched
            or (at_ms <= query.before_ms and delta.id not in search.searched)
            for delta, at_ms in writes
        )
        return OutboxReport(count, bool(query.case) and not await self._erase_remnants())

    async def _unsent(self) -> list[_Unsent]:
        held = []
        if self._store.cut_off_ids(b"", 1):
            held = await trio.to_thread.run_sync(undecided_copies, self._store)
        queued = (write for write in self._outbox.entries.values() if not write.is_forget)
        return [
            *(_Unsent(write.held.delta, write.at_ms) for write in queued),
            *(_Unsent(copy, hlc_wall_ms(copy.header.hlc)) for copy in held),
        ]

    async def _matches(self, query: OutboxQuery, writes: list[_Unsent]) -> frozenset[DeltaId]:
        term = Term(query.term)
        matcher = Matcher(term)

        def match(write: _Unsent) -> DeltaId | None:
            name = write.delta.header.namespace
            if not covers_namespace(query.prefix, name):
                return None
            return write.delta.id if matcher.fields(write.delta) or term.scope_in(name) else None

        return frozenset(filter(None, await paced_map(match, writes)))

    async def _erase_remnants(self) -> bool:
        """Starts a pass if one is needed. True if the discarded writes have left the file."""
        drafts = self._facades.approvals.drafts
        if drafts.unscrubbed_count:
            self._eraser.erase_soon()
        return await until(lambda: not drafts.unscrubbed_count, POLL_S, PASS_WAIT_S)
