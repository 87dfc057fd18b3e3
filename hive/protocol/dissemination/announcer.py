"""Gathers the ids of new payloads into digests, and decides when each link gets them.

A node has several lazy links for each eager one, so under steady writes most frames would be
digests of one id each. After a short burst, a namespace therefore gets one digest a second on each
link. Each node draws the phase of its digests, so that some neighbour reports a broken tree soon. A
graft shows that the tree needs repair, and allows another burst.

A write that was made in a mesh passes no relay, because its writer pushes it to every member.
Digests of such writes only repair a lost push or a broken link, so their steady pace is slower.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.batches import batched
from hive.protocol.dissemination.edges import Link, Views
from hive.protocol.dissemination.flow import FlowPorts
from hive.protocol.dissemination.messages import DIGEST_COUNT_MAX, IHave
from hive.protocol.dissemination.payloads import Payload
from hive.protocol.dissemination.pulls import ROUND_SPACING_US
from hive.protocol.dissemination.ranked_trees import RankedTrees
from hive.protocol.dissemination.sender import Sender
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import earliest
from hive.protocol.messages import HOPS_MAX
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import SECOND_US, MonotonicUs
from hive.wire.randomness import Stream

DIGEST_SPACING_US: Final = SECOND_US
"""The time between a busy namespace's digests. It bounds the extra delay when its tree breaks."""
MESH_DIGEST_SPACING_US: Final = 3 * DIGEST_SPACING_US
DIGEST_BURST_US: Final = 8 * DIGEST_SPACING_US
"""How far a namespace's digests may be ahead of that pace."""
BATCHES_PER_DIGEST: Final = 3
"""A busy node sends and gets digests this many times less often than batches."""


class Announcer:
    """The digests of all links. Times are on the `TimeoutClock`."""

    def __init__(
        self,
        config: TreeConfig,
        sender: Sender,
        views: Views,
        trees: RankedTrees,
        flow: FlowPorts,
        stream: Stream,
    ) -> None:
        self._config = config
        self._sender = sender
        self._views = views
        self._trees = trees
        self._flow = flow
        self._burst_us = DIGEST_BURST_US + stream.below(DIGEST_SPACING_US)
        self._paced_until: BoundedMap[str, int] = BoundedMap(config.tree_max)
        """For each namespace, when its digests so far would have ended at the steady pace."""
        self.deadline: MonotonicUs | None = None

    def announce(self, link: Link, payloads: Sequence[Payload], now_us: MonotonicUs) -> None:
        """Queues ids of one namespace for the link's next digest."""
        for payload in payloads:
            if not link.may_announce(payload.org, self._config):
                self._sender.counts.digests_dropped += 1
                continue
            ids = link.digests.setdefault(payload.namespace, {})
            if payload.id not in ids:
                origin = payload.origin
                # An off-tree id is marked with HOPS_MAX: this node still needs the tree's copy.
                ids[payload.id] = HOPS_MAX if origin.is_aside else min(origin.hops, HOPS_MAX)
                link.digest_count += 1
                link.digests_of[payload.org] = link.digests_of.get(payload.org, 0) + 1
        gather_us = self._config.gather_us(link.is_far or self._views.is_in_mesh(link.peer))
        meter = self._flow.meter
        gather_us = max(gather_us, BATCHES_PER_DIGEST * meter.spacing_us // meter.stretch)
        paced_us = (self._paced_until.get(payloads[0].namespace) or 0) - self._burst_us
        is_pulled = payloads[0].origin.is_aside
        if is_pulled and self._trees.is_eager(payloads[0].namespace, link):
            paced_us = now_us + ROUND_SPACING_US  # this digest replaces a push
        due_us = MonotonicUs(max(now_us + gather_us, paced_us))
        self.deadline = earliest(self.deadline, due_us)

    def announce_new_tree(self, namespace: str, now_us: MonotonicUs) -> None:
        """Children graft when they first hear of a tree, so its first digest does not wait."""
        tree = self._trees.of(namespace)
        if not tree.has_announced:
            self.deadline = now_us
        tree.has_announced = True

    def allow_burst(self, namespace: str) -> None:
        self._paced_until.pop(namespace)

    def ticked(self, now_us: MonotonicUs) -> None:
        if self.deadline is not None and now_us >= self.deadline:
            self.deadline = None
            self._pace_digests(now_us)
            for link in self._sender.links.values():
                self._flush_if_due(link, now_us)

    def _pace_digests(self, now_us: int) -> None:
        """Counts one digest for each namespace with queued ids, up to the size of a burst."""
        spacings_us: dict[str, int] = {}
        for peer, link in self._sender.links.items():
            for namespace, hops in link.digests.items():
                if not self._views.is_in_mesh(peer) or max(hops.values(), default=0) > 1:
                    spacings_us[namespace] = DIGEST_SPACING_US
                spacings_us.setdefault(namespace, MESH_DIGEST_SPACING_US)
        for namespace, spacing_us in spacings_us.items():
            from_us = min(
                max(self._paced_until.get(namespace) or 0, now_us), now_us + self._burst_us
            )
            self._paced_until.put(namespace, from_us + spacing_us)

    def _flush_if_due(self, link: Link, now_us: int) -> None:
        """Sends the link's digests, unless a busy neighbour has had some recently."""
        if not link.digests:
            return
        spacing_us = (
            BATCHES_PER_DIGEST * link.outflow.spacing_us(now_us) // self._flow.meter.stretch
        )
        if now_us < link.announced_at_us + spacing_us:
            self.deadline = earliest(self.deadline, link.announced_at_us + spacing_us)
        else:
            link.announced_at_us = now_us
            self.flush(link)

    def flush(self, link: Link) -> None:
        """Sends the link's digests now."""
        waiting = link.digests
        link.digests = {}
        link.digest_count = 0
        link.digests_of.clear()
        for namespace, ids in waiting.items():
            entries = list(ids.items())
            for page in batched(entries, DIGEST_COUNT_MAX):
                run = b"".join(id for id, _ in page)
                hops = bytes(hops for _, hops in page)
                self._sender.counts.announced += len(page)
                self._sender.send_if_allowed(link, IHave(namespace, run, hops))
