"""Connections to the database of one node. Methods block, are thread-safe and raise `StoreError`.

Row numbers mean something in one store only, so a database has one owner, and every transaction
checks it. A takeover thereby fences the previous owner.

Every exchange has a deadline in the client. The server's timeouts do not end a commit that waits
for a synchronous standby, and a frozen server applies none.

The deadlines:

- Connecting, per host: 5 s, or `connect_timeout` in the URL.
- Starting a transaction: 15 s.
- Its statements: 2 minutes; 1 hour in a restore or an erasure pass, and 1 day for `VACUUM FULL`.
- Its commit: 10 s; 1 minute in a restore or an erasure pass.

A commit that timed out, or whose wait an administrator cancelled, earns no receipt even if its rows
become visible; a later confirmed commit covers them. While an abandoned commit is still waiting in
the server, the node starts no new ones.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from typing import Any, Final

import psycopg
from psycopg.conninfo import conninfo_to_dict

from hive.errors import StoreError
from hive.store.postgres.deadlines import Deadline, Deadlines
from hive.store.postgres.safeguards import INCOMPLETE_HINT, TRIGGER_VERSIONS
from hive.store.postgres.schema import Connection, migrate
from hive.store.postgres.url import invalid_url, require_usable

CONNECTION_COUNT_MAX: Final = 8
OLD_TRANSACTIONS_WAIT_S: Final = 5
STANDBY_FEEDBACK_WAIT_S: Final = 15
"""A standby reports its oldest snapshot every 10 s by default."""
BEGIN_S: Final = 15
"""The time to start a transaction. A server that misses it counts as unreachable."""
WORK_S: Final = 120
LONG_WORK_S: Final = 3_600
REWRITE_S: Final = 86_400
COMMIT_S: Final = 10
LONG_COMMIT_S: Final = 60
"""The commit timeout after long work, when a synchronous standby has much to receive."""
_DEFAULTS: Final = {
    "application_name": "hive",
    "connect_timeout": 5,
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "target_session_attrs": "read-write",
    "tcp_user_timeout": 30_000,
}
_SEARCH_PATH: Final = """
    SELECT set_config('search_path', 'hive, ' || coalesce((SELECT extnamespace::regnamespace::text
        FROM pg_extension WHERE extname = 'vector'), 'public'), {is_local})
"""
# Set in each transaction, because a pooler may run it in any of its sessions.
# `transaction_timeout` exists since Postgres 17. Setting it to 0 also stops its running timer.
_SETTINGS: Final = f"""
    SET LOCAL statement_timeout = '60s'; SET LOCAL lock_timeout = '10s'; SET LOCAL jit = off;
    SET LOCAL idle_in_transaction_session_timeout = '60s';
    SELECT set_config('transaction_timeout', '0', true)
        WHERE current_setting('transaction_timeout', true) <> '0';
    SELECT set_config('synchronous_commit', 'on', true)
        WHERE current_setting('synchronous_commit') <> 'remote_apply';
    {_SEARCH_PATH.format(is_local="true")}
"""
_WRITE: Final = f"SET TRANSACTION ISOLATION LEVEL READ COMMITTED; {_SETTINGS}"
_READ: Final = f"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY; {_SETTINGS}"
_OWNER: Final = f"""
    SELECT (SELECT node FROM owner {{lock}}), (SELECT count(*) FROM log_state, search_state),
        pg_postmaster_start_time(), 'owner'::regclass::oid,
        pg_relation_filenode('records'), pg_relation_filenode('governance'), ({TRIGGER_VERSIONS})
"""
_KEEP_CONNECTED: Final = """
    SELECT set_config(name, '0', false) FROM pg_settings
    WHERE name IN ('idle_session_timeout', 'transaction_timeout')
