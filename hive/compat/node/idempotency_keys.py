"""The released class that ran any function once for each `Idempotency-Key`."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from starlette.responses import Response

from hive.api.calls.idempotency import LogLocks
from hive.api.calls.pacing import encode_result
from hive.api.errors import to_problem
from hive.api.idempotency_keys import Attempt, LoneKeyTable, may_have_effect
from hive.errors import HiveError, StoreError
from hive.node.reporting.logs import Log
from hive.server.http.idempotency import to_response
from hive.wire.ids import Digest


class IdempotencyKeys(LoneKeyTable):
    """The function keeps no journal, so the repeat of an interrupted one is refused."""

    def __init__(self, home: Path, log: Log) -> None:
        super().__init__(home)
        self._log = log
        self._locks = LogLocks()

    async def run_once(
        self, agent: bytes, key: str, request: object, run: Callable[[], Awaitable[dict[str, Any]]]
    ) -> Response:
        attempt = Attempt.of(agent, key, request)
        async with self._locks.of(Digest(attempt.id)):
            if saved := attempt.parse(await self.get(attempt)):
                return await to_response(saved)
            self.put(attempt, attempt.value(0, b""))
            await self.commit()
            try:
                result = await run()
            except HiveError as error:
                problem = to_problem(error)
                value = attempt.value(problem["status"], await encode_result(problem))
                await self._finish(attempt, value if may_have_effect(error) else b"")
                raise
            body = await encode_result(_without_reported_text(result))
            await self._finish(attempt, attempt.value(200, body))
        return await to_response(result)

    async def _finish(self, attempt: Attempt, value: bytes) -> None:
        try:
            self.put(attempt, value)
            await self.commit()
        except StoreError as error:
            self._log.write("error", "idempotency_failed", reason=str(error))


def _without_reported_text(result: dict[str, Any]) -> dict[str, Any]:
    """An older program's `run` may return plain values, in which no type marks the stored text."""
    kept = {name: value for name, value in result.items() if name not in ("key", "memory")}
    for name in kept.keys() & {"targets", "copies"} if "forgets" in kept else ():
        kept[name] = [entry | {"text": ""} for entry in kept[name]]
    return kept
