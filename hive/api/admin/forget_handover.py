"""Checks that an organisation's forgets have reached the members before it leaves.

Members fetch nothing from a revoked node, so a forget that none of them has by then is lost.
"""

from __future__ import annotations

from typing import Final

import trio

from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Head, State
from hive.node.node import Node
from hive.protocol.durability.commands import MeasureLag
from hive.protocol.ports import StoreReader
from hive.trust.identity.departures import departures

PAGE_COUNT: Final = 256
POLL_S: Final = 0.2


async def unconfirmed_forgets(node: Node, wait_s: float) -> list[str]:
    """The shared namespaces with a forget that no other organisation confirms. Gives up after
    `wait_s` without progress."""
    gone = {node.own.org, *departures(node.trust)}
    waiting = [
        (head, sequence)
        for name in node.store.namespaces()
        if not gone.issuperset(node.access.holders.of(name))
        for head in node.store.heads(name)
        if node.records.rests_on(head, node.own.org)
        and (sequence := await trio.to_thread.run_sync(_last_forget, node.store, head))
    ]
    with trio.move_on_after(wait_s) as scope:
        while waiting:
            await node.driver.ask(MeasureLag(at_partners=tuple(head for head, _ in waiting)))
            left = [(x, at) for x, at in waiting if node.writes.length_at_partners(x) < at]
            if len(left) < len(waiting):
                waiting, scope.deadline = left, trio.current_time() + wait_s
            await trio.sleep(POLL_S)
    return sorted({head.namespace for head, _ in waiting})


def _last_forget(reader: StoreReader, head: Head) -> int:
    """The sequence number of a log's last valid forget, or 0."""
    for first in reversed(range(1, head.sequence + 1, PAGE_COUNT)):
        for held in reversed(reader.chain_slice(head.chain, first, PAGE_COUNT)):
            if held.delta.header.kind == Kind.FORGET and held.state is State.LIVE:
                return held.delta.header.sequence
    return 0
