"""Sends payloads, digests and prunes along the edges of a node's broadcast tree.

All nodes are in one region and subscribe to everything, so links differ in only two ways. A `LAZY`
link carries digests of ids instead of payloads. An outlook is an extra link to another
organisation, on which a node also pushes its own deltas *aside*, that is, outside the tree.
"""

from __future__ import annotations

from typing import Any, Final

from . import tree_tables as t
from .compiled import compiled
from .tree_frames import ASIDE, IHAVE, PRUNE, PUSH, send

Tables = t.Tables
SECOND_US: Final = 1_000_000
PAST_THE_TREE: Final = 255
"""The hop count that a digest gives a delta that arrived outside the tree."""


@compiled
def prune(c: Tables, i: Any, k: Any) -> None:
    """Makes an edge lazy and sends a prune, unless one was sent recently."""
    link, now = c.links[i, k], c.g[t.G_NOW]
    last = link[t.PRUNED_AT]
    if link[t.LAZY] and last and now < last + c.s[t.S_REPLY]:
        return
    link[t.LAZY], link[t.SETTLED], link[t.PRUNED_AT] = 1, 0, now
    c.g[t.G_PRUNES] += 1
    send(c, i, k, PRUNE, 0, 0)


@compiled
def took(c: Tables, i: Any, k: Any, d: Any) -> None:
    """Marks the edge as settled if it carried a shaping delta, which every 32nd delta is.

    Ordinary duplicates do not prune a settled edge; see `hive.protocol.dissemination.plumtree`.
    """
    if d % 32 == 0:
        c.links[i, k, t.SETTLED] = 1


@compiled
def is_kept(c: Tables, i: Any, d: Any) -> Any:
    """Whether the payload is still in the cache, which is trimmed at each store and each graft."""
    held = c.held[i, d]
    return held[t.HOPS] > 0 and held[t.KEPT_AT] >= c.m[i, t.STORED_AT] - c.s[t.S_CACHE]


@compiled
def spread(c: Tables, i: Any, source: Any, first: Any, count: Any) -> None:
    """Forwards `count` of the event's deltas to the neighbours that lack them.

    Eager links get the payloads, and lazy links only the ids. A node also sends the payloads of its
    own writes over its outlooks, the extra links to other organisations.
    """
    ids, lacking = c.lists[t.OF_EVENT], c.lists[t.OF_MESSAGE]
    is_aside = c.held[i, ids[first], t.IS_ASIDE]
    for k in range(c.m[i, t.LINK_COUNT]):
        lacks = 0
        for at in range(first, first + count):
            if not t.holds(c.runs[i, ids[at], t.WAYS], k):
                lacking[lacks] = ids[at]
                lacks += 1
        if not lacks or k == source:
            continue
        if source < 0 and c.links[i, k, t.IS_OUTLOOK] and c.links[i, k, t.LAZY]:
            carry(c, i, k, lacks, ASIDE)
        elif is_aside or c.links[i, k, t.LAZY]:
            announce(c, i, k, 0, lacks)
        else:
            carry(c, i, k, lacks, PUSH)


@compiled
def carry(c: Tables, i: Any, k: Any, count: Any, kind: Any) -> None:
    """Sends the listed payloads while the link's byte budget lasts, and announces the rest."""
    together, sent = c.s[t.S_TOGETHER], 0
    for at in range(count):
        c.lists[t.MESSAGE_HOPS, at] = c.held[i, c.lists[t.OF_MESSAGE, at], t.HOPS]
        if kind == PUSH:
            took(c, i, k, c.lists[t.OF_MESSAGE, at])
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
        for each in range(last):
            is_new = is_new and waiting[each] & 4_095 != entry
        if is_new:
            hops = PAST_THE_TREE if c.held[i, d, t.IS_ASIDE] else c.held[i, d, t.HOPS] - 1
            waiting[last] = hops << 12 | entry
            m[t.WAITING_COUNT] = last + 1
    due = max(c.g[t.G_NOW] + c.s[t.S_GATHER], m[t.PACED_UNTIL] - c.s[t.S_DIGEST_BURST])
    if not m[t.DIGESTS_AT] or due < m[t.DIGESTS_AT]:
        m[t.DIGESTS_AT] = due


@compiled
def flush(c: Tables, i: Any, k: Any) -> None:
    """Sends one digest with all the announcements that are queued for a link."""
    count = 0
    for at in range(c.m[i, t.WAITING_COUNT]):
        entry = c.waiting[i, at]
        if entry & 15 == k:
            c.lists[t.OF_MESSAGE, count] = entry >> 4 & 255
            c.lists[t.MESSAGE_HOPS, count] = entry >> 12
            count += 1
    if count:
        c.g[t.G_ANNOUNCED] += count
        send(c, i, k, IHAVE, 0, count)
