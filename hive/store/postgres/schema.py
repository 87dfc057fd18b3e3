"""The tables of the schema `hive`, as numbered migrations. Append to them; never edit one.

Columns derived from bodies have no planner statistics, which would keep samples of erased data.

Migrations are numbered and run in one transaction when the node connects. A newer schema than hive
knows is refused. `safeguards` adds the keys and triggers that need no new number.

The search table has two partitions. An erasure pass moves the rows from one to the other, whereas
`VACUUM FULL` would lock searches out.
"""

from __future__ import annotations

from typing import Any, Final

import psycopg

from hive.errors import StoreError
from hive.store.postgres import safeguards

Connection = psycopg.Connection[tuple[Any, ...]]

MIGRATION_LOCK: Final = int.from_bytes(b"hive")
SEARCH_TABLES: Final = "entries, forgotten"
CLEAR_SEARCH: Final = (
    f"UPDATE search_state SET model = '', last_row = 0, last_id = NULL; TRUNCATE {SEARCH_TABLES}"
)
MIGRATIONS: Final = (
    """
    CREATE TABLE owner (org bytea NOT NULL, node bytea NOT NULL);
    CREATE TABLE log_state (last_row bigint NOT NULL, last_record bigint NOT NULL);
    INSERT INTO log_state VALUES (0, 0);
    CREATE TABLE records (
        digest bytea PRIMARY KEY,
        position bigint GENERATED ALWAYS AS IDENTITY UNIQUE,
        envelope bytea NOT NULL
    );
    CREATE TABLE deltas (
        id bytea PRIMARY KEY,
        row_id bigint UNIQUE, -- null after a takeover, until the new owner has copied the delta
        namespace text NOT NULL,
        hlc bigint NOT NULL,
        has_body boolean NOT NULL,
        envelope bytea NOT NULL
    );
    CREATE INDEX ON deltas (hlc, id);
    ALTER TABLE deltas ALTER envelope SET STATISTICS 0;
    """,
    """
    CREATE EXTENSION IF NOT EXISTS vector SCHEMA public;
    CREATE TABLE search_state (model text NOT NULL, last_row bigint NOT NULL, last_id bytea);
    INSERT INTO search_state VALUES ('', 0, NULL);
    CREATE TABLE entries (
        row_id bigint PRIMARY KEY,
        id bytea NOT NULL,
        namespace text NOT NULL,
        org bytea NOT NULL,
        author bytea NOT NULL,
        hlc bigint NOT NULL,
        role smallint NOT NULL,
        target bytea,
        created_ms bigint NOT NULL,
        from_ms bigint NOT NULL,
        until_ms bigint NOT NULL,
        thread bigint,
        position bigint NOT NULL,
        labels bigint[] NOT NULL,
        terms integer[] NOT NULL,
        embedding halfvec(256) NOT NULL
    );
    ALTER TABLE entries
        ALTER target SET STATISTICS 0, ALTER created_ms SET STATISTICS 0,
        ALTER from_ms SET STATISTICS 0, ALTER until_ms SET STATISTICS 0,
        ALTER thread SET STATISTICS 0, ALTER position SET STATISTICS 0,
        ALTER labels SET STATISTICS 0, ALTER terms SET STATISTICS 0,
        ALTER embedding SET STATISTICS 0;
    CREATE INDEX ON entries (id);
    CREATE INDEX ON entries (hlc, id);
    CREATE INDEX ON entries (namespace, org);
    CREATE INDEX ON entries (target) WHERE target IS NOT NULL;
    CREATE INDEX ON entries (thread, position, created_ms, hlc, id) WHERE thread IS NOT NULL;
    CREATE INDEX ON entries USING gin (labels) WITH (gin_pending_list_limit = 64);
    CREATE INDEX ON entries USING gin (terms) WITH (gin_pending_list_limit = 256);
    CREATE INDEX entries_hnsw ON entries USING hnsw (embedding halfvec_ip_ops);
    CREATE TABLE scopes (
        namespace text, org bytea, count bigint NOT NULL, length bigint NOT NULL,
        PRIMARY KEY (namespace, org)
    );
    CREATE TABLE frequencies (
        term integer, namespace text, org bytea, count bigint NOT NULL,
        PRIMARY KEY (term, namespace, org)
    ) WITH (fillfactor = 70);
    ALTER TABLE frequencies ALTER term SET STATISTICS 0;
    CREATE TABLE forgotten (row_id bigint PRIMARY KEY); -- before they were indexed
    """,
    """
    CREATE TABLE governance (position bigint PRIMARY KEY, body bytea NOT NULL); -- 0: the charter
    ALTER TABLE log_state ADD charter bytea NOT NULL DEFAULT ''; -- the one this owner copied
    """,
    """
    UPDATE search_state SET model = '', last_row = 0, last_id = NULL; -- the node indexes again
    ALTER TABLE search_state ADD half smallint NOT NULL DEFAULT 0; -- where new entries go
    TRUNCATE forgotten;
    DROP TABLE entries, scopes, frequencies;
    CREATE TABLE entries (
        row_id bigint NOT NULL,
        hlc bigint NOT NULL,
        created_ms bigint NOT NULL,
        from_ms bigint NOT NULL,
        until_ms bigint NOT NULL,
        position bigint NOT NULL,
        thread bigint,
        half smallint NOT NULL,
        role smallint NOT NULL,
        id bytea NOT NULL,
        namespace text NOT NULL,
        org bytea NOT NULL,
        author bytea NOT NULL,
        target bytea,
        key bytea,
        key_hash bytea,
        labels bigint[] NOT NULL,
        fields bytea[] NOT NULL,
        label_terms bytea NOT NULL,
        terms bytea NOT NULL,
        embedding halfvec NOT NULL
    ) PARTITION BY LIST (half);
    CREATE TABLE entries_0 PARTITION OF entries (PRIMARY KEY (row_id)) FOR VALUES IN (0);
    CREATE TABLE entries_1 PARTITION OF entries (PRIMARY KEY (row_id)) FOR VALUES IN (1);
    ALTER TABLE entries
        ALTER target SET STATISTICS 0, ALTER created_ms SET STATISTICS 0,
        ALTER from_ms SET STATISTICS 0, ALTER until_ms SET STATISTICS 0,
        ALTER thread SET STATISTICS 0, ALTER position SET STATISTICS 0,
        ALTER key SET STATISTICS 0, ALTER key_hash SET STATISTICS 0,
        ALTER labels SET STATISTICS 0, ALTER fields SET STATISTICS 0,
        ALTER label_terms SET STATISTICS 0, ALTER terms SET STATISTICS 0,
        ALTER embedding SET STATISTICS 0;
    CREATE INDEX ON entries (id);
    CREATE INDEX ON entries (hlc, id);
    CREATE INDEX ON entries (namespace, org);
    CREATE INDEX ON entries (target) WHERE target IS NOT NULL;
    CREATE INDEX ON entries (thread, position, created_ms, hlc, id) WHERE thread IS NOT NULL;
    CREATE INDEX ON entries (key_hash, hlc, id) WHERE key_hash IS NOT NULL;
    CREATE INDEX ON entries USING gin (labels) WITH (gin_pending_list_limit = 64);
    CREATE INDEX ON entries USING gin (fields) WITH (gin_pending_list_limit = 64);
    """,
)


def migrate(connection: Connection) -> None:
    """Applies the missing migrations in the caller's transaction, which then holds the lock."""
    safeguards.require_no_restore(connection)
    connection.execute("SELECT pg_advisory_xact_lock(%s)", [MIGRATION_LOCK])
    connection.execute(
        """CREATE SCHEMA IF NOT EXISTS hive;
        CREATE TABLE IF NOT EXISTS migrations (
            version integer PRIMARY KEY, applied_at timestamptz NOT NULL DEFAULT now())"""
    )
    [(version,)] = connection.execute("SELECT coalesce(max(version), 0) FROM migrations")
    if version > len(MIGRATIONS):
        raise StoreError(
            f"the Postgres schema has version {version}, but this hive supports {len(MIGRATIONS)}",
            hint="upgrade hive",
        )
    for number, statements in enumerate(MIGRATIONS[version:], version + 1):
        safeguards.keep_single_rows(connection)  # a publication refuses updates without the keys
        connection.execute(statements)
        connection.execute("INSERT INTO migrations VALUES (%s)", [number])
    safeguards.require_complete(connection)
    safeguards.keep_single_rows(connection)
    safeguards.refuse_dumps(connection)
