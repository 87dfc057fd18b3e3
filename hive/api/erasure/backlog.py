"""Indexes the rows that a forget needs before it takes the editing lock.

Every update and keyed write needs that lock, so a partner's backlog must not be indexed under it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.api.calls.call import Call
from hive.api.graph.evidence import evidence_need
from hive.memory.deltas.log import Held
from hive.node.runtime.followers.backlog import Need
from hive.node.runtime.followers.index_follower import FEW_ROWS

ROUND_COUNT_MAX: Final = 4
"""Each round takes the rows that arrived during the last one. An endless import must not prevent a
forget, so what remains after these is indexed under the lock."""


async def index_backlog(
    call: Call,
    namespaces: Sequence[str] = (),
    *,
    targets: Sequence[Held] = (),
    searches: bool = False,
) -> None:
    """For a forget in `namespaces`, or of `targets`. One that `searches` needs both indexes."""
    node = call.node
    need = evidence_need(call, targets, None, namespaces)
    for _ in range(ROUND_COUNT_MAX):
        last_row = node.store.last_row()
        if searches and node.indexer.row < last_row:
            await node.indexer.read(lambda index: None, need=Need(namespaces))
        if last_row - node.graph.row > FEW_ROWS:
            await node.graph.read_always(lambda index: None, is_quick=True, need=need)
        if node.store.last_row() - last_row <= FEW_ROWS:
            return
