"""Online backup, restore and compaction of a store, each with verification.

A restored store may lack deltas that its node signed after the backup. It is marked as restored, so
that the node fetches its own log heads from peers, or starts a new log, before it writes.
Irreversible changes, such as forgets, are carried over from the newer store if that is available.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Final

import lmdb

from hive import files
from hive.errors import DAMAGED_HINT, StateError, StoreDamaged, StoreError
from hive.lazy_dataclass import dataclass
from hive.protocol.ports import (
    PutMeta,
    Write,
)
from hive.protocol.state.marks import invalidate_marks
from hive.store.backups.carried_over import (
    cut_offs_as_in,
    logs_as_in,
)
from hive.store.backups.encrypted_backup import ENCRYPTED_FILE, encrypt, is_encrypted
from hive.store.backups.marks import RESTORED
from hive.store.backups.withholding import withhold
from hive.store.errors import DiskFull, fault_of
from hive.store.lmdb.compaction import copy_entries, sweep
from hive.store.lmdb.consistency import check
from hive.store.lmdb.erasure.purge import drop_logs, drop_traces
from hive.store.lmdb.id_index import entry_counts
from hive.store.lmdb.integrity import (
    MARKER_FILE,
    mark_directory,
    require_sound_file,
    require_sound_pages,
)
from hive.store.lmdb.read_only import ReadOnlyReader
from hive.store.lmdb.reader import LmdbReader
from hive.store.lmdb.schema import load_counters
from hive.store.lmdb.store import (
    DATA_FILE,
    REWRITE_PREFIX,
    LmdbStore,
    LmdbStoreConfig,
    beside_data,
    open_environment,
)
from hive.store.lock import LOCK_FILE, StoreLock
from hive.wire.codec import encode

_WRITES_AT_ONCE: Final = 1_000
_NO_ROOM_HINT: Final = "free space there or choose another directory; the store is unchanged"
_BACKUP_SUFFIX: Final = ".hive-partial"
"""A backup is staged among the operator's files, and a folder of this name is deleted first."""


@dataclass(frozen=True, slots=True)
class Contents:
    """What a verified backup holds."""

    delta_count: int
    chain_count: int
    last_row: int
    newest_hlc: int
    file_bytes: int
    damage: tuple[str, ...] = ()
    """The first damaged entries, if they were allowed."""


class DamagedEntries(StoreDamaged):
    """The pages of a store are sound, but some of its entries are not."""


def back_up(
    store: LmdbStore,
    destination: Path,
    *,
    allow_damage: bool = False,
    hidden: Collection[bytes] = (),
) -> Contents:
    """Copies one consistent state of a running store into a new directory and verifies it.

    The copy lacks the bodies of the deltas in `hidden`.
    Raises `StateError` where the directory holds something and `StoreError` where the copy
    cannot be written or does not verify; nothing is left behind then.
    """
    try:
        with _new_directory(destination) as partial:
            store.copy_to(partial)
            withhold(partial, hidden, store.config)
            contents = verify_backup(partial, allow_damage=allow_damage)
            mark_directory(partial)
    except DamagedEntries as error:
        hint = "run `hive repair`; if no intact copy exists, repeat this with `--allow-damage`"
        raise DamagedEntries(str(error), hint=hint) from None
    except DiskFull:
        problem = f"{destination} cannot be written: its disk is full"
        raise DiskFull(problem, hint=_NO_ROOM_HINT) from None
    except OSError as error:
        raise _unwritten(destination, error) from None
    return contents


def encrypt_backup(
    plain: Path, destination: Path, passphrase: bytes, entropy: Callable[[int], bytes]
) -> None:
    """Writes an encrypted copy of a backup into a new directory; a failure leaves nothing there."""
    try:
        with _new_directory(destination) as partial:
            encrypt(plain, partial / ENCRYPTED_FILE, passphrase, entropy)
    except OSError as error:
        raise _unwritten(destination, error) from None


