"""A simulated disk with group commit and atomic batches.

The history of durable batches is kept, so a false sync or a restored snapshot is a prefix of it.
Bit flips and torn records are applied on top of that history.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Final

from hive.errors import DAMAGED_HINT, HiveError, StoreDamaged, StoreError
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Held, State
from hive.protocol import events as ev
from hive.protocol.ports import Row, Summary, Write, is_refused_when_full
from hive.store.errors import full
from hive.store.memory_store import MemoryStore
from hive.wire.clock import Hlc
from hive.wire.ids import DeltaId, Digest

SYNC_US: Final = 400
GROUP_COUNT_MAX: Final = 64

Batch = tuple[Write, ...]


@dataclass(frozen=True, slots=True)
class PendingBatch:
    """A batch that is not durable yet, with the effects that must wait for it."""

    store: ev.Store
    behind: tuple[ev.Effect, ...]


class _Rows(dict[int, Held]):
    """The store's rows. Reading a torn row raises `StoreDamaged`."""

    def __init__(self) -> None:
        super().__init__()
        self.torn: dict[int, None] = {}

    def __getitem__(self, row: int) -> Held:
        if row in self.torn:
            raise StoreDamaged("an entry does not decode", hint=DAMAGED_HINT)
        return super().__getitem__(row)

    @contextmanager
    def as_written(self) -> Iterator[None]:
        """Within this context, torn rows can be read as if they were intact."""
        torn, self.torn = self.torn, {}
        try:
            yield
        finally:
            self.torn = torn


class CorruptibleStore(MemoryStore):
    """A store whose records can be corrupted in place. Its indexes stay intact."""

    def __init__(self) -> None:
        super().__init__()
        self._rows: _Rows = _Rows()
        self.originals: dict[DeltaId, Delta] = {}
        """The intact version of each entry that `damage` changed, as a backup would have it."""

    @property
    def is_torn(self) -> bool:
        """Whether any record is torn, which means that it no longer decodes."""
        return bool(self._rows.torn)

    def flip(self, number: int, at: int) -> DeltaId | None:
        """Flips one bit in byte `at` of the `number`-th body; both indexes wrap around.

        Returns the id of the delta, or None if there is no body to damage.
        """
        row = self._damageable(number)
        if row is None:
            return None
        held = self._rows[row]
        body = bytearray(held.delta.body)
        body[at % len(body)] ^= 1
        self._rows[row] = replace(held, delta=replace(held.delta, body=bytes(body)))
        return held.delta.id

    def tear(self, number: int) -> bool:
        """Makes the `number`-th record undecodable. Returns False if there is none to damage."""
        row = self._damageable(number)
        if row is not None:
            self._rows.torn[row] = None
        return row is not None

    def damage(self, number: int) -> Delta | None:
        """Flips a bit of an intact entry, or tears it. Returns the original delta."""
        rows = [row for row, held in self._rows.items() if held.delta.id not in self.originals]
        rows = [row for row in rows if row not in self._rows.torn]
        if not rows:
            return None
        held = self._rows[rows[number % len(rows)]]
        if number % 2 and (body := held.delta.body):
            flipped = replace(held.delta, body=body[:-1] + bytes((body[-1] ^ 1,)))
            self._rows[held.row] = replace(held, delta=flipped)
        else:
            self._rows.torn[held.row] = None
        return held.delta

    def _damageable(self, number: int) -> int | None:
        """Picks a live record that has a body and is not a forget.

        If the only copy of a forget were corrupted, its log could never replicate past it, because
        peers refuse a forget whose targets they cannot read.
        """
        rows = [
            row
            for row, held in self._rows.items()
            if held.state is State.LIVE
            and held.delta.body
            and held.delta.header.kind != Kind.FORGET
            and row not in self._rows.torn
        ]
        return rows[number % len(rows)] if rows else None

    def _carry_out(self, write: Write) -> None:
        """Applies a write. Forgets and truncations also apply to torn records."""
        with self._rows.as_written():
            super()._carry_out(write)
        if self.originals:
            self._rows.torn = {row: None for row in self._rows.torn if row in self._rows}

    def delta(self, id: DeltaId) -> Held | None:
        """Treats a torn record as absent, as do the two methods below."""
        return None if self._row_of.get(id) in self._rows.torn else super().delta(id)

    def chain_slice(self, chain: Digest, first: int, count_max: int) -> tuple[Held, ...]:
        with self._rows.as_written():
            found = super().chain_slice(chain, first, count_max)
        return tuple(held for held in found if held.row not in self._rows.torn)

    def rows_after(self, row: Row, count_max: int, *, with_proof: bool = True) -> Sequence[Held]:
        found = super().rows_after(row, count_max + len(self._rows.torn))
        return [held for held in found if held.row not in self._rows.torn][:count_max]

    def summaries(
        self, namespace: str, first: Hlc, last: Hlc, count_max: int, behind: bytes = b""
    ) -> tuple[Summary, ...]:
        """Includes torn records, because summaries come from an index."""
        with self._rows.as_written():
            return super().summaries(namespace, first, last, count_max, behind)


