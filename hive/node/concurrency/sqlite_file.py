"""A private SQLite file in the home, read on the event loop and written in a worker thread.

The file is in WAL mode with one connection for reads and one for writes, so a read never waits for
an fsync. It is created by the first write. A read-only home is served from a copy in memory.
So are reads while the disk is too full to open the file, which needs room for the WAL's index.
"""

from __future__ import annotations

import os
import sqlite3
import weakref
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any, Final, TypeAlias

import trio

from hive.errors import ConfigError, StoreError
from hive.store.errors import DiskFull, fault_of, has_no_room
from hive.store.lock import PinnedPath

Statement: TypeAlias = tuple[str, Iterable[Sequence[object]]]
"""SQL, and the parameters of each execution."""

SQLITE_VERSION_MIN: Final = (3, 34)
"""That of RHEL 9 and Debian 11. All of hive's SQL must work there."""
_PRAGMAS: Final = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON;"
_DAMAGE: Final = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_ERROR)
"""A table with other columns than the schema's gives `SQLITE_ERROR`."""
_DISK: Final = (sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN)
"""A full disk gives these too, for example `SQLITE_IOERR_SHMSIZE` when a file is opened."""
_FULL_HINT: Final = "free some disk space"
_ACCESS_HINT: Final = (
    "check the file's ownership and permissions, that no other program has it open, and the system "
    "log for disk errors"
)
_TRIAL: Final[Sequence[Statement]] = (
    ("BEGIN IMMEDIATE", [()]),
    ("CREATE TABLE trial (unused)", [()]),
    ("DROP TABLE trial", [()]),
)


@cache
def require_sqlite() -> None:
    """Raises `ConfigError` if Python's SQLite library cannot run hive's SQL."""
    needed = ".".join(map(str, SQLITE_VERSION_MIN))
    hint = f"run hive on a Python that has SQLite {needed} or later, with its JSON functions"
    if sqlite3.sqlite_version_info < SQLITE_VERSION_MIN:
        raise ConfigError(f"SQLite {sqlite3.sqlite_version} is too old", hint=hint)
    with closing(sqlite3.connect(":memory:")) as db:
        try:
            db.execute("SELECT value FROM json_each('[]')")
        except sqlite3.OperationalError:  # they are optional before 3.38
            raise ConfigError("SQLite was built without JSON functions", hint=hint) from None


