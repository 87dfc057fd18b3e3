"""Writes the user's files atomically."""

from __future__ import annotations

import glob
import os
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

from hive.errors import StateError, StoreError
from hive.files import inherit_owner, replace_file

PUBLIC: Final = 0o644
"""The mode of a file that has no memories and no secrets, and is meant to be passed on."""


def file_label(path: str | Path) -> str:
    """What a message calls an output file."""
    return "stdout" if str(path) == "-" else str(path)


def write_once(path: Path, content: bytes | Iterable[bytes], mode: int = 0o600) -> bool:
    """Writes a new file atomically. Returns False if it already has this content.

    Raises `StateError` if it has other content, and `StoreError` if it cannot be written.
    """
    parts = [content] if isinstance(content, bytes) else content
    if str(path) == "-":
        for part in parts:
            sys.stdout.buffer.write(part)
        sys.stdout.buffer.flush()
        return True
    try:
        if path.exists():
            if _has_content(path, parts):
                return False
            raise StateError(
                f"{path} already exists with different content",
                hint="choose another file or move this one; existing files are never overwritten",
            )
        partial = path.with_name(f".{path.name}.partial")
        replace_file(path, parts, temporary=partial, mode=mode, overwrites=False)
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
    return True


def _has_content(path: Path, parts: Iterable[bytes]) -> bool:
    with path.open("rb") as file:
        return all(file.read(len(part)) == part for part in parts) and not file.read(1)


def replace_user_file(path: Path, content: bytes) -> None:
    """Replaces a file atomically. A new one is private, and belongs to the folder's owner."""
    path = path.resolve()  # a link into a folder of dotfiles may precede its file
    _remove_abandoned_copies(path)
    partial = path.with_name(f".{path.name}.{os.getpid()}.partial")
    is_new = not path.exists()
    replace_file(path, content, temporary=partial, mode=0o600 if is_new else None)
    if is_new:
        inherit_owner(path)


def _remove_abandoned_copies(path: Path) -> None:
    """Deletes the temporary files of killed processes. They may hold the settings' secrets."""
    for copy in path.parent.glob(f".{glob.escape(path.name)}.*.partial"):
        with suppress(ValueError, OverflowError, PermissionError):  # not a process of this user
            try:
                os.kill(int(copy.suffixes[-2][1:]), 0)
            except ProcessLookupError:
                copy.unlink(missing_ok=True)
