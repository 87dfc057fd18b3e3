"""Lets a read wait until a node that has just started has fetched what it missed."""

from __future__ import annotations

from typing import Final

import trio

from hive.node.concurrency.waiting import until
from hive.node.facades.all import Facades

POLL_S: Final = 0.05
GREETING_S: Final = 1.5
"""Peers that have not answered by then count as off."""
START_UP_S: Final = 10
"""After this time, no read waits."""


async def await_catch_up(facades: Facades, greeted_at_s: float, wait_s: float) -> None:
    """`greeted_at_s` is when the node first greeted its peers, on trio's clock."""
    network = facades.network

    def is_done() -> bool:
        if not any(contact.is_reached and not contact.is_dead for contact in network.contacts()):
            return trio.current_time() >= greeted_at_s + GREETING_S
        linked = network.linked_peers()
        is_stored = not facades.statistics.queues().delta_count
        return bool(linked) and is_stored and all(map(network.has_fetched_from, linked))

    if (left_s := greeted_at_s + START_UP_S - trio.current_time()) > 0:
        await until(is_done, POLL_S, min(wait_s, left_s))
