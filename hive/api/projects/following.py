"""Leads from any id that a memory has had to the namespace in which it now is.

For example, bob stores a memory in `bob/shop`, and sharing copies it to `ann/shop` under a second
id. An update by the first id then changes the copy. After a stop, either id leads to `bob/shop`.

`hive.memory.relocation` has the rules. A caller never gets a version that it may not read.
"""

from __future__ import annotations

from hive.api import outbox
from hive.api.calls.arguments import digits_of
from hive.api.calls.call import PREFIX_MATCH_COUNT_MAX, Call
from hive.api.projects.namespaces import is_paused
from hive.errors import NotFound
from hive.memory.deltas.log import Held, State
from hive.memory.sharing import Role
from hive.node.projects.copies import Copies
from hive.wire.ids import DeltaId


async def _copies_of(call: Call, held: Held) -> Copies | None:
    """None unless a project of this node has the entry in several namespaces."""
    relocator = call.node.relocator
    if not relocator.covers(held.delta.header.namespace):
        return None
    copies = await relocator.finder().of(held)
    return copies if copies.is_spread else None


async def find(call: Call, id: str) -> Held:
    """`Call.find`, for the entry that stands for the id where its memory now is.

    The result may lack its proof, so it cannot be exported.
    """
    try:
        found = _restored(call, call.find(id, with_proof=False))
        named = call.node.relocator.returns.own_successor(found)
    except NotFound:
        original = _find_unseen(call, id)
        if original is None or not _is_reachable(call, found := await _follow(call, original)):
            raise
        return found
    return await _follow(call, named)


def _restored(call: Call, held: Held) -> Held:
    """The reissue of a void entry. A policy or a reset leaves the original's header in its log."""
    if held.state is not State.VOID:
        return held
    return call.get(call.node.history.current_id(held.delta.id)) or held


def _find_unseen(call: Call, id: str) -> Held | None:
    """An entry in a namespace that the caller's project has left, or outside its scope."""
    store = call.node.store
    if not call.node.relocator.layouts:
        return None
    digits = digits_of(id)
    octets = DeltaId(bytes.fromhex(digits[: len(digits) // 2 * 2]))
    known = [
        *store.ids_with_prefix(octets, PREFIX_MATCH_COUNT_MAX),
        *outbox.queued_writes(call.node),
    ]
    named = dict(store.restored_pairs(PREFIX_MATCH_COUNT_MAX, (octets, DeltaId(b""))))
    named.update(zip(known, known, strict=True))
    found = [entry for name, entry in named.items() if name.hex().startswith(digits)]
    return call.node.relocator.finder().get(found[0]) if len(found) == 1 else None


async def _follow(call: Call, named: Held) -> Held:
    """The copy of an entry in its memory's present namespace, or else the current version there.

    Raises `NotFound` if the memory has ended in another namespace.
    """
    if (copies := await _copies_of(call, named)) is None:
        return named
    memory = copies.memory
    namespace = named.delta.header.namespace
    if not memory.heads and memory.lives[namespace].current and call.may_read(namespace):
        raise NotFound(
            f"{named.delta.id.hex()[:12]} is not a live memory",
            hint="it was forgotten or has expired after its project changed its namespace",
        )
    if _is_private_copy(call, namespace, copies) and memory.lives[namespace].current:
        return named
    is_withdrawn = named.state is State.FORGOTTEN  # it may have been shared again under a new id
    for place in (memory.namespace, copies.layout.in_home(namespace) if copies.layout else ""):
        if place == namespace and not is_withdrawn and _is_reachable(call, named):
            break
        heads = memory.lives[place].heads if place in memory.lives else []
        equal = memory.copies_in(place, named.delta.id)
        for version in (*(head for head in heads if head in equal), *reversed(heads)):
            if _is_reachable(call, copies.deltas[version.id]):
                return call.require_in_scope(copies.deltas[version.id])
    return named


def _is_private_copy(call: Call, namespace: str, copies: Copies) -> bool:
    """Whether a stopped project has it there, while another project still shares the memory."""
    return any(
        layout.is_private
        and layout.role_of(namespace) is Role.WRITTEN
        and layout.role_of(copies.memory.namespace) is Role.LEFT
        for layout in call.node.relocator.layouts
        if layout != copies.layout
    )


def _is_reachable(call: Call, held: Held) -> bool:
    scope = call.scope.name if call.scope.confines_ids else ""
    return call.scope.covers(scope, held.delta.header.namespace) and bool(call.get(held.delta.id))


async def follow_key(call: Call, namespace: str, key: str, current: Held | None) -> Held | None:
    """A key's newest value in its project. `current` is the one in the namespace itself.

    A namespace that is no longer shared still answers with what its other readers see.
    """
    relocator = call.node.relocator
    layouts = [layout for layout in relocator.layouts if layout.root_of(namespace)]
    if all(layout.root_of(namespace) in layout.closed for layout in layouts):
        return current
    finder = relocator.finder()
    elsewhere = map(finder.get, await finder.with_key_elsewhere(namespace, key))
    if (start := current or next(filter(None, elsewhere), None)) is None:
        return None
    copies = await finder.of(start)
    if not (copies.is_spread or is_paused(copies.layout, start.delta.header.namespace)):
        return current
    newest = copies.current
    return newest and (call.get(newest.delta.id) or current)


async def has_current_value(call: Call, memory: Held, id: str) -> bool | None:
    """Whether an id names a relocated memory's current value; None for any other memory."""
    if (copies := await _copies_of(call, memory)) is None:
        return None
    return any(
        name.hex().startswith(digits_of(id))
        for _, version in copies.memory.versions
        if copies.memory.is_current(version.id)
        for name in (version.id, *version.origins)
    )


async def history(call: Call, memory: Held) -> list[DeltaId] | None:
    """A relocated memory's readable versions, newest first; None for any other memory.

    A call with `scope_id` also gets None, because it sees only its own scope.
    """
    copies = await _copies_of(call, memory)
    if copies is None or call.scope.has_scope_id:
        return None
    return [version.id for _, version in reversed(copies.memory.history()) if call.get(version.id)]


async def to_change(call: Call, held: Held) -> Held:
    """The entry to change in place of one that `require_open` would not let the call change.

    That is a private copy. Somebody else's entry has none, so it is returned, and the write fails.
    """
    relocator = call.node.relocator
    known = relocator.layouts
    await relocator.follow_bindings()
    if relocator.layouts != known:  # another machine has just started or stopped sharing
        held = await _follow(call, held)
    namespace = held.delta.header.namespace
    if relocator.is_closed(namespace):
        layout = relocator.closed_to(namespace, call.scope.naming)
        private = layout.private if layout else None
        if private and call.may_read(private.home) and await relocator.make_private(held, private):
            return await _follow(call, held)
    return held
