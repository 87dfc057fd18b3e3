"""A private SQLite file in the home, read on the event loop and written in a worker thread.

The file is in WAL mode with one connection for reads and one for writes, so a read never waits for
an fsync. It is created by the first write. A read-only home is served from a copy in memory.
"""

from __future__ import annotations

import os
import sqlite3
import weakref
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any, Final, TypeAlias

import trio

from hive.errors import StoreError

Statement: TypeAlias = tuple[str, Iterable[Sequence[object]]]
"""SQL, and the parameters of each execution."""

_PRAGMAS: Final = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON;"
_TRIAL: Final[Sequence[Statement]] = (
    ("BEGIN IMMEDIATE", [()]),
    ("CREATE TABLE trial (unused)", [()]),
    ("DROP TABLE trial", [()]),
)


class SqliteFile:
    """Every method raises `StoreError` with `hint` if the file is damaged or inaccessible."""

    def __init__(self, path: Path, schema: str, hint: str) -> None:
        self._path, self._schema, self._hint = path, schema, hint
        self.is_read_only = not os.access(path.parent, os.W_OK)
        self._connections: list[sqlite3.Connection] = []
        """Empty until first use; then the writer first and the reader last."""
        self._one_thread = trio.CapacityLimiter(1)
        self._write_failure = ""
        """Why a write failed, until a trial of `check_progress` succeeds."""
        weakref.finalize(self, _close_all, self._connections)

    def close(self) -> None:
        """Closes the connections. The next use opens the file again."""
        _close_all(self._connections)

    def query(self, sql: str, *parameters: object) -> list[Any]:
        """The rows of a query; none if the file does not exist."""
        with self._errors():
            if not self._connections and not self._path.exists():
                return []
            return self._open()[-1].execute(sql, parameters).fetchall()

    async def write(self, *statements: Statement) -> None:
        """Runs one transaction, durable on return."""
        if self.is_read_only:
            raise StoreError(f"{self._path.parent} is read-only", hint="make it writable")
        try:
            with self._errors():
                self._open()
            await trio.to_thread.run_sync(self.write_now, *statements, limiter=self._one_thread)
        except StoreError as error:
            self._write_failure = str(error)
            raise

    async def check_progress(self) -> None:
        """Waits for the earlier writes. Raises if one has failed since the last check.

        After a failure it makes a trial write, whose outcome the next check reports.
        """
        async with self._one_thread:
            failure = self._write_failure
            self._write_failure = ""
        if failure:
            await self.write(*_TRIAL)
            raise StoreError(failure, hint=self._hint)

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
        opened: list[sqlite3.Connection] = []
        try:
            if self.is_read_only:
                opened.append(sqlite3.connect(":memory:", check_same_thread=False))
                self._copy_into(opened[0])
            else:
                # Closing any descriptor of an existing file would drop this process's locks on it.
                with suppress(FileExistsError):
                    self._path.touch(0o600, exist_ok=False)
                opened += (sqlite3.connect(self._path, check_same_thread=False) for _ in range(2))
            opened[0].executescript(f"{_PRAGMAS} BEGIN; {self._schema} COMMIT;")
        except (OSError, sqlite3.Error):
            _close_all(opened)
            raise
        self._connections += opened
        return self._connections

    def _copy_into(self, memory: sqlite3.Connection) -> None:
        if self._path.exists():
            has_log = self._path.with_name(f"{self._path.name}-wal").exists()
            uri = f"{self._path.absolute().as_uri()}?{'mode=ro' if has_log else 'immutable=1'}"
            with closing(sqlite3.connect(uri, uri=True)) as source:
                source.backup(memory)

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except (OSError, sqlite3.Error) as error:
            is_full = getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_FULL
            hint = "free some disk space" if is_full else self._hint
            raise StoreError(
                f"the node's {self._path.name} is unusable: {error}", hint=hint
            ) from None


def _close_all(connections: list[sqlite3.Connection]) -> None:
    while connections:
        connections.pop().close()
