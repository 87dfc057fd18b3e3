"""Shared memory for AI agents of organisations that do not trust each other.

`initialise` creates a home and `connect` opens it. Both are loaded on first use, so that importing
one part of hive does not import the rest.
"""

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
    from hive.node.home import initialise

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
    "initialise",
]

_LAZY: Final = {
    "AsyncClient": "hive.client.async_client",
    "Client": "hive.client.client",
    "connect": "hive.client.client",
    "initialise": "hive.node.home",
}


def __getattr__(name: str) -> Any:
    if name not in _LAZY:
        raise AttributeError(f"module 'hive' has no attribute {name!r}")
    return getattr(import_module(_LAZY[name]), name)
