"""The Python clients: the same operations by control socket, HTTP or an embedded node."""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from hive.errors import (
    BudgetSpent,
    ConfigError,
    Conflict,
    CustodyUnavailable,
    DeltaTooLarge,
    HiveError,
    LeaseLost,
    LocalError,
    MalformedFrame,
    NotFound,
    NotPermitted,
    NotYetDurable,
    NotYetReplicated,
    ProtocolViolation,
    QuorumNotMet,
    Refused,
    RemoteError,
    ResourceError,
    StateError,
    StoreError,
    TransportError,
    Unauthenticated,
)

if TYPE_CHECKING:
    from hive.client.async_client import AsyncClient
    from hive.client.client import Client, connect

__all__ = [
    "AsyncClient",
    "BudgetSpent",
    "Client",
    "ConfigError",
    "Conflict",
    "CustodyUnavailable",
    "DeltaTooLarge",
    "HiveError",
    "LeaseLost",
    "LocalError",
    "MalformedFrame",
    "NotFound",
    "NotPermitted",
    "NotYetDurable",
    "NotYetReplicated",
    "ProtocolViolation",
    "QuorumNotMet",
    "Refused",
    "RemoteError",
    "ResourceError",
    "StateError",
    "StoreError",
    "TransportError",
    "Unauthenticated",
    "connect",
]

_LAZY: Final = {"AsyncClient": ".async_client", "Client": ".client", "connect": ".client"}


def __getattr__(name: str) -> Any:
    if name not in _LAZY:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(_LAZY[name], __name__), name)
