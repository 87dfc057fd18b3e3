"""Liveness, readiness and Prometheus metrics."""

from __future__ import annotations

from fastapi import APIRouter, Request, Response

from hive.api.service import Api
from hive.errors import NotPermitted, ResourceError
from hive.node.monitoring.prometheus import is_ready


def router(api: Api) -> APIRouter:
    """`/healthz`, `/readyz` and `/metrics`."""
    routes, node = APIRouter(), api.node

    @routes.api_route("/healthz", methods=["GET", "HEAD"])
    async def healthz() -> dict[str, str]:
        return {"status": "ok"}

    @routes.api_route("/readyz", methods=["GET", "HEAD"])
    async def readyz() -> dict[str, str]:
        if not is_ready(node):
            raise ResourceError("the node cannot accept writes now", hint="run `hive doctor`")
        return {"status": "ok"}

    @routes.get("/metrics")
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

    return routes
