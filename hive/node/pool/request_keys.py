"""The stored form of idempotency keys. Every node keeps them in its `PoolTable`."""

from __future__ import annotations

import struct
from contextlib import closing
from pathlib import Path
from typing import Final

import trio

from hive.node import clocks
from hive.node.concurrency.sqlite_file import SqliteFile
from hive.node.pool.table import PoolTable
from hive.store.errors import fault_of

KEY_LIFETIME_US: Final = 86_400 * 10**6
KEY_PREFIX: Final = b"request/"
SAVED: Final = struct.Struct(">32sH")
"""A value starts with the request's digest and the HTTP status. The response's body follows.

With status 0 the request is unfinished, and its journal follows as JSON. Release 0.9 writes no
journal, and refuses to repeat any unfinished request.
"""

RELEASED_FILE: Final = "idempotency.sqlite"
"""Up to release 0.9, a node outside a pool kept its keys here."""
RELEASED_SCHEMA: Final = (
    "CREATE TABLE IF NOT EXISTS keys (id BLOB PRIMARY KEY, agent, at_us, request, status, body);"
)


async def import_released_keys(home: Path, table: PoolTable) -> None:
    """The file stays for a rollback until its last key has expired. Raises `StoreError`."""
    hint = "delete the file if it is damaged"
    query = "SELECT id, agent, at_us, request, status, body FROM keys WHERE at_us > ?"
    with closing(SqliteFile(home / RELEASED_FILE, RELEASED_SCHEMA, hint)) as file:
        rows = file.query(query, clocks.read().wall_us - KEY_LIFETIME_US)
    for id, agent, at_us, digest, status, body in rows:
        key = KEY_PREFIX + id
        if not table.get(key):
            value = SAVED.pack(digest, status) + (body or b"")
            table.put(table.term_of(key), key, value, (at_us + KEY_LIFETIME_US) // 1_000, agent)
        await trio.lowlevel.checkpoint()
    await table.save()
    if not rows:
        _remove_released_file(home)


def _remove_released_file(home: Path) -> None:
    try:
        for path in home.glob(f"{RELEASED_FILE}*"):
            path.unlink()
    except OSError as error:
        raise fault_of(error) from None
