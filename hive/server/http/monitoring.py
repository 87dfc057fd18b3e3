"""Liveness, readiness and Prometheus metrics."""

from __future__ import annotations

from typing import TYPE_CHECKING

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from hive.api.service import Api
from hive.errors import NotPermitted, ResourceError
from hive.node.monitoring import health
from hive.node.monitoring.resources.disk import retry_disk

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
        for_reads = request.query_params.get("for") == "reads"
        await node.identity.removal.settled()
        if not for_reads:
            await retry_disk(node)
        if outages := health.outages(node, for_reads=for_reads):
            # The route needs no token, so it leaves out the details, which name hosts and nodes.
            # The example's haproxy.cfg looks for `stopping:` in this text.
            causes = " ".join(f"{finding['code']}: {finding['cause']}" for finding in outages)
            raise ResourceError(f"the node is not ready. {causes}", hint="run `hive doctor`")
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
