"""The dissemination kernel's events and network; mirrors `engine` and `gossip_trace`.

An event is packed into one integer. It has the kind, the sender's slot plus one (0 for the node
itself), the number of deltas, and their position in the arena. The arena is a ring buffer of deltas
and their hop counts.
"""

from __future__ import annotations

from typing import Any, Final

import numpy as np

from . import tree_tables as t
from .compiled import Overflow, compiled
from .events import push
from .streams import bits31, fold, fold_begin, fold_end, next_state, traced, wait_of

Tables = t.Tables
MILLION: Final = 1_000_000
POSTED_BITS: Final = 23
NODE_BITS: Final = 20

PUSH, IHAVE, GRAFT, PRUNE, TICK, STORE, WRITE = range(1, 8)
"""Event kinds, numbered as in `gossip_trace`. The trace records `WRITE` as `STORE`."""


@compiled
def what_of(kind: Any, slot: Any, count: Any, start: Any) -> Any:
    """Packs an event into one integer."""
    return kind | (slot + 1) << 4 | count << 8 | start << 17


@compiled
def post(c: Tables, at_us: Any, destination: Any, source: Any, what: Any) -> None:
    """Schedules an event, ordered by (time, destination, source, sequence number)."""
    number = c.m[source, t.POSTED] + 1
    c.m[source, t.POSTED] = number
    if number >= 1 << POSTED_BITS:
        raise Overflow("a node's event counter overflowed")
    order = (destination << NODE_BITS | source) << POSTED_BITS | number
    push(c, at_us, order, what)


@compiled
def kind_of(what: Any) -> Any:
    """The kind of an event."""
    return what & 15


@compiled
def slot_of(what: Any) -> Any:
    """The slot of an event's sender, or -1 for the node itself."""
    return (what >> 4 & 15) - 1


@compiled
def lay(c: Tables, kind: Any, slot: Any, which: Any, first: Any, count: Any) -> Any:
    """Writes deltas and their hop counts to the arena, and returns the packed event."""
    start, size = c.g[t.G_ARENA], c.arena.shape[0]
    for at in range(count):
        place = (start + at) & (size - 1)
        c.arena[place, 0] = c.lists[which, first + at]
        c.arena[place, 1] = c.lists[which + 1, first + at]
    c.g[t.G_ARENA] = start + count
    return what_of(kind, slot, count, start)


@compiled
def opened(c: Tables, what: Any) -> Any:
    """Copies an event's deltas from the arena to `OF_EVENT`, and returns their count."""
    count, start, size = what >> 8 & 511, what >> 17, c.arena.shape[0]
    if kind_of(what) == WRITE:
        c.lists[t.OF_EVENT, 0], c.lists[t.EVENT_HOPS, 0] = start, 0
        return count
    if count and c.g[t.G_ARENA] - start > size:
        raise Overflow("the table of deltas in in-flight messages is full")
    for at in range(count):
        place = (start + at) & (size - 1)
        c.lists[t.OF_EVENT, at] = c.arena[place, 0]
        c.lists[t.EVENT_HOPS, at] = c.arena[place, 1]
    return count


@compiled
def send(c: Tables, i: Any, k: Any, kind: Any, first: Any, count: Any) -> None:
    """Sends some deltas of the outgoing message to a neighbour, unless the frame is dropped."""
    m, s, link = c.m[i], c.s, c.links[i, k]
    m[t.BYTES] += c.sizes[kind, count]
    if s[t.S_LOSS]:
        state = next_state(np.uint64(m[t.LUCK]))
        m[t.LUCK] = np.int64(state)
        if (bits31(state) * MILLION >> 31) < s[t.S_LOSS]:
            return
    state = next_state(np.uint64(m[t.LATENCY]))
    m[t.LATENCY] = np.int64(state)
    wait = s[t.S_ONE_WAY] + wait_of(bits31(state), s[t.S_ONE_WAY] * s[t.S_SPREAD] // MILLION)
    link[t.LAST_AT] = max(c.g[t.G_NOW] + wait, link[t.LAST_AT])
    what = lay(c, kind, link[t.BACK], t.OF_MESSAGE, first, count)
    post(c, link[t.LAST_AT], link[t.PEER], i, what)


@compiled
def _source_of(c: Tables, i: Any, slot: Any) -> Any:
    """The node number of a slot, as it is hashed into the trace: -1 for the node itself."""
    return c.links[i, slot, t.PEER] if slot >= 0 else np.int64(-1)


@compiled
def mark_of(c: Tables, i: Any, what: Any, count: Any) -> Any:
    """The hash of an event for the trace. `opened` must have loaded the event's deltas."""
    kind, ids, hops = kind_of(what), c.lists[t.OF_EVENT], c.lists[t.EVENT_HOPS]
    if kind == TICK:
        return np.int64(TICK)
    folded, fields = fold_begin(), 3 + count
    if kind in (STORE, WRITE):
        folded = fold(fold(folded, STORE), _source_of(c, i, slot_of(what)))
        folded = fold(folded, hops[0])
    elif kind == PUSH:
        folded, fields = fold(fold(folded, c.sizes[PUSH, count]), PUSH), 5 + count
        folded = fold(fold(folded, hops[0]), 0)  # not off the tree
        folded = fold(folded, 0)  # no gateway
    else:
        folded, fields = fold(fold(folded, c.sizes[kind, count]), kind), 2 + count
    for at in range(count):
        folded = fold(folded, ids[at])
    if kind == IHAVE:
        fields += count
        for at in range(count):
            folded = fold(folded, hops[at])
    return fold_end(folded, fields)


@compiled
def trace_event(c: Tables, i: Any, order: Any, mark: Any) -> None:
    """Hashes an event into its destination's trace, as `Engine` does."""
    source = order >> POSTED_BITS & ((1 << NODE_BITS) - 1)
    number = order & ((1 << POSTED_BITS) - 1)
    c.m[i, t.TRACE] = traced(c.m[i, t.TRACE], c.g[t.G_NOW], source, number, mark)


@compiled
def trace_delivery(c: Tables, i: Any, delta: Any, slot: Any, hops: Any) -> None:
    """Hashes a stored delta into the node's trace, as `gossip_trace` does."""
    trace, source = c.m[i, t.TRACE], _source_of(c, i, slot)
    c.m[i, t.TRACE] = traced(trace, c.g[t.G_NOW], delta, source, hops)
