"""Asks a host for its roots, which are the folders that its user has open.

After an `initialize` handshake, the server sends the request `roots/list`. In MCP 2026-07-28 a
server sends no requests: it answers a tool call with `input_required`, and the host repeats the
call with its roots. Either way they are read for each call, so a change needs no notification.
"""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Mapping
from itertools import count
from typing import Any, Final
from urllib.parse import unquote_to_bytes

import trio

from hive.errors import TransportError
from hive.server.mcp.fitting import to_json

ANSWER_S: Final = 5
INPUT_NAME: Final = "roots"
"""The key of the request in `input_required`, and of the host's answer."""
_ID_PREFIX: Final = "hive-roots-"


class RootRequests:
    """The `roots/list` requests of one connection."""

    def __init__(self, send: Callable[[str], Awaitable[None]]) -> None:
        self._send = send
        self._is_offered = False
        self._numbers = count(1)
        self._waiting: dict[str, trio.MemorySendChannel[object]] = {}

    async def ask(self) -> list[str]:
        """The host's folders. Empty if it offers none, or answers with an error.

        Raises `TransportError` if it is too slow, because a guess could choose another project.
        """
        if not self._is_offered:
            return []
        id = f"{_ID_PREFIX}{next(self._numbers)}"
        self._waiting[id], answers = trio.open_memory_channel[object](1)
        try:
            await self._send(to_json({"jsonrpc": "2.0", "id": id, "method": "roots/list"}) + "\n")
            with trio.move_on_after(ANSWER_S):
                return folders_of(await answers.receive())
            raise TransportError(
                f"the host did not name its open folders within {ANSWER_S} s, so nothing was done",
                hint="repeat the call. If that keeps failing, the user can add "
                "`--project PATH` to `hive mcp` in the host's settings",
            )
        finally:
            self._waiting.pop(id, None)

    def receive(self, message: Mapping[str, Any]) -> bool:
        """Takes every message of the host. Returns whether it answers one of these requests."""
        match message:
            case {"method": "initialize", "params": {"capabilities": {"roots": dict()}}}:
                self._is_offered = True
            case {"id": str(id)} if id.startswith(_ID_PREFIX) and "method" not in message:
                if waiting := self._waiting.pop(id, None):
                    waiting.send_nowait(message.get("result"))
                return True
        return False


def folders_of(untrusted: object) -> list[str]:
    """The local paths in a result of `roots/list`, in the host's order."""
    match untrusted:
        case {"roots": list(roots)}:
            uris = (root.get("uri") for root in roots if isinstance(root, dict))
            return [path for uri in uris if isinstance(uri, str) and (path := _path_of(uri))]
    return []


def _path_of(uri: str) -> str:
    """Empty unless it names a folder on this machine. Some hosts send a plain path."""
    for prefix in ("file:///", "file://localhost/"):
        if uri.startswith(prefix):
            return "/" + os.fsdecode(unquote_to_bytes(uri.removeprefix(prefix)))
    return uri if uri.startswith("/") else ""
