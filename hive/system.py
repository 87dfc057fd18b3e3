"""System calls that differ between Linux and macOS."""

from __future__ import annotations

import errno
import fcntl
import os
import resource
import struct
import sys
from pathlib import Path
from typing import Final

VERSION: Final = "0.15.0"
_UNSUPPORTED: Final = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY)
_M_ARENA_MAX: Final = -8
_MFD_CLOEXEC: Final = 1
_AT_FDCWD: Final = -100
_STATX_BTIME: Final = 0x800
_STATX: Final = struct.Struct("=I76xqI164x")
"""The mask and the birth time in Linux's `struct statx`, whose layout is the same everywhere."""
DESCRIPTOR_RESERVE_COUNT: Final = 384
"""File descriptors that the streams of peers leave for clients, files and outgoing connections."""


def exists(path: Path) -> bool:
    """Like `Path.exists`, but raises `PermissionError` where that would return False."""
    try:
        path.stat()
    except FileNotFoundError, NotADirectoryError:
        return False
    return True


def birth_time_ns(path: Path) -> int:
    """When a file was created, or 0 if the system does not report it."""
    if sys.platform != "linux":
        return int(getattr(path.stat(), "st_birthtime", 0) * 1e9)
    import ctypes

    statx = getattr(ctypes.CDLL(None), "statx", None)
    status = ctypes.create_string_buffer(_STATX.size)
    if statx is None or statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_BTIME, status):
        return 0
    mask, seconds, nanoseconds = _STATX.unpack(status.raw)
    return int(seconds * 10**9 + nanoseconds) if mask & _STATX_BTIME else 0


def fsync(descriptor: int) -> None:
    """Makes a file or directory durable. On macOS, `os.fsync` leaves it in the drive's cache."""
    full_sync = getattr(fcntl, "F_FULLFSYNC", None)
    if full_sync is not None:
        try:
            fcntl.fcntl(descriptor, full_sync)
            return
        except OSError as error:
            if error.errno not in _UNSUPPORTED:  # network file systems offer only fsync
                raise
    os.fsync(descriptor)


def open_memory_file(name: str) -> int | None:
    """The descriptor of a new file that exists only in memory, or None if the system has none.

    A Python that was built with old headers, such as conda-forge's, lacks `os.memfd_create`.
    """
    import ctypes

    create = getattr(ctypes.CDLL(None, use_errno=True), "memfd_create", None)
    if create is None:
        return None
    descriptor: int = create(name.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return descriptor


def share_one_heap() -> None:
    """Makes the threads that start from now on allocate from the same heap.

    By default glibc gives each thread its own, and `release_free_heap` cannot shrink those. Each
    worker thread would then keep the memory of the largest job that it has ever run.
    """
    import ctypes

    libc = ctypes.CDLL(None)
    if hasattr(libc, "gnu_get_libc_version"):
        libc.mallopt(_M_ARENA_MAX, 1)


def release_free_heap() -> None:
    """Returns free pages to the system. By itself, glibc keeps all those below a page in use."""
    import ctypes

    if trim := getattr(ctypes.CDLL(None), "malloc_trim", None):
        trim(ctypes.c_size_t(0))


def peak_resident_bytes() -> int:
    """The most memory that this process has held."""
    unit = 1 if sys.platform == "darwin" else 1_024
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit


def resident_bytes() -> int:
    """The memory that this process holds now, or its peak on a system without /proc."""
    try:
        with open("/proc/self/statm", encoding="ascii") as file:
            return int(file.read().split()[1]) * resource.getpagesize()
    except FileNotFoundError:
        return peak_resident_bytes()


def memory_limit_bytes(root: Path = Path("/")) -> int:
    """The machine's memory, or the lowest limit of this process's container or systemd unit."""
    limits = [os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")]
    for line in _text_if_readable(root / "proc/self/cgroup").splitlines():
        _, controllers, group = line.split(":", 2)
        if controllers and "memory" not in controllers.split(","):
            continue
        # Only version 1 names controllers. A container may have its own group at the mount point.
        mount = root / "sys/fs/cgroup" / controllers
        names = ("memory.limit_in_bytes",) if controllers else ("memory.max", "memory.high")
        path = Path(group.lstrip("/"))
        for folder in (path, *path.parents):
            values = (_text_if_readable(mount / folder / name).strip() for name in names)
            limits += (int(value) for value in values if value.isdigit())
    return min(limits)


def _text_if_readable(path: Path) -> str:
    try:
        return os.fsdecode(path.read_bytes())
    except OSError:  # the system has no control groups, or this group has no such limit
        return ""


def version() -> str:
    """The installed version of hive."""
    return VERSION
