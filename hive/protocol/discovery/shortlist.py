"""The candidates of one lookup path: a bounded `NodeHeap` with constant-time membership tests.

`heap` is kept sorted, which is a valid heap for the base class. Beyond `candidates_max`, the
farthest candidate is dropped. A removed candidate can never be added again.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from enum import Enum, auto
from itertools import islice
from operator import itemgetter

from kademlia.node import Node, NodeHeap

from hive.protocol.discovery.contact import Contact, to_integer
from hive.wire.ids import PeerId


class Standing(Enum):
    """The progress of the query to a candidate."""

    KNOWN = auto()
    INTRODUCING = auto()
    ASKED = auto()
    ANSWERED = auto()


@dataclass(eq=False)
class Candidate(Node):  # type: ignore[misc]  # kademlia carries no types
    """A peer that a lookup may query. `source` is the responder that returned it, or None if it
    came from the routing table."""

    id: PeerId
    untrusted_address: bytes
    source: PeerId | None
    contact: Contact | None = None
    standing: Standing = Standing.KNOWN
    pages: int = 0
    pointer_count: int = 0
    horizon: int | None = None
    """The distance up to which the peer has listed its contacts, or None if it listed all."""
    queried_at: int = 0
    is_slow: bool = False
    is_doubtful: bool = False
    long_id: int = field(init=False)

    untrusted_pointer: bytes = field(init=False)
    """The pointer as first received. Most replies repeat exactly these bytes."""

    def __post_init__(self) -> None:
        self.long_id = to_integer(self.id)
        known = self.contact
        self.untrusted_pointer = known.pointer if known else self.id + self.untrusted_address


class Shortlist(NodeHeap):  # type: ignore[misc]  # kademlia carries no types
    """Candidates in order of distance to the target.

    Iteration yields the first `maxsize` that are not doubtful.
    """

    heap: list[tuple[int, Candidate]]
    distances: dict[bytes, int]
    """The distance of each candidate, by pointer. Most pointers in a reply are found here."""
    unasked: dict[PeerId, None]
    """The candidates that this path has not queried yet."""

    def __init__(self, target: Node, k: int, candidates_max: int) -> None:
        super().__init__(target, k)
        self._candidates_max = candidates_max
        self._held: dict[PeerId, Candidate] = {}
        self._removed: dict[PeerId, None] = {}
        self.distances, self.unasked = {}, {}

    def push(self, nodes: Candidate | list[Candidate]) -> None:
        """Adds candidates not seen before, and drops the farthest beyond the limit."""
        for node in nodes if isinstance(nodes, list) else [nodes]:
            if self.has_seen(node.id):
                continue
            distance = self.distance_of(node)
            self._held[node.id] = node
            self.distances[node.untrusted_pointer] = distance
            self.unasked[node.id] = None
            insort(self.heap, (distance, node), key=itemgetter(0))
            if len(self.heap) > self._candidates_max:
                self._forget(self.heap.pop()[1])

    def remove(self, peers: Iterable[PeerId]) -> None:
        """Removes candidates and prevents them from being added again."""
        for peer in peers:
            self._removed[peer] = None
            node = self._held.get(peer)
            if node is not None:
                del self.heap[self._index_of(node)]
                self._forget(node)

    def popleft(self) -> Candidate | None:
        """Removes and returns the nearest candidate."""
        if not self.heap:
            return None
        node = self.heap.pop(0)[1]
        self._forget(node)
        return node

    def get_node(self, node_id: PeerId) -> Candidate | None:
        return self._held.get(node_id)

    def has_seen(self, peer: PeerId) -> bool:
        """Whether the peer is a candidate or was removed."""
        return peer in self._held or peer in self._removed

    def walk(self) -> list[Candidate]:
        """All candidates, nearest first, including those that iteration skips."""
        return [node for _, node in self.heap]

    def __iter__(self) -> Iterator[Candidate]:
        trusted = (node for _, node in self.heap if not node.is_doubtful)
        return islice(trusted, self.maxsize)

    def __contains__(self, node: Node) -> bool:
        return node.id in self._held

    def distance_of(self, node: Candidate) -> int:
        """The candidate's XOR distance from the target."""
        position: int = self.node.long_id
        return position ^ node.long_id

    def _forget(self, node: Candidate) -> None:
        del self._held[node.id]
        self.unasked.pop(node.id, None)
        self.distances.pop(node.untrusted_pointer, None)

    def _index_of(self, node: Candidate) -> int:
        return bisect_left(self.heap, self.distance_of(node), key=itemgetter(0))
