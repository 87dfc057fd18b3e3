"""Finds cut-off deltas for a caller.

They are those of the node's own organisation. Only the operator's list and restore also find those
of expelled organisations, which can no longer restore their own.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from typing import Final

import trio

from hive.api.calls.arguments import ITEM_COUNT_MAX, digits_of
from hive.api.calls.call import PREFIX_MATCH_COUNT_MAX, Call
from hive.api.calls.drafts import require_forgettable
from hive.api.lookup import version_ids
from hive.api.projects.recovery import private_copy_of
from hive.errors import NotFound, NotPermitted, StateError
from hive.memory.deltas.audit import is_read_log
from hive.memory.deltas.delta import Delta, Header
from hive.memory.deltas.log import Held, State
from hive.memory.queries.filters import RecallFilter
from hive.memory.reissue import origins_of
from hive.node.erasure.split_items import text_of_part, texts_listed_by
from hive.node.presentation import views
from hive.protocol.persistence.cut_off import is_by_expelled, predecessors
from hive.protocol.ports import CutOff, Position
from hive.trust.capability import covers_namespace
from hive.wire.ids import DeltaId, RecordId

PAGE_COUNT: Final = 256


def is_visible(call: Call, header: Header) -> bool:
    """Whether this node's organisation wrote the delta, in a namespace that the caller may read."""
    is_own = call.node.trust.org_of(RecordId(header.leaf)) == call.node.own.org
    return is_own and not is_read_log(header) and call.may_read(header.namespace)


def is_adoptable(call: Call, delta: Delta) -> bool:
    """Whether another, expelled organisation wrote a cut-off delta that no policy holds back."""
    header = delta.header
    node = call.node
    if node.trust.org_of(RecordId(header.leaf)) == node.own.org or node.store.has(delta.id):
        return False
    is_readable = not is_read_log(header) and call.may_read(header.namespace)
    return is_readable and is_by_expelled(node.trust, header)


def is_found(call: Call, delta: Delta, *, with_expelled: bool) -> bool:
    return is_visible(call, delta.header) or (with_expelled and is_adoptable(call, delta))


def as_held(kept: CutOff) -> Held:
    """A cut-off delta in the form that views and forgets take."""
    return Held(kept.row, kept.delta, State.LIVE if kept.delta.body else State.FORGOTTEN)


async def restorable(
    call: Call,
    prefix: str,
    is_wanted: Callable[[Delta], bool],
    count_max: int = sys.maxsize,
    after: Position | None = None,
    *,
    with_expelled: bool = False,
) -> list[CutOff]:
    """The wanted cut-off deltas at or below a namespace that have their text, oldest first."""
    keeper, found = call.node.history, list[CutOff]()
    while len(found) < count_max and (page := call.node.store.cut_offs(PAGE_COUNT, after)):
        after = page[-1].position
        found += [
            kept
            for kept in page
            if covers_namespace(prefix, kept.delta.header.namespace)
            if is_found(call, kept.delta, with_expelled=with_expelled)
            and keeper.is_restorable(kept)
            if is_wanted(kept.delta)
        ]
        await trio.lowlevel.checkpoint()
    return found[:count_max]


def find_cut_off(call: Call, prefix: str, *, with_expelled: bool = False) -> CutOff:
    """The one cut-off delta whose id starts with these hex digits; raises `NotFound`."""
    prefix, store = digits_of(prefix), call.node.store
    ids = store.cut_off_ids(_octets(prefix), PREFIX_MATCH_COUNT_MAX)
    named = (store.cut_off(id) for id in ids if id.hex().startswith(prefix))
    found = [
        kept for kept in named if kept and is_found(call, kept.delta, with_expelled=with_expelled)
    ]
    if not found:
        raise NotFound(
            f"this node keeps no cut-off entry of its organisation with id {prefix}",
            hint="see `hive cut-off list`, here and on the other nodes that hold the namespace",
        )
    if len(found) > 1:
        raise StateError(f"{len(found)} cut-off entries with id {prefix}", hint="give more digits")
    return found[0]


def find_to_forget(call: Call, prefix: str) -> Held:
    """`Call.find`, which also finds a cut-off delta, and prefers it to its reissue."""
    if not call.node.store.ids_with_prefix(_octets(prefix), 1):
        try:
            kept = find_cut_off(call, prefix)
        except NotFound:
            return call.find(prefix)
        if not kept.delta.body and (copy := private_copy_of(call, kept.delta.id)):
            return call.require_in_scope(copy)  # it was restored privately, and then dropped
        return call.require_in_scope(as_held(kept))
    return call.find(prefix)