class SqliteFile:
    """Every method can raise `StoreError`. It has `hint` only if the file is damaged."""

    def __init__(self, path: Path, schema: str, hint: str) -> None:
        self._path, self._schema, self._hint = path, schema, hint
        self.is_read_only = not os.access(path.parent, os.W_OK)
        self._folder = PinnedPath(path.parent) if path.parent.is_dir() else None
        """If the home is replaced, its path leads to another home's file."""
        self._connections: list[sqlite3.Connection] = []
        """Empty until first use; then the writer first and the reader last."""
        self._one_thread = trio.CapacityLimiter(1)
        self._copies: list[sqlite3.Connection] = []
        """The copy in memory, while the disk is too full to open the file."""
        self._write_failure: StoreError | None = None
        """Why a write failed, until a trial of `check_progress` succeeds."""
        for connections in (self._connections, self._copies):
            # At exit, a node may still use them. In a forked child, closing would write the file.
            weakref.finalize(self, _close_all, connections).atexit = False

    def close(self) -> None:
        """Closes the connections. The next use opens the file again."""
        _close_all(self._connections)
        _close_all(self._copies)

    def query(self, sql: str, *parameters: object) -> list[Any]:
        """The rows of a query; none if the file does not exist."""
        with self._errors():
            if not self._connections and not self._path.exists():
                return []
            return self._reader().execute(sql, parameters).fetchall()

    def _reader(self) -> sqlite3.Connection:
        """The copy stays current, because the first write that opens the file closes the copy."""
        if not self._copies:
            try:
                with self._errors():
                    return self._open()[-1]
            except DiskFull:
                self._copies.append(self._copy_in_memory())
        return self._copies[0]

    async def write(self, *statements: Statement) -> None:
        """Runs one transaction, durable on return."""
        if self.is_read_only:
            raise StoreError(f"{self._path.parent} is read-only", hint="make it writable")
        try:
            with self._errors():
                self._open()
            await trio.to_thread.run_sync(self.write_now, *statements, limiter=self._one_thread)
        except StoreError as error:
            self._write_failure = error
            raise

    async def check_progress(self) -> None:
        """Waits for the earlier writes. Raises if one has failed since the last check.

        After a failure it makes a trial write, whose outcome the next check reports.
        """
        async with self._one_thread:
            failure = self._write_failure
            self._write_failure = None
        if failure:
            await self.write(*_TRIAL)
            raise StoreError(str(failure), hint=failure.hint)

    def write_now(self, *statements: Statement) -> None:
        """Like `write`, in the calling thread. In a read-only home it changes only the copy."""
        with self._errors(), self._open()[0] as writer:
            for sql, rows in statements:
                writer.executemany(sql, rows)

    async def truncate_log(self) -> bool:
        """Empties the write-ahead log, which keeps deleted rows. False if the file is in use."""
        if self.is_read_only or not self._path.exists():
            return not self._path.exists()
        with self._errors():
            writer = self._open()[0]
            rows = await trio.to_thread.run_sync(
                lambda: writer.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall(),
                limiter=self._one_thread,
            )
        return not rows[0][0]

    def _open(self) -> list[sqlite3.Connection]:
        if self._connections:
            return self._connections
        if self._folder:
            self._folder.require_same_file()
        if self.is_read_only:
            self._connections.append(self._copy_in_memory())
            return self._connections
        opened: list[sqlite3.Connection] = []
        try:
            # Closing any descriptor of an existing file would drop this process's locks on it.
            with suppress(FileExistsError):
                self._path.touch(0o600, exist_ok=False)
            opened += (sqlite3.connect(self._path, check_same_thread=False) for _ in range(2))
            opened[0].executescript(f"{_PRAGMAS} BEGIN; {self._schema} COMMIT;")
        except OSError, sqlite3.Error:
            _close_all(opened)
            raise
        self._connections += opened
        _close_all(self._copies)
        return self._connections

    def _copy_in_memory(self) -> sqlite3.Connection:
        memory = sqlite3.connect(":memory:", check_same_thread=False)
        try:
            if self._path.exists():
                with closing(self._connect_without_writing()) as source:
                    source.backup(memory)
            memory.executescript(f"BEGIN; {self._schema} COMMIT;")
        except OSError, sqlite3.Error:
            memory.close()
            raise
        return memory

    def _connect_without_writing(self) -> sqlite3.Connection:
        uri = self._path.absolute().as_uri()
        if not self._path.with_name(f"{self._path.name}-wal").exists():
            return sqlite3.connect(f"{uri}?immutable=1", uri=True)
        if self.is_read_only:
            return sqlite3.connect(f"{uri}?mode=ro", uri=True)
        source = sqlite3.connect(self._path)
        source.execute("PRAGMA locking_mode = EXCLUSIVE")  # keeps the WAL's index in memory
        return source

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except (OSError, sqlite3.Error) as error:
            raise sqlite_fault(error, self._path, self._hint) from None


def sqlite_fault(error: OSError | sqlite3.Error, path: Path, damage_hint: str) -> StoreError:
    """Translates an error of the SQLite file at `path`. Only damage gets `damage_hint`."""
    if is_disk_full(error, path.parent):
        return DiskFull(f"the disk is full, so {path.name} cannot be written", hint=_FULL_HINT)
    hint = damage_hint if _code_of(error) in _DAMAGE else _ACCESS_HINT
    return StoreError(f"the node's {path.name} is unusable: {error}", hint=hint)


def is_disk_full(error: OSError | sqlite3.Error, folder: Path) -> bool:
    """Whether the error of a file in this folder comes from a full disk."""
    if isinstance(error, OSError):
        return isinstance(fault_of(error, folder), DiskFull)
    code = _code_of(error)
    return code == sqlite3.SQLITE_FULL or (code in _DISK and has_no_room(folder))


def _code_of(error: Exception) -> int:
    """SQLite's primary result code, without the extended part; 0 for other errors."""
    return getattr(error, "sqlite_errorcode", 0) & 0xFF


def _close_all(connections: list[sqlite3.Connection]) -> None:
    while connections:
        connections.pop().close()
