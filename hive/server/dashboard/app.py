"""The dashboard's routes: static files, and a fixed list of read-only operations behind a token."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from typing import Final

import trio
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route, Router

from hive.api.calls.call import OPERATOR
from hive.api.calls.pacing import encode_result
from hive.api.service import Api
from hive.errors import NotFound, NotPermitted
from hive.node.node import Node
from hive.server.dashboard.tokens import DashboardTokens
from hive.server.http.guard import Guard
from hive.server.http.listener import serve_app
from hive.server.http.operations import read_arguments
from hive.server.http.problems import JSON

OPERATIONS: Final = (
    "agents",
    "aggregate_budget",
    "audit_log",
    "audit_reads",
    "changes",
    "dashboard_entries",
    "dashboard_erasure",
    "dashboard_expiries",
    "dashboard_findings",
    "dashboard_graph",
    "dashboard_match",
    "dashboard_namespaces",
    "dashboard_poll",
    "dashboard_replication",
    "dashboard_scan",
    "dashboard_search",
    "dashboard_subject_requests",
    "dashboard_summary",
    "dependents",
    "governance_status",
    "kg_query",
    "lineage",
    "list",
    "peers",
    "policy_action",
    "policy_history",
    "policy_pending",
    "policy_show",
    "show",
)
"""All that a dashboard token may call. A new read-only operation is not exposed by default."""

_STATIC: Final = Path(__file__).with_name("static")
_MEDIA_TYPES: Final = {
    ".html": "text/html",
    ".css": "text/css",
    ".js": "text/javascript",
    ".svg": "image/svg+xml",
}
_HEADERS: Final = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'; trusted-types 'none'"
    ),
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "same-origin",
}


async def serve(
    node: Node, port: int, tokens: DashboardTokens, task_status: trio.TaskStatus[str]
) -> None:
    """Serves on loopback until cancelled. Reports its URL."""
    api, files = Api(node), await trio.to_thread.run_sync(_read_files)
    # These paths need no agent's token. The routes check the dashboard's own.
    app = Guard(_router(api, tokens, files), api, ("", "static", "session", "api"))
    await serve_app(node, f"127.0.0.1:{port}", nullcontext(app), None, task_status)


def _router(api: Api, tokens: DashboardTokens, files: dict[str, bytes]) -> Router:
    async def static(request: Request) -> Response:
        name = request.path_params.get("name", "index.html")
        if name not in files:
            raise NotFound("no such file", hint="reload the dashboard")
        media_type = _MEDIA_TYPES.get(Path(name).suffix, "text/plain")
        return Response(files[name], headers=_HEADERS, media_type=media_type)

    async def session(request: Request) -> Response:
        return JSONResponse({"token": tokens.redeem(_secret(request))})

    async def call(request: Request) -> Response:
        tokens.require(_secret(request))
        request.state.connection.is_authenticated = True
        name = request.path_params["name"]
        if name not in OPERATIONS:
            raise NotPermitted(
                "a dashboard token may not call this operation", hint="use the `hive` command"
            )
        arguments = await read_arguments(request)
        if "agent" in arguments or "reach" in arguments:
            raise NotPermitted(
                "a dashboard token may not act as an agent or query other nodes",
                hint="leave out `agent` and `reach`",
            )
        result = await api.call(name, arguments, OPERATOR)
        return Response(await encode_result(result), media_type=JSON)

    routes = [
        Route("/", static),
        Route("/static/{name:path}", static),
        Route("/session", session, methods=["POST"]),
        Route("/api/{name}", call, methods=["POST"]),
    ]
    return Router(routes, redirect_slashes=False)


def _secret(request: Request) -> str:
    scheme, _, secret = request.headers.get("authorization", "").partition(" ")
    return secret if scheme.lower() == "bearer" else ""


def _read_files() -> dict[str, bytes]:
    paths = filter(Path.is_file, _STATIC.rglob("*"))
    return {path.relative_to(_STATIC).as_posix(): path.read_bytes() for path in paths}
