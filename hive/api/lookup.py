"""Finds a memory by its key, and checks the conditions of a compare-and-set."""

from __future__ import annotations

from collections.abc import Sequence

from hive.api import outbox, projects
from hive.api.calls.arguments import digits_of
from hive.api.calls.call import Call
from hive.api.calls.content import checked_key
from hive.api.calls.filters import orgs_named
from hive.api.calls.mistakes import namespace_warnings
from hive.api.calls.schema import ECHO_MAX
from hive.api.coordination.ordered_keys import ordered_versions
from hive.errors import ConfigError, Conflict, NotFound
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import Life
from hive.memory.reissue import former_ids
from hive.memory.stored_text import derived
from hive.node.coordination.requests import is_coordinated
from hive.wire.ids import DeltaId


async def life_of(call: Call, held: Held, *, whole: bool = False) -> Life:
    """The memory that a delta is a version of; with `whole`, with all its versions."""
    if not held.delta.receipt and held.delta.id not in call.memories.writes:  # sent meanwhile
        held = outbox.sent_as(call.node, held.delta.id) or held
    return await call.memories.life_of(held, whole=whole)


async def lives_by_key(
    call: Call, namespace: str, keys: Sequence[str], org: str | None = None, *, whole: bool = False
) -> list[Life]:
    """The memory of each key. It has no versions for a caller that may not read the namespace."""
    owner = orgs_named(call, org)[0] if org else call.node.own.org
    if not keys or not call.may_read(namespace):
        return [Life((), 0) for _ in keys]
    return await call.memories.keyed(namespace, owner, [*map(checked_key, keys)], whole=whole)


def current_in(call: Call, life: Life) -> Held | None:
    """The delta of the current version, unless it was erased or damaged since `life` was read.

    It may lack its proof, so it cannot be exported.
    """
    held = call.get(life.current.id, with_proof=False) if life.current else None
    return held if held and call.node.retention.content(held) else None


async def current_by_key(
    call: Call, namespace: str, keys: Sequence[str], org: str | None = None
) -> list[Held | None]:
    """The current version of each key."""
    is_own_and_readable = not org and call.may_read(namespace)
    if is_own_and_readable and is_coordinated(call.node, namespace):
        return await ordered_versions(call, namespace, keys)
    await call.node.key_order.settle([namespace])
    found = []
    for key, life in zip(keys, await lives_by_key(call, namespace, keys, org), strict=True):
        held = current_in(call, life)
        found.append(
            await projects.follow_key(call, namespace, key, held) if is_own_and_readable else held
        )
    return found


async def find_memory(
    call: Call, id: str | None, key: str | None, namespace: str | None, org: str | None
) -> Held:
    """The delta that an id names, or the current version of a key; raises `NotFound`."""
    if id is not None and key is None:
        named = await projects.find(call, id)
        await call.node.key_order.settle([named.delta.header.namespace])
        return named
    if key is None or id is not None:
        problem = "the argument 'id' is missing" if id is None else "an id and a key are mixed"
        raise ConfigError(problem, hint="give either `id`, or `key` and its namespace")
    name = call.namespace(namespace)
    (held,) = await current_by_key(call, name, [key], org)
    if held is None:
        hint = "a key is exact, and belongs to one namespace and organisation: see `hive list`"
        raise NotFound(
            f"no memory has the key {key[:ECHO_MAX]!r} in {name}",
            hint=". ".join([hint, *namespace_warnings(call, namespace, {})]),
        )
    return held


def require_version(key: str, current: Held | None, version: str) -> None:
    """Raises `Conflict` unless the key's current version has this id or id prefix.

    The id that it had in an outbox, or before a restore or a move, names it too.
    """
    found = current.delta.id.hex() if current else ""
    former = (id.hex() for id in former_ids(current.delta.header)) if current else ()
    if not any(id.startswith(digits_of(version)) for id in (found, *former)):
        state = f"is at version {found[:12]}" if current else "has no memory"
        raise Conflict(
            derived(f"the key {key[:ECHO_MAX]!r} {state}, not version {version[:12]}", key),
            hint="get the key again, and repeat the call with its current id",
        )


async def require_value(call: Call, key: str, current: Held | None, version: str) -> None:
    """`require_version`, which also accepts the id of a copy in the project's other namespaces."""
    if not (current and await projects.has_current_value(call, current, version)):
        require_version(key, current, version)


async def version_ids(call: Call, held: Held) -> list[DeltaId]:
    """A memory's versions that have a body, the current last; for any other delta, just its id."""
    return (await life_of(call, held, whole=True)).stored_ids or [held.delta.id]
