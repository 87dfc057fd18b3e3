"""Assembles the application.

Operations and monitoring bypass FastAPI's seven layers of middleware and routing. FastAPI is loaded
by the first request for another route, because its import is a fifth of a node's start-up time.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from importlib import import_module
from typing import Final

import trio
from starlette.requests import Request
from starlette.types import ASGIApp, Receive, Scope, Send

from hive.api.idempotency_keys import LoneKeyTable
from hive.api.service import Api
from hive.server.http import monitoring, operations
from hive.server.http.direct import STREAM_PATH
from hive.server.http.guard import Guard
from hive.server.http.mcp_route import open_mcp_route

PUBLIC: Final = ("", "docs", "openapi.json", "healthz", "readyz", ".well-known")
"""First path segments that need no agent's token."""
_OPERATION: Final = re.compile(r"/v1/(\w+)")


@asynccontextmanager
async def open_app(api: Api) -> AsyncIterator[ASGIApp]:
    """The guarded application of one node."""
    with closing(LoneKeyTable(api.node.home.path, api.node.retention.confirmed_ms)) as keys:
        endpoint = operations.endpoint(api, keys)

        async def call(scope: Scope, receive: Receive, send: Send) -> None:
            await (await endpoint(Request(scope, receive)))(scope, receive, send)

        guard = Guard(call, api, PUBLIC)
        probes = {route.path: guard.around(route.app) for route in monitoring.routes(api)}
        loading = trio.Lock()
        others: ASGIApp | None = None
        stream: ASGIApp | None = None

        async def load() -> ASGIApp:
            nonlocal others
            async with loading:
                if others is None:
                    await trio.to_thread.run_sync(import_module, "fastapi")
                    from hive.server.http.routes import build

                    others = build(api, guard, endpoint, mcp)
                return others

        async def load_stream() -> ASGIApp:
            nonlocal stream
            async with loading:
                if stream is None:
                    await trio.to_thread.run_sync(import_module, "pydantic.main")
                    from hive.server.http.changes import StreamEndpoint

                    stream = guard.around(StreamEndpoint(api))
                return stream

        async def dispatch(scope: Scope, receive: Receive, send: Send) -> None:
            if api.node.pool and api.node.pool.is_stopping:
                scope["state"]["connection"].is_draining = True
            method = scope.get("method")
            if method == "POST" and (match := _OPERATION.fullmatch(scope["path"])):
                scope["path_params"] = {"name": match[1]}
                await guard(scope, receive, send)
            elif method in ("GET", "HEAD") and (probe := probes.get(scope["path"])):
                await probe(scope, receive, send)
            elif method == "GET" and scope["path"] == STREAM_PATH:
                await (stream or await load_stream())(scope, receive, send)
            else:
                await (others or await load())(scope, receive, send)

        async with open_mcp_route(api) as mcp:
            yield dispatch
