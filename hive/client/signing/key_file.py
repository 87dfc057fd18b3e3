"""An agent's private key, and the last position that it signed in each of its logs.

Two signatures at one position are a fork, which quarantines the agent on every node. So a position
is on disk before its signature leaves the process, and one client at a time can open the file.
"""

from __future__ import annotations

import json
import os
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final, NamedTuple, Self

from hive.errors import ConfigError, StateError, StoreError
from hive.memory.deltas.log import Head
from hive.node import clocks
from hive.node.credentials.public_key import public_key_text
from hive.paths import read_path
from hive.trust.crypto.keys import SEED_BYTES, Ed25519Key
from hive.wire.ids import ZERO_DIGEST

FORMAT: Final = 1

_PRAGMAS: Final = """
PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = TRUNCATE; PRAGMA synchronous = FULL;
PRAGMA fullfsync = ON; PRAGMA secure_delete = ON; BEGIN EXCLUSIVE; COMMIT;
"""
_SCHEMA: Final = f"""
CREATE TABLE keys (seed BLOB NOT NULL, next_seed BLOB NOT NULL);
CREATE TABLE pins (name TEXT PRIMARY KEY, value NOT NULL);
CREATE TABLE logs (chain BLOB PRIMARY KEY, namespace TEXT NOT NULL, sequence INTEGER NOT NULL,
    id BLOB NOT NULL, unconfirmed TEXT NOT NULL);
CREATE TABLE resets (namespace TEXT PRIMARY KEY);
PRAGMA user_version = {FORMAT};
"""


class Position(NamedTuple):
    """The last signed delta of a log, and the signed batches that the node has not confirmed."""

    sequence: int = 0
    id: bytes = ZERO_DIGEST
    unconfirmed: Sequence[dict[str, Any]] = ()


class AgentKey:
    """An open key file. `connect(..., key=PATH)` opens and closes it for you."""

    def __init__(self, path: Path | str) -> None:
        """Raises `ConfigError` if it is missing, and `StateError` if another client has it open."""
        self.path = read_path(path)
        if not self.path.is_file():
            raise ConfigError(f"no key file {path}", hint="create one with `hive agent keygen`")
        with self._errors():
            self._database = sqlite3.connect(self.path, timeout=0, check_same_thread=False)
            try:
                self._database.executescript(_PRAGMAS)
                self.signer, successor = self._read_keys()
            except BaseException:
                self._database.close()
                raise
        self.next_key_digest = successor.public.digest

    @classmethod
    def create(cls, path: Path | str) -> Self:
        """Makes a new key in a file that only its owner can read. It replaces no file."""
        path = read_path(path)
        try:
            os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600))
            database = sqlite3.connect(path)
            try:
                database.executescript(_SCHEMA)
                seeds = clocks.entropy(SEED_BYTES), clocks.entropy(SEED_BYTES)
                with database:
                    database.execute("INSERT INTO keys VALUES (?, ?)", seeds)
            finally:
                database.close()
        except (OSError, sqlite3.Error) as error:
            hint = "choose a new file in a writable directory"
            raise ConfigError(f"the key file cannot be created: {error}", hint=hint) from None
        return cls(path)

    def _read_keys(self) -> list[Ed25519Key]:
        (version,) = self._database.execute("PRAGMA user_version").fetchone()
        if version != FORMAT:
            raise sqlite3.DatabaseError("it is not a key file of this version of hive")
        seeds = self._database.execute("SELECT seed, next_seed FROM keys").fetchone() or (b"",)
        if not all(isinstance(seed, bytes) and len(seed) == SEED_BYTES for seed in seeds):
            raise sqlite3.DatabaseError("its key is damaged")
        return [Ed25519Key(seed) for seed in seeds]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        self._database.close()

    @property
    def public_key(self) -> str:
        """What the operator passes to `hive agent issue --public-key`."""
        return public_key_text(self.signer.public, self.next_key_digest)

    def reset_position(self, namespace: str) -> None:
        """Drops unconfirmed writes there, and lets the next write continue where the node says.

        This trusts the node once: one that kept a dropped signature can then prove a fork.
        """
        with self._errors(), self._database as database:
            database.execute("DELETE FROM logs WHERE namespace = ?", (namespace,))
            database.execute("INSERT OR IGNORE INTO resets VALUES (?)", (namespace,))

    def pin(self, name: str, value: bytes | str) -> Any:
        """The value first given under this name."""
        with self._errors(), self._database as database:
            database.execute("INSERT OR IGNORE INTO pins VALUES (?, ?)", (name, value))
            return database.execute("SELECT value FROM pins WHERE name = ?", (name,)).fetchone()[0]

    def position(self, chain: bytes, namespace: str) -> Position | None:
        """None after `reset_position`."""
        with self._errors():
            query = self._database.execute
            if query("SELECT 1 FROM resets WHERE namespace = ?", (namespace,)).fetchone():
                return None
            sql = "SELECT sequence, id, unconfirmed FROM logs WHERE chain = ?"
            row = query(sql, (chain,)).fetchone()
            return Position(row[0], row[1], json.loads(row[2])) if row else Position()

    def advance(self, logs: Sequence[tuple[Head, Sequence[dict[str, Any]]]]) -> None:
        """Durably records each log's new end, with the signed batches that lead to it."""
        with self._errors(), self._database as database:
            for head, batches in logs:
                row = head.chain, head.namespace, head.sequence, head.delta, json.dumps(batches)
                database.execute("INSERT OR REPLACE INTO logs VALUES (?, ?, ?, ?, ?)", row)
                database.execute("DELETE FROM resets WHERE namespace = ?", (head.namespace,))

    def confirm(self, chains: Sequence[bytes]) -> None:
        """Erases the batches that the node has stored."""
        with self._errors(), self._database as database:
            sql = "UPDATE logs SET unconfirmed = '[]' WHERE chain = ?"
            database.executemany(sql, [(chain,) for chain in chains])

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except (sqlite3.Error, ValueError) as error:
            if getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_BUSY:
                hint = "share one client between threads, and give each process its own agent"
                raise StateError(f"another client has {self.path} open", hint=hint) from None
            hint = "check the disk and the file's permissions; if it is lost, issue a new agent"
            raise StoreError(f"the key file {self.path} is unusable: {error}", hint=hint) from None
