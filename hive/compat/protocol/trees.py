"""The edge tables of the broadcast trees that arrival order shaped. No node uses them."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable

from hive.lazy_dataclass import dataclass
from hive.protocol.dissemination.edges import Link, Views
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId

LATE_WAITS = 4

# Constants of the compiled kernel.
PAST_THE_TREE = 255
ASIDE = 8
LAZY = 3
SETTLED = 4
IS_ASIDE = 2
PAST_TREE = 6


def took(c: object, i: int, k: int, d: int) -> None:
    """Marked an edge of the kernel as settled. Its edges no longer have that state."""


def shapes(id: bytes) -> bool:
    """True for one id in 32. The edges that such a *shaping* delta crosses become *settled*:
    ordinary duplicates do not prune them."""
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

    def keep(self, namespace: str, link: Link) -> None:
        """Makes the edge eager, unless the link is part of a mesh."""
        self._edge(namespace, link).set(not self._views.is_in_mesh(link.peer))

    def cut(self, namespace: str, link: Link) -> None:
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

    def took(self, namespace: str, link: Link, ids: Iterable[bytes]) -> None:
        """Marks an eager edge within the region as settled if any of `ids` is a shaping delta."""
        if any(map(shapes, ids)) and not link.is_far and self.is_eager(namespace, link):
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
