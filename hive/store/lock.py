"""An exclusive lock on a store, which the operating system releases when its process exits.

The lock file contains the holder's process id and is emptied on a clean close. A non-empty file
therefore shows that the last holder was killed.

A lock lasts while any process has its descriptor. A forked child therefore closes its copies at
once, or it would keep the store locked after its parent has died.
"""

from __future__ import annotations

import fcntl
import os
import threading
from pathlib import Path
from typing import Final

from hive.errors import StateError, StoreError
from hive.store.errors import fault_of

LOCK_FILE: Final = "hive.lock"
OTHERS_HINT: Final = (
    "wait for the other program to finish, or stop the node with `hive down`; to share the home "
    "between commands or a server's workers, start a node with `hive up` first"
)
OWN_HINT: Final = "this program already has the store open: share that client, or close it first"

_OPEN_FILES: Final[set[LockFile]] = set()
_FORKING: Final = threading.RLock()
"""Keeps a fork from seeing a descriptor that is open but not in `_OPEN_FILES`."""


class StoreInUse(StateError):
    """Another process holds the store."""


class StoreOpenHere(StoreInUse):
    """This process holds the store, so waiting would not help."""


class StoreMoved(StoreError):
    """The path of an open store no longer leads to its files."""

    is_retryable = False


class PinnedPath:
    """Remembers which file a path leads to. Keep the file open, so that its inode is not reused."""

    def __init__(self, path: Path) -> None:
        self.text = os.fspath(path)
        try:
            status = os.stat(self.text)
        except OSError as error:
            raise fault_of(error) from None
        self._identity = status.st_dev, status.st_ino

    def require_same_file(self) -> None:
        """Raises `StoreMoved`, or another `StoreError` if the path cannot be followed."""
        try:
            status = os.stat(self.text)
            if (status.st_dev, status.st_ino) == self._identity:
                return
        except FileNotFoundError, NotADirectoryError:
            pass
        except OSError as error:
            raise fault_of(error) from None
        raise StoreMoved(
            f"{self.text} was deleted, moved or replaced while the store was open",
            hint="close the client and connect again, or restart the node",
        )


class LockFile:
    """A descriptor for `flock` that forked children do not keep. Raises `OSError`."""

    def __init__(self, directory: Path, flags: int) -> None:
        with _FORKING:
            self.descriptor = os.open(directory / LOCK_FILE, flags, 0o600)
            _OPEN_FILES.add(self)

    def close(self) -> None:
        with _FORKING:
            if self in _OPEN_FILES:
                _OPEN_FILES.remove(self)
                os.close(self.descriptor)
                self.descriptor = -1


def _close_inherited() -> None:
    for file in list(_OPEN_FILES):
        file.close()
    _FORKING.release()


os.register_at_fork(
    before=_FORKING.acquire, after_in_parent=_FORKING.release, after_in_child=_close_inherited
)


class StoreLock:
    """Holds the lock of a directory from construction to `release`; `StoreInUse` if taken."""

    def __init__(self, directory: Path) -> None:
        try:
            self._file = LockFile(directory, os.O_RDWR | os.O_CREAT)
        except OSError as error:
            raise fault_of(error) from None
        try:
            self._acquire(directory)
            self.path = PinnedPath(directory / LOCK_FILE)
            """If it leads to another file, this lock no longer protects the directory."""
        except BaseException:
            self._file.close()
            raise

    def _acquire(self, directory: Path) -> None:
        descriptor = self._file.descriptor
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            holder = os.read(descriptor, 32).decode(errors="replace").strip() or "unknown"
            problem = f"the store in {directory} is in use by process {holder}"
            if holder == str(os.getpid()):
                raise StoreOpenHere(problem, hint=OWN_HINT) from None
            raise StoreInUse(problem, hint=OTHERS_HINT) from None
        self.was_killed = os.fstat(descriptor).st_size > 0
        own = f"{os.getpid()}\n".encode()
        try:
            os.pwrite(descriptor, own, 0)  # before truncating: a full disk may refuse a new block
            os.ftruncate(descriptor, len(own))
        except OSError as error:
            raise fault_of(error) from None

    def release(self, *, is_in_order: bool = True) -> None:
        """Releases the lock. Idempotent. `is_in_order` records a clean shutdown."""
        descriptor = self._file.descriptor
        if descriptor < 0:
            return
        try:
            if is_in_order:
                os.ftruncate(descriptor, 0)
        except OSError as error:
            raise fault_of(error) from None
        finally:
            fcntl.flock(descriptor, fcntl.LOCK_UN)  # a child that is starting may still have a copy
            self._file.close()
