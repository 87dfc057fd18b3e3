"""The request and the server-sent events of the HTTP change stream."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any, Final
from urllib.parse import urlencode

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


class PageParser:
    """Collects a node's events into pages. Each checkpoint completes one."""

    def __init__(self) -> None:
        self._unread = b""
        self._name = b""
        self._changes: list[Any] = []

    def feed(self, chunk: bytes) -> Iterator[dict[str, Any]]:
        """Raises the error that ends the stream."""
        *lines, self._unread = (self._unread + chunk).split(b"\n")
        for line in lines:
            field, _, value = line.partition(b":")
            if field == b"event":
                self._name = value.strip()
            elif field == b"data" and self._name == b"change":
                self._changes.append(_parsed(value))
            elif field == b"data" and self._name == b"checkpoint":
                yield {**_parsed(value), "changes": self._changes}
                self._changes = []
            elif field == b"data" and self._name == b"error":
                raise from_plain(_parsed(value))


def _parsed(data: bytes) -> Any:
    try:
        return json.loads(data)
    except ValueError:
        hint = "check any proxy in front of the node"
        raise TransportError("the change stream is malformed", hint=hint) from None
