"""A compiled kernel that produces the same trace as `gossip_trace`."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from hive.errors import ConfigError
from hive.protocol.dissemination.announcer import DIGEST_BURST_US, DIGEST_SPACING_US
from hive.protocol.dissemination.flow import FRAME_BYTES_MIN
from hive.protocol.dissemination.messages import ID_BYTES, Graft, IHave, Prune
from hive.protocol.dissemination.ranked_trees import LIFE_FACTOR
from hive.protocol.messages import Push
from hive.wire.randomness import Stream

from ..engine.network import NetworkConfig
from ..engine.randomness import Draws, entity_key
from ..engine.scheduler import digest_of
from ..peers.components.gossip import INGRESS_US
from ..peers.components.gossip_figures import IN_ZONE_US
from ..peers.components.gossip_trace import NAMESPACE, envelope_of
from ..peers.components.overlay import ORGS, OverlayConfig, peer_of
from . import tree_tables as t
from .compiled import compiled
from .events import pop
from .membership import signed_64
from .missing import announced, deadline, grafted, ticked
from .plumtree import pushed, stored
from .ranked_trees import on_prune
from .tree_frames import (
    GRAFT,
    IHAVE,
    NODE_BITS,
    POSTED_BITS,
    PRUNE,
    PUSH,
    STORE,
    TICK,
    WRITE,
    kind_of,
    lay,
    mark_of,
    opened,
    post,
    slot_of,
    trace_event,
    what_of,
)

Array = Any
Tables = t.Tables
COUNTED: Final = ("pushed", "duplicates", "announced", "grafts", "prunes", "deferred")
"""The names of the counters of `parcels.Counts`, in the order of the kernel's table."""


@dataclass(slots=True)
class TreesRun:
    """The results of a run."""

    traces: list[int]
    event_count: int
    bytes_sent: list[int]
    warm_bytes: int
    """The bytes that all nodes had sent before the first measured delta."""
    copies: list[int]
    """The number of payloads received, by delta."""
    counts: dict[str, int]
    arrived_at_us: Array
    """Arrival times by node and delta; 0 if the delta did not arrive."""
    hops: Array

    def digest(self) -> str:
        """The hash of the run's history, computed like `Engine.digest`."""
        return digest_of(self.traces)

    def waits_us(self, written: list[tuple[int, int]], first: int) -> Array:
        """The sorted latencies of the deltas in `written`, whose numbers start at `first`."""
        arrived = self.arrived_at_us[:, first : first + len(written)]
        waits = arrived - np.array([at_us for at_us, _ in written])
        return np.sort(waits[waits > 0])


