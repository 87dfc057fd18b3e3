"""The change feed as server-sent events.

It bypasses FastAPI, whose layers would stay in memory for as long as each stream is open.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from pydantic import BaseModel, Json, ValidationError
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from hive.api.calls.schema import ECHO_MAX
from hive.api.change_stream import ChangeStream
from hive.api.errors import to_problem
from hive.api.service import Api
from hive.errors import ConfigError, HiveError
from hive.node import clocks
from hive.node.concurrency.turns import Patience
from hive.server.hangup import while_connected
from hive.server.http.shedding import mark_idle

EVENT_STREAM: Final = "text/event-stream"
_HEADERS: Final = (
    (b"content-type", b"text/event-stream; charset=utf-8"),
    (b"x-accel-buffering", b"no"),
)
RETRY_MS_MIN: Final = 1_000
RETRY_MS_STEP: Final = 16
"""Each stream names its own delay for reconnecting, of 1 to 5 s, so that clients spread out."""


class StreamQuery(BaseModel, extra="forbid"):
    """The arguments of `changes` that a stream accepts."""

    prefix: str = ""
    cursor: str = ""
    from_start: bool = False
    query: str = ""
    reach: str = "local"
    where: Json[Any] = None
    key_prefix: str = ""


class StreamEndpoint:
    """An ASGI application. It relies on the HTTP guard for the token and the limits."""

    def __init__(self, api: Api) -> None:
        self._api = api

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        stream = await self._start(scope, send)
        try:
            await while_connected(receive, partial(stream.follow, partial(_send_page, send)))
            last = ""
        except HiveError as error:
            last = _event("error", to_problem(error))
        await send({"type": "http.response.body", "body": last.encode()})

    async def _start(self, scope: Scope, send: Send) -> ChangeStream:
        """Reads before the headers go out, so that a bad cursor gets an error status."""
        mark_idle(scope)
        patience = Patience(is_gone=scope["state"]["connection"].has_hung_up)
        stream, first = await ChangeStream.open(
            self._api, _arguments(scope), scope["auth"], patience
        )
        await send({"type": "http.response.start", "status": 200, "headers": list(_HEADERS)})
        await _send_page(send, first, _retry_field())
        return stream


def as_event_stream(problem: Response) -> Response:
    """A retryable refusal for an `EventSource`, which gives up at any status but 200."""
    body = _event("error", json.loads(bytes(problem.body)), _retry_field())
    return Response(body, media_type=EVENT_STREAM)


def _retry_field() -> str:
    return f"retry: {RETRY_MS_MIN + RETRY_MS_STEP * clocks.entropy(1)[0]}\n"


def _arguments(scope: Scope) -> dict[str, Any]:
    request = Request(scope)
    try:
        query = StreamQuery.model_validate(dict(request.query_params))
    except ValidationError as error:
        first = error.errors()[0]
        name = str(first["loc"][-1])[:ECHO_MAX]
        raise ConfigError(f"{name!r}: {first['msg']}", hint="/docs lists the parameters") from None
    query.cursor = request.headers.get("last-event-id") or query.cursor
    return query.model_dump()


async def _send_page(send: Send, page: Mapping[str, Any], fields: str = "") -> None:
    cursor = page["cursor"]
    events = "".join(_event("change", change) for change in page["changes"])
    events += f"id: {cursor}\n" + _event("checkpoint", {"cursor": cursor}, fields)
    await send({"type": "http.response.body", "body": events.encode(), "more_body": True})


def _event(name: str, data: object, fields: str = "") -> str:
    return f"event: {name}\ndata: {json.dumps(data)}\n{fields}\n"
