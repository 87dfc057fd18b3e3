"""The writer thread, with group commit.

Batches that arrive during one sync share the next transaction, as do those between `hold` and
`release`. If it fails, each batch is retried alone.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from queue import Empty, SimpleQueue
from typing import Final, NamedTuple

from hive.errors import HiveError, StateError, StoreError
from hive.protocol.ports import Write, is_refused_when_full
from hive.store.errors import StoreFull
from hive.store.memory_store import Done

BUSY_HINT: Final = "the disk cannot keep up with the writes; send fewer at a time"

Commit = Callable[[Sequence[Sequence[Write]]], None]
"""Carries out batches in one durable transaction, or raises and changes nothing."""


class _Batch(NamedTuple):
    writes: Sequence[Write]
    done: Done

    @property
    def is_refused_when_full(self) -> bool:
        return any(map(is_refused_when_full, self.writes))


class Writer:
    """The writer thread of one store.

    `commit` is called in this thread only; so is every `done`, after the commit.
    """

    def __init__(self, commit: Commit, *, group_batches_max: int, queue_batches_max: int) -> None:
        self._commit = commit
        self._group_batches_max = group_batches_max
        self._queue_batches_max = queue_batches_max
        self._queue: SimpleQueue[_Batch | None] = SimpleQueue()
        self._lock = threading.Lock()
        self._held: list[_Batch] | None = None
        self._is_closed = False
        self._fault: BaseException | None = None
        self._thread = threading.Thread(target=self._run, name="hive-store-writer", daemon=True)
        self._thread.start()

    def submit(self, writes: Sequence[Write], done: Done) -> None:
        """Queues a batch. `done` is called with None once it is durable, or with the error.

        Never blocks: if the queue is full, `done` gets an error immediately, in the caller's
        thread. `done` must not raise.
        """
        with self._lock:
            if self._is_closed:
                raise StateError("the store is closed", hint="open it again")
            is_busy = self._queue.qsize() + len(self._held or ()) >= self._queue_batches_max
            if not is_busy:
                enqueue = self._queue.put if self._held is None else self._held.append
                enqueue(_Batch(writes, done))
        if is_busy:
            done(StoreError("the writer's queue is full", hint=BUSY_HINT))

    def hold(self) -> None:
        """Delays the following batches until `release`, `apply` or `close`."""
        with self._lock:
            self._held = self._held or []

    def release(self) -> None:
        """Passes the delayed batches to the thread, in order."""
        with self._lock:
            self._enqueue_held()

    def _enqueue_held(self) -> None:
        for batch in self._held or ():
            self._queue.put(batch)
        self._held = None

    def apply(self, writes: Sequence[Write]) -> None:
        """Writes a batch and waits until it is durable; raises the error if it fails."""
        outcome: list[HiveError | None] = []
        is_done = threading.Event()

        def done(error: HiveError | None) -> None:
            outcome.append(error)
            is_done.set()

        self.submit(writes, done)
        self.release()
        is_done.wait()
        if outcome[0] is not None:
            raise outcome[0]

    def close(self) -> None:
        """Commits the queue and stops the thread. Raises `StateError` if a callback had raised."""
        with self._lock:
            if not self._is_closed:
                self._is_closed = True
                self._enqueue_held()
                self._queue.put(None)
        self._thread.join()
        if self._fault is not None:
            fault, self._fault = self._fault, None
            raise StateError(
                "a store completion callback failed", hint="report this as a bug"
            ) from fault

    def _run(self) -> None:
        group: list[_Batch] = []
        try:
            while self._take(group):
                self._write_group(group)
            self._write_group(group)
        finally:
            self._fail_pending(group)

    def _take(self, group: list[_Batch]) -> bool:
        """Waits for a batch, then takes what else is there; False once the queue is closed."""
        batch = self._queue.get()
        with self._lock:  # waits until `release` has queued its whole group
            pass
        while batch is not None:
            group.append(batch)
            if len(group) == self._group_batches_max:
                return True
            try:
                batch = self._queue.get_nowait()
            except Empty:
                return True
        return False

    def _write_group(self, group: list[_Batch]) -> None:
        """Leaves the group empty: each of its batches was written or refused."""
        if not group:
            return
        try:
            self._commit([batch.writes for batch in group])
        except HiveError as error:
            if len(group) == 1:
                self._complete(group, error)
            else:
                self._write_singly(group)
        else:
            self._complete(group, None)

    def _write_singly(self, group: list[_Batch]) -> None:
        full: StoreFull | None = None
        while group:
            outcome: HiveError | None = full if group[0].is_refused_when_full else None
            if outcome is None:
                try:
                    self._commit([group[0].writes])
                except StoreFull as error:
                    outcome = full = error
                except HiveError as error:
                    outcome = error
            self._complete([group.pop(0)], outcome)

    def _complete(self, batches: list[_Batch], outcome: HiveError | None) -> None:
        for batch in batches:
            try:
                batch.done(outcome)
            except Exception as fault:  # noqa: BLE001 - kept for close: the others still wait
                self._fault = self._fault or fault
        batches.clear()

    def _fail_pending(self, group: list[_Batch]) -> None:
        """Fails all pending batches when the thread exits, so that no caller waits forever."""
        with self._lock:
            self._is_closed = True
            self._enqueue_held()
        while not self._queue.empty():
            batch = self._queue.get_nowait()
            if batch is not None:
                group.append(batch)
        self._complete(group, StoreError("the store's writer has stopped", hint="restart hive"))
