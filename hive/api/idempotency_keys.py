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
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple
from weakref import WeakValueDictionary

import trio

from hive.api.calls.pacing import encode_result
from hive.api.errors import to_problem
from hive.errors import HiveError, LocalError, Refused, StoreError
from hive.node.concurrency.turns import Overloaded
from hive.node.pool.stored import KEY_LIFETIME_US
from hive.node.presentation.views import View
from hive.node.reporting.logs import Log
from hive.protocol.refusals import APPROVAL_REQUIRED

LIFETIME_US: Final = KEY_LIFETIME_US


class Attempt(NamedTuple):
    """A request with its key, in the form that is stored."""

    agent: bytes
    id: bytes
    digest: bytes

    @classmethod
    def of(cls, agent: bytes, key: str, request: object) -> Attempt:
        digest = hmac.digest(key.encode(), json.dumps(request, sort_keys=True).encode(), "sha256")
        return cls(agent, hashlib.sha256(agent + key.encode()).digest(), digest)


class Saved(NamedTuple):
    """The response to the first request with a key."""

    is_same: bool
    """Whether that request had the same operation and arguments."""
    status: int
    """0 if it was interrupted."""
    body: bytes


class KeyStore(ABC):
    """A subclass stores the keys: those of a lone node in a file, those of a pool in its table."""

    def __init__(self, log: Log) -> None:
        self._log = log
        self._locks: WeakValueDictionary[bytes, trio.Lock] = WeakValueDictionary()

    @abstractmethod
    async def find(self, attempt: Attempt) -> Saved | None: ...

    @abstractmethod
    async def claim(self, attempt: Attempt) -> None: ...

    @abstractmethod
    async def save(self, attempt: Attempt, status: int, body: bytes) -> None: ...

    @abstractmethod
    async def release(self, attempt: Attempt) -> None: ...

    async def respond(
        self,
        attempt: Attempt,
        run: Callable[[], Awaitable[View]],
        replay: Callable[[View], Awaitable[View]] | None,
    ) -> View | Saved:
        """The result of `run`, or the stored response. A concurrent retry waits for the first.

        `replay` checks a stored result again before it is returned.
        """
        async with self._locks.setdefault(attempt.id, trio.Lock()):
            if saved := await self.find(attempt):
                if replay and saved.is_same and saved.status == 200:
                    checked = await replay(json.loads(saved.body))
                    return saved._replace(body=await encode_result(checked))
                return saved
            await self.claim(attempt)
            try:
                result = await run()
            except HiveError as error:
                body = to_problem(error)
                kept = body if may_have_effect(error) else None
                await self._finish(attempt, body["status"], kept)
                raise
            await self._finish(attempt, 200, _without_text(result))
        return result

    async def _finish(self, attempt: Attempt, status: int, body: View | None) -> None:
        """Stores the response, or frees the key. A failure here does not fail the write."""
        try:
            if body is None:
                await self.release(attempt)
            else:
                await self.save(attempt, status, await encode_result(body))
        except StoreError as error:
            self._log.write("error", "idempotency_failed", reason=str(error))


def may_have_effect(error: HiveError) -> bool:
    if isinstance(error, Refused):
        return error.reason == APPROVAL_REQUIRED.code or bool(error.ids)
    return not isinstance(error, LocalError | Overloaded)


def _without_text(result: View) -> View:
    result = {name: value for name, value in result.items() if name not in ("key", "memory")}
    if "forgets" not in result:
        return result
    return result | {"targets": [target | {"text": ""} for target in result["targets"]]}
