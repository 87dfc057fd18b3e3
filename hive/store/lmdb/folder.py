"""Replaces and deletes a store's own files. Every function raises `OSError`.

A store's folder may be a link, a mount point, or a volume that also has a backup. So the folder
stays, and one rename replaces the data file: the home has a whole store at every moment.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from hive import files, system
from hive.store.lmdb.integrity import MARKER_FILE
from hive.store.lmdb.store import (
    DATA_FILE,
    LMDB_LOCK_FILE,
    REWRITE_PREFIX,
    beside_data,
    find_beside_data,
)
from hive.store.lock import LOCK_FILE, StoreLock, StoreMoved

PREVIOUS_PREFIX: Final = "store.before-"


def remove_store(folder: Path) -> None:
    """Deletes a store's files, and then its folder if that is empty."""
    for rewrite in find_beside_data(folder, REWRITE_PREFIX):
        files.remove(rewrite)
    for name in (MARKER_FILE, DATA_FILE, LMDB_LOCK_FILE, LOCK_FILE):
        (folder / name).unlink(missing_ok=True)
    with suppress(OSError):  # it has other files, or is a link or a mount point
        folder.rmdir()


def replacement_path(store: Path) -> Path:
    """Where to build the store that `replace_store` moves in.

    The old store deletes that folder when it opens: its next forget would not reach the copy.
    """
    if not files.followed(store).is_dir():
        return store.with_suffix(".restored")
    files.followed(store / DATA_FILE)
    return beside_data(store, f"{REWRITE_PREFIX}restored")


def left_stores(store: Path, prefix: str) -> list[Path]:
    """The folders with this prefix, in the home and on the store's volume."""
    return [*store.parent.glob(f"{prefix}*"), *find_beside_data(store, prefix)]


def previous_stores(store: Path) -> dict[int, Path]:
    """The stores that `replace_store` has kept, by their numbers. The newest is first."""
    numbers = {path.name.rpartition("-")[2]: path for path in left_stores(store, PREVIOUS_PREFIX)}
    found = ((int(number), path) for number, path in numbers.items() if number.isdecimal())
    return dict(sorted(found, reverse=True))


@contextmanager
def locked_for_replacing(store: Path) -> Iterator[StoreLock | None]:
    """The lock for `replace_store`; None if the store has no folder. Raises `StoreInUse`."""
    if not store.is_dir():
        yield None
        return
    lock = StoreLock(store)
    try:
        yield lock
    finally:
        lock.release(is_in_order=not lock.was_killed)


def replace_store(
    new: Path, store: Path, lock: StoreLock | None, *, keeps_old: bool = True
) -> Path | None:
    """Moves a closed store in. Returns where the old one is kept, if it had any data.

    The old store stays on its volume, which may be the only encrypted one. The caller deletes
    what remains of `new`. Raises `StoreMoved` unless `lock` is that of the store in the folder.
    """
    name = f"{PREVIOUS_PREFIX}{max(previous_stores(store), default=0) + 1}"
    if not store.is_dir():
        stray_file = store.rename(store.with_name(name)) if store.exists() else None
        files.replace(new, store)
        return stray_file
    if lock is None:
        raise StoreMoved(f"another program has created {store} meanwhile", hint="try again")
    lock.path.require_same_file()
    data, old = store / DATA_FILE, beside_data(store, name)
    if not (keeps_old and system.exists(data) and data.stat().st_size):
        files.replace(new / DATA_FILE, data)
        return None
    (copy := new / name).mkdir(mode=0o700)
    files.duplicate(files.followed(data), copy / DATA_FILE)
    try:
        files.replace(copy, old)
        files.replace(new / DATA_FILE, data)
    except BaseException:
        if (new / DATA_FILE).exists():  # the old file is still in place
            files.remove(old)
        raise
    return old if store.is_symlink() or data.is_symlink() else _moved_to_home(old)


def _moved_to_home(old: Path) -> Path:
    """Moves a kept store out of the store's folder, unless that is a mount point."""
    target = old.parent.with_name(old.name)
    try:
        old.rename(target)
    except OSError:  # the restore is complete, and the store is as safe where it is
        return old
    files.sync_directory(target.parent)
    return target