def settings_of(config: OverlayConfig) -> list[int]:
    """The settings as a list, indexed by the `S_` constants of `tree_tables`."""
    tree = config.tree
    return [
        config.written_count,
        tree.digest_interval_us,
        tree.graft_first_us,
        tree.graft_next_us,
        tree.graft_longest_us,
        tree.reply_interval_us,
        tree.cache_us,
        tree.failure_max,
        tree.link_burst_bytes,
        tree.link_refill_bytes_per_s,
        config.payload_bytes,
        max(1, tree.message_bytes_max // config.payload_bytes),
        IN_ZONE_US,
        NetworkConfig().spread_ppm,
        config.loss_ppm,
        INGRESS_US,
        ORGS,
        tree.graft_far_us,
        DIGEST_SPACING_US,
        tree.repair_us,
        tree.children_max,
        max(1, min(tree.message_bytes_max, FRAME_BYTES_MIN) // config.payload_bytes),
        config.end_us,
    ]


def sizes_of(config: OverlayConfig) -> list[list[int]]:
    """The encoded size of a production frame, by kind and by number of deltas."""
    counts = range(config.written_count + 1)
    envelope = envelope_of(0, config.payload_bytes)
    return [
        [0 for _ in counts],
        [len(Push(1, 0, b"", (envelope,) * count).to_body()) for count in counts],
        [
            len(IHave(NAMESPACE, bytes(ID_BYTES * count), bytes(count)).to_body())
            for count in counts
        ],
        [len(Graft(NAMESPACE, bytes(ID_BYTES * count)).to_body()) for count in counts],
        [len(Prune(NAMESPACE).to_body()) for _ in counts],
    ]


class TreesTwin:
    """Runs one cell with the dissemination kernel."""

    def __init__(self, config: OverlayConfig, seed: bytes) -> None:
        if config.peer_count > 1 << NODE_BITS:
            raise ConfigError(f"the kernel supports at most {1 << NODE_BITS} nodes")
        self.config = config
        self._seed = seed

    def run(self) -> TreesRun:
        """Runs until `config.end_us`. Raises `Overflow` if a table is too small."""
        c = self.settle()
        run_trees(c, self.config.warm_us)
        warm_bytes = int(c.m[:, t.BYTES].sum())
        run_trees(c, self.config.end_us)
        return TreesRun(
            traces=c.m[:, t.TRACE].tolist(),
            event_count=int(c.g[t.G_EVENTS]),
            bytes_sent=c.m[:, t.BYTES].tolist(),
            warm_bytes=warm_bytes,
            copies=c.copies.tolist(),
            counts=dict(zip(COUNTED, c.g[t.G_PUSHED :].tolist(), strict=True)),
            arrived_at_us=c.held[:, :, t.KEPT_AT],
            hops=c.held[:, :, t.CAME_HOPS],
        )

    def settle(self) -> Tables:
        """Builds the tables in their initial state."""
        config, seed = self.config, self._seed
        c = t.tables_of(config.peer_count, config.written_count)
        c.s[:] = settings_of(config)
        c.sizes[:] = sizes_of(config)
        for number in range(config.peer_count):
            key = entity_key(number)
            c.m[number, t.LATENCY] = signed_64(Draws(seed, "latency", key).state)
            c.m[number, t.LUCK] = signed_64(Draws(seed, "full outbox", key).state)
            stream = Stream(seed, "trees", peer_of(number))
            stream.below(config.tree.crossing_wait_us + 1)  # `PlumTree` draws this first
            c.m[number, t.DIGEST_BURST] = DIGEST_BURST_US + stream.below(DIGEST_SPACING_US)
        c.m[:, t.REPAIR_LIFE] = LIFE_FACTOR * config.tree.repair_us
        t.link_neighbours(c, np.array(list(config.neighbours(seed)), np.int64))
        t.link_outlooks(c, np.array(list(config.outlooks(seed)), np.int64))
        for delta, (at_us, author) in enumerate(config.written(seed)):
            post(c, at_us, author, author, np.int64(what_of(WRITE, -1, 1, delta)))
        return c


# The event loop.


@compiled
def _handled(c: Tables, i: Any) -> None:
    """Schedules the node's next tick, as the driver does after each event."""
    due, tick_at = deadline(c, i), c.m[i, t.TICK_AT]
    if due and due < c.s[t.S_END] and (not tick_at or due < tick_at):
        c.m[i, t.TICK_AT] = due
        post(c, due, i, i, what_of(TICK, -1, 0, 0))


@compiled
def _fresh(c: Tables, i: Any, count: Any) -> Any:
    """Removes the deltas that the node has from the event's list, and returns how many remain."""
    ids, kept = c.lists[t.OF_EVENT], 0
    for at in range(count):
        if not c.held[i, ids[at], t.HOPS]:
            ids[kept], c.lists[t.EVENT_HOPS, kept] = ids[at], c.lists[t.EVENT_HOPS, at]
            kept += 1
    return kept


@compiled
def _brought(c: Tables, i: Any, k: Any, count: Any) -> None:
    """Handles a push: tells the tree who sent it, and then passes the new deltas to ingress."""
    for at in range(count):
        c.copies[c.lists[t.OF_EVENT, at]] += 1
    pushed(c, i, k, count)
    _handled(c, i)
    fresh = _fresh(c, i, count)
    if fresh:
        at_us = c.g[t.G_NOW] + c.s[t.S_INGRESS]
        post(c, at_us, i, i, lay(c, STORE, k, t.OF_EVENT, 0, fresh))


@compiled
def _deliver(c: Tables, i: Any, what: Any, count: Any) -> None:
    """Handles one event at a node, like `TreesWorld._deliver`."""
    kind, k = kind_of(what), slot_of(what)
    if kind == PUSH:
        _brought(c, i, k, count)
        return
    if kind == TICK:
        if c.m[i, t.TICK_AT] != c.g[t.G_NOW]:
            return
        c.m[i, t.TICK_AT] = 0
        ticked(c, i)
    elif kind == IHAVE:
        announced(c, i, k, count)
    elif kind == GRAFT:
        grafted(c, i, k, count)
    elif kind == PRUNE:
        on_prune(c, i, k)
    else:
        count = _fresh(c, i, count)
        if not count:
            return
        stored(c, i, k, count)
    _handled(c, i)


@compiled
def run_trees(c: Tables, until_us: Any) -> None:
    """Delivers all events before `until_us`."""
    while c.g[t.G_HEAP] and c.heap[0, 0] < until_us:
        at_us, order, what = pop(c)
        c.g[t.G_NOW] = at_us
        c.g[t.G_EVENTS] += 1
        i, count = order >> (NODE_BITS + POSTED_BITS), opened(c, what)
        trace_event(c, i, order, mark_of(c, i, what, count))
        _deliver(c, i, what, count)
