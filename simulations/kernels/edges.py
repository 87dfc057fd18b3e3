"""Sends payloads, digests and prunes along the edges of a node's broadcast tree.

All nodes are in one region and subscribe to everything. An eager link carries payloads, and a lazy
one digests of ids.
"""

from __future__ import annotations

from typing import Any, Final

from . import tree_tables as t
from .compiled import compiled
from .tree_frames import IHAVE, PRUNE, PUSH, send

Tables = t.Tables
SECOND_US: Final = 1_000_000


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
def is_kept(c: Tables, i: Any, d: Any) -> Any:
    """Whether the payload is still in the cache, which is trimmed at each store and each graft."""
    held = c.held[i, d]
    return held[t.HOPS] > 0 and held[t.KEPT_AT] >= c.m[i, t.STORED_AT] - c.s[t.S_CACHE]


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
            carry(c, i, k, lacks, PUSH)
        else:
            announce(c, i, k, 0, lacks)
    if not c.m[i, t.HAS_ANNOUNCED]:
        c.m[i, t.HAS_ANNOUNCED] = 1
        c.m[i, t.DIGESTS_AT] = c.g[t.G_NOW]


@compiled
def carry(c: Tables, i: Any, k: Any, count: Any, kind: Any) -> None:
    """Sends the listed payloads while the link's byte budget lasts, and announces the rest."""
    together, sent = c.s[t.S_TOGETHER], 0
    for at in range(count):
        c.lists[t.MESSAGE_HOPS, at] = c.held[i, c.lists[t.OF_MESSAGE, at], t.HOPS]
    while sent < count:
        some = min(together, count - sent)
        if not _affords(c, i, k, some * c.s[t.S_PAYLOAD]):
            c.g[t.G_DEFERRED] += count - sent
            announce(c, i, k, sent, count)
            return
        c.g[t.G_PUSHED] += some
        send(c, i, k, kind, sent, some)
        sent += some


@compiled
def _affords(c: Tables, i: Any, k: Any, size: Any) -> Any:
    """Charges bytes to the link's budget if they fit, like `Link.try_spend`."""
    link, s, now = c.links[i, k], c.s, c.g[t.G_NOW]
    refill = (now - link[t.REFILLED_AT]) * s[t.S_REFILL] // SECOND_US
    link[t.SPENT] = max(0, link[t.SPENT] - refill)
    link[t.REFILLED_AT] = now
    if link[t.SPENT] + size > s[t.S_BURST]:
        return False
    link[t.SPENT] += size
    return True


@compiled
def announce(c: Tables, i: Any, k: Any, first: Any, end: Any) -> None:
    """Queues `OF_MESSAGE[first:end]`, a range of deltas, for the link's next digest of ids."""
    waiting, m = c.waiting[i], c.m[i]
    for at in range(first, end):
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
