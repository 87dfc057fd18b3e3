"""Decides which links are eager, that is, which carry payloads.

In Plumtree, the order in which copies arrive shapes the tree, so concurrent deltas cut each cycle
in several places. Here each node instead grafts one neighbour of higher rank in its region, its
*parent*. Such edges cannot form a cycle, and `successors` leaves only one node in a region without
a parent. That *root* pushes what is written in its region to one neighbour in each other region.
The holders of a private namespace are linked by id and regardless of region (see `holder_links`),
so there the rank is the id and a parent may be anywhere.

An edge is eager in both directions while either end *holds* it: from its `Graft` until its `Prune`.

- A node holds the edge to its parent. No duplicate prunes that edge.
- A graft for a missing delta adds a *repair edge*. It is pruned by a later duplicate, or expires.
- At most `children_max` peers hold an edge to one node. A `Prune` sends a further one elsewhere.
- A neighbour that `probes` finds silent or slow is neither a parent nor the entry to its region.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import field
from typing import Final, NamedTuple

from hive.lazy_dataclass import dataclass
from hive.protocol.dissemination.edges import Link, Views
from hive.protocol.dissemination.events import Admissible, Rank
from hive.protocol.dissemination.messages import Graft, Prune
from hive.protocol.dissemination.missing import Missing
from hive.protocol.dissemination.probes import RelayProbes
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import SECOND_US, MonotonicUs
from hive.wire.ids import PeerId

HANDOVER_US: Final = 5 * SECOND_US
"""How long a former root still pushes to other regions, while the new root opens its links."""
LIFE_FACTOR: Final = 4
LIFE_MAX_US: Final = 600 * SECOND_US
"""Each expiry multiplies the life of a tree's repair edges by `LIFE_FACTOR`, up to this limit. Some
are always needed, such as one around a node that does not want the namespace."""


class Hold(NamedTuple):
    """When this node last needed an edge, and for which namespace."""

    needed_us: int
    namespace: str


@dataclass(slots=True)
class Tree:
    """The eager edges of the shared, or of the private, namespaces with one first segment.

    The two kinds rank nodes differently, so their edges together would form cycles.
    """

    repair_life_us: int
    parent: PeerId | None = None
    held: dict[PeerId, Hold] = field(default_factory=dict)
    """The edges that this node holds."""
    children: dict[PeerId, str] = field(default_factory=dict)
    """The peers that hold an edge to this node, each with the namespace of its graft."""
    root_until_us: int = 0
    has_announced: bool = False


class RankedTrees:
    """One node's edges. `send` is given each `Graft` and `Prune` that changes one."""

    def __init__(
        self,
        config: TreeConfig,
        own: PeerId,
        links: Mapping[PeerId, Link],
        views: Views,
        may: Admissible,
        probes: RelayProbes,
        missing: Missing,
        send: Callable[[Link, Graft | Prune], None],
    ) -> None:
        self._config = config
        self._own = own
        self._links = links
        self._views = views
        self._may = may
        self._probes = probes
        self._missing = missing
        self._send = send
        self._trees: BoundedMap[tuple[str, bool], Tree] = BoundedMap(config.tree_max)

    def of(self, namespace: str) -> Tree:
        """The namespace's tree, which is created if needed."""
        key = (namespace.partition("/")[0], self._views.is_shared(namespace))
        tree = self._trees.get(key)
        if tree is None:
            tree = Tree(LIFE_FACTOR * self._config.repair_us)
            self._trees.put(key, tree)
        return tree

    def is_eager(self, namespace: str, link: Link) -> bool:
        """Whether payloads of the namespace are pushed on this link."""
        tree = self.of(namespace)
        return link.peer in tree.held or link.peer in tree.children

    def eager_peers(self, namespace: str) -> list[PeerId]:
        """The peers of all links for which `is_eager` holds."""
        tree = self.of(namespace)
        return [peer for peer in self._links if peer in tree.held or peer in tree.children]

    # Parents and roots.

    def attach(self, namespace: str, now_us: MonotonicUs) -> Link | None:
        """Returns the link to the parent, after grafting it if it is new. None for a root."""
        tree = self.of(namespace)
        parent = self._choose_parent(tree, namespace)
        tree.parent = parent.peer if parent else None
        if parent is not None and not self._views.is_in_mesh(parent.peer):
            if parent.peer not in tree.held:
                self._send(parent, Graft(namespace, b""))
                self._missing.hurry(parent.peer, now_us)
            self.hold(namespace, parent, now_us)
        if not all(map(self._views.is_in_mesh, self._links)):
            self._probes.watch([parent.peer] if parent else [], now_us)
        for peer, hold in list(tree.held.items()):
            if now_us - hold.needed_us > tree.repair_life_us:
                tree.repair_life_us = min(LIFE_FACTOR * tree.repair_life_us, LIFE_MAX_US)
                self._release(tree, peer)
        return parent

    def _choose_parent(self, tree: Tree, namespace: str) -> Link | None:
        """A mesh comes first, so that only one of its members has a parent outside it."""
        views = self._views
        if views.is_shared(namespace):
            own_rank = views.rank(self._own)
            higher = [
                link
                for peer, link in self._links.items()
                if not link.is_far and views.rank(peer) > own_rank and views.is_member(peer)
            ]
        else:
            higher = [link for peer, link in self._links.items() if peer > self._own]

        def preference(link: Link) -> tuple[bool, bool, bool, int, bool, Rank]:
            return (
                views.is_in_mesh(link.peer),
                not link.is_far,
                link.peer == tree.parent,
                -link.refused_us,
                link.is_proven,
                views.rank(link.peer),
            )

        higher.sort(key=preference, reverse=True)
        return next((link for link in higher if self._can_relay(link, namespace)), None)

    def _can_relay(self, link: Link, namespace: str) -> bool:
        return (
            link.wants(namespace)
            and self._probes.is_usable(link)
            and self._views.carries(link.peer, namespace)
            and self._may(link.peer, namespace, ())
        )

    def entries(self, namespace: str, now_us: MonotonicUs) -> list[PeerId]:
        """For a root, one neighbour in each other region. Call `attach` first."""
        tree = self.of(namespace)
        views = self._views
        if tree.parent is None:
            tree.root_until_us = now_us + HANDOVER_US
        if now_us >= tree.root_until_us or not views.is_shared(namespace):
            return []
        far = [
            link
            for peer, link in self._links.items()
            if link.is_far and not views.is_in_mesh(peer) and self._can_relay(link, namespace)
        ]
        far.sort(
            key=lambda link: (link.is_proven, views.is_lasting(link.peer), views.rank(link.peer))
        )
        entries = list({link.place.region: link.peer for link in far}.values())
        if entries:
            self._probes.watch(entries, now_us)
        return entries

    def replace(self, peer: PeerId, now_us: MonotonicUs) -> None:
        """Gives up the edges to a peer that was demoted or whose link closed, and grafts others."""
        for _, tree in self._trees.items():
            if peer not in self._links:
                tree.children.pop(peer, None)
            if (hold := tree.held.get(peer)) is not None:
                self._release(tree, peer)
                self.attach(hold.namespace, now_us)

    # The edges that this node holds.

    def hold(self, namespace: str, link: Link, now_us: MonotonicUs) -> None:
        """Records that this node needs the edge. The caller sends the graft."""
        if self._views.is_in_mesh(link.peer):
            return
        held = self.of(namespace).held
        if link.peer not in held:
            link.grafting_until_us = now_us + self._config.next_us(link.is_far)
        held[link.peer] = Hold(now_us, namespace)

    def _release(self, tree: Tree, peer: PeerId) -> None:
        hold = tree.held.pop(peer)
        if peer in self._links:
            self._send(self._links[peer], Prune(hold.namespace))

    def on_duplicate(
        self,
        namespace: str,
        first: PeerId | None,
        second: Link,
        now_us: MonotonicUs,
        *,
        is_loaded: bool = False,
    ) -> None:
        """Prunes a repair edge that delivered one of two copies, or else an edge that should be
        lazy already. Under load, even a new repair edge is pruned."""
        kept_us = 0 if is_loaded else self._config.repair_us
        tree = self.of(namespace)
        self.attach(namespace, now_us)
        for peer in (second.peer, first):
            if peer in tree.held and now_us - tree.held[peer].needed_us > kept_us:
                self._release(tree, peer)
                return
        if self.is_eager(namespace, second) or self._views.is_in_mesh(second.peer):
            return
        if now_us >= second.next_prune_us:
            second.next_prune_us = now_us + self._config.reply_interval_us
            self._send(second, Prune(namespace))

    # The edges that other nodes hold.

    def on_graft(self, namespace: str, link: Link) -> None:
        """Adds a child, and prunes one if there are then too many."""
        children = self.of(namespace).children
        children[link.peer] = namespace
        if len(children) > self._config.children_max:
            surplus = self._surplus([self._links[peer] for peer in children])
            self._send(surplus, Prune(children.pop(surplus.peer)))

    def _surplus(self, children: list[Link]) -> Link:
        """The lowest child of the largest organisation, at the distance with the most children.

        A predecessor may have no other parent. It is the highest at its distance, so it stays.
        """
        by_distance: dict[tuple[int, bool, bool], list[Link]] = {}
        for link in children:
            distance = (link.place.layer, link.place.is_in_other_cluster, link.is_far)
            by_distance.setdefault(distance, []).append(link)
        largest = max(by_distance.values(), key=len)
        orgs = Counter(link.place.org for link in largest)
        return min(largest, key=lambda link: (-orgs[link.place.org], self._views.rank(link.peer)))

    def on_prune(self, namespace: str, link: Link, now_us: MonotonicUs) -> None:
        """A prune from a child releases its edge. One from another peer refuses this node."""
        tree = self.of(namespace)
        if link.peer in tree.children:
            del tree.children[link.peer]
        elif (hold := tree.held.pop(link.peer, None)) is not None:
            is_repeated = now_us < link.refused_us + self._config.reply_interval_us
            link.refused_us = now_us
            if tree.parent == link.peer:
                tree.parent = None
            if not is_repeated:  # or a node with one possible parent would graft it without pause
                self.attach(hold.namespace, now_us)
