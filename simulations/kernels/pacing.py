"""Decides when a link pushes; mirrors `hive.protocol.dissemination.pacing`.

A link's window is always open here, and no node is busy. So payloads wait only for the link's byte
budget, or for the spacing that follows a burst of frames.
"""

from __future__ import annotations

from typing import Any

from hive.protocol.dissemination.flow import BATCH_BYTES, BURST_SPACING_US, FRAME_RATE
from hive.protocol.limits.load_meter import SPACING_US_MIN
from hive.wire.clock import SECOND_US

from . import tree_tables as t
from .compiled import compiled
from .tree_frames import PUSH, send

Tables = t.Tables
_FRAME_US = FRAME_RATE.token // FRAME_RATE.gain_per_us
_FRAME_BURST_US = FRAME_RATE.capacity // FRAME_RATE.gain_per_us


@compiled
def is_kept(c: Tables, i: Any, d: Any) -> Any:
    """Whether the payload is still in the cache, which each store, graft and batch trims."""
    held = c.held[i, d]
    return held[t.HOPS] > 0 and held[t.KEPT_AT] >= c.m[i, t.STORED_AT] - c.s[t.S_CACHE]


@compiled
def send_or_queue(c: Tables, i: Any, k: Any, count: Any) -> None:
    """Pushes the payloads of `OF_MESSAGE` at once, unless the link is waiting."""
    link = c.links[i, k]
    if link[t.QUEUED] or c.g[t.G_NOW] < link[t.NEXT_BATCH_AT]:
        _queue(c, i, k, 0, count)
    else:
        send_now(c, i, k, count)


@compiled
def send_now(c: Tables, i: Any, k: Any, count: Any) -> None:
    """Sends the payloads of `OF_MESSAGE` while the link's budget lasts, and queues the rest."""
    for sent in range(0, count, c.s[t.S_TOGETHER]):
        if not _push(c, i, k, sent, min(c.s[t.S_TOGETHER], count - sent)):
            c.g[t.G_DEFERRED] += count - sent
            _queue(c, i, k, sent, count)
            return


@compiled
def _push(c: Tables, i: Any, k: Any, first: Any, count: Any) -> Any:
    """Sends one frame, with the highest hop count of its payloads. False if over budget."""
    if not _affords(c, i, k, count * c.s[t.S_PAYLOAD]):
        return False
    hops = 0
    for at in range(first, first + count):
        hops = max(hops, c.held[i, c.lists[t.OF_MESSAGE, at], t.HOPS])
    c.lists[t.MESSAGE_HOPS, first : first + count] = hops
    _count_frame(c, i, k)
    c.g[t.G_PUSHED] += count
    send(c, i, k, PUSH, first, count)
    return True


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
def _count_frame(c: Tables, i: Any, k: Any) -> None:
    """Takes a token of `FRAME_RATE`, and starts the spacing if none is left.

    The spacing's grid has no phase, because the ids of `overlay` start with zeros.
    """
    link, now = c.links[i, k], c.g[t.G_NOW]
    refill_us = max(0, link[t.FRAMES_FULL_AT] - now)
    if refill_us + _FRAME_US <= _FRAME_BURST_US:
        refill_us += _FRAME_US
    link[t.FRAMES_FULL_AT] = now + refill_us
    if refill_us + _FRAME_US > _FRAME_BURST_US:
        link[t.NEXT_BATCH_AT] = now + BURST_SPACING_US - now % BURST_SPACING_US


@compiled
def _position(c: Tables, i: Any, k: Any, d: Any) -> Any:
    """Where the node's queue has the delta for this link, or -1."""
    for at in range(c.m[i, t.QUEUED_COUNT]):
        if c.queued[i, at] == d << 4 | k:
            return at
    return -1


@compiled
def _queue(c: Tables, i: Any, k: Any, first: Any, end: Any) -> None:
    """Adds `OF_MESSAGE[first:end]` to the link's next batch."""
    link, now = c.links[i, k], c.g[t.G_NOW]
    for at in range(first, end):
        d = c.lists[t.OF_MESSAGE, at]
        if _position(c, i, k, d) < 0:
            c.queued[i, c.m[i, t.QUEUED_COUNT]] = d << 4 | k
            c.m[i, t.QUEUED_COUNT] += 1
            link[t.QUEUED] += 1
    is_full = link[t.QUEUED] * c.s[t.S_PAYLOAD] >= BATCH_BYTES
    _wake(c, i, k, now if is_full else max(now, link[t.NEXT_BATCH_AT]))


@compiled
def dequeue(c: Tables, i: Any, k: Any, d: Any) -> None:
    """Removes a delta from the link's next batch."""
    found = _position(c, i, k, d)
    if found < 0:
        return
    c.m[i, t.QUEUED_COUNT] -= 1
    c.links[i, k, t.QUEUED] -= 1
    for at in range(found, c.m[i, t.QUEUED_COUNT]):
        c.queued[i, at] = c.queued[i, at + 1]


@compiled
def _wake(c: Tables, i: Any, k: Any, at_us: Any) -> None:
    link = c.links[i, k]
    link[t.BATCH_AT] = min(at_us, link[t.BATCH_AT]) if link[t.BATCH_AT] else at_us
    c.m[i, t.BATCHING] = t.appended(c.m[i, t.BATCHING], k)


@compiled
def next_batch_at(c: Tables, i: Any) -> Any:
    """When the node's next batch is due, or 0 if none is."""
    due, slots = 0, c.m[i, t.BATCHING]
    while slots:
        at_us = c.links[i, (slots & 15) - 1, t.BATCH_AT]
        due = min(due, at_us) if due else at_us
        slots >>= 4
    return due


@compiled
def send_due_batches(c: Tables, i: Any) -> None:
    """Flushes the links whose batch is due, in the order in which they began to wait."""
    slots = c.m[i, t.BATCHING]
    while slots:
        k = (slots & 15) - 1
        slots >>= 4
        if c.links[i, k, t.BATCH_AT] <= c.g[t.G_NOW]:
            c.links[i, k, t.BATCH_AT] = 0
            c.m[i, t.BATCHING] = t.without(c.m[i, t.BATCHING], k)
            _flush(c, i, k)


@compiled
def _flush(c: Tables, i: Any, k: Any) -> None:
    c.m[i, t.STORED_AT] = c.g[t.G_NOW]
    count = _next_batch(c, i, k)
    while count:
        if not _push(c, i, k, 0, count):
            _wake(c, i, k, c.g[t.G_NOW] + SPACING_US_MIN)
            return
        for at in range(count):
            dequeue(c, i, k, c.lists[t.OF_MESSAGE, at])
        count = _next_batch(c, i, k)


@compiled
def _next_batch(c: Tables, i: Any, k: Any) -> Any:
    """Lists the oldest payloads that fit a frame in `OF_MESSAGE`, and returns their count."""
    count, at = 0, 0
    while at < c.m[i, t.QUEUED_COUNT]:
        entry = c.queued[i, at]
        if entry & 15 != k:
            at += 1
        elif not is_kept(c, i, entry >> 4):
            dequeue(c, i, k, entry >> 4)
        elif count == c.s[t.S_BATCHED]:
            break
        else:
            c.lists[t.OF_MESSAGE, count] = entry >> 4
            count += 1
            at += 1
    return count
