"""A routing table bucket, derived from the `kademlia` package's `KBucket`.

It differs from the base class in five ways. It reads no clock. Adding a known contact updates its
addresses as well as its position. Contacts and replacements are limited per organisation and
subnet. There are at most k replacements instead of 5 k. The depth is computed from the id range,
not from the prefix that the members happen to share.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Iterable
from itertools import chain

from kademlia.routing import KBucket

from hive.protocol.discovery.contact import Contact
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.ids import PEER_ID_BYTES, Inception, PeerId

ID_BITS = 8 * PEER_ID_BYTES


class Bucket(KBucket):  # type: ignore[misc]  # kademlia carries no types
    """The contacts whose ids are in `range` (inclusive), least recently seen first."""

    range: tuple[int, int]
    nodes: OrderedDict[PeerId, Contact]
    replacement_nodes: OrderedDict[PeerId, Contact]
    last_updated: int | None
    """Monotonic time in microseconds of the last lookup in this range, or None."""
    org_share: int
    """Contacts allowed per organisation. The table sets it with `limit`."""

    def __init__(self, lower: int, upper: int, config: DiscoveryConfig) -> None:
        self.config = config
        self.org_share = config.contacts_per_org_max
        super().__init__(lower, upper, config.k, replacementNodeFactor=1)

    def touch_last_updated(self, now_us: int | None = None) -> None:
        """Records a lookup in this range at `now_us`. The base class calls it without a time."""
        self.last_updated = now_us

    @property
    def free_bits(self) -> int:
        """The number of low id bits that vary within the range."""
        return (self.range[1] - self.range[0] + 1).bit_length() - 1

    def depth(self) -> int:
        """The length of the prefix that all ids in the range share."""
        return ID_BITS - self.free_bits

    def add_node(self, node: Contact) -> bool:
        """Adds or refreshes a contact. Returns False only if the bucket is full."""
        if node.peer in self.nodes:
            self._refresh(self.nodes, node)
            return True
        if not self.admits(node):
            self._add_replacement(node)
            return True
        if len(self) < self.ksize:
            self.replacement_nodes.pop(node.peer, None)
            self.nodes[node.peer] = node
            return True
        self._add_replacement(node)
        return False

    def admits(self, node: Contact) -> bool:
        """Whether the contact's organisation and subnet are both below their limits."""
        return self._is_within_limits(self.nodes.values(), node)

    def limit(self, org_share: int) -> None:
        """Sets the limit per organisation, and evicts the least recently seen contacts above it."""
        self.org_share = org_share
        for container in (self.nodes, self.replacement_nodes):
            of_org: Counter[Inception] = Counter()
            for peer, held in reversed(list(container.items())):
                of_org[held.org] += 1
                if of_org[held.org] > org_share:
                    del container[peer]

    def remove_node(self, node: Contact) -> None:
        """Removes a contact and promotes the newest replacement that fits the diversity limits."""
        self.replacement_nodes.pop(node.peer, None)
        if self.nodes.pop(node.peer, None) is None:
            return
        for peer in reversed(self.replacement_nodes):
            if self.admits(self.replacement_nodes[peer]):
                self.nodes[peer] = self.replacement_nodes.pop(peer)
                return

    def split(self) -> tuple[Bucket, Bucket]:
        """Splits the range in half and distributes the contacts, then the replacements."""
        middle = (self.range[0] + self.range[1]) // 2
        low = Bucket(self.range[0], middle, self.config)
        high = Bucket(middle + 1, self.range[1], self.config)
        for half in (low, high):
            half.touch_last_updated(self.last_updated)
            half.org_share = self.org_share
        for node in chain(self.nodes.values(), self.replacement_nodes.values()):
            half = low if node.long_id <= middle else high
            half.add_node(node)
        return low, high

    def _add_replacement(self, node: Contact) -> None:
        if node.peer in self.replacement_nodes:
            self._refresh(self.replacement_nodes, node)
        elif self._is_within_limits(self.replacement_nodes.values(), node):
            self.replacement_nodes[node.peer] = node
            if len(self.replacement_nodes) > self.max_replacement_nodes:
                self.replacement_nodes.popitem(last=False)

    def _refresh(self, container: OrderedDict[PeerId, Contact], node: Contact) -> None:
        container[node.peer] = container.pop(node.peer).updated_by(node).heard(node.heard_at)

    def _is_within_limits(self, held: Iterable[Contact], node: Contact) -> bool:
        of_org = of_subnet = 0
        for other in held:
            of_org += other.org == node.org
            of_subnet += other.subnet == node.subnet
        return of_org < self.org_share and of_subnet < self.config.contacts_per_subnet_max
