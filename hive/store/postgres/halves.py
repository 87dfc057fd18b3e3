"""Removes deleted rows from the files of `entries` without stopping searches.

`VACUUM FULL` would lock the table for as long as it takes to rebuild it. Instead `entries` has two
partitions, of which one is in use. A pass switches to the other, moves the rows there in short
transactions, and truncates the first. Readers see each row exactly once throughout.
"""

from __future__ import annotations

import time
from typing import Final

import psycopg

from hive.errors import StoreError
from hive.store.postgres.database import OWNER_HINT, Database
from hive.store.postgres.schema import Connection

MOVED_ROWS: Final = 512
"""Rows moved in one transaction. A write to the index waits for at most one."""
LOCK_WAIT_MS: Final = 100
"""How long the truncation waits for its lock at a time. New searches queue behind it meanwhile."""
LOCK_ATTEMPT_COUNT: Final = 50

_MOVE: Final = """
    WITH moved AS (
        UPDATE entries SET half = 1 - half WHERE half = %(half)s AND row_id = ANY(ARRAY(
            SELECT row_id FROM entries WHERE half = %(half)s AND row_id > %(after)s
            ORDER BY row_id LIMIT %(count)s))
        RETURNING row_id)
    SELECT max(row_id) FROM moved
"""


def rewrite_entries(database: Database) -> None:
    """On return, no file has a row that was deleted before the call. Raises `StoreError`."""
    if not database.may_rewrite("entries_0, entries_1"):
        raise StoreError(
            "Postgres did not rewrite hive.entries, so erased rows remain in its files",
            hint=OWNER_HINT,
        )
    with database.rewriting:
        with database.transaction() as connection:
            [(used,)] = connection.execute("SELECT half FROM search_state")
        _empty(database, 1 - used)  # an interrupted pass leaves rows there
        with database.transaction(writes=True) as connection:
            connection.execute("UPDATE search_state SET half = %s", [1 - used])
        _empty(database, used)


def _empty(database: Database, half: int) -> None:
    """Moves the rows out of the partition that is not in use, and replaces its files."""
    after: int | None = 0
    while after is not None:
        with database.transaction(writes=True) as connection:
            # Every writer of `entries` takes this lock.
            _require_unused(connection, half, lock="FOR UPDATE")
            values = {"half": half, "after": after, "count": MOVED_ROWS}
            [(after,)] = connection.execute(_MOVE, values)
    database.await_old_snapshots()  # they would still look for the rows in this partition
    with database.transaction(writes=True, is_long=True) as connection:
        # This lock cancels an autovacuum of the partition, and blocks no reader or writer.
        connection.execute(f"LOCK entries_{half} IN SHARE UPDATE EXCLUSIVE MODE")
        _require_unused(connection, half)
        if connection.execute(f"SELECT FROM entries_{half} LIMIT 1").rowcount:
            raise _changed()
        connection.execute(f"SET LOCAL lock_timeout = {LOCK_WAIT_MS}")
        for _ in range(LOCK_ATTEMPT_COUNT):
            try:
                with connection.transaction():
                    connection.execute(f"TRUNCATE entries_{half}")
            except psycopg.errors.LockNotAvailable:
                time.sleep(LOCK_WAIT_MS / 1_000)
            else:
                return
        raise StoreError(
            "an open transaction keeps erased rows in Postgres",
            hint="end the transaction that reads hive.entries, then run `hive compact`",
        )


def _require_unused(connection: Connection, half: int, lock: str = "") -> None:
    [(used,)] = connection.execute(f"SELECT half FROM search_state {lock}")
    if used == half:
        raise _changed()


def _changed() -> StoreError:
    """After a failover, the server may lack the first steps of the pass."""
    return StoreError(
        "the Postgres server changed during the erasure pass", hint="run `hive compact`"
    )
