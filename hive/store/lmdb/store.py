"""The durable store: LMDB with one writer thread and one process per directory.

The sparse map is opened at its maximum size plus a reserve, because resizing under a reader crashes
the process. At the cap new content is refused, while forgets, truncations, records and proofs use
the reserve. Acknowledged writes are synced, and a crash needs no repair.
"""

from __future__ import annotations

import os
import resource
import shutil
import struct
import sys
import threading
import weakref
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import field
from pathlib import Path
from typing import Any, Final, NamedTuple

import lmdb

from hive import files, system
from hive.errors import ConfigError, HiveError, StateError, StoreError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import DELTA_BYTES_MAX
from hive.protocol.ports import Write, delta_count, is_refused_when_full
from hive.store.errors import fault_of, full
from hive.store.lmdb import id_index, saved_digests
from hive.store.lmdb.compaction import copy_entries
from hive.store.lmdb.digest_cache import DigestCache
from hive.store.lmdb.integrity import mark_directory, require_sound_file
from hive.store.lmdb.journal import Journal
from hive.store.lmdb.reader import LmdbReader, OpenFile
from hive.store.lmdb.record_index import catch_up
from hive.store.lmdb.reindex import Reindex, looks_consistent
from hive.store.lmdb.schema import TABLE_COUNT_MAX, Tables, open_tables
from hive.store.lmdb.transaction import CHAINS_KEPT, Heads, WriteTransaction
from hive.store.lmdb.writer import Writer
from hive.store.lock import PinnedPath, StoreLock, StoreMoved
from hive.store.memory_store import Done

NEEDS_FULL_FLUSH: Final = sys.platform == "darwin"
"""There LMDB flushes a commit's data with `F_FULLFSYNC`, but writes its meta page only with
`O_DSYNC`, which leaves it in the drive's cache. A forced sync uses `F_FULLFSYNC` again."""
DATA_FILE: Final = "data.mdb"
REWRITE_PREFIX: Final = "rewrite-"
LMDB_LOCK_FILE: Final = "lock.mdb"
_MAP_UNIT: Final = 1 << 20
_WRITE_BYTES_MAX: Final = 2 * DELTA_BYTES_MAX
"""An upper bound on the bytes that one write adds to the file, including index pages."""


