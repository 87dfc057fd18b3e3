"""Moves the idempotency keys of release 0.9 and older into the `PoolTable`."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, Final

from hive.node import clocks
from hive.node.concurrency.sqlite_file import SqliteFile
from hive.store.errors import fault_of

if TYPE_CHECKING:
    from hive.node.assembly.parts import NodeParts
    from hive.node.pool.table import PoolTable

FILE: Final = "idempotency.sqlite"
SCHEMA: Final = (
    "CREATE TABLE IF NOT EXISTS keys (id BLOB PRIMARY KEY, agent, at_us, request, status, body);"
)


async def run(node: NodeParts) -> None:
    """A read-only home takes no write, so it needs no keys."""
    file = node.home.path / FILE
    if node.store.is_read_only or not file.exists():
        return
    if node.pool:  # a postponed run
        await _copy_keys(file, node.pool.table)
    else:
        from hive.node.pool.table import PoolTable

        with closing(PoolTable(node.home.path)) as table:
            await _copy_keys(file, table)
    try:
        for path in (*node.home.path.glob(f"{FILE}-*"), file):
            path.unlink()
    except OSError as error:
        raise fault_of(error) from None


async def _copy_keys(path: Path, table: PoolTable) -> None:
    from hive.node.pool.request_keys import KEY_LIFETIME_US, KEY_PREFIX, SAVED

    query = "SELECT id, agent, at_us, request, status, body FROM keys WHERE at_us > ?"
    with closing(SqliteFile(path, SCHEMA, "delete the file if it is damaged")) as file:
        rows = file.query(query, clocks.read().wall_us - KEY_LIFETIME_US)
    for id, agent, at_us, digest, status, body in rows:
        key = KEY_PREFIX + id
        if not table.get(key):
            value = SAVED.pack(digest, status) + (body or b"")
            table.put(table.term_of(key), key, value, (at_us + KEY_LIFETIME_US) // 1_000, agent)
    await table.save()
