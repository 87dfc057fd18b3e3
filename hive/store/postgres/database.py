"""Connections to the database of one node. Methods block, are thread-safe and raise `StoreError`.

Row numbers mean something in one store only, so a database has one owner, and every transaction
checks it. A takeover thereby fences the previous owner.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

import psycopg
from psycopg.conninfo import conninfo_to_dict

from hive.errors import StoreError
from hive.store.postgres.schema import Connection, migrate
from hive.store.postgres.url import invalid_url, require_usable

CONNECTION_COUNT_MAX: Final = 8
OLD_TRANSACTIONS_WAIT_S: Final = 5
_DEFAULTS: Final = {
    "application_name": "hive",
    "connect_timeout": 5,
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "tcp_user_timeout": 30_000,
}
_SESSION: Final = """
    SELECT set_config('search_path', 'hive, ' || coalesce((SELECT extnamespace::regnamespace::text
        FROM pg_extension WHERE extname = 'vector'), 'public'), false);
    SELECT set_config('synchronous_commit', 'on', false)
        WHERE current_setting('synchronous_commit') <> 'remote_apply';
    SET default_transaction_isolation = 'read committed';
    SET statement_timeout = '60s'; SET lock_timeout = '10s'; SET jit = off;
    SET idle_in_transaction_session_timeout = '60s'
"""
_OLD_TRANSACTIONS: Final = """
    SELECT pid FROM pg_stat_activity
    WHERE pid <> pg_backend_pid() AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum) AND (
        age(backend_xid) > age(%(xid)s::xid)
        OR age(backend_xmin) > age(%(xid)s::xid) AND (datname = current_database()) IS NOT FALSE)
"""


def foreign_database() -> StoreError:
    """The error for a database that was filled from a different store."""
    return StoreError(
        "the Postgres database holds the data of another node, or of a store that was replaced",
        hint="give each node its own database, or run `hive postgres restore` to take it over",
    )


class Database:
    """A small pool. It connects, migrates and claims an unowned database on first use."""

    def __init__(self, url: str, org: bytes = b"", node: bytes = b"") -> None:
        """Without `node` it claims nothing. Raises `ConfigError` for a malformed URL."""
        require_usable(url)
        try:
            self._options: dict[str, Any] = {**_DEFAULTS, **conninfo_to_dict(url)}
        except (psycopg.Error, UnicodeError):
            raise invalid_url() from None
        self.org, self.node = org, node
        self.loss_count = 0
        """Connections lost. After a loss the server may be another one, with older data."""
        self._idle: list[Connection] = []
        self._is_closed = False
        self._lock = threading.Lock()
        self._slots = threading.Semaphore(CONNECTION_COUNT_MAX)

    @contextmanager
    def connection(self) -> Iterator[Connection]:
        """A connection in autocommit mode, whoever owns the database."""
        with self._slots:
            with self._lock:
                connection = self._idle.pop() if self._idle else None
            try:
                connection = connection or self._connect()
                yield connection
            except psycopg.Error as error:
                if connection is not None and isinstance(error, psycopg.errors.UndefinedTable):
                    connection.close()  # the schema was dropped; a new connection creates it
                raise _translated(error) from None
            finally:
                if connection is not None:
                    self._release(connection)

    @contextmanager
    def transaction(self, *, writes: bool = False) -> Iterator[Connection]:
        """A transaction of the owner. One that only reads sees a single snapshot."""
        with self.connection() as connection, connection.transaction():
            if not writes:
                connection.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
            found = connection.execute("SELECT node FROM owner" + (" FOR SHARE" if writes else ""))
            if found.fetchone() != (self.node,):
                raise foreign_database()
            yield connection

    def rewrite(self, tables: str) -> None:
        """Replaces the tables' files. A plain VACUUM would leave deleted bytes in their pages."""
        with self.connection() as connection:
            _await_old_transactions(connection)
            connection.execute("SET statement_timeout = 0")
            try:
                connection.execute(f"VACUUM (FULL, ANALYZE) {tables}")
            finally:
                if not connection.closed:
                    connection.execute(_SESSION)

    def close(self) -> None:
        """Closes idle connections now, and the others when they are released."""
        with self._lock:
            self._is_closed = True
            self._close_idle()

    def _connect(self) -> Connection:
        # No prepared statements: the best plan depends on the namespaces and terms of each query.
        connection = psycopg.connect(autocommit=True, prepare_threshold=None, **self._options)
        try:
            connection.execute(_SESSION)
            with connection.transaction():
                migrate(connection)
                if self.node:
                    connection.execute(
                        "INSERT INTO owner SELECT %s, %s WHERE NOT EXISTS (SELECT FROM owner)",
                        [self.org, self.node],
                    )
        except BaseException:
            connection.close()
            raise
        return connection

    def _release(self, connection: Connection) -> None:
        with self._lock:
            self._idle.append(connection)
            if connection.closed or self._is_closed:
                self.loss_count += 1
                self._close_idle()

    def _close_idle(self) -> None:
        while self._idle:
            self._idle.pop().close()


def _await_old_transactions(connection: Connection) -> None:
    """VACUUM keeps deleted rows that an open transaction might still read."""
    [(xid,)] = connection.execute("SELECT pg_current_xact_id()::xid::text")
    for _ in range(OLD_TRANSACTIONS_WAIT_S * 10):
        if (old := connection.execute(_OLD_TRANSACTIONS, {"xid": xid}).fetchone()) is None:
            return
        time.sleep(0.1)
    raise StoreError(
        f"an open transaction (pid {old and old[0]}) keeps erased rows in Postgres",
        hint="end that transaction, then run `hive compact`",
    )


def _translated(error: psycopg.Error) -> StoreError:
    """Keeps only the primary message, because details can quote rows."""
    reason = error.diag.message_primary or str(error).partition("\n")[0]
    hint = "check the server and postgres_url; the node catches up by itself"
    if '"vector"' in reason or "halfvec" in reason or "hnsw." in reason:
        hint = "install pgvector 0.8 or newer, and run `CREATE EXTENSION vector` as a superuser"
    elif isinstance(error, psycopg.errors.LockNotAvailable):
        hint = "an erasure pass may be rewriting the tables; try again later"
    return StoreError(f"Postgres: {reason}", hint=hint)
