"""Links (open streams to neighbours) and edges (a link's state in one namespace's tree)."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable
from dataclasses import field
from typing import Final, Protocol

from hive.lazy_dataclass import dataclass
from hive.protocol.dissemination.config import TreeConfig
from hive.protocol.dissemination.events import Place
from hive.trust.capability import covers_namespace
from hive.wire.clock import SECOND_US, MonotonicUs
from hive.wire.ids import PeerId

RESERVE_DIVISOR: Final = 4
"""Each organisation has a reserve of 1/RESERVE_DIVISOR of a link's byte rate and digest size.

While it stays within that reserve, the link's limits are doubled for it.
"""


@dataclass(slots=True)
class Link:
    """An open stream to a neighbour."""

    peer: PeerId
    place: Place
    is_far: bool
    bytes_left: int
    refilled_at: MonotonicUs
    prefixes: tuple[str, ...] | None = None
    """The prefixes that the neighbour wants, or None until it has sent them."""
    told: tuple[str, ...] | None = field(default=None, kw_only=True)
    """The prefixes that this node last sent to the neighbour as its own interest."""
    unanswered: int = 0
    digests: dict[str, dict[bytes, int]] = field(default_factory=dict)
    digest_count: int = 0
    digests_of: dict[bytes, int] = field(default_factory=dict)
    busy_until: dict[bytes, int] = field(default_factory=dict)
    """For each organisation, the time by which its reserved rate covers all bytes sent for it."""

    def wants(self, namespace: str) -> bool:
        """Whether a prefix that the neighbour wants covers the namespace."""
        return any(covers_namespace(prefix, namespace) for prefix in self.prefixes or ())

    def try_spend(
        self, size: int, config: TreeConfig, now_us: MonotonicUs, org: bytes = b""
    ) -> bool:
        """Takes `size` bytes from the link's budget, or returns False and takes nothing."""
        refill = (now_us - self.refilled_at) * config.link_refill_bytes_per_s // SECOND_US
        self.bytes_left = min(config.link_burst_bytes, self.bytes_left + refill)
        self.refilled_at = now_us
        burst, rate = config.link_burst_bytes, config.link_refill_bytes_per_s
        burst_us = burst * SECOND_US // rate
        busy_us = max(0, self.busy_until.get(org, 0) - now_us)
        busy_us += RESERVE_DIVISOR * size * SECOND_US // rate
        # An organisation within its reserved share may overdraw the bucket by one burst.
        # The others wait until the bucket has enough bytes again.
        if size > self.bytes_left + (burst if busy_us <= burst_us else 0):
            return False
        self.bytes_left -= size
        self.busy_until[org] = now_us + min(busy_us, RESERVE_DIVISOR * burst_us)
        return True

    def may_announce(self, org: bytes, config: TreeConfig) -> bool:
        """Whether the next digest has room for an id of this organisation."""
        is_light = self.digests_of.get(org, 0) < config.digest_ids_max // RESERVE_DIVISOR
        return self.digest_count < config.digest_ids_max * (2 if is_light else 1)


def is_shaping(id: bytes) -> bool:
    """True for one id in 32. The edges that such a *shaping* delta crosses become *settled*:
    ordinary duplicates do not prune them. See `plumtree`."""
    return id[-1] % 32 == 0


@dataclass(slots=True)
class Edge:
    """A link's state in one tree: eager or lazy, and when a prune was last sent.

    `is_settled` means that a shaping delta used this edge. Only another shaping delta, or a very
    late duplicate, can prune it.
    """

    is_eager: bool
    pruned_at: MonotonicUs | None = None
    is_settled: bool = False

    def set(self, is_eager: bool) -> None:
        """Makes the edge eager (payloads) or lazy (digests only). Lazy clears `is_settled`."""
        self.is_eager = is_eager
        self.is_settled = self.is_settled and is_eager


class Views(Protocol):
    """What the trees need to know from the partial views."""

    def is_in_mesh(self, peer: PeerId) -> bool:
        """Whether the link to the peer is part of a full mesh."""

    def is_guest(self, peer: PeerId) -> bool:
        """Whether the link to the peer carries only digests."""

    def carries(self, peer: PeerId, namespace: str) -> bool:
        """Whether a link is part of the namespace's tree."""

    @property
    def outlooks(self) -> tuple[PeerId, ...]:
        """Peers of other organisations that also get this node's own deltas."""


class Trees:
    """The edges of each namespace's tree.

    A new tree starts as a copy of the most recently used one, instead of as a flood. Namespaces
    share the same neighbours, so the edges pruned for one usually suit the next.
    """

    def __init__(self, config: TreeConfig, views: Views) -> None:
        self._config = config
        self._views = views
        self._trees: OrderedDict[str, dict[PeerId, Edge]] = OrderedDict()

    def of(self, namespace: str) -> dict[PeerId, Edge]:
        """The namespace's edges, creating its tree if needed. A link without an entry is in its
        initial state."""
        tree = self._trees.get(namespace)
        if tree is None:
            tree = self._begin()
            if len(self._trees) >= self._config.tree_max:
                self._trees.popitem(last=False)
            self._trees[namespace] = tree
        self._trees.move_to_end(namespace)
        return tree

    def _begin(self) -> dict[PeerId, Edge]:
        if not self._trees:
            return {}
        newest = next(reversed(self._trees.values()))
        return {peer: Edge(edge.is_eager) for peer, edge in newest.items()}

    def is_eager(self, namespace: str, link: Link) -> bool:
        """Whether payloads of the namespace are pushed on this link."""
        edge = self.of(namespace).get(link.peer)
        return self._begins_eager(link) if edge is None else edge.is_eager

    def is_settled(self, namespace: str, peer: PeerId) -> bool:
        """Whether the edge is protected from ordinary prunes; see `Edge`."""
        edge = self.of(namespace).get(peer)
        return edge is not None and edge.is_settled

    def make_eager(self, namespace: str, link: Link) -> None:
        """Makes the edge eager, unless the link is part of a mesh."""
        self._edge(namespace, link).set(not self._views.is_in_mesh(link.peer))

    def make_lazy(self, namespace: str, link: Link) -> None:
        """Makes the edge lazy, because the neighbour sent a prune."""
        self._edge(namespace, link).set(False)

    def prune(self, namespace: str, link: Link, now_us: MonotonicUs) -> bool:
        """Makes the edge lazy and returns whether to send a prune. Repeats are rate limited."""
        edge = self._edge(namespace, link)
        last, is_lazy = edge.pruned_at, not edge.is_eager
        if is_lazy and last is not None and now_us < last + self._config.reply_interval_us:
            return False
        edge.set(False)
        edge.pruned_at = now_us
        return True

    def settle(self, namespace: str, link: Link, ids: Iterable[bytes]) -> None:
        """Marks an eager edge within the region as settled if any of `ids` is a shaping delta."""
        if any(map(is_shaping, ids)) and not link.is_far and self.is_eager(namespace, link):
            self._edge(namespace, link).is_settled = True

    def _edge(self, namespace: str, link: Link) -> Edge:
        return self.of(namespace).setdefault(link.peer, Edge(self._begins_eager(link)))

    def _begins_eager(self, link: Link) -> bool:
        if link.is_far or self._views.is_in_mesh(link.peer):
            return False
        # A cluster that got only digests from its region would fetch the delta from another region.
        return link.place.is_in_other_cluster or not self._views.is_guest(link.peer)

    def forget(self, peer: PeerId) -> None:
        """Removes the peer's edge from every tree."""
        for tree in self._trees.values():
            tree.pop(peer, None)
