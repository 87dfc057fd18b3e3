"""The file behind an old import history: its lock, its rewriting, and how it hides names.

A file's name can be personal data, and no erasure could tell which names are. So the history has
only digests of paths and names. A file may still have them in plain text; opening the file replaces
those lines, and an erasure pass opens it if it has any.
"""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import re
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import BinaryIO, Final

from hive import system
from hive.errors import StateError, StoreError
from hive.files import sync_directory

HASHED_MANIFEST: Final = "%"
_PLAIN_LINE: Final = re.compile(rb"^@ (.*)\n?", re.MULTILINE)


def marks_file(home: Path) -> Path:
    """Where a home keeps its import history."""
    return home / "imports" / "taken.marks"


def hash_name(name: str) -> str:
    return hashlib.sha256(json.dumps(name).encode("ascii")).hexdigest()[:16]


def hash_path(path: str) -> str:
    """Hashes each component, so that the file can be found again by listing its folders."""
    return "/".join(part and hash_name(part) for part in path.split("/"))


def named_location(name: str) -> str:
    """What stands for the path of a source that has a name. No real path is relative."""
    return f"source:{name.replace('%', '%25').replace('/', '%2F')}"


def has_plain_names(content: bytes) -> bool:
    return content.startswith(b"@ ") or b"\n@ " in content


def with_hashed_names(content: bytes) -> bytes:
    """The history in the current format. An unreadable manifest is dropped: readers ignore it."""

    def hashed(line: re.Match[bytes]) -> bytes:
        try:
            where, path, names, keys = json.loads(line[1])
            manifest = where, hash_path(path), list(map(hash_name, names)), keys
        except ValueError, TypeError, AttributeError:
            return b""
        return lines_of(HASHED_MANIFEST, [json.dumps(manifest)])

    return _PLAIN_LINE.sub(hashed, content) if has_plain_names(content) else content


def remove_plain_names(path: Path) -> None:
    """Converts the file, if there is one. Raises `StateError` while an import holds it."""
    if system.exists(path) and has_plain_names(path.read_bytes()):
        file = HistoryFile(path)
        try:
            file.load()
        finally:
            file.close()


def lines_of(mark: str, values: Iterable[str]) -> bytes:
    return "".join([f"{mark} {value}\n" for value in values]).encode("ascii", "replace")


class HistoryFile:
    """The opened file, held by this process alone. Every change is durable on return."""

    def __init__(self, path: Path) -> None:
        self._path = path
        try:
            path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            self._file = _open_locked(path)
        except OSError as error:
            raise StoreError(
                f"{path} cannot be opened: {error.strerror}",
                hint="check the home directory and its permissions",
            ) from None

    def close(self) -> None:
        with suppress(OSError):  # the write that a full disk refused has already raised
            self._file.close()

    def load(self) -> bytes:
        """Returns the lines, after removing a torn last line and plain names from the file."""
        self._file.seek(0)
        content = self._file.read()
        whole = content[: content.rfind(b"\n") + 1]
        if has_plain_names(content):
            self.replace(whole := with_hashed_names(whole))
        elif len(whole) != len(content):
            self._file.truncate(len(whole))
        return whole

    def append(self, lines: bytes) -> None:
        try:
            _write(self._file, lines)
        except OSError as error:
            raise _unsaved(error) from None

    def replace(self, content: bytes) -> None:
        """Swaps in a new file atomically, without releasing the lock."""
        temporary = self._path.with_suffix(".new")
        try:
            with ExitStack() as undo:
                undo.callback(temporary.unlink, missing_ok=True)
                new = undo.enter_context(_open_locked(temporary))
                new.truncate(0)
                _write(new, content)
                temporary.replace(self._path)
                undo.pop_all()
            self.close()
            self._file = new
            sync_directory(self._path.parent)
        except OSError as error:
            raise _unsaved(error) from None


def _open_locked(path: Path) -> BinaryIO:
    while True:
        file = path.open("a+b")
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            file.close()
            raise StateError(
                "another import is running in this home", hint="wait for it to finish"
            ) from None
        if os.path.samestat(os.fstat(file.fileno()), path.stat()):
            return file
        file.close()  # the previous holder replaced it


def _write(file: BinaryIO, content: bytes) -> None:
    file.write(content)
    file.flush()
    system.fsync(file.fileno())


def _unsaved(error: OSError) -> StoreError:
    return StoreError(
        f"import progress cannot be saved: {error.strerror}",
        hint="free disk space, then run the import again to resume",
    )
