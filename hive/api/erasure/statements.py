"""Finds a namespace's links, entity statements and invalidations through the graph index.

So a forget of them reads neither the memories beside them nor what it has erased already.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Sequence
from functools import partial
from typing import Final

import trio

from hive.api.calls.call import Call
from hive.api.erasure.selection import Match, erasable_among
from hive.graph.storage.statement_pages import Position, statement_page
from hive.memory.deltas.log import Held, State
from hive.node.runtime.followers.backlog import Need
from hive.protocol.ports import StoreReader
from hive.wire.ids import DeltaId

PAGE_COUNT: Final = 512


async def statements_in(
    call: Call, prefix: str, namespaces: Sequence[str]
) -> AsyncGenerator[Match]:
    """Those that are erasable, in logs, and visible to the caller."""
    graph = call.node.graph
    with_statements = await graph.read_always(
        lambda index: [name for name in namespaces if name in index.lanes], need=Need(namespaces)
    )
    for namespace in with_statements:
        after: Position | None = Position()
        while after:
            read = partial(statement_page, namespace=namespace, after=after, count=PAGE_COUNT)
            ids, after = await graph.read_always(read, need=Need([namespace]))
            live = await trio.to_thread.run_sync(_live, call.node.store, ids) if ids else []
            for match in await erasable_among(call, prefix, live):
                yield match


def _live(store: StoreReader, ids: Sequence[DeltaId]) -> list[Held]:
    return [held for held in map(store.delta, ids) if held and held.state is State.LIVE]
