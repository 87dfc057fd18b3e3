"""Links and edges: to whom a stream is open, what each wants, and how each tree uses it."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final, Protocol

from hive.protocol.dissemination.config import TreeConfig
from hive.protocol.dissemination.events import Place
from hive.trust.capability import covers_namespace
from hive.wire.clock import SECOND_US, MonotonicUs
from hive.wire.ids import PeerId

RESERVE_DIVISOR: Final = 4
"""An organisation below this part of a link's limits may exceed them, up to twice the limit."""


@dataclass(slots=True)
class Link:
    """An open stream to a neighbour."""

    peer: PeerId
    place: Place
    is_far: bool
    bytes_left: int
    refilled_at: MonotonicUs
    prefixes: tuple[str, ...] | None = None
    """What it wants; None until it said so."""
    told: tuple[str, ...] | None = field(default=None, kw_only=True)
    """What it was last told that this node wants."""
    unanswered: int = 0
    digests: dict[str, dict[bytes, int]] = field(default_factory=dict)
    digest_count: int = 0
    digests_of: dict[bytes, int] = field(default_factory=dict)
    busy_until: dict[bytes, int] = field(default_factory=dict)
    """For each organisation, when its reserved rate will have paid for what it sent."""

    def wants(self, namespace: str) -> bool:
        """Whether one of the prefixes it announced covers the namespace."""
        return any(covers_namespace(prefix, namespace) for prefix in self.prefixes or ())

    def affords(self, size: int, config: TreeConfig, now_us: MonotonicUs, org: bytes = b"") -> bool:
        """Takes bytes from what the link may carry; False, and nothing taken, where it lacks."""
        refill = (now_us - self.refilled_at) * config.link_refill_bytes_per_s // SECOND_US
        self.bytes_left = min(config.link_burst_bytes, self.bytes_left + refill)
        self.refilled_at = now_us
        burst, rate = config.link_burst_bytes, config.link_refill_bytes_per_s
        burst_us = burst * SECOND_US // rate
        busy_us = max(0, self.busy_until.get(org, 0) - now_us)
        busy_us += RESERVE_DIVISOR * size * SECOND_US // rate
        # An overdraft is repaid before an organisation above its reserve sends again.
        if size > self.bytes_left + (burst if busy_us <= burst_us else 0):
            return False
        self.bytes_left -= size
        self.busy_until[org] = now_us + min(busy_us, RESERVE_DIVISOR * burst_us)
        return True

    def may_announce(self, org: bytes, config: TreeConfig) -> bool:
        """Whether the next digest has room for an id of this organisation."""
        is_light = self.digests_of.get(org, 0) < config.digest_ids_max // RESERVE_DIVISOR
        return self.digest_count < config.digest_ids_max * (2 if is_light else 1)


def shapes(id: bytes) -> bool:
    """Whether the way of this delta makes the tree: one in 32, the same one for everybody."""
    return id[-1] % 32 == 0


@dataclass(slots=True)
class Edge:
    """How one tree uses one link, where it was said, and when the other side was told last.

    `is_settled`: a delta that shapes the tree came or went this way; only another such cuts it, or
    one that comes this way very late.
    """

    is_eager: bool
    pruned_at: MonotonicUs | None = None
    is_settled: bool = False

    def set(self, is_eager: bool) -> None:
        """Payloads go this way, or digests only."""
        self.is_eager = is_eager
        self.is_settled = self.is_settled and is_eager


class Views(Protocol):
    """What the trees ask of the partial views."""

    def is_in_mesh(self, peer: PeerId) -> bool:
        """Whether a link is one of a mesh, in which one hop reaches all."""

    def is_guest(self, peer: PeerId) -> bool:
        """Whether a link is for digests only."""

    def carries(self, peer: PeerId, namespace: str) -> bool:
        """Whether a link is part of the namespace's tree."""

    @property
    def outlooks(self) -> tuple[PeerId, ...]:
        """Peers of other orgs to whom own deltas go too."""


class Trees:
    """The edges of each namespace's tree; a new one begins like the one used last.

    A namespace that nobody spoke in yet would begin as a flood; namespaces of the same members
    have the same neighbours, so what one tree learnt is where the next begins.
    """

    def __init__(self, config: TreeConfig, views: Views) -> None:
        self._config = config
        self._views = views
        self._trees: OrderedDict[str, dict[PeerId, Edge]] = OrderedDict()

    def of(self, namespace: str) -> dict[PeerId, Edge]:
        """The edges said so far."""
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
        """Whether payloads go this way; where nothing was said, what the link begins with."""
        edge = self.of(namespace).get(link.peer)
        return self._begins_eager(link) if edge is None else edge.is_eager

    def is_settled(self, namespace: str, peer: PeerId) -> bool:
        """Whether only a delta that shapes the tree may cut this edge."""
        edge = self.of(namespace).get(peer)
        return edge is not None and edge.is_settled

    def keep(self, namespace: str, link: Link) -> None:
        """Payloads come this way from now on; a mesh has no edges."""
        self._edge(namespace, link).set(not self._views.is_in_mesh(link.peer))

    def cut(self, namespace: str, link: Link) -> None:
        """The other side gets payloads from elsewhere."""
        self._edge(namespace, link).set(False)

    def prune(self, namespace: str, link: Link, now_us: MonotonicUs) -> bool:
        """Cuts the edge; False where the other side was told so lately."""
        edge = self._edge(namespace, link)
        last, is_lazy = edge.pruned_at, not edge.is_eager
        if is_lazy and last is not None and now_us < last + self._config.reply_interval_us:
            return False
        edge.set(False)
        edge.pruned_at = now_us
        return True

    def took(self, namespace: str, link: Link, ids: Iterable[bytes]) -> None:
        """These deltas came or went this way: one that shapes the tree settles the edge."""
        if any(map(shapes, ids)) and not link.is_far and self.is_eager(namespace, link):
            self._edge(namespace, link).is_settled = True

    def _edge(self, namespace: str, link: Link) -> Edge:
        return self.of(namespace).setdefault(link.peer, Edge(self._begins_eager(link)))

    def _begins_eager(self, link: Link) -> bool:
        is_apart = self._views.is_in_mesh(link.peer) or self._views.is_guest(link.peer)
        return not (link.is_far or is_apart)

    def forget(self, peer: PeerId) -> None:
        """The link is gone from every tree."""
        for tree in self._trees.values():
            tree.pop(peer, None)
