"""The change feed as server-sent events.

It bypasses FastAPI, whose layers would stay in memory for as long as each stream is open.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from pydantic import BaseModel, Json, ValidationError
from starlette.requests import Request
from starlette.types import Receive, Scope, Send

from hive.api.calls.schema import ECHO_MAX
from hive.api.change_stream import ChangeStream
from hive.api.errors import to_problem
from hive.api.service import Api
from hive.errors import ConfigError, HiveError
from hive.node.concurrency.turns import Patience
from hive.server.hangup import while_connected
from hive.server.http.admission import mark_idle
from hive.server.http.events import format_event, retry_field

_HEADERS: Final = (
    (b"content-type", b"text/event-stream; charset=utf-8"),
    (b"x-accel-buffering", b"no"),
)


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
            last = format_event("error", to_problem(error))
        await send({"type": "http.response.body", "body": last.encode()})

    async def _start(self, scope: Scope, send: Send) -> ChangeStream:
        """Reads before the headers go out, so that a bad cursor gets an error status."""
        mark_idle(scope)
        patience = Patience(is_gone=scope["state"]["connection"].has_hung_up)
        stream, first = await ChangeStream.open(
            self._api, _arguments(scope), scope["auth"], patience
        )
        await send({"type": "http.response.start", "status": 200, "headers": list(_HEADERS)})
        await _send_page(send, first, retry_field())
        return stream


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
    events = "".join(format_event("change", change) for change in page["changes"])
    checkpoint = {key: page[key] for key in ("cursor", "warnings") if page.get(key)}
    events += f"id: {cursor}\n" + format_event("checkpoint", checkpoint, fields)
    await send({"type": "http.response.body", "body": events.encode(), "more_body": True})
