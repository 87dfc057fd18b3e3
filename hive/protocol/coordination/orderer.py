"""Decides the requests of one term, in batches. `replica` makes each batch durable.

Correctness rests on the compare-and-swap alone. Locks only keep a writer that would lose from
signing a delta, so they are kept in memory and time out.
"""

from __future__ import annotations

from dataclasses import field
from typing import Final, Protocol, TypeAlias

from hive.lazy_dataclass import dataclass
from hive.protocol.coordination.messages import (
    ANY_REVISION,
    Change,
    OrderReply,
    OrderRequest,
    Status,
    Verb,
)
from hive.protocol.coordination.table import (
    ENDED_KEPT_MS,
    LOCK_US,
    NO_VALUE,
    PAGE_ENTRY_COUNT_MAX,
    Entry,
    Position,
    pack,
    page_of,
    unpack,
)
from hive.protocol.limits.bounded import BoundedMap
from hive.wire.clock import MILLISECOND_US, SECOND_US, Now
from hive.wire.ids import PeerId

LOCK_US_PER_KEY: Final = 2 * MILLISECOND_US
LOCK_GRACE_US: Final = SECOND_US // 4
"""A new orderer grants no lock for this long, so that its predecessor's writers can finish."""
OPEN_KEY_COUNT_MAX: Final = 65_536
"""The keys of waiting requests, and the locked keys."""
REPLY_COUNT_MAX: Final = 1_024

_RequestId: TypeAlias = tuple[PeerId, int, int]
"""The sender, the nonce and the verb."""


@dataclass(slots=True)
class Batch:
    """Changed pages, and the replies to send once every replica has stored them."""

    position: Position
    pages: dict[int, bytes] = field(default_factory=dict)
    replies: list[tuple[PeerId, OrderReply]] = field(default_factory=list)


class Pages(Protocol):
    """A table, or the part of one that the requests name."""

    @property
    def position(self) -> Position: ...

    @property
    def pages(self) -> dict[int, bytes]: ...


