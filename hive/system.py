"""System calls that differ between Linux and macOS, or between Python versions."""

from __future__ import annotations

import errno
import fcntl
import os
import resource
import sys
from pathlib import Path
from typing import Final

_UNSUPPORTED: Final = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY)


def exists(path: Path) -> bool:
    """Raises `PermissionError` where `Path.exists` returns False from Python 3.14 on."""
    try:
        path.stat()
    except (FileNotFoundError, NotADirectoryError):
        return False
    return True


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


def version() -> str:
    """The installed version of hive."""
    from importlib import metadata

    try:
        return metadata.version("hive")
    except metadata.PackageNotFoundError:  # run from a source tree
        return "unknown"