def _unwritten(destination: Path, error: OSError) -> StoreError:
    """The fault is the destination's, so the error must not send the operator to the store."""
    problem = f"{destination} cannot be written: {error.strerror}"
    if isinstance(error, files.DanglingLink):
        return StoreError(problem, hint=error.hint)
    if isinstance(fault_of(error), DiskFull):
        return DiskFull(problem, hint=_NO_ROOM_HINT)
    hint = "choose a directory that the node's user can write to; the store is unchanged"
    return StoreError(problem, hint=hint)


def compact(
    store: LmdbStore, settle: Callable[[Path], Sequence[Write]], without: Collection[str] = ()
) -> tuple[int, int]:
    """Replaces a store's file with a compacted, verified one. Returns the old and new size.

    The new file has no erased bytes, no receipts that only truncated deltas needed, and none of the
    namespaces in `without`. `settle` is given its path and returns further writes for it. The swap
    is one atomic rename. Close the store afterwards: later writes would go to the old file.
    """
    data = store.directory / DATA_FILE
    store.require_in_place()
    try:
        files.remove(Path(f"{store.directory}.compact"))  # a killed run may have left it
        with files.staging(beside_data(store.directory, f"{REWRITE_PREFIX}compact")) as partial:
            partial.mkdir(mode=0o700)
            store.copy_to(partial, packs=True)
            if without:
                with LmdbStore(partial, store.config) as copy:
                    drop_logs(copy, without)
            _sweep(partial, store.config, without)
            verify_backup(partial)
            with LmdbStore(partial, store.config) as copy:
                copy.apply(settle(partial / DATA_FILE))
            before, after = data.stat().st_size, (partial / DATA_FILE).stat().st_size
            store.require_in_place()
            files.replace(partial / DATA_FILE, data)
    except (lmdb.Error, OSError) as error:
        raise fault_of(error) from None
    return before, after


def _sweep(copy: Path, config: LmdbStoreConfig, without: Collection[str] = ()) -> None:
    """Deletes what truncation orphaned, and rewrites the file if anything was deleted."""
    again = copy / "swept"
    env, tables = open_environment(copy, config, is_readonly=False)
    try:
        with env.begin(write=True) as txn:
            if without:
                drop_traces(txn, tables, without)
            count = sweep(txn, tables)
        if not count and not without:
            return
        again.mkdir(mode=0o700)
        with env.begin() as txn:
            copy_entries(txn, tables, again, config.map_bytes, packs=True)
    finally:
        env.close()
    files.replace(again, copy)


def is_backup(path: Path) -> bool:
    """Whether `hive backup` made this folder, with or without encryption."""
    return is_encrypted(path) or all((path / name).is_file() for name in (DATA_FILE, MARKER_FILE))


@contextmanager
def opened_backup(backup: Path) -> Iterator[LmdbReader]:
    """A reader of a backup whose pages are sound. Its entries are not checked."""
    data = backup / DATA_FILE
    if is_encrypted(backup):
        hint = "give it to `hive restore` or `hive repair --from`, which ask for its passphrase"
        raise StoreError(f"{backup} is encrypted", hint=hint)
    if not data.is_file():
        raise StoreError(
            f"{backup} contains no backup", hint="specify a directory created by `hive backup`"
        )
    require_sound_file(data, was_killed=False)
    require_sound_pages(data)
    config = LmdbStoreConfig()
    env, tables = open_environment(backup, config, is_readonly=True)
    try:
        yield ReadOnlyReader(env, tables, config.map_bytes_max)
    finally:
        env.close()


def verify_backup(backup: Path, *, allow_damage: bool = False) -> Contents:
    """Walks every page, then every entry; raises `StoreError` with the first things found."""
    with opened_backup(backup) as reader:
        damage = tuple(f"{each.table}: {each.text}" for each in check(reader))
        if damage and not allow_damage:
            shown = "; ".join(damage[:3])
            raise DamagedEntries(f"{backup} does not verify: {shown}", hint=DAMAGED_HINT)
        with reader.view() as (txn, tables):
            counters = load_counters(txn, tables)
            delta_count = entry_counts(txn, tables)["ids"]
            chain_count = txn.stat(tables.chains)["entries"]
    size = (backup / DATA_FILE).stat().st_size
    return Contents(delta_count, chain_count, counters.row, counters.newest_hlc, size, damage)


