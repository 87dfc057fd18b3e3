"""Calls a node of this or an earlier release, as a benchmark must with `--baseline`.

An ordinary client names its release, and an earlier node refuses it (`hive.node.outdated`).
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from hive.client.client import Client
from hive.client.remote import Remote
from hive.client.requests import to_json
from hive.node.home import Home


class _AnyReleaseRemote(Remote):
    def _request_line(self, verb: str, arguments: Mapping[str, Any]) -> bytes:
        return to_json(verb, {"operation": verb, "arguments": dict(arguments)}) + b"\n"


def connect_any_release(home: Path, patience_s: float | None = None) -> Client:
    """The operator's connection to a running node. Raises `OSError` if none listens."""
    return Client(_AnyReleaseRemote(Home(home).socket, patience_s))
