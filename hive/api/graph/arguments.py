"""Arguments that the graph operations share, and their conversion to names and scopes."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Annotated, Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.times import time_of
from hive.errors import NotFound, NotPermitted
from hive.graph.model import Scope, checked_name
from hive.memory.deltas.log import Held
from hive.wire.ids import digest

BATCH_COUNT_MAX: Final = 4_096

Name = Annotated[str, "An entity's name or alias (case-sensitive), or a memory's id."]
AsOf = Annotated[str | int | None, "Use only what had been written by this time (ISO 8601)."]
ValidAt = Annotated[str | int | None, "Only links that were true at this time (ISO 8601 or 'now')."]

_ID_PREFIX: Final = re.compile("[0-9a-f]{8,64}")


def scope_of(
    call: Call,
    namespaces: Iterable[str],
    as_of_ms: int | None = None,
    valid_at: str | int | None = None,
    relation: str | None = None,
    include_invalidated: bool = False,
) -> Scope:
    """The scope of a query over those of the namespaces that the caller may read."""
    expiry = call.node.retention
    return Scope(
        tuple((name, expiry.expired_up_to_ms(name)) for name in namespaces if call.may_read(name)),
        as_of_ms,
        time_of(valid_at, "valid_at"),
        None if relation is None else checked_name(relation, "relation"),
        include_invalidated,
    )


def write_lock(call: Call, namespace: str) -> trio.Lock:
    """Serialises the operations that check a namespace's graph and then write to it."""
    return call.shared.locks.of(digest("hive/graph-lock", namespace.encode()))


def node_name(call: Call, text: str, field: str = "entity") -> str:
    """The full id if the text is a prefix of a readable memory's id, else an entity's name."""
    name = checked_name(text, field)
    held = named_delta(call, name)
    return held.delta.id.hex() if held else name


def require_citable(call: Call, namespace: str, names: Iterable[str]) -> None:
    """Refuses to write a memory's id where nodes that may not hold the memory would receive it."""
    for name in names:
        held = named_delta(call, name) if len(name) == 64 else None
        if held is None:
            continue
        if not call.node.access.may_cite(namespace, home := held.delta.header.namespace):
            raise NotPermitted(
                f"memory {name[:12]} is in {home}, and {namespace} is replicated more widely",
                hint=f"write this in {home}",
            )


def named_delta(call: Call, name: str) -> Held | None:
    """The readable delta whose id starts with this text, if the text has 8 or more hex digits."""
    try:
        return call.find(name) if _ID_PREFIX.fullmatch(name) else None
    except NotFound:
        return None