def restore(
    backup: Path,
    directory: Path,
    *,
    newer: LmdbReader | None = None,
    config: LmdbStoreConfig | None = None,
    federation: str | None = None,
    allow_damage: bool = False,
    carry: Callable[[LmdbReader, LmdbReader], Iterator[Write]] | None = None,
) -> Contents:
    """Puts a verified backup into a new directory and marks it as restored.

    `newer` is the store that the backup is older than, where it still opens: its forgets,
    records, fork proofs and tombstones are carried over, so that nothing forgotten, revoked or
    retired since comes back. Raises `StateError` if the directory is not empty, or if the backup is
    not of `federation`, an id in hex. `carry` chooses what is carried over instead.
    """
    try:
        with _new_directory(directory) as partial:
            with _locked_if_store(backup), blaming_backup():
                contents = verify_backup(backup, allow_damage=allow_damage)
                (partial / DATA_FILE).touch(0o600)
                shutil.copyfile(backup / DATA_FILE, partial / DATA_FILE)
            with LmdbStore(partial, config or _config_for_size(contents.file_bytes)) as restored:
                if federation is not None:
                    _require_federation(federation, restored, backup)
                carry = carry or _carried_over
                for writes in _batched(carry(newer, restored) if newer else iter(())):
                    restored.apply(writes)
                mark = encode((contents.last_row, contents.newest_hlc))
                restored.apply([PutMeta(RESTORED, mark), *invalidate_marks(restored)])
    except OSError as error:
        raise fault_of(error) from None
    return contents


@contextmanager
def blaming_backup() -> Iterator[None]:
    """Gives damage in a backup its own hint, because `hive repair` works on the home's store."""
    try:
        yield
    except StoreDamaged as error:
        hint = "restore another backup, or rebuild the store from peers with `hive repair`"
        if isinstance(error, DamagedEntries):
            hint += "; `--allow-damage` restores this one with its damaged entries"
        raise StoreError(str(error), hint=hint) from None


def _config_for_size(file_bytes: int) -> LmdbStoreConfig:
    """The default configuration, with its size limit raised to fit a file of this size."""
    usual = LmdbStoreConfig()
    return replace(usual, map_bytes_max=max(usual.map_bytes_max, file_bytes))


@contextmanager
def _locked_if_store(backup: Path) -> Iterator[None]:
    """Locks the directory if it is a node's store, as concurrent writes could tear the copy."""
    if not os.access(backup / LOCK_FILE, os.W_OK):  # a backup, or a disk that nobody writes to
        yield
        return
    lock = StoreLock(backup)
    try:
        yield
    finally:
        lock.release(is_in_order=not lock.was_killed)


def _require_federation(federation: str, restored: LmdbReader, backup: Path) -> None:
    """Raises `StateError` unless the store has the first root of this federation."""
    if all(id.hex() != federation for id, _ in restored.records_by_id()):
        raise StateError(
            f"{backup} and this home belong to different federations",
            hint=f"`hive import {backup}` adds its memories and links to this home. With its key "
            "backup, restore it into an empty --home instead",
        )


def _carried_over(newer: LmdbReader, restored: LmdbReader) -> Iterator[Write]:
    yield from logs_as_in(newer, restored)
    yield from cut_offs_as_in(newer, restored)


def _batched(writes: Iterator[Write]) -> Iterator[list[Write]]:
    while portion := list(islice(writes, _WRITES_AT_ONCE)):
        yield portion


def require_empty(directory: Path) -> None:
    """Raises `StateError` unless the directory is absent, empty or a newly formatted volume."""
    ignored = {files.staging_path(directory, _BACKUP_SUFFIX).name, "lost+found"}
    if directory.exists() and (not directory.is_dir() or set(os.listdir(directory)) - ignored):
        raise StateError(
            f"{directory} is not empty",
            hint="choose a new directory; existing files are never overwritten",
        )


@contextmanager
def _new_directory(directory: Path) -> Iterator[Path]:
    """A folder to fill. If the block succeeds, its files are moved to the empty `directory`."""
    require_empty(directory)
    with files.staging(files.staging_path(directory, _BACKUP_SUFFIX)) as partial:
        partial.mkdir(parents=True, mode=0o700)
        yield partial
        files.replace(partial, directory, overwrites=False)
