"""Lets key rotation run on a program's own implementation of the released `Rotating` or `Copy`."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from types import SimpleNamespace
from typing import Any, Final

from hive.node.identity.agents import Agents
from hive.node.identity.services import IdentityServices
from hive.node.issuer.head_collector import HeadCollector
from hive.node.relay.dialling import exchange

_RELEASED_NAMES: Final = {
    "issuer_service": "desk",
    "org_peer_addresses": "kin_addresses",
    "has_new_identity": "is_reborn",
}

desk = property(lambda self: self._desk, lambda self, value: setattr(self, "_desk", value))
upkeep = property(lambda self: self._upkeep, lambda self, value: setattr(self, "_upkeep", value))
"""The current protocol has no such members, so a program's subclass stores them here."""


def init_agents(init: Callable[..., None], self: Agents, *arguments: Any, **keywords: Any) -> None:
    """Makes the agents reachable from `upkeep`, which is all that a released program has."""
    init(self, *arguments, **keywords)
    vars(self._renewal)["_all_agents"] = self


class _KeyFileAgents:
    """The agents of an `upkeep` that no `Node` built. As in the releases, each has a key file."""

    def __init__(self, upkeep: Any) -> None:
        self.signed = lambda name: upkeep.agents().get(name)

    async def follow_node_rotation(self) -> None:
        """Only `Agents` issues with the node's key, so there is no record to sign again."""


class _ReleasedNode:
    """Gives an object with the released members the current ones."""

    def __init__(self, node: Any) -> None:
        vars(self)["_node"] = node

    def __getattr__(self, name: str) -> Any:
        if name == "identity":
            return self
        if name in ("own", "trust", "records"):
            return getattr(self._node.driver.facades, name)
        return getattr(self._node, _RELEASED_NAMES.get(name, name))

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self._node, _RELEASED_NAMES.get(name, name), value)

    @property
    def agents(self) -> Any:
        return getattr(self.upkeep, "_all_agents", None) or _KeyFileAgents(self.upkeep)

    @property
    def router(self) -> Any:
        """It dials every address, as the releases did."""
        return SimpleNamespace(exchange=partial(exchange, proxy=self.settings.outbound_proxy))

    @property
    def head_collector(self) -> HeadCollector:
        """It asks the connected holders, and does not wait for the node to join."""
        no_cache: Any = SimpleNamespace(greeted=())
        return HeadCollector(self.driver, lambda: bool(self.peer.core.connected), no_cache)


def with_current_members(function: Callable[..., Any], node: Any, *rest: Any, **named: Any) -> Any:
    is_current = isinstance(getattr(node, "identity", None), IdentityServices)
    return function(node if is_current else _ReleasedNode(node), *rest, **named)
