"""The stored forms of idempotency keys, which a node carries into a pool and out of it."""

from __future__ import annotations

import struct
from contextlib import closing
from pathlib import Path
from typing import Final

from hive.node.concurrency.sqlite_file import SqliteFile
from hive.node.pool.stored import KEY_LIFETIME_US, LONE_KEYS_FILE, LONE_KEYS_SCHEMA
from hive.node.pool.table import PoolTable, Term

KEY_PREFIX: Final = b"request/"
SAVED: Final = struct.Struct(">32sH")
"""A value starts with the request's digest and the HTTP status. The response's body follows."""


def carry_over(home: Path, table: PoolTable, term: Term) -> None:
    """Keeps the keys that the founder of a pool saved as a lone node."""
    with closing(_lone_keys(home)) as file:
        rows = file.query("SELECT id, agent, at_us, request, status, body FROM keys")
    for id, agent, at_us, digest, status, body in rows:
        if not table.get(KEY_PREFIX + id):
            value = SAVED.pack(digest, status) + (body or b"")
            table.put(term, KEY_PREFIX + id, value, (at_us + KEY_LIFETIME_US) // 1_000, agent)


async def carry_back(home: Path) -> None:
    """Keeps a pool's keys on a node that goes on without it."""
    with closing(PoolTable(home)) as table:
        rows = [
            (
                entry.key.removeprefix(KEY_PREFIX),
                entry.owner,
                entry.kept_until_ms * 1_000 - KEY_LIFETIME_US,
                *SAVED.unpack_from(entry.value),
                entry.value[SAVED.size :],
            )
            for entry in table.entries_under(KEY_PREFIX)
            if entry.value
        ]
    if rows:
        with closing(_lone_keys(home)) as file:
            await file.write(("REPLACE INTO keys VALUES (?, ?, ?, ?, ?, ?)", rows))


def _lone_keys(home: Path) -> SqliteFile:
    return SqliteFile(home / LONE_KEYS_FILE, LONE_KEYS_SCHEMA, "delete the file if it is damaged")
