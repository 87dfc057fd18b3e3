"""The HTTP response to a request with an `Idempotency-Key`."""

from __future__ import annotations

from typing import Any, Final

from starlette.responses import Response

from hive.api.calls.pacing import encode_result
from hive.api.idempotency_keys import Saved
from hive.errors import ConfigError, StateError
from hive.server.http.problems import JSON, PROBLEM_JSON, Rejected

KEY_PATTERN: Final = "^[!-~]{1,255}$"


async def to_response(outcome: dict[str, Any] | Saved) -> Response:
    if isinstance(outcome, Saved):
        return _replay(*outcome)
    return Response(await encode_result(outcome), media_type=JSON)


def _replay(is_same: bool, status: int, body: bytes) -> Response:
    if not is_same:
        message = "this Idempotency-Key was used for a different request"
        raise Rejected(422, ConfigError(message, hint="use a new key for each write"))
    if not status:  # the unfinished request has no journal
        raise StateError(
            "the first request with this Idempotency-Key was interrupted",
            hint="check with `log` whether it was written; if not, repeat it with a new key",
        )
    media_type = JSON if status == 200 else PROBLEM_JSON
    return Response(body, status, {"Idempotent-Replayed": "true"}, media_type)
