"""What the clients need from a way to reach a node: the control socket, HTTP or an embedded one."""

from __future__ import annotations

from collections.abc import Mapping
from importlib.util import find_spec
from typing import Any, Protocol

from hive.errors import ConfigError


class Link(Protocol):
    """For the synchronous client."""

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]: ...

    def close(self) -> None: ...


class AsyncLink(Protocol):
    """For asyncio and trio."""

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]: ...

    async def aclose(self) -> None: ...


def require_signable(target: object) -> None:
    """Raises `ConfigError` if a client of this target cannot sign with its own key."""
    if find_spec(".signing", __package__) is None:
        raise ConfigError(
            "hive-client cannot sign",
            hint="to use `key`, run `pip install .` in hive's source directory",
        )
    if isinstance(target, Mapping):
        hint = "pass the URL of the node that issued it"
        raise ConfigError("an agent with its own key cannot fail over", hint=hint)