def fitting_config(map_bytes_max: int) -> LmdbStoreConfig:
    """A store of this size. If `ulimit -v` forbids mapping that, a share of the limit instead."""
    limit, _ = resource.getrlimit(resource.RLIMIT_AS)
    if limit == resource.RLIM_INFINITY or map_bytes_max < limit:
        return LmdbStoreConfig(map_bytes_max=map_bytes_max)
    return LmdbStoreConfig(reserve_bytes=min(LmdbStoreConfig().reserve_bytes, limit // 32))


def _default_map_bytes() -> int:
    """64 GiB, or a share of `ulimit -v`: backup and restore map several stores at once."""
    limit, _ = resource.getrlimit(resource.RLIMIT_AS)
    return 64 << 30 if limit == resource.RLIM_INFINITY else min(64 << 30, limit // 8)


@dataclass(frozen=True, slots=True, kw_only=True)
class LmdbStoreConfig:
    """How an LMDB store is opened.

    `map_bytes_max`: cap on what the store holds, in bytes; more costs address space only, as the
    file grows with its content. Typical: 64 MiB to 1 TiB.
    `reserve_bytes`: map beyond the cap, for forgets, records and proofs in a full store.
    `is_durable`: sync every commit; off only where losing the newest writes at power loss is
    fine (simulations, benchmarks).
    `group_batches_max`: batches that may share one commit; more gives throughput and costs
    latency. Typical: 64 to 256.
    `queue_batches_max`: batches that may wait for the writer before new ones are refused.
    `readers_max`: read transactions that may be open at once across all threads.
    """

    map_bytes_max: int = field(default_factory=_default_map_bytes)
    reserve_bytes: int = 1 << 30
    is_durable: bool = True
    group_batches_max: int = 256
    queue_batches_max: int = 4_096
    readers_max: int = 512

    def __post_init__(self) -> None:
        if self.map_bytes_max < _MAP_UNIT or self.reserve_bytes < _MAP_UNIT:
            raise ConfigError(
                "map_bytes_max and reserve_bytes must be at least 1 MiB",
                hint="the defaults are suitable for a laptop",
            )
        if not 1 <= self.group_batches_max <= self.queue_batches_max:
            raise ConfigError(
                "group_batches_max must be between 1 and queue_batches_max",
                hint="256 and 4096 are the defaults",
            )

    @property
    def map_bytes(self) -> int:
        """The size of the sparse map, in bytes."""
        return (self.map_bytes_max + self.reserve_bytes + _MAP_UNIT - 1) // _MAP_UNIT * _MAP_UNIT


class VolumeSpace(NamedTuple):
    size_bytes: int
    free_bytes: int


class LmdbStore(LmdbReader):
    """A `StoreReader` on disk that takes writes from any thread.

    Raises `StateError` where another process holds the directory and `StoreError` where it
    cannot be written, is damaged, or was written by a newer hive.
    """

    is_read_only = False
    write_failure: StoreError | None = None
    """Why the disk last refused a commit. Only a health check clears it, because a small commit
    can succeed on a full disk."""

    def __init__(self, directory: Path, config: LmdbStoreConfig | None = None) -> None:
        self.config = config or LmdbStoreConfig()
        self.directory = directory
        try:
            files.followed(directory).mkdir(parents=True, exist_ok=True, mode=0o700)
            files.followed(directory / DATA_FILE)
        except OSError as error:
            raise fault_of(error) from None
        self._lock = StoreLock(directory)
        try:
            require_sound_file(directory / DATA_FILE, was_killed=self._lock.was_killed)
            _remove_abandoned_rewrites(directory)
            env, tables = open_environment(directory, self.config)
            mark_directory(directory)
            self._data_path = PinnedPath(directory / DATA_FILE)
        except BaseException:
            # Keep the unclean-shutdown mark, so that the next open runs the same checks.
            self._lock.release(is_in_order=not self._lock.was_killed)
            raise
        super().__init__(env, tables, self.config.map_bytes_max)
        with suppress(lmdb.Error), env.begin() as txn:  # a damaged store must open for its repair
            self._digests = DigestCache(saved_digests.load(txn, tables))
        self._is_access_unknown = not os.access(directory / DATA_FILE, os.W_OK)
        """The file is writable, but `access` ignores capabilities and the effective user."""
        self._has_disk_failed = False
        self.commit_lock = threading.Lock()
        self.journal: Journal | None = None
        """Receives every commit while a rewrite runs. Set it under `commit_lock`."""
        self._replaced: weakref.WeakSet[Any] = weakref.WeakSet()
        """Environments of earlier files; each closes when its last reader lets go of it."""
        self._heads: Heads = {}
        self._writes_until_count = 0
        self._writer = Writer(
            self._commit,
            group_batches_max=self.config.group_batches_max,
            queue_batches_max=self.config.queue_batches_max,
        )

    def __enter__(self) -> LmdbStore:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def submit(self, writes: Sequence[Write], done: Done) -> None:
        """Queues an atomic batch of writes, and calls `done(None)` once it is durable.

        `done` runs in the writer's thread and must neither block nor raise. If the queue is full,
        it is called immediately with a `StoreError`, in the caller's thread.
        """
        self._writer.submit(writes, done)

    def hold(self) -> None:
        """Delays the following batches until `release`, `apply` or `close`, to share a commit."""
        self._writer.hold()

    def release(self) -> None:
        """Starts the commit of the delayed batches."""
        self._writer.release()

    def apply(self, writes: Sequence[Write]) -> None:
        """Writes and waits for the disk; raises `StoreFull`, `StoreError` or `StateError`."""
        self._writer.apply(writes)

    def require_in_place(self) -> None:
        """Raises a `StoreError` if the store's path now leads to other files, or to none.

        Call it before writing anything by a path in the home, which may now be another home's.
        """
        self._lock.path.require_same_file()
        try:
            self._data_path.require_same_file()
        except StoreMoved:
            with self.commit_lock:  # waits for a `replace_file` that is in progress
                self._data_path.require_same_file()

    def is_in_place(self) -> bool:
        """`require_in_place`, for background work that has no caller to tell."""
        try:
            self.require_in_place()
        except StoreError:
            return False
        return True

    def is_writable(self) -> bool:
        """False also if the permissions changed after the opening, which open files ignore."""
        return os.access(self._data_path.text, os.W_OK) or self._is_access_unknown

    def volume_space(self) -> VolumeSpace:
        """The store's volume counts as unlimited if the file system does not report its space."""
        with suppress(OSError):
            volume = shutil.disk_usage(self.directory / DATA_FILE)
            if volume.total:
                return VolumeSpace(volume.total, volume.free)
        return VolumeSpace(sys.maxsize, sys.maxsize)

    def looks_consistent(self) -> bool:
        """A quick check of the index tables; `reindex` makes the full one."""
        with self.view() as (txn, tables):
            return looks_consistent(txn, tables)

    def reindex(self, *, is_dry_run: bool = False) -> int:
        """Repairs the index tables, and returns how many entries were wrong. Raises `StoreError`.

        It reads the whole log. If it finds a fault it reads it again, and writers wait for that.
        """
        if not is_dry_run:
            self._merge_id_buffers()  # this also discards a damaged count of buffered ids
        with self.view() as (txn, tables):
            count = Reindex(txn, tables).count
        if count and not is_dry_run:
            with self._reindexing() as fixes:
                fixes.apply()
        return count

    def erase_unlisted_rows(self) -> list[int]:
        """See `Reindex.erase_unlisted_rows`."""
        with self._reindexing() as fixes:
            return fixes.erase_unlisted_rows()

    @contextmanager
    def _reindexing(self) -> Iterator[Reindex]:
        with self.commit_lock:
            if self.journal is not None and self.journal.is_open:
                raise StoreError("the store is being rewritten", hint="try again later")
            try:
                with self._file.env.begin(write=True) as txn:
                    yield Reindex(txn, self.tables)
            except lmdb.Error as error:
                raise fault_of(error, self.directory) from None
            self._heads.clear()
            self._digests.committed(None)

    def copy_to(self, directory: Path, *, packs: bool = False) -> None:
        """Copies a snapshot into an empty directory without blocking writes; see `copy_entries`."""
        with self.view() as (txn, tables):
            try:
                copy_entries(txn, tables, directory, self.config.map_bytes, packs=packs)
            except (lmdb.Error, OSError) as error:  # the view would take it for the store's fault
                raise fault_of(error, directory) from None

    def replace_file(self, folder: Path, file: OpenFile) -> None:
        """Switches to the synced, open copy in `folder`. Needs `commit_lock`.

        Raises `OSError`, or `StoreMoved` in place of replacing another store's file.
        """
        self._lock.path.require_same_file()
        self._data_path.require_same_file()
        directory = os.open(folder.parent, os.O_RDONLY)
        try:
            files.replace(folder / DATA_FILE, self.directory / DATA_FILE, syncs_directory=False)
            self._replaced.add(self._file.env)
            self._file, self.journal = file, None
            had_failed = self._has_disk_failed
            self._has_disk_failed = True  # no writes unless the rename is durable
            self._data_path = PinnedPath(self.directory / DATA_FILE)
            system.fsync(directory)
            self._has_disk_failed = had_failed
            if folder.parent.samefile(self.directory):  # not the other volume of a linked data file
                (folder / LMDB_LOCK_FILE).replace(self.directory / LMDB_LOCK_FILE)
        finally:
            os.close(directory)

    def close(self) -> None:
        """Commits the queued writes, then releases the directory's lock."""
        try:
            self._writer.close()
            self._merge_id_buffers()
            self._save_digests()
        finally:
            for env in (*self._replaced, self._file.env):
                env.close()
            self._lock.release(is_in_order=not self._has_disk_failed)

    def _merge_id_buffers(self) -> None:
        """If this fails, as on a full disk, the buffers stay valid and nothing is lost."""
        with self.commit_lock:
            try:
                with self._file.env.begin() as txn:
                    is_due = id_index.has_buffers(txn, self.tables)
                if is_due and not self._has_disk_failed:
                    with self._file.env.begin(write=True) as txn:
                        id_index.merge_buffers(txn, self.tables)
            except lmdb.Error as error:
                self._has_disk_failed |= isinstance(error, lmdb.PanicError)
                self.write_failure = fault_of(error, self.directory)

    def _save_digests(self) -> None:
        """If this fails, the next process hashes the whole time index."""
        try:
            with self._file.env.begin() as txn:
                row_count = txn.stat(self.tables.times)["entries"]
                if self._has_disk_failed or row_count < saved_digests.ROW_COUNT_MIN:
                    return
                records = self._digests.records(txn, self.tables)
                is_due = records and records != saved_digests.load(txn, self.tables)
            if is_due:
                with self._file.env.begin(write=True) as txn:
                    saved_digests.save(txn, self.tables, records)
        except lmdb.Error as error:
            self._has_disk_failed |= isinstance(error, lmdb.PanicError)
            self.write_failure = fault_of(error, self.directory)

    def _commit(self, batches: Sequence[Sequence[Write]]) -> None:
        if (journal := self.journal) is not None:
            journal.wait_for_room()
        with self.commit_lock:
            if self.journal is None or not self.journal.is_open:
                self._write(batches)
                return
            before = self.usage().bytes_used
            self._write(batches)
            self.journal.append(batches, self.usage().bytes_used - before)

    def _write(self, batches: Sequence[Sequence[Write]]) -> None:
        if self._has_disk_failed:
            self.write_failure = StoreError("the disk failed during a commit", hint="restart hive")
            raise self.write_failure
        try:
            with self._file.env.begin(write=True) as txn:
                applied = self._apply_batches(txn, batches)
        except HiveError:
            raise
        except (lmdb.Error, OSError) as error:
            self._has_disk_failed = isinstance(error, lmdb.PanicError)
            self.write_failure = fault_of(error, self.directory)
            # A second error, because the traceback of a raised one holds the batch.
            raise fault_of(error, self.directory) from None
        except (ArithmeticError, LookupError, TypeError, ValueError, struct.error) as error:
            raise StateError(
                f"a write cannot be stored: {error}", hint="report this as a bug"
            ) from error
        self._cache_heads(applied.changed)
        self._digests.committed(applied.changed_leaves)
        if NEEDS_FULL_FLUSH and self.config.is_durable:
            self._flush_fully()

    def _flush_fully(self) -> None:
        """A failure is final: the commit is already visible, so it must not be repeated."""
        try:
            self._file.env.sync(True)
        except lmdb.Error as error:
            self._has_disk_failed = True
            raise StoreError(
                f"a commit could not be flushed: {error}", hint="restart hive"
            ) from None

    def _apply_batches(self, txn: Any, batches: Sequence[Sequence[Write]]) -> WriteTransaction:
        transaction = WriteTransaction(txn, self.tables, self._heads)
        is_full = self._is_full(txn, sum(map(delta_count, batches)))
        for writes in batches:
            if is_full and any(map(is_refused_when_full, writes)):
                raise full()
            transaction.carry_out(writes)
        transaction.flush()
        return transaction

    def _cache_heads(self, changed: Heads | None) -> None:
        if changed is None or len(self._heads) + len(changed) > CHAINS_KEPT:
            self._heads.clear()
        self._heads.update(changed or {})

    def _is_full(self, txn: Any, write_count: int) -> bool:
        """Whether the size limit is reached. Counts pages only when it could have been."""
        self._writes_until_count -= write_count
        if self._writes_until_count < 0:
            room = self.config.map_bytes_max - self._bytes_used(txn, self.tables)
            self._writes_until_count = max(room, 0) // _WRITE_BYTES_MAX - write_count
            return room <= 0
        return False


def beside_data(directory: Path, name: str) -> Path:
    """A path on the volume of a store's data file, which may be a link into a shared folder."""
    data = directory / DATA_FILE
    if not data.is_symlink():
        return directory / name
    return Path(f"{os.path.realpath(data)}.{name}")


def find_beside_data(directory: Path, prefix: str) -> list[Path]:
    """The existing paths of `beside_data` whose names have this prefix."""
    start = beside_data(directory, prefix)
    return [path for path in start.parent.glob("*") if path.name.startswith(start.name)]


def _remove_abandoned_rewrites(directory: Path) -> None:
    """Deletes the files of interrupted rewrites, which would keep text that is forgotten later."""
    try:
        for folder in find_beside_data(directory, REWRITE_PREFIX):
            shutil.rmtree(folder)
    except OSError as error:
        raise fault_of(error) from None


def open_environment(
    directory: Path, config: LmdbStoreConfig, *, is_readonly: bool = False
) -> tuple[Any, Tables]:
    """The LMDB environment of a directory and its tables; the caller holds the lock."""
    try:
        env = lmdb.open(
            str(directory),
            map_size=config.map_bytes,
            max_dbs=TABLE_COUNT_MAX,
            max_readers=config.readers_max,
            max_spare_txns=8,
            sync=config.is_durable,
            metasync=True,
            writemap=False,
            readonly=is_readonly,
            lock=not is_readonly,
            create=not is_readonly,
            mode=0o600,
            lib_version=0,  # the integrity checks read the page format of LMDB 0.9
        )
    except (lmdb.Error, OSError) as error:
        raise fault_of(error, directory) from None
    try:
        tables = open_tables(env, is_writable=not is_readonly)
        if not is_readonly:
            catch_up(env, tables)
        return env, tables
    except lmdb.Error as error:
        env.close()
        raise fault_of(error, directory) from None
    except BaseException:
        env.close()
        raise
