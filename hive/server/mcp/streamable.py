"""MCP over streamable HTTP. It is stateless: each request runs as the agent of its own token."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

from mcp.server.streamable_http_manager import StreamableHTTPSessionManager
from starlette.datastructures import QueryParams
from starlette.types import Receive, Scope, Send

from hive.api.calls.arguments import require_namespace
from hive.api.service import Api
from hive.errors import ConfigError
from hive.server.mcp.server import Context, make_server
from hive.server.mcp.tools import PROFILES


class McpEndpoint:
    """An ASGI application. It relies on the HTTP guard for the token, Host, Origin and limits."""

    def __init__(
        self, api: Api, on_long_poll: Callable[[Scope], None] = lambda scope: None
    ) -> None:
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
        await manager.handle_request(scope, receive, send)

    async def _call(
        self, context: Context, name: str, arguments: dict[str, Any]
    ) -> tuple[dict[str, Any], str]:
        assert context.request is not None
        if name == "changes" and arguments.get("wait_s"):
            self._on_long_poll(context.request.scope)
        result = await self._api.call(name, arguments, context.request.auth)
        return result, self._api.node.own.org.hex()


def _namespace_of(context: Context) -> str:
    assert context.request is not None
    return str(context.request.query_params.get("namespace", ""))
