"""Lets hive's tables survive restored dumps and logical replication.

- Each table of one row gets a primary key that admits only one row. Without it, a dump that is
  loaded twice adds a second row, and Postgres refuses to update a table that is published.
- A trigger refuses a dump's rows in a database that a node has already filled. They would bring
  erased memories back, and even a `COPY` that fails on a duplicate leaves its rows in the files.
- A schema that lacks tables or keys is left alone, because a restore may still be running.

These are not numbered migrations. A role that does not own the tables goes on without them.
"""

from __future__ import annotations

from typing import Any, Final

import psycopg

from hive.errors import StoreError

Connection = psycopg.Connection[tuple[Any, ...]]

INCOMPLETE_HINT: Final = (
    "let a running restore finish. Otherwise run `DROP SCHEMA hive CASCADE`, and the node fills "
    "the database from its store; if the store was lost, stop the node and load the dump into an "
    "empty database instead"
)
TRIGGER_VERSIONS: Final = """
    SELECT string_agg(xmin::text, ',' ORDER BY tgrelid) FROM pg_trigger WHERE tgname = 'refuse_dump'
    AND tgrelid IN ('deltas'::regclass, 'entries_0'::regclass, 'entries_1'::regclass)
"""
"""The result changes when a restore disables or enables the triggers, and so gets past them."""
_FIRST_ROWS: Final = {
    "log_state": "(last_row, last_record) VALUES (0, 0)",
    "search_state": "(model, last_row) VALUES ('', 0)",
}
"""From these positions the node copies and indexes its whole store again."""
_ERASABLE: Final = ("deltas", "entries", "entries_0", "entries_1", "forgotten")
_KEYED: Final = (
    "deltas",
    "entries_0",
    "entries_1",
    "forgotten",
    "governance",
    "migrations",
    "records",
)
_TABLES: Final = """
    SELECT relname FROM pg_class c WHERE relnamespace = 'hive'::regnamespace AND relname = ANY(%s)
"""
_HAS_KEY: Final = "EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p')"
_IS_OWNED: Final = "pg_has_role(relowner, 'USAGE')"
_LACKS_COLUMN: Final = """
    NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attname = 'singleton')
"""
_LACKS_TRIGGER: Final = """
    NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'refuse_dump')
"""
_REFUSE_DUMP: Final = """
    CREATE FUNCTION refuse_dump() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        IF EXISTS (SELECT FROM hive.owner) THEN
            RAISE 'a hive node has already filled this database'
            USING HINT = 'To replace its data, stop the node and restore into an empty database.';
        END IF;
        RETURN NULL;
    END $$
"""
_RESTORES: Final = """
    SELECT FROM pg_stat_activity
    WHERE datname = current_database() AND application_name = 'pg_restore'
"""


def require_no_restore(connection: Connection) -> None:
    """Tables that the node creates or fills during a restore would make that restore fail."""
    if connection.execute(_RESTORES).rowcount:
        raise StoreError(
            "pg_restore is loading the Postgres database",
            hint="let it finish; the node then catches up",
        )


def require_complete(connection: Connection) -> None:
    """A dump creates the primary keys after it has loaded all rows."""
    if missing := set(_KEYED).difference(_tables(connection, _KEYED, _HAS_KEY)):
        raise StoreError(
            f"Postgres lacks these tables or their primary keys: {', '.join(sorted(missing))}",
            hint=INCOMPLETE_HINT,
        )


def keep_single_rows(connection: Connection) -> None:
    """Repairs the existing tables of one row, and adds their keys.

    It uses TRUNCATE, because a published table without a key refuses DELETE.
    """
    if _tables(connection, ("owner",)):
        _merge_owners(connection)
    for table in _tables(connection, tuple(_FIRST_ROWS)):
        if connection.execute(f"SELECT FROM {table}").rowcount != 1:
            connection.execute(f"TRUNCATE {table}; INSERT INTO {table} {_FIRST_ROWS[table]}")
    for table in _tables(connection, ("owner", *_FIRST_ROWS), _IS_OWNED, _LACKS_COLUMN):
        # An administrator may have added another primary key, in order to publish the table.
        key = "UNIQUE NOT NULL" if _tables(connection, (table,), _HAS_KEY) else "PRIMARY KEY"
        connection.execute(
            f"ALTER TABLE {table} ADD singleton boolean DEFAULT true {key} CHECK (singleton)"
        )


def refuse_dumps(connection: Connection) -> None:
    """Adds the missing triggers. A dump is recognised by the empty search path that it sets."""
    tables = _tables(connection, _ERASABLE, _IS_OWNED, _LACKS_TRIGGER)
    [(function,)] = connection.execute("SELECT to_regproc('hive.refuse_dump')")
    if tables and function is None:
        connection.execute(_REFUSE_DUMP)
    for table in tables:
        connection.execute(
            f"""CREATE TRIGGER refuse_dump BEFORE INSERT ON {table}
            WHEN (current_setting('search_path') = '') EXECUTE FUNCTION refuse_dump()"""
        )


def _merge_owners(connection: Connection) -> None:
    owners = connection.execute("SELECT org, node FROM owner").fetchall()
    if len(set(owners)) > 1:
        raise StoreError("the Postgres database mixes the data of two nodes", hint=INCOMPLETE_HINT)
    if len(owners) > 1:
        connection.execute("TRUNCATE owner")
        connection.execute("INSERT INTO owner VALUES (%s, %s)", owners[0])


def _tables(connection: Connection, names: tuple[str, ...], *conditions: str) -> list[str]:
    """Those of the named tables that exist and meet the conditions."""
    rows = connection.execute(" AND ".join((_TABLES, *conditions)), [list(names)])
    return sorted(name for (name,) in rows)