"""
"""Otherwise the server closes the pool's spare connections, and one that runs a long `VACUUM`."""
_STUCK_COMMITS: Final = """
    SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND datname = current_database()
    AND state_change < clock_timestamp() - make_interval(secs => %s)
"""
_OLD_SNAPSHOTS: Final = """
    SELECT 'an open transaction (pid ' || pid || ')', datname IS NULL FROM pg_stat_activity
    WHERE pid <> pg_backend_pid() AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum) AND (
        age(backend_xid) > age(%(xid)s::xid)
        OR age(backend_xmin) > age(%(xid)s::xid) AND (datname = current_database()) IS NOT FALSE)
    UNION ALL SELECT 'the prepared transaction ' || quote_literal(gid), false
    FROM pg_prepared_xacts WHERE age(transaction) > age(%(xid)s::xid)
    UNION ALL SELECT 'the replication slot ' || slot_name, active
    FROM pg_replication_slots WHERE age(xmin) > age(%(xid)s::xid)
    ORDER BY 2
"""
_FILES: Final = """
    SELECT name, name::regclass::oid || '/' || pg_relation_filenode(name::regclass)
    FROM unnest(%s::text[]) name
"""
_MAY_VACUUM: Final = """
    SELECT bool_and(pg_has_role(relowner, 'USAGE') OR pg_has_role(datdba, 'USAGE')
        OR CASE WHEN current_setting('server_version_num')::int >= 170000
            THEN has_table_privilege(c.oid, 'MAINTAIN') ELSE false END)
    FROM pg_class c, pg_database WHERE datname = current_database()
        AND c.oid = ANY(%s::text[]::regclass[])
"""
_BROKEN_SCHEMA: Final = (
    psycopg.errors.CardinalityViolation,
    psycopg.errors.DuplicateColumn,
    psycopg.errors.DuplicateTable,
    psycopg.errors.InvalidColumnReference,
    psycopg.errors.UndefinedColumn,
    psycopg.errors.UndefinedTable,
    psycopg.errors.UniqueViolation,
)
"""What a partial or repeated restore causes. Waiting does not always help."""
_NEEDS_NEW_CONNECTION: Final = (*_BROKEN_SCHEMA, psycopg.errors.ReadOnlySqlTransaction)
OWNER_HINT: Final = (
    "make hive's role the database's owner (ALTER DATABASE name OWNER TO role), "
    "then run `hive compact`"
)
_STANDBY_HINT: Final = (
    "start the synchronous standby, or remove it from synchronous_standby_names; "
    "the node catches up by itself"
)
_SERVER_HINT: Final = "check the server and postgres_url; the node catches up by itself"


def foreign_database() -> StoreError:
    """The error for a database that was filled from a different store."""
    return StoreError(
        "the Postgres database holds the data of another node, or of a store that was replaced",
        hint="give each node its own database, or run `hive postgres restore` to take it over",
    )


