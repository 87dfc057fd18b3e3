"""The dissemination kernel's memory layout: its tables, and the names of their columns.

Each link of a node has a *slot*. Slots are numbered in the order in which the streams opened, in
which the production code iterates. Zero always means "none", so that zeroed tables are a valid
initial state. Optional slots and hop counts are therefore stored plus one.

In the kernel's functions, `c` is the cell's tables, `i` a node, `k` a slot and `d` a delta.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple

import numpy as np

from .compiled import Overflow, compiled

Array = Any

SLOTS_MAX: Final = 10
HOPS_MAX: Final = 127
"""The largest hop count that is encoded in one byte. The run ends if a delta exceeds it."""
ARENA_BITS_MIN: Final = 16
EVENTS_PER_NODE: Final = 32
EVENTS_MIN: Final = 1 << 14
"""The heap has `EVENTS_MIN` places, plus `EVENTS_PER_NODE` per node. An overflow ends the run."""

# Settings, in the order of `settings_of`.
(
    S_DELTAS, S_GATHER, S_GRAFT_FIRST, S_GRAFT_NEXT, S_GRAFT_LONGEST, S_REPLY,
    S_CACHE, S_FAILURES, S_BURST, S_REFILL, S_PAYLOAD, S_TOGETHER, S_ONE_WAY, S_SPREAD, S_LOSS,
    S_INGRESS, S_ORGS, S_GRAFT_FAR, S_DIGEST_SPACING, S_REPAIR, S_CHILDREN, S_BATCHED, S_END,
) = range(23)  # fmt: skip

# Indexes of the cell's counters. The first three have the same positions as in `layout`.
(
    G_NOW, G_EVENTS, G_HEAP, G_ARENA, G_PUSHED, G_DUPLICATES, G_ANNOUNCED, G_GRAFTS, G_PRUNES,
    G_DEFERRED,
) = range(10)  # fmt: skip
COUNTER_COUNT: Final = 10

# Columns of `m`: a node.
(
    TRACE, POSTED, LATENCY, LUCK, BYTES, LINK_COUNT, TICK_AT, DIGESTS_AT, STORED_AT,
    PATIENCE, LACK_COUNT, WAITING_COUNT, PACED_UNTIL, DIGEST_BURST, PARENT, HOLD_COUNT,
    REPAIR_LIFE, HAS_ANNOUNCED, QUEUED_COUNT, BATCHING,
) = range(20)  # fmt: skip
NODE_COLUMNS: Final = 20
# `STORED_AT` is when the node last trimmed its payload cache: at its last store, graft or batch.
# `BATCHING` is the run of slots whose `BATCH_AT` is set.

# Columns of `links`: the neighbour, this node's slot at the neighbour, and the edge's state.
(
    PEER, BACK, IS_OUTLOOK, HELD, IS_CHILD, PRUNED_AT, SPENT, REFILLED_AT, UNANSWERED, LAST_AT,
    NEEDED_AT, GRAFTING_UNTIL, REFUSED_AT, HAS_DIGEST, QUEUED, BATCH_AT, NEXT_BATCH_AT,
    FRAMES_FULL_AT,
) = range(18)  # fmt: skip
LINK_COLUMNS: Final = 18
# `HELD` numbers the edges that the node holds, in the order of their grafts. `BATCH_AT` is when
# the `QUEUED` payloads are due, and `NEXT_BATCH_AT` when the spacing ends.

# Columns of `held`, which says how a delta reached a node. `HOPS` is its hop count and `SOURCE` the
# link that delivered it; both are stored plus one. `KEPT_AT` is when it was stored, and `CAME_HOPS`
# the hop count itself.
HOPS, SOURCE, KEPT_AT, CAME_HOPS, ANNOUNCED_AT = range(5)
DELTA_COLUMNS: Final = 5

# Columns of `runs`: the slots known to have a delta, that announced it, and that were asked.
WAYS, ANNOUNCERS, ASKED = range(3)
RUN_COUNT: Final = 3


class Tables(NamedTuple):
    """One cell."""

    s: Array
    """Settings."""
    g: Array
    """Counters: the time, the events, and the machines' statistics."""
    m: Array
    """Nodes."""
    links: Array
    """Links, by node and slot."""
    held: Array
    """How each delta arrived, by node and delta."""
    runs: Array
    """The neighbours that have each delta, by node and delta."""
    due: Array
    """The time of the next graft, by node and delta; 0 if the delta is not missing."""
    waiting: Array
    """Each node's queued announcements, packed as delta and slot."""
    queued: Array
    """Each node's queued payloads, packed in the same way."""
    copies: Array
    """The number of payloads received, by delta."""
    heap: Array
    """Events: time, order key and payload."""
    arena: Array
    """A ring buffer of the deltas in messages in flight, each with its hop count."""
    sizes: Array
    """Bytes of a message by kind and count of deltas."""
    lists: Array
    """Scratch lists for the current event, the outgoing message and the due grafts."""


