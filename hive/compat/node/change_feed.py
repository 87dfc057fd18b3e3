"""Released names of the change feed, which no longer polls or goes through FastAPI."""

from fastapi import APIRouter
from starlette.routing import Route

from hive.api.service import Api
from hive.server.http.changes import StreamEndpoint
from hive.server.http.direct import STREAM_PATH

POLL_S = 0.05


def router(api: Api) -> APIRouter:
    """The stream's route."""
    return APIRouter(routes=[Route(STREAM_PATH, StreamEndpoint(api), methods=["GET"])])
