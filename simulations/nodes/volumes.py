"""A simulated volume that can fill up or hang, and the hooks through which writes notice that.

A node makes data durable in three ways: a commit of the store, a commit of an SQLite file, and
`system.fsync`. On a full volume each of them fails. On a hung volume the worker thread waits, in
virtual time. A write on the event loop cannot wait, because all nodes share the loop, so it passes.
"""

from __future__ import annotations

import errno
import math
import os
import sqlite3
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from fnmatch import fnmatch
from pathlib import Path
from typing import Any, Final, Literal
from unittest.mock import patch

import trio

from hive import system

from .determinism import block_thread, delay_thread_result

AMPLE_BYTES: Final = 1 << 40
ALL_FILES: Final = "*"


@dataclass(slots=True)
class Volume:
    """It holds only one home. A run never reads the real volume's space."""

    path: Path = Path()
    size_bytes: int | None = None
    """None for a volume that has `AMPLE_BYTES` free until it is filled."""
    full_files: str = ""
    """A pattern for the paths in the home that cannot be written. Empty for none."""
    hung_files: str = ""
    """A pattern for the paths in the home whose writes wait for `resume`. Empty for none."""
    resumed: trio.Event = field(default_factory=trio.Event)
    on_resume: list[Callable[[], None]] = field(default_factory=list)
    has_failed_commit: bool = False
    """A commit of an SQLite file has failed since the last repair."""
    recovered_at_s: float = -math.inf
    """The time of the last repair that followed such a failure."""

    @property
    def is_faulty(self) -> bool:
        return bool(self.full_files or self.hung_files) or self.free_bytes() <= 0

    def free_bytes(self) -> int:
        """Negative if the files do not fit."""
        if self.full_files == ALL_FILES:
            return 0
        if self.size_bytes is None:
            return AMPLE_BYTES
        files = (path for path in self.path.rglob("*") if path.is_file())
        return self.size_bytes - sum(path.stat().st_size for path in files)

    def is_full_for(self, file: Path) -> bool:
        return self._matches(file, self.full_files) or self.free_bytes() <= 0

    def is_hung_for(self, file: Path) -> bool:
        return self._matches(file, self.hung_files)

    def _matches(self, file: Path, pattern: str) -> bool:
        return bool(pattern) and fnmatch(str(file.relative_to(self.path)), pattern)

    def wait_while_hung(self, file: Path) -> None:
        if self.is_hung_for(file):
            block_thread(self.resumed)

    def resume(self) -> None:
        """Ends a hang. The waiting writes complete."""
        self.hung_files = ""
        self.resumed.set()
        self.resumed = trio.Event()
        while self.on_resume:
            self.on_resume.pop(0)()

    def repair(self) -> None:
        """Ends both faults. `size_bytes` stays."""
        if self.has_failed_commit:
            self.has_failed_commit = False
            self.recovered_at_s = trio.current_time()
        self.full_files = ""
        self.resume()


def no_space() -> OSError:
    return OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


class _Connection(sqlite3.Connection):
    volume: Volume
    file: Path

    def commit(self) -> None:
        self._reach_disk()
        super().commit()

    def __exit__(self, *failure: Any) -> Literal[False]:
        if failure[0] is None:
            self._reach_disk()
        return super().__exit__(*failure)

    def _reach_disk(self) -> None:
        if not self.in_transaction:
            return
        self.volume.wait_while_hung(self.file)
        if self.volume.is_full_for(self.file):
            self.volume.has_failed_commit = True
            self.rollback()
            error = sqlite3.OperationalError("database or disk is full")
            error.sqlite_errorcode = sqlite3.SQLITE_FULL
            error.sqlite_errorname = "SQLITE_FULL"
            raise error


@contextmanager
def mounted(volumes: Sequence[Volume]) -> Iterator[None]:
    """Within the block, SQLite and `fsync` obey these volumes. The sequence may still grow."""
    real_connect = sqlite3.connect
    real_fsync = system.fsync

    def connect(database: str | Path, **options: Any) -> sqlite3.Connection:
        for volume in volumes:
            if Path(database).is_relative_to(volume.path):
                simulated = real_connect(database, factory=_Connection, **options)
                simulated.volume = volume
                simulated.file = Path(database)
                return simulated
        connection: sqlite3.Connection = real_connect(database, **options)
        return connection

    def fsync(descriptor: int) -> None:
        for volume in volumes:
            if volume.is_faulty and (file := _find_file(volume.path, descriptor)):
                if volume.is_full_for(file):
                    raise no_space()
                if volume.is_hung_for(file):
                    delay_thread_result(volume.resumed)  # the caller may hold a lock
        real_fsync(descriptor)

    with patch.object(sqlite3, "connect", connect), patch.object(system, "fsync", fsync):
        yield


def _find_file(folder: Path, descriptor: int) -> Path | None:
    opened = os.fstat(descriptor)
    files = (path for path in folder.rglob("*") if path.is_file())
    return next((path for path in files if os.path.samestat(path.stat(), opened)), None)
