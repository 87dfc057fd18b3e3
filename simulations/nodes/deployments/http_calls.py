"""Sends a request to a node's HTTP application, without a listener."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Final

import trio
from starlette.types import ASGIApp, Message

from hive.api.service import Api
from hive.server.http.app import open_app

from ..machine import Machine, NodeDown


@dataclass(frozen=True, slots=True)
class Reply:
    status: int
    text: str

    @property
    def is_ok(self) -> bool:
        return self.status == HTTPStatus.OK

    @property
    def error(self) -> str:
        return "" if self.is_ok else f"{self.status} {self.text}"


class _Connection:
    """What the application uses of a kept-alive connection."""

    is_authenticated = True
    is_draining = False
    is_last_request = False

    def on_admitted(self, connection: object) -> None:
        """There is no listener to tell."""

    def has_hung_up(self) -> bool:
        return False


_CONNECTION: Final = _Connection()
_APPS: Final[dict[Api, ASGIApp]] = {}
"""One for each running node, because concurrent requests with one key must share its locks."""


async def _keep_app(api: Api, *, task_status: trio.TaskStatus[None]) -> None:
    async with open_app(api) as app:
        _APPS.setdefault(api, app)
        try:
            task_status.started()
            await trio.sleep_forever()
        finally:
            _APPS.pop(api, None)


async def post(
    machine: Machine, token: str, operation: str, arguments: Mapping[str, Any], key: str = ""
) -> Reply:
    """`key` is an `Idempotency-Key`. A node that is down gives 502, as a balancer would."""
    headers = {"host": "localhost", "authorization": f"Bearer {token}"}
    if key:
        headers["idempotency-key"] = key
    scope = {
        "type": "http",
        "http_version": "1.1",
        "method": "POST",
        "scheme": "http",
        "path": f"/v1/{operation}",
        "query_string": b"",
        "headers": [(name.encode(), value.encode()) for name, value in headers.items()],
        "client": ("127.0.0.1", 0),
        "server": (machine.ip, 0),
        "state": {"connection": _CONNECTION},
    }
    sent: list[Message] = []

    async def receive() -> Message:
        return {"type": "http.request", "body": json.dumps(arguments).encode()}

    async def send(message: Message) -> None:
        sent.append(message)

    async def serve(api: Api) -> None:
        if api not in _APPS:
            await api.node.nursery.start(_keep_app, api)
        await _APPS[api](scope, receive, send)

    try:
        await machine.serve(operation, serve)
    except NodeDown as error:
        return Reply(HTTPStatus.BAD_GATEWAY, str(error))
    return Reply(sent[0]["status"], b"".join(part.get("body", b"") for part in sent).decode())