class Orderer:
    def __init__(self, table: Pages, term: int, locks_from_us: int = 0) -> None:
        self._table, self._term, self._locks_from_us = table, term, locks_from_us
        self._waiting: dict[_RequestId, OrderRequest] = {}
        self._locks: dict[bytes, tuple[_RequestId, int]] = {}
        self._replies: BoundedMap[_RequestId, OrderReply] = BoundedMap(REPLY_COUNT_MAX)

    @property
    def deadline(self) -> int | None:
        """After `decide`: when a waiting request may get its lock."""
        if not self._waiting:
            return None
        return min((until for _, until in self._locks.values()), default=self._locks_from_us)

    def submit(self, sender: PeerId, request: OrderRequest) -> None:
        """Drops the request if too many wait; its sender repeats it."""
        if request.verb == Verb.UNLOCK:
            self._unlock(sender, request.nonce)
        elif sum(len(x.changes) + 1 for x in self._waiting.values()) < OPEN_KEY_COUNT_MAX:
            self._waiting[sender, request.nonce, request.verb] = request

    def decide(self, now: Now, confirmed_ms: int | None = None) -> Batch:
        """Call it only when the table holds the previous batch.

        Requests are judged by the wall clock. With `confirmed_ms`, an entry stays in its page until
        it has also ended by that time, so a clock that has jumped ahead drops no other claim.
        """
        batch = Batch(self._table.position)
        self._locks = {key: x for key, x in self._locks.items() if x[1] > now.monotonic_us}
        for id, request in sorted(self._waiting.items(), key=lambda x: x[1].verb == Verb.LOCK):
            if reply := self._replies.get(id) or self._reply(id, request, batch, now):
                self._waiting.pop(id, None)
                batch.replies.append((id[0], reply))
                if request.verb != Verb.READ:
                    self._replies.put(id, reply)
        if confirmed_ms is not None and confirmed_ms < now.wall_us // MILLISECOND_US:
            for number, page in batch.pages.items():
                batch.pages[number] = self._with_unconfirmed_ends(number, page, confirmed_ms)
        return batch

    def _with_unconfirmed_ends(self, number: int, page: bytes, confirmed_ms: int) -> bytes:
        """Adds back the entries that only the wall clock has dropped, as far as there is room."""
        present = {entry.key for entry in unpack(page)}
        dropped = (entry for entry in unpack(self._table.pages[number]) if entry.key not in present)
        kept = [entry for entry in dropped if entry.is_live(confirmed_ms - ENDED_KEPT_MS)]
        return page + pack(kept[: max(0, PAGE_ENTRY_COUNT_MAX - len(present))])

    def _reply(
        self, id: _RequestId, request: OrderRequest, batch: Batch, now: Now
    ) -> OrderReply | None:
        keys, status = [each.key for each in request.changes], Status.OK
        if request.verb == Verb.LOCK and not self._lock(id, keys, now.monotonic_us):
            return None
        pages = {at: self._page(at, batch, now) for at in dict.fromkeys(map(page_of, keys))}
        entries = [pages[page_of(key)].setdefault(key, Entry(key)) for key in keys]
        is_full = any(len(each) > PAGE_ENTRY_COUNT_MAX for each in pages.values())
        if is_full and request.verb in (Verb.LOCK, Verb.SWAP):
            status = Status.FULL
        elif request.verb in (Verb.SWAP, Verb.EXTEND):
            self._unlock(id[0], request.nonce)
            status = self._write(request, entries, pages, batch, now)
        after = pack(pages[page_of(key)][key] for key in keys)
        return OrderReply(request.nonce, request.verb, int(status), after)

    def _page(self, number: int, batch: Batch, now: Now) -> dict[bytes, Entry]:
        entries = unpack(batch.pages.get(number, self._table.pages[number]))
        oldest_ms = now.wall_us // MILLISECOND_US - ENDED_KEPT_MS
        return {each.key: each for each in entries if each.is_live(oldest_ms)}

    def _write(
        self,
        request: OrderRequest,
        entries: list[Entry],
        pages: dict[int, dict[bytes, Entry]],
        batch: Batch,
        now: Now,
    ) -> Status:
        if any(each.revision and each.nonce == request.nonce for each in entries):
            return Status.OK
        now_ms, pairs = now.wall_us // MILLISECOND_US, zip(request.changes, entries, strict=True)
        if not all(self.matches(request.verb, *each, now_ms) for each in pairs):
            return Status.CONFLICT
        # A revision is at least the time, so fencing numbers grow even after a table is lost.
        revision = max(batch.position.revision + 1, now.wall_us)
        for change in request.changes:
            key, value, until_ms = change.key, change.value, now_ms + change.ttl_ms
            if request.verb == Verb.SWAP:
                entry = Entry(key, value, revision, until_ms if change.ttl_ms else 0)
            else:
                entry = Entry(key, value if change.ttl_ms else NO_VALUE, change.expected, until_ms)
            pages[page_of(key)][key] = entry._replace(nonce=request.nonce)
        batch.position = Position(self._term, revision)
        batch.pages |= {at: pack(page.values()) for at, page in pages.items()}
        return Status.OK

    def matches(self, verb: int, change: Change, entry: Entry, now_ms: int) -> bool:
        """Whether an entry meets the condition of a `SWAP` or an `EXTEND`."""
        if verb == Verb.EXTEND:
            is_same = (entry.revision, entry.value) == (change.expected, change.value)
            return is_same and entry.is_live(now_ms)
        if change.expected == 0:
            return not entry.is_live(now_ms)
        return change.expected in (entry.revision, ANY_REVISION)

    def _lock(self, id: _RequestId, keys: list[bytes], now_us: int) -> bool:
        is_busy = now_us < self._locks_from_us or len(self._locks) >= OPEN_KEY_COUNT_MAX
        if is_busy or any(key in self._locks for key in keys):
            return False
        self._locks |= dict.fromkeys(keys, (id, now_us + LOCK_US + LOCK_US_PER_KEY * len(keys)))
        return True

    def _unlock(self, sender: PeerId, nonce: int) -> None:
        id = sender, nonce, int(Verb.LOCK)
        self._waiting.pop(id, None)
        self._locks = {key: each for key, each in self._locks.items() if each[0] != id}
