"""What a node sends along the edges of its tree: payloads, digests, prunes.

Everybody is near and wants everything, so two things tell links apart: whether it is an outlook, to
whom own deltas go aside from the tree, and whether the tree uses it for digests only (`LAZY`).
"""

from __future__ import annotations

from typing import Any, Final

from . import tree_tables as t
from .compiled import compiled
from .tree_frames import ASIDE, IHAVE, PRUNE, PUSH, send

Tables = t.Tables
SECOND_US: Final = 1_000_000
PAST_THE_TREE: Final = 255
"""Hops, in digests, of what came aside: the tree is still to bring it."""


@compiled
def prune(c: Tables, i: Any, k: Any) -> None:
    """Makes an edge lazy and says so, unless it was said lately."""
    link, now = c.links[i, k], c.g[t.G_NOW]
    last = link[t.PRUNED_AT]
    if link[t.LAZY] and last and now < last + c.s[t.S_REPLY]:
        return
    link[t.LAZY], link[t.SETTLED], link[t.PRUNED_AT] = 1, 0, now
    c.g[t.G_PRUNES] += 1
    send(c, i, k, PRUNE, 0, 0)


@compiled
def took(c: Tables, i: Any, k: Any, d: Any) -> None:
    """A delta along an eager edge settles it, if it is one that shapes the tree."""
    if d % 32 == 0:
        c.links[i, k, t.SETTLED] = 1


@compiled
def is_kept(c: Tables, i: Any, d: Any) -> Any:
    """Whether the payload is cached. Old ones are dropped at each store and each graft."""
    held = c.held[i, d]
    return held[t.HOPS] > 0 and held[t.KEPT_AT] >= c.m[i, t.STORED_AT] - c.s[t.S_CACHE]


@compiled
def spread(c: Tables, i: Any, source: Any, first: Any, count: Any) -> None:
    """Some of the event's deltas: payloads to eager links, ids to lazy ones, nothing to who has
    them; own payloads to outlooks too."""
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
    """The payloads of `OF_MESSAGE`, in as many frames as the link affords; ids of the others."""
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
    """`Link.try_spend`, by what is spent and not by what is left."""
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
    """These of `OF_MESSAGE` wait for the next digest, each once."""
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
    if not m[t.DIGESTS_AT]:
        m[t.DIGESTS_AT] = c.g[t.G_NOW] + c.s[t.S_GATHER]


@compiled
def flush(c: Tables, i: Any, k: Any) -> None:
    """One digest of what waits for a link."""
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
