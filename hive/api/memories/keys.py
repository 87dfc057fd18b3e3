"""Finds a memory by its key, and checks the conditions of a compare-and-set."""

from __future__ import annotations

from collections.abc import Sequence

from hive.api.arguments import digits_of
from hive.api.call import Call
from hive.api.drafts import checked_key
from hive.api.filters import orgs_named
from hive.api.schema import ECHO_MAX
from hive.errors import ConfigError, Conflict, NotFound
from hive.memory.log import Held
from hive.node import views
from hive.trust.capability import covers_namespace
from hive.wire.ids import DeltaId


async def versions_by_key(
    call: Call, namespace: str, keys: Sequence[str], org: str | None = None
) -> list[list[DeltaId]]:
    """The versions of each key, oldest first. Callers that may not read the namespace get none."""
    owner = orgs_named(call, org)[0] if org else call.node.own.org
    if not keys or not call.may_read(namespace):
        return [[] for _ in keys]
    return await call.node.indexer.keyed(namespace, owner, [*map(checked_key, keys)])


def current_of(call: Call, versions: Sequence[DeltaId]) -> Held | None:
    """The last version that has content; None if the memory has expired."""
    for held in filter(None, map(call.get, reversed(versions))):
        if call.node.retention.has_ended(held.delta.header):
            return None
        if views.content_in(held.delta):
            return held
    return None


async def find_memory(
    call: Call, id: str | None, key: str | None, namespace: str | None, org: str | None
) -> Held:
    """The delta that an id names, or the current version of a key; raises `NotFound`."""
    if id is not None and key is None:
        return require_within(call.find(id), namespace)
    if key is None or id is not None:
        problem = "the argument 'id' is missing" if id is None else "an id and a key are mixed"
        raise ConfigError(problem, hint="give either `id`, or `key` and its namespace")
    name = call.namespace(namespace)
    (versions,) = await versions_by_key(call, name, [key], org)
    if (held := current_of(call, versions)) is None:
        raise NotFound(
            f"no memory has the key {key[:ECHO_MAX]!r} in {name}",
            hint="a key is exact, and belongs to one namespace and organisation: see `hive list`",
        )
    return held


def require_within(held: Held, namespace: str | None) -> Held:
    """Raises `NotFound` for a delta outside a given namespace, such as another user's scope."""
    if namespace and not covers_namespace(namespace, held.delta.header.namespace):
        raise NotFound(
            f"{held.delta.id.hex()[:12]} is not in {namespace[:ECHO_MAX]}",
            hint="an id needs no namespace",
        )
    return held


def require_version(key: str, current: Held | None, version: str) -> None:
    """Raises `Conflict` unless the key's current version has this id or id prefix."""
    found = current.delta.id.hex() if current else ""
    if not found.startswith(digits_of(version)):
        state = f"is at version {found[:12]}" if current else "has no memory"
        raise Conflict(
            f"the key {key[:ECHO_MAX]!r} {state}, not version {version[:12]}",
            hint="get the key again, and repeat the call with its current id",
        )
