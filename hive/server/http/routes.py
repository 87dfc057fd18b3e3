"""The routes that FastAPI serves. A further set of routes is one more router in `build`."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from starlette.exceptions import HTTPException
from starlette.routing import Route
from starlette.types import ASGIApp

from hive.api.calls.schema import ECHO_MAX
from hive.api.service import Api
from hive.errors import ConfigError, NotFound
from hive.server.http import changes, monitoring, oauth, reference
from hive.server.http.direct import STREAM_PATH
from hive.server.http.guard import Guard
from hive.server.http.problems import Rejected, problem


def build(
    api: Api, guard: Guard, operation: Callable[[Request], Awaitable[Response]], mcp: ASGIApp
) -> ASGIApp:
    """The guarded application. It lists the routes that bypass it too, to refuse wrong methods."""
    app = FastAPI(
        openapi_url=None,
        redirect_slashes=False,
        exception_handlers={HTTPException: _no_route, RequestValidationError: _invalid},
        telemetry={"tracing": False, "metrics": False, "logs": False},
    )
    app.add_middleware(guard.around)
    app.routes.extend(Route(path, mcp, methods=["POST"]) for path in ("/mcp", "/mcp/"))
    app.add_route("/v1/{name}", operation, ["POST"])
    app.routes.extend(oauth.routes(api))
    app.include_router(monitoring.router(api))
    stream = Route(STREAM_PATH, changes.StreamEndpoint(api))
    stream.methods = {"GET"}  # the argument would add HEAD
    app.routes.append(stream)
    app.include_router(reference.router())
    return app


async def _no_route(request: Request, error: HTTPException) -> Response:
    cls = NotFound if error.status_code == 404 else ConfigError
    what = f"{request.method} {request.scope['path']}"[:ECHO_MAX]
    failure = cls(f"{error.detail}: {what!r}", hint="/docs lists the routes")
    return problem(Rejected(error.status_code, failure), error.headers)


async def _invalid(request: Request, error: RequestValidationError) -> Response:
    first = error.errors()[0]
    name = str(first["loc"][-1])[:ECHO_MAX]
    return problem(ConfigError(f"{name!r}: {first['msg']}", hint="/docs lists the parameters"))
