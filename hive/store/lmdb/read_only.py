"""A store on a disk that cannot be written.

Opening a node writes a little: a boot number, counters, renewed records. Those writes stay in
memory and end with the process. Every write of content is refused.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from functools import cached_property
from pathlib import Path

from hive.errors import StoreError
from hive.protocol.ports import PutMeta, PutRecord, Write
from hive.store.errors import CLOSED_HINT, fault_of
from hive.store.lmdb.integrity import require_sound_file
from hive.store.lmdb.reader import LmdbReader
from hive.store.lmdb.record_index import is_caught_up
from hive.store.lmdb.store import DATA_FILE, LmdbStore, LmdbStoreConfig, open_environment
from hive.store.lock import LOCK_FILE, OTHERS_HINT, LockFile, PinnedPath, StoreInUse
from hive.store.memory_store import Done, MemoryStore
from hive.wire.ids import RecordId


def is_read_only(directory: Path) -> bool:
    """Whether there is a store that this process can read, but cannot open for writing."""
    files = [directory / name for name in (DATA_FILE, LOCK_FILE, "lock.mdb")]
    needed = [each if os.path.exists(each) else directory for each in files]
    return os.access(files[0], os.R_OK) and not all(os.access(each, os.W_OK) for each in needed)


def refusal() -> StoreError:
    return StoreError("the store cannot be written: this home is read-only", hint=CLOSED_HINT)


class ReadOnlyReader(LmdbReader):
    """Reads a file that must stay unchanged. A missing record index is built in memory."""

    @cached_property
    def _is_indexed(self) -> bool:
        with self.view() as (txn, tables):
            return is_caught_up(txn, tables)

    @cached_property
    def _overlay(self) -> MemoryStore:
        overlay = MemoryStore()
        if not self._is_indexed:
            overlay.apply([PutRecord(*record) for record in self.records_by_id()])
        return overlay

    def record_index(
        self, prefix: bytes, *, descending: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        index = super().record_index if self._is_indexed else self._overlay.record_index
        return index(prefix, descending=descending)


class ReadOnlyStore(ReadOnlyReader, LmdbStore):
    """Shares the directory's lock with other readers, so that no writer changes the file."""

    is_read_only = True

    def __init__(self, directory: Path, config: LmdbStoreConfig) -> None:
        self.config, self.directory = config, directory
        with ExitStack() as stack:
            _share_lock(directory, stack)
            require_sound_file(directory / DATA_FILE, was_killed=False)
            env, tables = open_environment(directory, self.config, is_readonly=True)
            stack.callback(env.close)
            self._data_path = PinnedPath(directory / DATA_FILE)
            LmdbReader.__init__(self, env, tables, self.config.map_bytes_max)
            self._opened = stack.pop_all()

    def require_in_place(self) -> None:
        self._data_path.require_same_file()

    def is_writable(self) -> bool:
        return False

    def apply(self, writes: Sequence[Write]) -> None:
        if not all(isinstance(write, PutMeta | PutRecord) for write in writes):
            raise refusal()
        self._overlay.apply(writes)

    def hold(self) -> None:
        """Does nothing: there is no sync that batches could share."""

    def release(self) -> None:
        """Does nothing, like `hold`."""

    def submit(self, writes: Sequence[Write], done: Done) -> None:
        try:
            self.apply(writes)
        except StoreError as error:
            done(error)
        else:
            done(None)

    def meta(self, name: str) -> bytes | None:
        changed = self._overlay.meta(name)
        return super().meta(name) if changed is None else changed

    def record(self, id: RecordId) -> bytes | None:
        return super().record(id) or self._overlay.record(id)

    def reindex(self, *, is_dry_run: bool = False) -> int:
        if not is_dry_run:
            raise refusal()
        return super().reindex(is_dry_run=True)

    def close(self) -> None:
        self._opened.close()


def _share_lock(directory: Path, stack: ExitStack) -> None:
    try:
        file = stack.enter_context(closing(LockFile(directory, os.O_RDONLY)))
        fcntl.flock(file.descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except FileNotFoundError:
        return  # a restored backup that no process has opened
    except BlockingIOError:
        raise StoreInUse(f"the store in {directory} is in use", hint=OTHERS_HINT) from None
    except OSError as error:
        raise fault_of(error) from None
