"""Runs a write at most once for each `Idempotency-Key`, also across a crash.

The key is claimed on disk before the write starts, and the response is stored afterwards. A claim
without a response means that the node stopped in between, and the retry is refused.

Nothing here may outlive a forget. Responses are stored without a memory's text or key, and a
request only as an HMAC under its key, which is itself stored only as a hash.
"""

from __future__ import annotations

import hashlib
import hmac
import json
import sqlite3
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Final
from weakref import WeakValueDictionary

import trio
from starlette.responses import Response

from hive.api.calls.pacing import encode_result
from hive.api.errors import to_problem
from hive.errors import ConfigError, HiveError, LocalError, Refused, StateError, StoreError
from hive.node import clocks
from hive.node.concurrency.turns import Overloaded
from hive.node.reporting.logs import Log
from hive.protocol.refusals import APPROVAL_REQUIRED
from hive.server.http.problems import JSON, PROBLEM_JSON, Rejected

FILE: Final = "idempotency.sqlite"
KEY_PATTERN: Final = "^[!-~]{1,255}$"
LIFETIME_US: Final = 86_400 * 10**6
KEY_COUNT_MAX: Final = 10_000
"""For each agent; the oldest are dropped first."""

_SCHEMA: Final = """
PRAGMA journal_mode = WAL;
PRAGMA synchronous = FULL;
PRAGMA fullfsync = ON;
CREATE TABLE IF NOT EXISTS keys (id BLOB PRIMARY KEY, agent, at_us, request, status, body);
CREATE INDEX IF NOT EXISTS by_agent ON keys (agent, at_us);
CREATE INDEX IF NOT EXISTS by_time ON keys (at_us);
"""
_TRIM: Final = """DELETE FROM keys WHERE rowid IN
(SELECT rowid FROM keys WHERE agent = ? ORDER BY at_us DESC LIMIT -1 OFFSET ?)"""

_Statement = tuple[Any, ...]
"""SQL, followed by its parameters."""


class IdempotencyKeys:
    """The keys of one home. The file is created on first use."""

    def __init__(self, home: Path, log: Log) -> None:
        self._path, self._log = home / FILE, log
        self._database: sqlite3.Connection | None = None
        self._one_thread = trio.CapacityLimiter(1)
        self._locks: WeakValueDictionary[bytes, trio.Lock] = WeakValueDictionary()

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
        """The response of `run`, or the stored one. A concurrent retry waits for the first.

        `replay` checks a stored result again before it is returned.
        """
        id = hashlib.sha256(agent + key.encode()).digest()
        digest = hmac.digest(key.encode(), json.dumps(request, sort_keys=True).encode(), "sha256")
        async with self._locks.setdefault(id, trio.Lock()):
            now_us = clocks.read().wall_us
            if stored := await self._execute(
                ("DELETE FROM keys WHERE at_us < ?", now_us - LIFETIME_US),
                ("SELECT request = ?, status, body FROM keys WHERE id = ?", digest, id),
            ):
                is_same, status, saved = stored
                if replay and is_same and status == 200:
                    saved = await encode_result(await replay(json.loads(saved)))
                return _replay(is_same, status, saved)
            await self._execute(
                (_TRIM, agent, KEY_COUNT_MAX - 1),
                ("INSERT INTO keys VALUES (?, ?, ?, ?, 0, '')", id, agent, now_us, digest),
            )
            try:
                result = await run()
            except HiveError as error:
                body = to_problem(error)
                await self._finish(id, body["status"], body if _may_have_effect(error) else None)
                raise
            await self._finish(id, 200, _without_text(result))
        return Response(await encode_result(result), media_type=JSON)

    async def _finish(self, id: bytes, status: int, body: dict[str, Any] | None) -> None:
        """Stores the response, or frees the key. A failure here does not fail the write."""
        try:
            if body is None:
                await self._execute(("DELETE FROM keys WHERE id = ?", id))
            else:
                update = "UPDATE keys SET status = ?, body = ? WHERE id = ?"
                await self._execute((update, status, await encode_result(body), id))
        except StoreError as error:
            self._log.write("error", "idempotency_failed", reason=str(error))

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


def _may_have_effect(error: HiveError) -> bool:
    if isinstance(error, Refused):
        return error.reason == APPROVAL_REQUIRED.code or bool(error.ids)
    return not isinstance(error, LocalError | Overloaded)


def _without_text(result: dict[str, Any]) -> dict[str, Any]:
    result = {name: value for name, value in result.items() if name not in ("key", "memory")}
    if "forgets" not in result:
        return result
    return result | {"targets": [each | {"text": ""} for each in result["targets"]]}