def _octets(prefix: str) -> bytes:
    digits = digits_of(prefix)
    return bytes.fromhex(digits[: len(digits) // 2 * 2])


async def with_cut_off_relatives(call: Call, versions: Iterable[Held]) -> list[Held]:
    """Adds the originals, reissues and earlier versions that a truncation separated from a memory.

    Holders erase originals, reissues and later cut-off versions by themselves, so those that the
    caller may not name are left out. The rest are named.
    """
    store, found = call.node.store, {held.delta.id: held for held in versions}
    if not (store.cut_off_ids(b"", 1) or store.restored_pairs(1)):
        return list(found.values())
    pending = list(found.values())
    while pending:
        held = pending.pop()
        for relative in await relatives_of(call, held):
            header = relative.delta.header
            is_kin = header.namespace == held.delta.header.namespace and is_visible(call, header)
            if is_kin and relative.delta.id not in found and _is_named(call, relative):
                found[relative.delta.id] = relative
                pending.append(relative)
    return list(found.values())


def _is_named(call: Call, relative: Held) -> bool:
    """Raises `NotPermitted` for a version in a log that would otherwise survive."""
    try:
        require_forgettable(call.node, call.agent, call.chain.leaf, relative)
    except NotPermitted:
        if call.node.store.has(relative.delta.id) and not origins_of(relative.delta.header):
            raise
        return False
    return True


async def cut_off_with_key(call: Call, namespace: str, key: str) -> list[Held]:
    """The cut-off versions of a key."""

    def has_key(delta: Delta) -> bool:
        content = views.content_in(delta)
        return delta.header.namespace == namespace and content is not None and content.key == key

    return list(map(as_held, await restorable(call, namespace, has_key)))


async def with_parts(call: Call, named: list[CutOff]) -> list[CutOff]:
    """Adds the cut-off parts of the split items whose heads these are."""
    if not (texts := texts_listed_by(kept.delta for kept in named)):
        return named
    return [*await restorable(call, "", lambda delta: text_of_part(delta) in texts), *named]


def _is_absent_or_void(call: Call, id: DeltaId) -> bool:
    """A truncation removes a delta from its log, but a policy or a reset leaves its header."""
    store = call.node.store
    held = store.delta(id)
    return held.state is State.VOID if held else not store.has(id)


async def relatives_of(call: Call, held: Held) -> list[Held]:
    """The deltas one step across a truncation: originals, reissues and their versions."""
    store, header = call.node.store, held.delta.header
    earlier = predecessors(header)
    cut = [as_held(kept) for kept in map(store.cut_off, earlier) if kept]
    absent = [id for id in (held.delta.id, *earlier) if _is_absent_or_void(call, id)]
    in_logs = [each for id in absent for each in call.node.history.restored_reissues(id, header)]
    if held.delta.id in absent:
        in_logs += filter(None, map(call.get, earlier))
    ids = [id for each in in_logs for id in await version_ids(call, each)]
    await trio.lowlevel.checkpoint()
    return [*cut, *filter(None, map(call.get, ids))]


async def matching_cut_off(
    call: Call, prefix: str, wanted: RecallFilter, has_text: Callable[[Held], bool]
) -> list[Held]:
    """The cut-off memories whose last version passes a filter, as a search index judges it.

    A restored one is left out, because its reissue is judged in the log. The result stops somewhere
    beyond the number that one forget takes.
    """
    replaced: set[DeltaId | None] = set()

    def note_replaced(delta: Delta) -> bool:
        content = views.content_in(delta)
        replaced.add(content.supersedes if content and not content.is_removal else None)
        return False

    def is_candidate(delta: Delta) -> bool:
        is_last = delta.id not in replaced and not call.node.history.restored_reissues(delta.id)
        return is_last and has_text(Held(0, delta, State.LIVE))

    await restorable(call, prefix, note_replaced)
    found, after = list[Held](), None
    while len(found) <= 2 * ITEM_COUNT_MAX and (
        page := await restorable(call, prefix, is_candidate, ITEM_COUNT_MAX, after)
    ):
        by_id, after = {kept.delta.id: as_held(kept) for kept in page}, page[-1].position
        found += [by_id[id] for id in await call.memories.passing(by_id.values(), wanted)]
    return found