class Database:
    """A small pool. It connects, migrates and claims an unowned database on first use."""

    def __init__(self, url: str, org: bytes = b"", node: bytes = b"") -> None:
        """An empty `node` leaves ownership unchanged. Raises `ConfigError` for a malformed URL."""
        require_usable(url)
        try:
            self._options: dict[str, Any] = {**_DEFAULTS, **conninfo_to_dict(url)}
        except psycopg.Error, UnicodeError:
            raise invalid_url() from None
        self._options["client_encoding"] = "utf8"  # or a SQL_ASCII database returns bytes
        self.org, self.node = org, node
        self.loss_count = 0
        """Connections lost. After a loss the server may be another one, with older data."""
        self.rewriting = threading.Lock()
        """Held while `entries` is rewritten. A cancelled erasure pass may still be running."""
        self._instance: object = None
        self._needs_check = False
        """True if the tables changed under the open connections, and must be migrated again."""
        self._idle: list[Connection] = []
        self._is_closed = False
        self._lock = threading.Lock()
        self._slots = threading.Semaphore(CONNECTION_COUNT_MAX)
        self._deadlines = Deadlines()

    @contextmanager
    def connection(self) -> Iterator[Connection]:
        """A connection in autocommit mode for maintenance, whoever owns the database."""
        with self._borrowed() as (connection, deadline):
            if _is_direct(connection):
                connection.execute(_SEARCH_PATH.format(is_local="false"))
            deadline.restart(REWRITE_S, _too_slow(REWRITE_S))
            yield connection

    @contextmanager
    def transaction(
        self, *, writes: bool = False, any_owner: bool = False, is_long: bool = False
    ) -> Iterator[Connection]:
        """A transaction of the owner. One that only reads sees a single snapshot.

        If this raises after the block has ended, the server may have committed all the same.
        """
        with (
            self._borrowed() as (connection, deadline),
            _transaction(connection, deadline, writes=writes, is_long=is_long),
        ):
            sql = _OWNER.format(lock="FOR SHARE" if writes and not any_owner else "")
            [(owner, state_count, *instance)] = connection.execute(sql)
            with self._lock:  # connections survive a loaded dump, and a failover behind a pooler
                is_replaced = self._instance not in (None, instance)
                is_broken = state_count != 1 or (owner is None and bool(self.node))
                self.loss_count += is_replaced or is_broken
                self._needs_check |= is_replaced or is_broken
                self._instance = instance
            if is_broken:
                raise StoreError("Postgres has lost the node's position", hint=INCOMPLETE_HINT)
            if owner != self.node and not any_owner:
                raise foreign_database()
            yield connection

    def files(self, tables: str) -> dict[str, str]:
        """An identifier of each table's file. It changes with each rewrite of the table."""
        with self.transaction(any_owner=True) as connection:
            return dict(connection.execute(_FILES, [_qualified(tables)]).fetchall())

    def may_rewrite(self, tables: str) -> bool:
        """Whether the role has the right that `rewrite` needs."""
        with self.transaction(any_owner=True) as connection:
            [(is_allowed,)] = connection.execute(_MAY_VACUUM, [_qualified(tables)])
            return bool(is_allowed)

    def rewrite(self, tables: str) -> None:
        """Replaces the tables' files, in order. A plain VACUUM would leave deleted bytes in them.

        Postgres skips a table that the role may not vacuum and reports success, so this checks
        that every file changed.
        """
        self.await_old_snapshots()
        before = self.files(tables)
        with self.connection() as connection:
            # Waiting for a standby here would keep a table locked. The commit below waits instead.
            if is_direct := _is_direct(connection):
                connection.execute(
                    "SET statement_timeout = 0; SET lock_timeout = '10s';"
                    "SET synchronous_commit = local"
                )
            try:
                connection.execute(f"VACUUM (FULL, ANALYZE) {', '.join(_qualified(tables))}")
            finally:
                if is_direct and not connection.closed:
                    connection.execute(
                        "RESET statement_timeout; RESET lock_timeout; RESET synchronous_commit"
                    )
        if kept := [name for name, file in self.files(tables).items() if file == before[name]]:
            raise StoreError(
                f"Postgres did not rewrite {', '.join(kept)}, so erased rows remain in its files",
                hint=OWNER_HINT,
            )
        with self.transaction(writes=True, is_long=True) as connection:
            connection.execute("UPDATE log_state SET last_row = last_row")

    def await_old_snapshots(self) -> None:
        """VACUUM keeps deleted rows that a transaction here or on a standby might still read."""
        with self.transaction(writes=True) as connection:
            [(xid,)] = connection.execute("SELECT pg_current_xact_id()::xid::text")
        for tenths in count():
            with self.transaction() as connection:
                old = connection.execute(_OLD_SNAPSHOTS, {"xid": xid}).fetchone()
            if old is None:
                return
            holder, is_standby = old
            if tenths >= 10 * (STANDBY_FEEDBACK_WAIT_S if is_standby else OLD_TRANSACTIONS_WAIT_S):
                raise StoreError(
                    f"{holder} keeps erased rows in Postgres",
                    hint="end the transaction, or let the slot's standby catch up or drop the "
                    "slot; then run `hive compact`",
                )
            time.sleep(0.1)

    def close(self) -> None:
        """Closes all connections. Calls in progress fail."""
        with self._lock:
            self._is_closed = True
            self._close_idle()
        self._deadlines.close(StoreError("Postgres: the node is stopping"))

    @contextmanager
    def _borrowed(self) -> Iterator[tuple[Connection, Deadline]]:
        with self._slots:
            with self._lock:
                if self._is_closed:
                    raise StoreError("Postgres: the node is stopping")
                idle = self._idle.pop() if self._idle else None
            try:
                # No prepared statements: the best plan depends on each query's terms.
                connection = idle or psycopg.connect(
                    autocommit=True, prepare_threshold=None, **self._options
                )
            except psycopg.Error as error:
                raise _translated(error) from None
            is_usable = idle is not None and not self._needs_check
            try:
                with self._deadlines.watch(connection.fileno()) as deadline:
                    try:
                        if not is_usable:
                            self._prepare(connection, deadline)
                            is_usable = True
                        _expect_answer(deadline)
                        yield connection, deadline
                    except psycopg.Error as error:
                        # A new connection creates a dropped schema, and finds a new primary.
                        is_usable &= not isinstance(error, _NEEDS_NEW_CONNECTION)
                        raise deadline.missed or _translated(error) from None
            finally:
                if not is_usable:
                    connection.close()
                self._release(connection)

    def _prepare(self, connection: Connection, deadline: Deadline) -> None:
        with _transaction(connection, deadline, writes=True):
            # A commit that we gave up keeps its server process. More would use up the connections.
            if connection.execute(_STUCK_COMMITS, [COMMIT_S * 0.9]).rowcount:
                raise _unconfirmed()
            if _is_direct(connection):
                connection.execute(_KEEP_CONNECTED)
            migrate(connection)
            if self.node:
                connection.execute(
                    "INSERT INTO owner SELECT %s, %s WHERE NOT EXISTS (SELECT FROM owner)",
                    [self.org, self.node],
                )
        self._needs_check = False

    def _release(self, connection: Connection) -> None:
        with self._lock:
            self._idle.append(connection)
            if connection.closed or self._is_closed:
                self.loss_count += 1
                self._close_idle()

    def _close_idle(self) -> None:
        while self._idle:
            self._idle.pop().close()


