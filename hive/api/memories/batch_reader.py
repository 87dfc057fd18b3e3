"""Turns ids into memories, a batch at a time.

Each batch is loaded in one snapshot of the store, and screened for evidence in one query of the
graph. Only the memories that the screening selects are examined further. Provenance is worked out
once for each author of the whole result.

A recall needs texts in order to rank them, so it has loaded its hits already. They enter at
`read_loaded`, and `add_evidence` screens them together with their duplicates and the links.

A batch is bounded in count and in bytes (`Call.batches`), and its deltas are released before the
next one is loaded. A memory that is unreadable, ended or damaged is left out, and the others are
not affected. All text is `StoredText`, so the read gate checks it.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing
from enum import Enum, auto
from functools import partial
from typing import Final, cast

from hive.api.calls.call import Call
from hive.api.calls.results import DAMAGED_ENTRIES, Memory
from hive.api.graph.evidence import mark_memories
from hive.batches import batched
from hive.memory.deltas.log import Held, State
from hive.memory.queries.filters import NO_FILTER, RecallFilter
from hive.node.concurrency.answer_budget import note_loaded
from hive.node.concurrency.pacing import paced_map
from hive.node.coordination.requests import is_coordinated
from hive.node.facades.rendering import Provenances
from hive.node.runtime.followers.backlog import Need
from hive.wire.ids import DeltaId

Shown = tuple[Memory, Held]

LOADED_BATCH_COUNT: Final = 16
"""Few enough to render in one turn of the event loop, even if each has the largest size."""


class Detail(Enum):
    """What a read adds to a memory's content and author."""

    PLAIN = auto()
    """The trust chain, but no evidence."""
    BRIEF = auto()
    """No trust chain, and evidence only for a memory that may have ended. An export uses it."""
    FULL = auto()


async def read_memories(
    call: Call,
    ids: Sequence[DeltaId],
    detail: Detail,
    wanted: RecallFilter = NO_FILTER,
    prefix: str = "",
) -> list[Memory]:
    """The readable, live memories among these ids, in order. `wanted` dates their evidence."""
    provenances: Provenances = {}
    memories: list[Memory] = []
    size = 0
    remaining_count = len(ids)
    async with aclosing(call.batches(ids, with_proof=False)) as batches:
        async for deltas in batches:
            size += sum(len(held.delta.body) for held in deltas)
            remaining_count -= len(deltas)
            note_loaded(size, remaining_count)
            shown = live_memories(call, deltas, provenances)
            memories += [memory for memory, _ in shown]
            if detail is Detail.FULL:
                await mark_memories(call, shown, wanted, prefix, len(ids))
            elif detail is Detail.BRIEF:
                for memory, _ in shown:
                    memory["chain"] = []
                await mark_memories(call, await _possibly_ended(call, shown), wanted, prefix)
    return memories


async def read_loaded(call: Call, deltas: Sequence[Held]) -> list[Shown]:
    """The live memories among deltas that the caller has loaded and may read, without evidence."""
    read = partial(live_memories, call, provenances={})
    batches = await paced_map(read, batched(deltas, LOADED_BATCH_COUNT))
    return [shown for batch in batches for shown in batch]


def live_memories(call: Call, deltas: Sequence[Held], provenances: Provenances) -> list[Shown]:
    """Renders one batch. No other code makes a memory from a delta."""
    shown: list[Shown] = []
    for held, view in zip(deltas, call.memories.views(deltas, provenances), strict=True):
        if view:
            shown.append((cast("Memory", view), held))
        elif held.state is State.LIVE and held.delta.is_damaged:
            warn_of_damage(call)
    return shown


def warn_of_damage(call: Call) -> None:
    if DAMAGED_ENTRIES not in call.warnings:
        call.warnings.append(DAMAGED_ENTRIES)


async def _possibly_ended(call: Call, shown: Sequence[Shown]) -> list[Shown]:
    """Those that an invalidation may have ended, or whose key an orderer may have replaced."""
    node = call.node
    ids = [held.delta.id for _, held in shown]
    need = Need({memory["namespace"] for memory, _ in shown})
    ended = await node.graph.read_always(
        lambda index: index.possibly_invalidated(ids), is_quick=True, need=need
    )
    return [
        (memory, held)
        for memory, held in shown
        if held.delta.id in ended or ("key" in memory and is_coordinated(node, memory["namespace"]))
    ]
