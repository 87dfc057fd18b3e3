"""Asks each feature once for the entries that must go with a forget's selection.

Projects have copies in other namespaces, revocations leave cut-off versions, the outbox has queued
writes, and approvals have pending ones.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from hive.api import outbox
from hive.api.calls.call import Call
from hive.api.cut_off.lookup import with_cut_off_relatives
from hive.api.erasure.copies import with_copies
from hive.api.erasure.filtering import MEMORY_KINDS
from hive.api.erasure.pending import as_target, own_open_writes, require_droppable, with_drafts
from hive.api.erasure.rights import forgettable
from hive.api.erasure.steps.plan import Selection
from hive.errors import NotPermitted
from hive.memory.deltas.authoring import OnConflict
from hive.memory.deltas.log import Held
from hive.memory.parts import item_key
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.node.storage.memory_reader import MemoryReader
from hive.policy.actions import Action
from hive.trust.capability import FORGET_ANY


async def with_related(call: Call, selection: Selection) -> list[Held]:
    """The selected entries with their copies, cut-off versions and queued writes."""
    entries = [held for held in selection.entries if held.delta.id not in selection.alone]
    whole = [held for held in entries if held.delta.id not in selection.withdrawn]
    found = await with_cut_off_relatives(call, await with_copies(call, whole))
    found += [held for held in entries if held.delta.id in selection.withdrawn]
    found += await _queued_writes(call, selection, found)
    return found + [held for held in selection.entries if held.delta.id in selection.alone]


async def pending_targets(call: Call, selection: Selection) -> list[Held]:
    """The pending writes that the agent may forget, as targets. It warns of the others."""
    actions = [*selection.pending_writes, *await _pending_puts(call, selection)]
    found = []
    for id, action in {action.id: action for action in actions}.items():
        call.disclose(action.proposal.namespace)
        try:
            require_droppable(call, action)
            call.require_key_on_node(f"forget the pending write {id.hex()[:16]}")
        except NotPermitted as error:
            call.warnings.append(f"{error}; see `hive policy pending {id.hex()[:16]}`")
        else:
            found.append(as_target(call, id, action.proposal))
    return found


def forgettable_reader(call: Call) -> MemoryReader:
    """`Call.memories`, with the queued writes of other agents that this one may forget."""
    seen = call.memories.writes

    def is_reached(queued: outbox.Queued) -> bool:
        return queued.id in seen or call.allows(FORGET_ANY, queued.write.namespace)

    return outbox.reader(call, is_reached) or call.memories


async def _queued_writes(call: Call, selection: Selection, entries: Sequence[Held]) -> list[Held]:
    """The other queued writes of these memories, keys and items, also the refused ones.

    A forget with a condition leaves those that its caller cannot see: they are concurrent writes.
    """
    is_conditional = selection.on_conflict is OnConflict.FAIL
    reader = call.memories if is_conditional else forgettable_reader(call)
    if not reader.writes:
        return []
    keys = await _keys(selection, entries)
    named = dict.fromkeys(held.delta.id for held in entries)
    keyed = await paced_map(
        lambda write: write.id if _key_of(write.held) in keys else b"", reader.writes.values()
    )
    found = await reader.writes_of([*named, *filter(None, keyed)])
    return forgettable(call, [held for held in found if held.delta.id not in named])


async def _pending_puts(call: Call, selection: Selection) -> list[Action]:
    """The pending writes of a forgotten key. They need not build on any of its versions.

    A forget by content takes only the pending writes that match.
    """
    others = [write for write in own_open_writes(call, "") if write not in selection.pending_writes]
    if not others or selection.holds_late_edits:
        return []
    entries = (held for held in selection.entries if held.delta.id not in selection.alone)
    keys = await _keys(selection, entries)
    names = {namespace for namespace, _ in keys}
    nearby = [
        action
        for action in others
        if action.proposal.namespace in names
        if any(ref.kind in MEMORY_KINDS for ref in action.proposal.writes)
    ]
    writes = await with_drafts(call, nearby)
    warnings = [write.unsearched_warning for write in writes if not write.drafts]
    call.warnings += [warning for warning in warnings if warning not in call.warnings]
    return [write.action for write in writes if not keys.isdisjoint(map(_key_of, write.drafts))]


async def _keys(selection: Selection, entries: Iterable[Held]) -> set[tuple[str, str]]:
    return selection.keys.union(filter(None, await paced_map(_key_of, entries)))


def _key_of(held: Held) -> tuple[str, str] | None:
    """The namespace and key of a memory. A part has the key of its item."""
    content = views.content_in(held.delta)
    if content is None or content.key is None:
        return None
    namespace = held.delta.header.namespace
    return namespace, item_key(namespace, content.kind, content.key) or content.key
