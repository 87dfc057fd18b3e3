"""Finds what is still stored of memories that are forgotten, or about to be."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Final

from hive.memory.deltas.delta import Delta
from hive.memory.deltas.forget_marks import covers_late_edits, is_ending, may_be_rename
from hive.memory.deltas.log import Held
from hive.memory.deltas.version_hints import is_marked_update
from hive.memory.held_edits import is_held_copy
from hive.memory.life_cycle import Life, Version
from hive.node.erasure.split_items import Memories, is_file, with_whole_items
from hive.protocol.erasure.by_content import returns_to_forgotten_text
from hive.protocol.ports import CutOff, StoreReader, all_cut_offs, binding_forgets
from hive.wire.ids import DeltaId

Get = Callable[[DeltaId], Held | None]
"""Finds a stored delta, or perhaps a queued one."""

_TIED_COUNT_MAX: Final = 8
"""More than the cut-off entries that have the same timestamp."""


async def versions_of(node: Memories, ids: Iterable[DeltaId]) -> dict[DeltaId, Version]:
    """All versions of the memories that these ids name, also erased ones."""
    found: dict[DeltaId, Version] = {}
    for id in ids:
        if id not in found:
            found |= {each.id: each for each in (await node.lives.of(id, whole=True)).versions}
    return found


async def remains_of(node: Memories, ids: Iterable[DeltaId]) -> list[Held]:
    """Those of the deltas that have a body in a log, and the other pieces of their items."""
    stored = filter(None, map(node.store.delta, dict.fromkeys(ids)))
    return await with_whole_items(node, [held for held in stored if held.delta.body])


def covering_forgets(store: StoreReader, version: Version) -> list[Held]:
    """The forgets of this version, or of one that it is a copy of, that cover late edits too."""
    targets = filter(None, (store.delta(DeltaId(id)) for id in (version.id, *version.origins)))
    ids = (each.forgetting for held in targets for each in binding_forgets(store, held.delta))
    return [held for held in map(store.delta, ids) if held and covers_late_edits(held.delta)]


def is_ended(store: StoreReader, version: Version) -> bool:
    """For `hive.memory.life_cycle.late_edits`: whether they are erased without a held copy."""
    return any(is_ending(forget.delta) for forget in covering_forgets(store, version))


def may_be_update(store: StoreReader, get: Get, life: Life, version: Version) -> bool:
    """For `hive.memory.life_cycle.late_edits`: False for a put.

    A version without a body has either expired, or was erased for keeping a forgotten text. Only
    the first can have been a put that survived the forget.
    """
    if not version.has_body:
        return not life.has_expired(version)
    if (held := get(version.id)) is None:
        return False
    if is_marked_update(held.delta):
        return True
    return is_file(held.delta) and not _follows_older_forget(store, life, version)


def _follows_older_forget(store: StoreReader, life: Life, edit: Version) -> bool:
    """An older node does not mark a file's edit. If the forget is as old, the edit must stay.

    It may have survived that forget long before the upgrade.
    """
    while edit.replaces and (base := life.get(edit.replaces[0])) and base.is_forgotten:
        if forgets := covering_forgets(store, base):
            return all(may_be_rename(forget.delta) for forget in forgets)
        edit = base
    return False


def has_forgotten_text(store: StoreReader, get: Get, edit: Version) -> bool:
    """Whether the update that introduced an edit's text has returned to a forgotten text."""
    source = get(DeltaId(edit.text_id))
    return source is not None and returns_to_forgotten_text(store, source.delta)


def held_copies(store: StoreReader, versions: Iterable[Version]) -> list[CutOff]:
    """The held copies of these versions, also erased ones. Each has its version's timestamp."""
    return [
        kept
        for version in versions
        if version.replaces
        for kept in store.cut_offs(_TIED_COUNT_MAX, (version.hlc, b""))
        if is_held_copy(kept.delta.header) and kept.delta.header.previous == version.id
    ]


def undecided_copies(store: StoreReader, count_max: int | None = None) -> list[Delta]:
    """The held copies that nobody has restored or dropped, among the first cut-off entries."""
    deltas = (kept.delta for kept in islice(all_cut_offs(store), count_max))
    return [
        delta
        for delta in deltas
        if delta.body and is_held_copy(delta.header) and not store.reissues_of(delta.id)
    ]