class Disk:
    """A node's disk. `store` holds the durable data, and `waiting` the batches not yet synced."""

    __slots__ = (
        "_is_syncing",
        "flipped",
        "history",
        "is_failing",
        "is_full",
        "slowness",
        "snapshots",
        "store",
        "unsafe_from",
        "waiting",
    )

    def __init__(self) -> None:
        self.store = CorruptibleStore()
        self.flipped: dict[DeltaId, None] = {}
        self.history: list[Batch] = []
        self.snapshots: dict[str, list[Batch]] = {}
        self.waiting: deque[PendingBatch] = deque()
        self.is_full = False
        self.is_failing = False
        self.slowness = 1
        self.unsafe_from: int | None = None
        self._is_syncing = False

    def submit(self, waiting: PendingBatch) -> int | None:
        """Queues a batch. Returns the duration of the sync that this starts, if it starts one."""
        self.waiting.append(waiting)
        return self.next_sync_us()

    def next_sync_us(self) -> int | None:
        """Starts a sync if batches are waiting and none is running, and returns its duration."""
        if self._is_syncing or not self.waiting:
            return None
        self._is_syncing = True
        return SYNC_US * self.slowness

    def synced(self) -> list[PendingBatch]:
        """Ends the running sync and returns its batches, which the caller commits one by one."""
        self._is_syncing = False
        count = min(len(self.waiting), GROUP_COUNT_MAX)
        return [self.waiting.popleft() for _ in range(count)]

    def commit(self, batch: Batch) -> HiveError | None:
        """Makes a batch durable, or returns the error that prevented it."""
        if self.is_failing:
            return StoreError("the disk is gone")
        if self.is_full and any(map(is_refused_when_full, batch)):
            return full()
        try:
            self.store.apply(batch)
        except HiveError as error:
            return error
        self.history.append(batch)
        return None

    def crash(self, survivors: int) -> tuple[int, list[Batch]]:
        """Simulates a power loss. Returns the number of lost batches, and the surviving batches.

        The first `survivors` waiting batches are committed, unless the disk refuses them. The
        others are lost, and so is everything written since `lie` was called.
        """
        waiting = [waiting.store.writes for waiting in self.waiting]
        self.waiting.clear()
        self._is_syncing = False
        lost = len(waiting)
        if self.unsafe_from is not None:
            lost += len(self.history) - self.unsafe_from
            self.put(self.history[: self.unsafe_from])
            self.unsafe_from = None
        kept = [batch for batch in waiting[:survivors] if self.commit(batch) is None]
        return lost - len(kept), kept

    def lie(self) -> None:
        """From now on the disk acknowledges syncs without making the data durable."""
        if self.unsafe_from is None:
            self.unsafe_from = len(self.history)

    def put(self, history: Sequence[Batch]) -> None:
        """Replaces the disk's content with the result of these batches."""
        self.store = CorruptibleStore()
        self.flipped = {}
        self.history = []
        for batch in history:
            self.store.apply(batch)
            self.history.append(batch)