OF_EVENT, EVENT_HOPS, OF_MESSAGE, MESSAGE_HOPS, ASKS, ASKED_SLOTS = range(6)


def tables_of(peer_count: int, delta_count: int) -> Tables:
    """Zeroed tables for `peer_count` nodes and `delta_count` deltas."""
    arena_size = 1 << max(ARENA_BITS_MIN, (64 * peer_count).bit_length())
    return Tables(
        s=np.zeros(S_END + 1, np.int64),
        g=np.zeros(COUNTER_COUNT, np.int64),
        m=np.zeros((peer_count, NODE_COLUMNS), np.int64),
        links=np.zeros((peer_count, SLOTS_MAX, LINK_COLUMNS), np.int64),
        held=np.zeros((peer_count, delta_count, DELTA_COLUMNS), np.int32),
        runs=np.zeros((peer_count, delta_count, RUN_COUNT), np.int64),
        due=np.zeros((peer_count, delta_count), np.int32),
        waiting=np.zeros((peer_count, delta_count * SLOTS_MAX), np.int32),
        queued=np.zeros((peer_count, delta_count * SLOTS_MAX), np.int32),
        copies=np.zeros(delta_count, np.int64),
        heap=np.zeros((EVENTS_PER_NODE * peer_count + EVENTS_MIN, 3), np.int64),
        arena=np.zeros((arena_size, 2), np.uint8),
        sizes=np.zeros((5, delta_count + 1), np.int64),
        lists=np.zeros((6, delta_count + 1), np.int64),
    )


# A *run* is an ordered set of link slots, packed into one integer. Each entry takes four bits and
# holds its slot plus one. The first entry is in the lowest bits.


@compiled
def holds(run: Any, slot: Any) -> Any:
    """Whether the packed set `run` contains the slot."""
    while run:
        if run & 15 == slot + 1:
            return True
        run >>= 4
    return False


@compiled
def appended(run: Any, slot: Any) -> Any:
    """The packed set with the slot appended, unless it already contains it."""
    if holds(run, slot):
        return run
    shift, rest = 0, run
    while rest:
        shift += 4
        rest >>= 4
    return run | (slot + 1) << shift


@compiled
def without(run: Any, slot: Any) -> Any:
    """The packed set without the slot."""
    left, shift = run & 0, 0
    while run:
        if run & 15 != slot + 1:
            left |= (run & 15) << shift
            shift += 4
        run >>= 4
    return left


# Links.


@compiled
def _is_linked(c: Tables, one: Any, other: Any) -> Any:
    is_found = False
    for k in range(c.m[one, LINK_COUNT]):
        is_found = is_found or c.links[one, k, PEER] == other
    return is_found


@compiled
def _link(c: Tables, one: Any, other: Any) -> None:
    """Opens a stream."""
    here, there = c.m[one, LINK_COUNT], c.m[other, LINK_COUNT]
    if max(here, there) >= SLOTS_MAX:
        raise Overflow("a node has more links than slots")
    c.links[one, here, PEER], c.links[one, here, BACK] = other, there
    c.links[other, there, PEER], c.links[other, there, BACK] = one, here
    c.m[one, LINK_COUNT], c.m[other, LINK_COUNT] = here + 1, there + 1


@compiled
def link_neighbours(c: Tables, pairs: Array) -> None:
    """Links the pairs as `overlay.build_overlay` does, ignoring repeated pairs."""
    for at in range(pairs.shape[0]):
        if not _is_linked(c, pairs[at, 0], pairs[at, 1]):
            _link(c, pairs[at, 0], pairs[at, 1])


@compiled
def _takes(c: Tables, one: Any, other: Any) -> Any:
    """Whether `one` may add an outlook link to `other`: unlinked, and of a new organisation."""
    org = other % c.s[S_ORGS]
    if one % c.s[S_ORGS] == org or _is_linked(c, one, other):
        return False
    for k in range(c.m[one, LINK_COUNT]):
        if c.links[one, k, IS_OUTLOOK] and c.links[one, k, PEER] % c.s[S_ORGS] == org:
            return False
    return True


@compiled
def link_outlooks(c: Tables, pairs: Array) -> None:
    """Opens the outlooks, the extra links to other organisations."""
    for at in range(pairs.shape[0]):
        one, other = pairs[at, 0], pairs[at, 1]
        if _takes(c, one, other):
            here = c.m[one, LINK_COUNT]
            _link(c, one, other)
            c.links[one, here, IS_OUTLOOK] = 1
