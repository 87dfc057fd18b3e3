"""Step 1 of a forget: finds what the caller has named by id or by key.

`matching` does the same for a filter. The functions that return a `Selection` need the lock
`shared.editing`, and their caller holds it until the forgets are written.
"""

from __future__ import annotations

from collections.abc import Sequence

import trio

from hive.api import outbox, projects
from hive.api.calls.admission import decide, require_repeatable
from hive.api.calls.call import Call
from hive.api.calls.results import Memory
from hive.api.coordination.ordered_keys import OrderedKeys, require_immediate
from hive.api.cut_off.lookup import as_held, cut_off_with_key, find_to_forget
from hive.api.cut_off.restoring import restored_as
from hive.api.erasure.copies import was_copied_without_link
from hive.api.erasure.filtering import stored_versions
from hive.api.erasure.leftovers import Leftovers
from hive.api.erasure.ownerless import ownerless_versions
from hive.api.erasure.pending import own_open_writes, require_droppable
from hive.api.erasure.rights import forgettable
from hive.api.erasure.steps.plan import Selection
from hive.api.lookup import current_in, lives_by_key, require_value
from hive.api.memories.batch_reader import live_memories
from hive.api.projects.erasure import own_successor, with_key_elsewhere
from hive.errors import NotFound
from hive.memory.deltas.authoring import OnConflict
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import Life
from hive.memory.parts import is_adapter_namespace
from hive.memory.scopes import id_of
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.remains import held_copies, versions_of
from hive.node.erasure.split_items import Item
from hive.policy.decisions import ALLOW
from hive.wire.ids import DeltaId


async def select_ids(call: Call, ids: Sequence[str], namespace: str) -> Selection:
    """Only what the ids name. It needs no lock; `add_versions` completes it."""
    writes = {action.id.hex(): action for action in own_open_writes(call, namespace)}
    writes |= {id[:16]: action for id, action in writes.items()}  # as messages print the id
    selection = Selection(Leftovers(call))
    selection.pending_writes = [writes[id] for id in ids if id in writes]
    for action in selection.pending_writes:
        require_droppable(call, action)
    for position, id in enumerate(dict.fromkeys(id for id in ids if id not in writes)):
        if position:
            await trio.lowlevel.checkpoint()
        if ownerless := await ownerless_versions(call, id):
            selection.ownerless += ownerless
        else:
            selection.entries.append(await _find(call, id))
    return selection


async def add_versions(call: Call, selection: Selection) -> None:
    """Extends the selected entries to all versions and parts of their memories."""
    versions: dict[DeltaId, Held] = {}
    for held in selection.entries:
        if held.delta.id not in versions:
            versions |= {version.delta.id: version for version in await stored_versions(call, held)}
    versions |= {held.delta.id: held for held in await _held_edits(call, selection)}
    selection.entries = forgettable(call, await _with_whole_items(call, [*versions.values()]))


async def _held_edits(call: Call, selection: Selection) -> list[Held]:
    """A second forget of a memory's old id also erases the edits that the first one has held."""
    erased = [held.delta.id for held in selection.entries if not held.delta.body]
    if selection.holds_late_edits or not (erased and call.node.store.cut_off_ids(b"", 1)):
        return []
    copies = held_copies(call.node.store, (await versions_of(call.node, erased)).values())
    return [
        as_held(kept) for kept in copies if kept.delta.body and not restored_as(call, kept.delta)
    ]


async def _find(call: Call, id: str) -> Held:
    try:
        held = own_successor(call, find_to_forget(call, id))
    except NotFound:
        return await projects.find(call, id)
    was_copied_without_link(call, held)
    return held


async def select_key(
    call: Call, namespace: str, key: str, if_version: str | None, ordered: OrderedKeys | None
) -> tuple[Selection, Memory | None]:
    """Also returns the key's value. A key without one is no error, so that a retry succeeds."""
    await call.node.driver.wait_for_writes()
    (life,) = await lives_by_key(call, namespace, [key], whole=True)
    current = ordered.current(key) if ordered else current_in(call, life)
    if if_version is not None and not call.earlier.ids:
        newest = current if ordered else await projects.follow_key(call, namespace, key, current)
        await require_value(call, key, newest, if_version)
    shown = live_memories(call, [current] if current else [], {})
    entries = forgettable(call, await _entries_with_key(call, namespace, key, life))
    selection = Selection(Leftovers(call), entries, keys={(namespace, key)})
    selection.on_conflict = OnConflict.FAIL if if_version else OnConflict.DEFAULT
    selection.spares_late_edits = bool(if_version) and is_adapter_namespace(namespace)
    if not (ordered or entries) and outbox.is_offline(call, namespace):
        call.warnings.append(outbox.STALE_WARNING)
    is_newer_value = call.earlier.ids and current is not None
    if ordered and not is_newer_value:
        _add_removal(call, ordered, namespace, key, selection)
    return selection, shown[0][0] if shown else None


async def _entries_with_key(call: Call, namespace: str, key: str, life: Life) -> list[Held]:
    versions = list(filter(None, await paced_map(call.get, life.stored_ids)))
    versions += await cut_off_with_key(call, namespace, key)
    if not versions:
        elsewhere = await with_key_elsewhere(call, namespace, key)
        for held in filter(None, map(call.get, elsewhere)):
            versions += await stored_versions(call, held)
    # An adapter's namespace is no scope. An item there can have parts without a head.
    is_scope = id_of(namespace.rpartition("/")[2]) is not None
    if is_scope or not call.may_read(namespace):
        return await _with_whole_items(call, versions)
    return await _with_whole_items(call, versions, [Item(namespace, call.node.own.org, key)])


def _add_removal(
    call: Call, ordered: OrderedKeys, namespace: str, key: str, selection: Selection
) -> None:
    """Has the forget make a coordinated key absent on all nodes, before it erases the versions."""
    id = ordered.value_id(key)
    require_repeatable(call, namespace, [Kind.FORGET])
    if selection.on_conflict is OnConflict.FAIL:
        require_immediate(call, namespace, Kind.FORGET)
    if id and all(held.delta.id != id for held in selection.entries):
        ordered.require_may_remove("this agent may not remove")
        call.warnings.append(
            f"the key is removed, but its version {id.hex()[:12]} is not erased: "
            "only the organisation that wrote it can forget it"
        )
    if decide(call, Kind.FORGET, namespace).effect == ALLOW:  # or else the key ends when approved
        selection.removal = ordered.removing(key)


async def _with_whole_items(call: Call, some: list[Held], also: Sequence[Item] = ()) -> list[Held]:
    items = await call.memories.pieces_of(some, also)
    pieces = (piece for item in items.values() for piece in item)
    return list({held.delta.id: held for held in (*some, *pieces)}.values())
