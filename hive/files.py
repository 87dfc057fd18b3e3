"""Changes to files that survive a crash or a power loss. Every function raises `OSError`."""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from hive import system


def replace_file(
    path: Path,
    content: bytes | Iterable[bytes | memoryview],
    *,
    temporary: Path | None = None,
    mode: int | None = None,
    owner: tuple[int, int] | None = None,
    syncs_directory: bool = True,
) -> None:
    """Creates or replaces a file atomically: a crash leaves the old content or all of the new.

    The content goes to `temporary` first, by default the file's name plus `.new`. A crash can leave
    that file, and the next call removes it. Concurrent writers need different ones.

    Without `mode`, the umask applies. `owner` is a user id and a group id, and is ignored if the
    process may not set them. Without `syncs_directory`, the caller syncs it, once for many files.
    """
    temporary = temporary or path.with_name(f"{path.name}.new")
    temporary.unlink(missing_ok=True)
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL  # never follows a symbolic link
    descriptor = os.open(temporary, flags, 0o666 if mode is None else mode)
    try:
        with os.fdopen(descriptor, "wb") as file:
            if mode is not None:
                with suppress(PermissionError):  # FAT has no modes
                    os.fchmod(descriptor, mode)  # restores what the umask removed
            if owner is not None:
                with suppress(PermissionError):
                    os.fchown(descriptor, *owner)
            file.writelines([content] if isinstance(content, bytes) else content)
            file.flush()
            system.fsync(descriptor)
        temporary.rename(path)
    except BaseException:
        with suppress(OSError):  # the first error is the one to report
            temporary.unlink()
        raise
    if syncs_directory:
        sync_directory(path.parent)


def rename_durably(path: Path, target: Path) -> None:
    """Renames a file or directory whose content is already durable, replacing `target`."""
    path.rename(target)
    sync_directory(target.parent)
    if path.parent != target.parent:
        sync_directory(path.parent)


def sync_file(path: Path) -> None:
    """Makes the content of a file durable, such as one that a library wrote."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        system.fsync(descriptor)
    finally:
        os.close(descriptor)


def sync_directory(directory: Path) -> None:
    """Makes the names in a directory durable."""
    sync_file(directory)
