"""Disk errors, with hints for the operator."""

from __future__ import annotations

import errno
import os
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import lmdb

from hive.errors import DAMAGED_HINT, StoreDamaged, StoreError
from hive.files import DanglingLink


class StoreFull(StoreError):
    """The store or its disk is full. Reads, forgets and exports still work."""


class DiskFull(StoreFull):
    """The disk is full, regardless of the store's own size limit."""


class OutOfMemory(StoreError):
    """The process lacks address space or memory; the store is not damaged."""


FULL_HINT: Final = (
    "forget unneeded memories, or raise `map_mib_max` in config.toml and restart; reading, "
    "forgetting and exporting still work"
)
DISK_HINT: Final = (
    "free space on the store's disk; a running node resumes writing automatically, but a node that "
    "failed to start must be started again"
)
CLOSED_HINT: Final = (
    "check the ownership and permissions of the store's directory, and that its file system is not "
    "mounted read-only"
)
FAILED_HINT: Final = (
    "free space on the disk if it is full; otherwise check the system log for disk errors and, if "
    "they persist, copy the home to another disk and run `hive repair` there"
)
"""A disk quota that cuts a write short gives the same error as a failing disk."""
MEMORY_HINT: Final = (
    "the store reserves address space for its maximum size: lower `map_mib_max` in config.toml, "
    "or raise the process's limit (`ulimit -v`, or LimitAS in a systemd unit)"
)

_DAMAGE: Final = (
    lmdb.CorruptedError,
    lmdb.InvalidError,
    lmdb.PageNotFoundError,
    lmdb.VersionMismatchError,
)
_DISK_FULL: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
_FULL_BELOW_BYTES: Final = 1 << 20
"""A file system that has refused a write can still report a few free blocks."""
_CLOSED: Final = (errno.EROFS, errno.EACCES, errno.EPERM)


def full() -> StoreFull:
    """The error for a store that has reached its configured size limit."""
    return StoreFull("the store has reached its size limit", hint=FULL_HINT)


def fault_of(error: Exception, written: Path | None = None) -> StoreError:
    """Translates an LMDB or operating system error into a `StoreError`.

    `written` is the folder of a failed write. LMDB reports a write that filled the disk as `EIO`.
    """
    if isinstance(error, lmdb.MapFullError):
        return full()
    if isinstance(error, DanglingLink):
        return StoreError(str(error.strerror), hint=error.hint)
    if isinstance(error, OSError) and error.errno == errno.EBUSY:
        problem = f"{error.filename2 or error.filename} is a mount point, and cannot be replaced"
        return StoreError(problem, hint="mount its folder instead")
    is_cut_short = _is_one_of((errno.EIO,), error) and written is not None and has_no_room(written)
    if is_cut_short or _is_one_of(_DISK_FULL, error):
        return DiskFull("the disk is full", hint=DISK_HINT)
    if _is_one_of(_CLOSED, error):
        return StoreError(f"the store cannot be written: {error}", hint=CLOSED_HINT)
    if _is_one_of((errno.ENOMEM,), error):
        return OutOfMemory(f"the store is out of address space: {error}", hint=MEMORY_HINT)
    if isinstance(error, _DAMAGE):
        return StoreDamaged(f"the store is damaged: {error}", hint=DAMAGED_HINT)
    return StoreError(f"the store failed: {error}", hint=FAILED_HINT)


def has_no_room(folder: Path) -> bool:
    """Whether the folder's volume is full, which explains an I/O error there. False if unknown."""
    try:
        volume = shutil.disk_usage(folder)
    except OSError:
        return False
    return volume.total > 0 and volume.free < _FULL_BELOW_BYTES


def _is_one_of(numbers: Sequence[int], error: Exception) -> bool:
    if isinstance(error, OSError):
        return error.errno in numbers
    # py-lmdb keeps the number of a system error only in the text
    return any(os.strerror(number) in str(error) for number in numbers)
