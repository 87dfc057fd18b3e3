"""Finds what is still stored of memories that are forgotten, or about to be."""

from __future__ import annotations

from collections.abc import Iterable

from hive.memory.deltas.forget_marks import is_ending
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import Version
from hive.node.erasure.split_items import Memories, with_whole_items
from hive.protocol.ports import StoreReader, binding_forgets
from hive.wire.ids import DeltaId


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


def ending_forgets(store: StoreReader, version: Version) -> list[Held]:
    """The forgets that have ended the memory of this version, or of one that it is a copy of."""
    targets = filter(None, (store.delta(DeltaId(id)) for id in (version.id, *version.origins)))
    ids = (each.forgetting for held in targets for each in binding_forgets(store, held.delta))
    return [held for held in map(store.delta, ids) if held and is_ending(held.delta)]


def is_ended(store: StoreReader, version: Version) -> bool:
    """The test that `hive.memory.life_cycle.late_edits` takes."""
    return bool(ending_forgets(store, version))
