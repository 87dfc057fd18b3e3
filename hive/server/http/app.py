"""Assembles the application. A further set of routes is one more router in `open_app`."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from typing import Final

from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from starlette.exceptions import HTTPException
from starlette.routing import Route
from starlette.types import ASGIApp, Receive, Scope, Send

from hive.api.schema import ECHO_MAX
from hive.api.service import Api
from hive.errors import ConfigError, NotFound
from hive.server.http import changes, monitoring, oauth, operations, reference
from hive.server.http.guard import Guard
from hive.server.http.idempotency import IdempotencyKeys
from hive.server.http.mcp_route import open_mcp_route
from hive.server.http.problems import Rejected, problem

PUBLIC: Final = ("", "docs", "openapi.json", "healthz", "readyz", ".well-known")
"""First path segments that need no agent's token."""
_OPERATION: Final = re.compile(r"/v1/(\w+)")


@asynccontextmanager
async def open_app(api: Api) -> AsyncIterator[ASGIApp]:
    """The guarded application of one node."""
    app = FastAPI(
        openapi_url=None,
        redirect_slashes=False,
        exception_handlers={HTTPException: _no_route, RequestValidationError: _invalid},
        telemetry={"tracing": False, "metrics": False, "logs": False},
    )
    with closing(IdempotencyKeys(api.node.home.path, api.node.log)) as keys:
        endpoint = operations.endpoint(api, keys)

        async def call(scope: Scope, receive: Receive, send: Send) -> None:
            await (await endpoint(Request(scope, receive)))(scope, receive, send)

        guard = Guard(call, api, PUBLIC)

        async def dispatch(scope: Scope, receive: Receive, send: Send) -> None:
            """An operation needs none of the framework's seven layers of middleware and routing."""
            if scope.get("method") == "POST" and (match := _OPERATION.fullmatch(scope["path"])):
                scope["path_params"] = {"name": match[1]}
                await guard(scope, receive, send)
            else:
                await app(scope, receive, send)

        app.add_middleware(guard.around)
        app.add_route("/v1/{name}", endpoint, ["POST"])  # for the errors of other methods and names
        app.include_router(changes.router(api))
        app.include_router(monitoring.router(api))
        app.include_router(oauth.router(api))
        app.include_router(reference.router())
        async with open_mcp_route(api) as mcp:
            app.routes[:0] = [Route(path, mcp, methods=["POST"]) for path in ("/mcp", "/mcp/")]
            yield dispatch


async def _no_route(request: Request, error: HTTPException) -> Response:
    cls = NotFound if error.status_code == 404 else ConfigError
    what = f"{request.method} {request.scope['path']}"[:ECHO_MAX]
    failure = cls(f"{error.detail}: {what!r}", hint="/docs lists the routes")
    return problem(Rejected(error.status_code, failure), error.headers)


async def _invalid(request: Request, error: RequestValidationError) -> Response:
    first = error.errors()[0]
    name = str(first["loc"][-1])[:ECHO_MAX]
    return problem(ConfigError(f"{name!r}: {first['msg']}", hint="/docs lists the parameters"))
