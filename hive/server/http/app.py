"""Assembles the application. A further set of routes is one more router in `open_app`."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from typing import Final

from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from starlette.exceptions import HTTPException
from starlette.routing import Route
from starlette.types import ASGIApp

from hive.api.schema import ECHO_MAX
from hive.api.service import Api
from hive.errors import ConfigError, NotFound
from hive.server.http import changes, monitoring, oauth, operations, reference
from hive.server.http.guard import Guard
from hive.server.http.idempotency import IdempotencyKeys
from hive.server.http.problems import Rejected, problem
from hive.server.http.shedding import mark_idle
from hive.server.mcp.streamable import McpEndpoint

PUBLIC: Final = ("", "docs", "openapi.json", "healthz", "readyz", ".well-known")
"""First path segments that need no agent's token."""


@asynccontextmanager
async def open_app(api: Api) -> AsyncIterator[ASGIApp]:
    """The guarded application of one node."""
    app = FastAPI(
        openapi_url=None,
        redirect_slashes=False,
        exception_handlers={HTTPException: _no_route, RequestValidationError: _invalid},
        telemetry={"tracing": False, "metrics": False, "logs": False},
    )
    app.add_middleware(Guard, api, PUBLIC)
    mcp = McpEndpoint(api, mark_idle)
    app.routes.extend(Route(path, mcp, methods=["POST"]) for path in ("/mcp", "/mcp/"))
    with closing(IdempotencyKeys(api.node.home.path, api.node.log)) as keys:
        app.add_route("/v1/{name}", operations.endpoint(api, keys), ["POST"])
        app.include_router(changes.router(api))
        app.include_router(monitoring.router(api))
        app.include_router(oauth.router(api))
        app.include_router(reference.router())
        async with mcp.running():
            yield app


async def _no_route(request: Request, error: HTTPException) -> Response:
    cls = NotFound if error.status_code == 404 else ConfigError
    what = f"{request.method} {request.scope['path']}"[:ECHO_MAX]
    failure = cls(f"{error.detail}: {what!r}", hint="/docs lists the routes")
    return problem(Rejected(error.status_code, failure), error.headers)


async def _invalid(request: Request, error: RequestValidationError) -> Response:
    first = error.errors()[0]
    name = str(first["loc"][-1])[:ECHO_MAX]
    return problem(ConfigError(f"{name!r}: {first['msg']}", hint="/docs lists the parameters"))
