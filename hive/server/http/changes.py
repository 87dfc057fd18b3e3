"""The change feed as server-sent events."""

from __future__ import annotations

import json
from functools import partial
from typing import Annotated, Any, Final

from fastapi import APIRouter, Query, Request, Response
from pydantic import BaseModel, Json
from starlette.types import Receive, Scope, Send

from hive.api.calls.call import Caller
from hive.api.errors import to_problem
from hive.api.service import Api
from hive.errors import HiveError
from hive.server.http.operations import while_connected
from hive.server.http.shedding import mark_idle

STREAM_PATH: Final = "/v1/changes/stream"
HEARTBEAT_S: Final = 15


class StreamQuery(BaseModel, extra="forbid"):
    """The arguments of `changes` that a stream accepts."""

    prefix: str = ""
    cursor: str = ""
    from_start: bool = False
    query: str = ""
    reach: str = "local"
    where: Json[Any] = None
    key_prefix: str = ""


def router(api: Api) -> APIRouter:
    """The stream's route."""
    routes = APIRouter()

    @routes.get(STREAM_PATH)
    async def stream(request: Request, query: Annotated[StreamQuery, Query()]) -> Response:
        query.cursor = request.headers.get("last-event-id") or query.cursor
        # Read before the headers go out, so that a bad cursor gets an error status.
        first = await api.call("changes", query.model_dump(), request.auth)
        mark_idle(request.scope)
        return _EventStream(api, request.auth, query.model_dump(exclude={"from_start"}), first)

    return routes


class _EventStream(Response):
    """Reads the next page only after sending the last, so a slow client needs no queue."""

    def __init__(
        self, api: Api, caller: Caller, asked: dict[str, Any], first: dict[str, Any]
    ) -> None:
        super().__init__(media_type="text/event-stream", headers={"X-Accel-Buffering": "no"})
        del self.headers["content-length"]
        self._api, self._caller, self._asked, self._page = api, caller, asked, first

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
        last = await while_connected(receive, partial(self._follow, send))
        await send({"type": "http.response.body", "body": (last or "").encode()})

    async def _follow(self, send: Send) -> str:
        while not self._api.node.stop.is_set():
            cursor = self._page["cursor"]
            events = "".join(_event("change", each) for each in self._page["changes"])
            events += f"id: {cursor}\n" + _event("checkpoint", {"cursor": cursor})
            await send({"type": "http.response.body", "body": events.encode(), "more_body": True})
            arguments = self._asked | {"cursor": cursor, "wait_s": HEARTBEAT_S}
            try:
                self._page = await self._api.call("changes", arguments, self._caller)
            except HiveError as error:
                return _event("error", to_problem(error))
        return ""


def _event(name: str, data: object) -> str:
    return f"event: {name}\ndata: {json.dumps(data)}\n\n"
