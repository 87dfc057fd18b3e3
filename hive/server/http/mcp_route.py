"""The route `/mcp`. Its first request loads the MCP SDK, a third of a node's start-up time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from importlib import import_module

import trio
from starlette.types import ASGIApp, Receive, Scope, Send

from hive.api.service import Api
from hive.server.http.admission import mark_idle


class _LazyEndpoint:
    def __init__(self, api: Api, nursery: trio.Nursery) -> None:
        self._api, self._nursery = api, nursery
        self._starting = trio.Lock()
        self._endpoint: ASGIApp | None = None

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if self._endpoint is None:
            async with self._starting:
                self._endpoint = self._endpoint or await self._nursery.start(self._run)
        await self._endpoint(scope, receive, send)

    async def _run(self, *, task_status: trio.TaskStatus[ASGIApp]) -> None:
        # Only the SDK loads in the thread: a request must not find a half-imported operation.
        await trio.to_thread.run_sync(import_module, "mcp.server.streamable_http_manager")
        from hive.server.mcp.streamable import McpEndpoint

        endpoint = McpEndpoint(self._api, mark_idle)
        async with endpoint.running():
            task_status.started(endpoint)
            await trio.sleep_forever()


@asynccontextmanager
async def open_mcp_route(api: Api) -> AsyncIterator[ASGIApp]:
    """An ASGI application that serves MCP inside this block."""
    async with trio.open_nursery() as nursery:
        yield _LazyEndpoint(api, nursery)
        nursery.cancel_scope.cancel()
