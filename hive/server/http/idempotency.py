"""The file of a lone node's idempotency keys, and the HTTP response to a repeated request."""

from __future__ import annotations

import sqlite3
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Final

import trio
from starlette.responses import Response

from hive.api.calls.pacing import encode_result
from hive.api.idempotency_keys import LIFETIME_US, Attempt, KeyStore, Saved
from hive.errors import ConfigError, StateError, StoreError
from hive.node import clocks
from hive.node.pool.stored import LONE_KEYS_FILE, LONE_KEYS_SCHEMA
from hive.node.reporting.logs import Log
from hive.server.http.problems import JSON, PROBLEM_JSON, Rejected

FILE: Final = LONE_KEYS_FILE
KEY_PATTERN: Final = "^[!-~]{1,255}$"
KEY_COUNT_MAX: Final = 10_000
"""For each agent; the oldest are dropped first."""

_SCHEMA: Final = f"""
PRAGMA journal_mode = WAL;
PRAGMA synchronous = FULL;
PRAGMA fullfsync = ON;
{LONE_KEYS_SCHEMA}
"""
_TRIM: Final = """DELETE FROM keys WHERE rowid IN
(SELECT rowid FROM keys WHERE agent = ? ORDER BY at_us DESC LIMIT -1 OFFSET ?)"""

_Statement = tuple[Any, ...]
"""SQL, followed by its parameters."""


class IdempotencyKeys(KeyStore):
    """The keys of one home. The file is created on first use."""

    def __init__(self, home: Path, log: Log) -> None:
        super().__init__(log)
        self._path = home / FILE
        self._database: sqlite3.Connection | None = None
        self._one_thread = trio.CapacityLimiter(1)

    def close(self) -> None:
        """Closes the file; the next use opens it again."""
        if self._database:
            self._database.close()
        self._database = None

    async def run_once(
        self,
        agent: bytes,
        key: str,
        request: object,
        run: Callable[[], Awaitable[dict[str, Any]]],
        replay: Callable[[dict[str, Any]], Awaitable[dict[str, Any]]] | None = None,
    ) -> Response:
        """`respond` as an HTTP response."""
        return await to_response(await self.respond(Attempt.of(agent, key, request), run, replay))

    async def find(self, attempt: Attempt) -> Saved | None:
        if self._database is None and not self._path.exists():
            return None
        stored = await self._execute(
            ("DELETE FROM keys WHERE at_us < ?", clocks.read().wall_us - LIFETIME_US),
            ("SELECT request = ?, status, body FROM keys WHERE id = ?", attempt.digest, attempt.id),
        )
        return Saved(*stored) if stored else None

    async def claim(self, attempt: Attempt) -> None:
        values = attempt.id, attempt.agent, clocks.read().wall_us, attempt.digest
        await self._execute(
            (_TRIM, attempt.agent, KEY_COUNT_MAX - 1),
            ("INSERT INTO keys VALUES (?, ?, ?, ?, 0, '')", *values),
        )

    async def save(self, attempt: Attempt, status: int, body: bytes) -> None:
        update = "UPDATE keys SET status = ?, body = ? WHERE id = ?"
        await self._execute((update, status, body, attempt.id))

    async def release(self, attempt: Attempt) -> None:
        await self._execute(("DELETE FROM keys WHERE id = ?", attempt.id))

    async def _execute(self, *statements: _Statement) -> Any:
        """Runs one transaction and returns the first row of its last statement."""
        return await trio.to_thread.run_sync(self._transact, statements, limiter=self._one_thread)

    def _transact(self, statements: tuple[_Statement, ...]) -> Any:
        try:
            if self._database is None:
                self._path.touch(0o600)
                self._database = sqlite3.connect(self._path, check_same_thread=False)
                self._database.executescript(_SCHEMA)
            with self._database as database:
                return [database.execute(sql, values).fetchone() for sql, *values in statements][-1]
        except (sqlite3.Error, OSError) as error:
            self.close()
            raise StoreError(
                f"the node's {FILE} cannot be used: {error}",
                hint="free disk space, or delete the file if it is damaged",
            ) from None


async def to_response(outcome: dict[str, Any] | Saved) -> Response:
    if isinstance(outcome, Saved):
        return _replay(*outcome)
    return Response(await encode_result(outcome), media_type=JSON)


def _replay(is_same: bool, status: int, body: bytes) -> Response:
    if not is_same:
        message = "this Idempotency-Key was used for a different request"
        raise Rejected(422, ConfigError(message, hint="use a new key for each write"))
    if not status:
        raise StateError(
            "the first request with this Idempotency-Key was interrupted",
            hint="check with `log` whether it was written; if not, repeat it with a new key",
        )
    media_type = JSON if status == 200 else PROBLEM_JSON
    return Response(body, status, {"Idempotent-Replayed": "true"}, media_type)
