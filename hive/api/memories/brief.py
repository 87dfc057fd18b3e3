"""A brief listing, which an export uses: memories without trust chains and most evidence."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from typing import cast

from hive.api.calls.call import Call
from hive.api.calls.results import Memory
from hive.api.graph.evidence import mark_memories
from hive.api.memories.versions import live_memory
from hive.memory.deltas.log import State
from hive.memory.queries.filters import RecallFilter
from hive.node.concurrency.pacing import paced_map
from hive.node.coordination.requests import is_coordinated
from hive.node.presentation.views import View
from hive.node.runtime.followers.backlog import Need
from hive.wire.ids import DeltaId


async def brief_memories(
    call: Call, ids: Sequence[DeltaId], wanted: RecallFilter, prefix: str
) -> list[Memory]:
    """The readable, live ones among stored ids. Only those that may have ended get evidence."""
    node, provenances, may_read = call.node, dict[object, View](), cache(call.may_read)

    def view_of(id: DeltaId) -> Memory | None:
        held = node.store.delta(id)
        if (
            held is None
            or held.state is not State.LIVE
            or not may_read(held.delta.header.namespace)
        ):
            return None
        if (content := node.retention.content(held)) is None:
            return live_memory(call, call.get(id))  # which requests the repair of a damaged one
        return cast("Memory", node.render.brief(held.delta, content, provenances))

    memories = list(filter(None, await paced_map(view_of, ids)))
    need = Need({memory["namespace"] for memory in memories})
    ended = await node.graph.read_always(lambda index: index.possibly_invalidated(ids), need=need)
    marked = [
        each
        for each in memories
        if bytes.fromhex(each["id"]) in ended
        or ("key" in each and is_coordinated(node, each["namespace"]))
    ]
    await mark_memories(call, marked, wanted, prefix)
    return memories