@contextmanager
def _transaction(
    connection: Connection, deadline: Deadline, *, writes: bool, is_long: bool = False
) -> Iterator[None]:
    warnings: list[str | None] = []

    def note(notice: psycopg.errors.Diagnostic) -> None:
        if notice.severity_nonlocalized == "WARNING":
            warnings.append(notice.message_primary)

    connection.add_notice_handler(note)
    try:
        _expect_answer(deadline)
        with connection.transaction():
            unlimited = "; SET LOCAL statement_timeout = 0" if is_long else ""
            connection.execute((_WRITE if writes else _READ) + unlimited)
            work_s = LONG_WORK_S if is_long else WORK_S
            deadline.restart(work_s, _too_slow(work_s))
            yield
            warnings.clear()
            if writes:
                deadline.restart(LONG_COMMIT_S if is_long else COMMIT_S, _unconfirmed())
            else:
                _expect_answer(deadline)
    finally:
        connection.remove_notice_handler(note)
    if writes and warnings:  # a cancelled wait for the standby is a success with a warning
        raise StoreError(f"Postgres: {warnings[0]}", hint=_STANDBY_HINT)


def _is_direct(connection: Connection) -> bool:
    """False behind a pooler, where a session's settings would stay for its other clients.

    A pooler announces a process id of its own, so that it can route cancellations.
    """
    [(pid,)] = connection.execute("SELECT pg_backend_pid()")
    return bool(pid == connection.info.backend_pid)


def _expect_answer(deadline: Deadline) -> None:
    silence = StoreError(f"Postgres did not answer within {BEGIN_S} s", hint=_SERVER_HINT)
    deadline.restart(BEGIN_S, silence, ends_all=True)


def _too_slow(seconds: float) -> StoreError:
    return StoreError(f"Postgres did not finish within {seconds} s", hint=_SERVER_HINT)


def _unconfirmed() -> StoreError:
    return StoreError(
        "Postgres has not confirmed a commit; it may be waiting for a synchronous standby",
        hint=_STANDBY_HINT,
    )


def _qualified(tables: str) -> list[str]:
    return [f"hive.{name}" for name in tables.split(", ")]


def _translated(error: psycopg.Error) -> StoreError:
    """Keeps only the primary message, because details can quote rows."""
    reason = error.diag.message_primary or str(error).partition("\n")[0]
    hint = _SERVER_HINT
    if '"vector"' in reason or "halfvec" in reason or "hnsw." in reason:
        hint = "install pgvector 0.8 or newer, and run `CREATE EXTENSION vector` as a superuser"
    elif isinstance(error, psycopg.errors.InsufficientPrivilege) or "replica identity" in reason:
        hint = "make hive's role the owner of the database and of the tables in the schema `hive`"
        hint += ", and restart the node" if "replica identity" in reason else ""
    elif isinstance(error, _BROKEN_SCHEMA):
        hint = INCOMPLETE_HINT
    elif isinstance(error, psycopg.errors.LockNotAvailable):
        hint = "an erasure pass may be rewriting the tables; try again later"
    return StoreError(f"Postgres: {reason}", hint=hint)
