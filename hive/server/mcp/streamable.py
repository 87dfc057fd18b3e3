"""MCP over streamable HTTP. It is stateless: each request runs as the agent of its own token."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from typing import Any, Final

from mcp.server.streamable_http_manager import StreamableHTTPSessionManager
from pydantic_core import from_json
from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from hive.api.calls.arguments import require_namespace
from hive.api.service import Api
from hive.errors import ConfigError, TransportError
from hive.node.concurrency.turns import Patience
from hive.server.hangup import while_connected
from hive.server.mcp.server import Context, make_server
from hive.server.mcp.tools import PROFILES

BATCH_COUNT_MAX: Final = 16
"""A batch counts as one request against the rate limit."""


class McpEndpoint:
    """An ASGI application. It relies on the HTTP guard for the token, Host, Origin and limits."""

    def __init__(self, api: Api, on_long_poll: Callable[[Scope], None]) -> None:
        self._api, self._on_long_poll = api, on_long_poll
        self._managers = {
            profile: StreamableHTTPSessionManager(
                make_server(self._call, profile, api.node.log, _namespace_of),
                json_response=True,
                stateless=True,
            )
            for profile in PROFILES
        }

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Requests are served only inside this block."""
        async with AsyncExitStack() as stack:
            for manager in self._managers.values():
                await stack.enter_async_context(manager.run())
            yield

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        query = dict(QueryParams(scope["query_string"]))
        manager = self._managers.get(query.pop("profile", "core"))
        if manager is None or query.keys() - {"namespace"}:
            hint = f"/mcp takes `profile` ({', '.join(PROFILES)}) and `namespace`"
            raise ConfigError("unknown profile or parameter", hint=hint)
        if "namespace" in query:
            require_namespace(query["namespace"])
        if scope["method"] != "POST":
            await manager.handle_request(scope, receive, send)
            return
        body = await Request(scope, receive).body()
        if messages := _batch_in(body):
            await _serve_batch(manager.handle_request, messages, scope, receive, send)
        else:
            await manager.handle_request(scope, _replaying(body, receive), send)

    async def _call(
        self, context: Context, name: str, arguments: dict[str, Any]
    ) -> tuple[dict[str, Any], str]:
        assert context.request is not None
        # A host does not repeat a refused tool call, so the call waits as long as the host does.
        patience = Patience(is_gone=context.request.scope["state"]["connection"].has_hung_up)
        call = partial(self._api.call, name, arguments, context.request.auth, patience)
        is_long_poll = name == "changes" and arguments.get("wait_s")
        if is_long_poll:
            self._on_long_poll(context.request.scope)
        result = await (while_connected(context.request.receive, call) if is_long_poll else call())
        if result is None:
            raise TransportError("the client disconnected")
        return result, self._api.node.own.org.hex()


def _batch_in(body: bytes) -> list[object]:
    """The messages of a JSON-RPC batch, which MCP 2025-03-26 requires and the SDK refuses."""
    try:
        messages: list[object] = from_json(body) if body.lstrip().startswith(b"[") else []
    except ValueError:
        return []  # the SDK reports it
    if len(messages) > BATCH_COUNT_MAX:
        raise ConfigError(f"the batch exceeds {BATCH_COUNT_MAX} messages", hint="split it")
    return messages


async def _serve_batch(
    app: ASGIApp, messages: list[object], scope: Scope, receive: Receive, send: Send
) -> None:
    """Runs the messages in order. A notification adds nothing to the response."""
    replies: list[bytes] = []

    async def collect(message: Message) -> None:
        if message["type"] == "http.response.body":
            replies[-1] += message.get("body", b"")

    for each in messages:
        replies.append(b"")
        await app(scope, _replaying(json.dumps(each).encode(), receive), collect)
    body = b",".join(filter(None, replies))
    response = Response(b"[%b]" % body, 200, media_type="application/json")
    await (response if body else Response(status_code=202))(scope, receive, send)


def _replaying(body: bytes, receive: Receive) -> Receive:
    unread: list[Message] = [{"type": "http.request", "body": body}]

    async def replay() -> Message:
        return unread.pop() if unread else await receive()

    return replay


def _namespace_of(context: Context) -> str:
    assert context.request is not None
    return str(context.request.query_params.get("namespace", ""))
