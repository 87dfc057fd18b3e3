"""Liveness, readiness and Prometheus metrics."""

from __future__ import annotations

from typing import TYPE_CHECKING

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from hive.api.service import Api
from hive.errors import NotPermitted, ResourceError
from hive.node.monitoring.prometheus import is_ready, is_ready_for_reads

if TYPE_CHECKING:
    from fastapi import APIRouter


def router(api: Api) -> APIRouter:
    """The routes, for a FastAPI application."""
    from fastapi import APIRouter

    return APIRouter(routes=[*routes(api)])


def routes(api: Api) -> list[Route]:
    """`/healthz`, `/readyz` and `/metrics`."""
    node = api.node

    async def healthz(request: Request) -> Response:
        return JSONResponse({"status": "ok"})

    async def readyz(request: Request) -> Response:
        if node.networking.first_catch_up.is_pending():
            hint = "`hive status` shows its progress"
            raise ResourceError("the node has not finished its first catch-up", hint=hint)
        if request.query_params.get("for") == "reads":
            if not is_ready_for_reads(node):
                state = "stopping" if node.stop.is_set() else "retired or revoked"
                raise ResourceError(f"the node is {state}", hint="use another node")
        elif not is_ready(node):
            raise ResourceError("the node cannot accept writes now", hint="run `hive doctor`")
        return JSONResponse({"status": "ok"})

    async def metrics(request: Request) -> Response:
        await api.prepare(request.auth)
        api.authorise(request.auth)
        reader = api.as_agent(node.settings.http_metrics_agent).agent
        if request.auth.task or request.auth.agent != reader:
            raise NotPermitted(
                "this agent may not read the node's metrics",
                hint="the operator names the agent that may in http_metrics_agent",
            )
        text = (await api.call("exposition", {}))["text"]
        return Response(text, media_type="text/plain; version=0.0.4")

    return [Route("/healthz", healthz), Route("/readyz", readyz), Route("/metrics", metrics)]
