"""An exclusive lock on a store, which the operating system releases when its process exits.

The lock file contains the holder's process id and is emptied on a clean close. A non-empty file
therefore shows that the last holder was killed.
"""

from __future__ import annotations

import fcntl
import os
from pathlib import Path
from typing import Final

from hive.errors import StateError
from hive.store.errors import fault_of

LOCK_FILE: Final = "hive.lock"
OTHERS_HINT: Final = (
    "wait for the other command to finish, or stop the node with `hive down`; to run commands "
    "concurrently, start a node with `hive up`"
)
OWN_HINT: Final = "this program already has the store open: share that client, or close it first"


class StoreInUse(StateError):
    """Another process holds the store."""


class StoreOpenHere(StoreInUse):
    """This process holds the store, so waiting would not help."""


class StoreLock:
    """Holds the lock of a directory from construction to `release`; `StoreInUse` if taken."""

    def __init__(self, directory: Path) -> None:
        try:
            self._fd = os.open(directory / LOCK_FILE, os.O_RDWR | os.O_CREAT, 0o600)
        except OSError as error:
            raise fault_of(error) from None
        try:
            fcntl.flock(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            holder = os.read(self._fd, 32).decode(errors="replace").strip() or "unknown"
            os.close(self._fd)
            problem = f"the store in {directory} is in use by process {holder}"
            if holder == str(os.getpid()):
                raise StoreOpenHere(problem, hint=OWN_HINT) from None
            raise StoreInUse(problem, hint=OTHERS_HINT) from None
        self.was_killed = os.fstat(self._fd).st_size > 0
        self._process = os.getpid()
        own = f"{self._process}\n".encode()
        try:
            os.pwrite(self._fd, own, 0)  # before truncating: a full disk may refuse a new block
            os.ftruncate(self._fd, len(own))
        except OSError as error:
            os.close(self._fd)
            raise fault_of(error) from None

    def release(self, *, is_in_order: bool = True) -> None:
        """Releases the lock. Idempotent. `is_in_order` records a clean shutdown."""
        if self._fd < 0:
            return
        if os.getpid() == self._process:  # a forked child shares the lock and must not release it
            if is_in_order:
                os.ftruncate(self._fd, 0)
            fcntl.flock(self._fd, fcntl.LOCK_UN)
        os.close(self._fd)
        self._fd = -1
