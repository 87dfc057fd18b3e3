"""Helpers for tests that use the `postgres_url` fixture."""

import pytest


def sql(url, statement, *values):
    with pytest.importorskip("psycopg").connect(url, autocommit=True) as connection:
        found = connection.execute(statement, values or None)
        return found.fetchall() if found.description else None


def is_in_files(server, url, trace):
    """Whether any file of the database's tables and indexes contains these bytes."""
    sql(url, "CHECKPOINT")
    [(oid,)] = sql(url, "SELECT oid FROM pg_database WHERE datname = current_database()")
    # Only relations, which may be temporary. The server deletes its catalogue cache at any time.
    files = (server.data / "base" / str(oid)).glob("[0-9t]*")
    return any(trace in path.read_bytes() for path in files)
