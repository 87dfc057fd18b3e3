"""The request and the server-sent events of the HTTP change stream."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import urlencode

from httpx2 import ServerSentEvent

from hive.api.errors import from_plain
from hive.client.requests import to_json
from hive.errors import TransportError

URL_LENGTH_MAX: Final = 4_000
"""Proxies commonly refuse a request line of 8 kB."""
_PARAMETERS: Final = frozenset(["prefix", "cursor", "query", "reach", "where", "key_prefix"])


def stream_path(arguments: Mapping[str, Any]) -> str | None:
    """None if the stream cannot take these arguments of `changes`."""
    given = {name: value for name, value in arguments.items() if value not in (None, "")}
    given.pop("count", None)
    if "namespace" in given:
        given["prefix"] = given.pop("namespace")
    if not given.keys() <= _PARAMETERS:
        return None
    if "where" in given:
        given["where"] = to_json("changes", given["where"])
    path = f"/v1/changes/stream?{urlencode(given)}"
    return path if len(path) <= URL_LENGTH_MAX else None


class PageCollector:
    """Collects a node's events into pages. Each checkpoint completes one."""

    def __init__(self) -> None:
        self._changes: list[Any] = []

    def add(self, event: ServerSentEvent) -> dict[str, Any] | None:
        """Returns the page that the event completes. Raises the error that ends the stream."""
        if event.event == "change":
            self._changes.append(_parsed(event.data))
        elif event.event == "checkpoint":
            page = {**_parsed(event.data), "changes": self._changes}
            self._changes = []
            return page
        elif event.event == "error":
            raise from_plain(_parsed(event.data))
        return None


def _parsed(data: str) -> Any:
    try:
        return json.loads(data)
    except ValueError:
        hint = "check any proxy in front of the node"
        raise TransportError("the change stream is malformed", hint=hint) from None
