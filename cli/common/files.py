"""Writes the user's files atomically."""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from pathlib import Path

from hive import system
from hive.errors import StateError, StoreError
from hive.files import replace_file


def file_label(path: str | Path) -> str:
    """What a message calls an output file."""
    return "stdout" if str(path) == "-" else str(path)


def write_once(path: Path, content: bytes, mode: int = 0o644) -> bool:
    """Writes a new file atomically. Returns False if it already has this content.

    Raises `StateError` if it has other content, and `StoreError` if it cannot be written.
    """
    if str(path) == "-":
        sys.stdout.buffer.write(content)
        sys.stdout.buffer.flush()
        return True
    partial = path.with_name(f".{path.name}.partial")
    try:
        if path.exists():
            if path.read_bytes() == content:
                return False
            raise StateError(
                f"{path} already exists with different content",
                hint="choose another file or move this one; existing files are never overwritten",
            )
        partial.unlink(missing_ok=True)
        descriptor = os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            system.fsync(descriptor)
        _name(partial, path)
    except FileExistsError:
        raise StateError(
            f"{path} was just created by another process", hint="check the file before trying again"
        ) from None
    except OSError as error:
        raise StoreError(
            f"{path} cannot be written: {error.strerror}",
            hint="free space on the disk if it is full; otherwise check the directory and its "
            "permissions",
        ) from None
    finally:
        with suppress(OSError):  # a leftover partial file would keep the disk full
            partial.unlink(missing_ok=True)
    return True


def _name(partial: Path, path: Path) -> None:
    """Gives the finished file its final name without overwriting; raises `FileExistsError`."""
    try:
        os.link(partial, path)
    except PermissionError:  # FAT, common on USB sticks, has no hard links
        os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL))
        try:
            partial.replace(path)
        except OSError:
            path.unlink()  # the empty placeholder would block a retry
            raise


def replace_user_file(path: Path, content: bytes) -> None:
    """Replaces a file atomically. It keeps its mode and owner, and a link to it stays a link."""
    path = path.resolve()
    status = path.stat() if path.exists() else None
    replace_file(
        path,
        content,
        temporary=path.with_name(f".{path.name}.{os.getpid()}.partial"),
        mode=status.st_mode & 0o777 if status else 0o600,
        owner=(status.st_uid, status.st_gid) if status else None,
    )
