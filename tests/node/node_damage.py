"""Changes a stopped node's store as a failing disk would."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from hive.node.home import Home
from hive.store.lmdb.store import LmdbStoreConfig, open_environment


class Disk:
    """The tables of a store, in one write transaction."""

    def __init__(self, txn: Any, tables: Any) -> None:
        self.txn, self.tables = txn, tables

    def keys(self, table: str) -> list[bytes]:
        return [key for key, _ in self.txn.cursor(db=getattr(self.tables, table))]

    def get(self, table: str, key: bytes) -> bytes:
        return self.txn.get(key, db=getattr(self.tables, table))

    def put(self, table: str, key: bytes, value: bytes) -> None:
        self.txn.put(key, value, db=getattr(self.tables, table))

    def delete(self, table: str, key: bytes) -> None:
        assert self.txn.delete(key, db=getattr(self.tables, table))

    def flip(self, table: str, key: bytes, at: int | bytes, bits: int = 1) -> None:
        """Changes the byte at an offset, or the first byte of a text."""
        value = bytearray(self.get(table, key))
        value[value.index(at) if isinstance(at, bytes) else at % len(value)] ^= bits
        self.put(table, key, bytes(value))

    def row(self, id: str) -> bytes:
        return self.get("ids", bytes.fromhex(id))

    def lose(self, id: str) -> None:
        """Removes a single entry from every table."""
        row = self.row(id)
        for table in ("log", "bodies", "ids", "times", "positions"):
            for key in self.keys(table):
                if key.endswith(bytes.fromhex(id)) or row in (key, self.get(table, key)):
                    self.delete(table, key)


@contextmanager
def disk_of(home: Home) -> Iterator[Disk]:
    env, tables = open_environment(home.store, LmdbStoreConfig())
    try:
        with env.begin(write=True) as txn:
            yield Disk(txn, tables)
    finally:
        env.close()
