"""A brief listing, which an export uses: memories without trust chains and most evidence."""

from __future__ import annotations

from collections.abc import Sequence
from typing import cast

from hive.api.calls.call import Call
from hive.api.calls.pacing import paced_map
from hive.api.calls.results import Memory
from hive.api.graph.evidence import mark_memories
from hive.memory.deltas.bodies import content_of
from hive.memory.deltas.log import State
from hive.memory.queries.filters import RecallFilter
from hive.node.memory_cache import DecodedMemory
from hive.node.views import View, body_of
from hive.wire.ids import DeltaId


async def brief_memories(
    call: Call, ids: Sequence[DeltaId], wanted: RecallFilter, prefix: str
) -> list[Memory]:
    """The readable, live ones among stored ids. Only those that may have ended get evidence."""
    node, provenances = call.node, dict[object, View]()

    def view_of(id: DeltaId) -> Memory | None:
        held = call.get(id)
        if held is None or held.state is not State.LIVE:
            return None
        if content_of(body := body_of(node.retention.as_of_now(held).delta)) is None:
            return None
        view = node.render.hit(DecodedMemory.of(held, body), provenances)
        view["chain"] = []
        return cast("Memory", view)

    memories = list(filter(None, await paced_map(view_of, ids)))
    amended = await node.graph.read_always(lambda index: index.amended(ids))
    marked = [each for each in memories if bytes.fromhex(each["id"]) in amended]
    await mark_memories(call, marked, wanted, prefix)
    return memories
