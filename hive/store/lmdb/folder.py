"""Deletes and moves a store's own files. Its folder may be a volume that also has a backup."""

from __future__ import annotations

import shutil
from contextlib import suppress
from pathlib import Path

from hive.store.lmdb.integrity import MARKER_FILE
from hive.store.lmdb.store import DATA_FILE, LMDB_LOCK_FILE, REWRITE_PREFIX
from hive.store.lock import LOCK_FILE


def remove_store(folder: Path) -> None:
    """Deletes a store's files, and then its folder if that is empty. Raises `OSError`."""
    for rewrite in list(folder.glob(f"{REWRITE_PREFIX}*")):
        shutil.rmtree(rewrite)
    for name in (MARKER_FILE, DATA_FILE, LMDB_LOCK_FILE, LOCK_FILE):
        (folder / name).unlink(missing_ok=True)
    with suppress(OSError):  # it has other files, or is a link or a mount point
        folder.rmdir()


def move_store(source: Path, target: Path) -> None:
    """Moves a closed store to a path that is free, or that `remove_store` has left."""
    if target.exists():
        (source / DATA_FILE).rename(target / DATA_FILE)
        remove_store(source)
    else:
        source.rename(target)
