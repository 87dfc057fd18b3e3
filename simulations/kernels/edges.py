"""Sends payloads, digests and prunes along the edges of a node's broadcast tree.

All nodes are in one region and subscribe to everything. An eager link carries payloads, and a lazy
one digests of ids.
"""

from __future__ import annotations

from typing import Any

from . import tree_tables as t
from .compiled import compiled
from .pacing import send_or_queue
from .tree_frames import IHAVE, PRUNE, send

Tables = t.Tables


@compiled
def is_eager(c: Tables, i: Any, k: Any) -> Any:
    """Whether either end holds the edge."""
    return c.links[i, k, t.HELD] > 0 or c.links[i, k, t.IS_CHILD] > 0


@compiled
def prune(c: Tables, i: Any, k: Any) -> None:
    """Sends a prune."""
    c.g[t.G_PRUNES] += 1
    send(c, i, k, PRUNE, 0, 0)


@compiled
def spread(c: Tables, i: Any, source: Any, first: Any, count: Any) -> None:
    """Forwards `count` of the event's deltas to the neighbours that lack them."""
    ids, lacking = c.lists[t.OF_EVENT], c.lists[t.OF_MESSAGE]
    for k in range(c.m[i, t.LINK_COUNT]):
        lacks = 0
        for at in range(first, first + count):
            if not t.holds(c.runs[i, ids[at], t.WAYS], k):
                lacking[lacks] = ids[at]
                lacks += 1
        if not lacks or k == source:
            continue
        if is_eager(c, i, k):
            send_or_queue(c, i, k, lacks)
        else:
            _announce(c, i, k, lacks)
    if not c.m[i, t.HAS_ANNOUNCED]:
        c.m[i, t.HAS_ANNOUNCED] = 1
        c.m[i, t.DIGESTS_AT] = c.g[t.G_NOW]


@compiled
def _announce(c: Tables, i: Any, k: Any, count: Any) -> None:
    """Queues the deltas of `OF_MESSAGE` for the link's next digest of ids."""
    waiting, m = c.waiting[i], c.m[i]
    for at in range(count):
        d = c.lists[t.OF_MESSAGE, at]
        entry, last, is_new = d << 4 | k, m[t.WAITING_COUNT], True
        for position in range(last):
            is_new = is_new and waiting[position] != entry
        if is_new:
            waiting[last] = entry
            m[t.WAITING_COUNT] = last + 1
    c.links[i, k, t.HAS_DIGEST] = 1
    due = max(c.g[t.G_NOW] + c.s[t.S_GATHER], m[t.PACED_UNTIL] - m[t.DIGEST_BURST])
    if not m[t.DIGESTS_AT] or due < m[t.DIGESTS_AT]:
        m[t.DIGESTS_AT] = due


@compiled
def flush(c: Tables, i: Any, k: Any) -> None:
    """Sends one digest with all the announcements that are queued for a link."""
    count = 0
    for at in range(c.m[i, t.WAITING_COUNT]):
        entry = c.waiting[i, at]
        if entry & 15 == k:
            c.lists[t.OF_MESSAGE, count] = entry >> 4
            c.lists[t.MESSAGE_HOPS, count] = c.held[i, entry >> 4, t.CAME_HOPS]
            count += 1
    c.links[i, k, t.HAS_DIGEST] = 0
    for at in range(count):
        unqueue(c, i, k, c.lists[t.OF_MESSAGE, at])
    if count:
        c.g[t.G_ANNOUNCED] += count
        send(c, i, k, IHAVE, 0, count)


@compiled
def unqueue(c: Tables, i: Any, k: Any, d: Any) -> None:
    """Removes a delta from the link's next digest."""
    kept = 0
    for at in range(c.m[i, t.WAITING_COUNT]):
        if c.waiting[i, at] != d << 4 | k:
            c.waiting[i, kept] = c.waiting[i, at]
            kept += 1
    c.m[i, t.WAITING_COUNT] = kept
