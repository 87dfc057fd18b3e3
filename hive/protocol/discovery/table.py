"""The routing table, derived from the `kademlia` package's `RoutingTable`.

`find_neighbors` visits buckets in XOR order, so it returns exactly the k nearest contacts; the base
class walks left and right and stops early. Two more sets are kept beside the buckets. `siblings`
are the nearest contacts regardless of bucket (S/Kademlia, section 4.2). `passers` are recently
verified contacts, cached to avoid a second handshake. Only verified contacts are added. One is
removed after `fails_max` consecutive failed exchanges, or when SWIM declares it dead.

Each organisation is limited to a share of every bucket and of the siblings, so grinding ids near
this node gains nothing. With few known organisations the share is an even split, so that a
federation of one or two can still fill its tables. Each new organisation shrinks the share, and
contacts above it are evicted.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Collection, MutableMapping
from heapq import nsmallest
from typing import Final

from kademlia.node import Node
from kademlia.routing import RoutingTable

from hive.protocol.discovery.bucket import ID_BITS, Bucket
from hive.protocol.discovery.contact import Contact
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.ids import Inception, PeerId

ORGS_MET_MAX: Final = 4_096
"""Organisations remembered for computing shares. Shares reach their minimum far below this."""
FAILS_ANY: Final = 1 << 30
"""A failure limit that every contact meets."""


class Table(RoutingTable):  # type: ignore[misc]  # kademlia carries no types
    """All known contacts, indexed by distance."""

    buckets: list[Bucket]

    def __init__(self, own: PeerId, config: DiscoveryConfig) -> None:
        self.config = config
        self.own = Node(own)
        super().__init__(None, config.k, self.own)

    def flush(self) -> None:
        """Empties the table. Unlike the base class, ends the range exactly at the highest id."""
        self.buckets = [Bucket(0, 2**ID_BITS - 1, self.config)]
        self.siblings: dict[PeerId, Contact] = {}
        self.passers: dict[PeerId, Contact] = {}
        self._known_orgs: BoundedMap[Inception, None] = BoundedMap(ORGS_MET_MAX)
        self._siblings_per_org = self.config.siblings_per_org_max

    def contact(self, peer: PeerId) -> Contact | None:
        """Looks a contact up in its bucket, the siblings, the passers and the replacements."""
        for container in self._containers(peer):
            if peer in container:
                return container[peer]
        return None

    def get_bucket_for(self, node: Node) -> int:
        """The index of the bucket whose range holds the node."""
        return self._index_at(node.long_id)

    def _index_at(self, position: int) -> int:
        if len(self.buckets) == 1:
            return 0
        return bisect_right(self.buckets, position, key=lambda held: held.range[0]) - 1

    def add_contact(self, node: Contact) -> Contact | None:
        """Adds or refreshes a contact. If its bucket is full, may return an idle
        contact to ping.
        """
        if node.peer == self.own.id:
            return None
        known = self.contact(node.peer)
        if known is not None:
            node = known.updated_by(node).heard(node.heard_at)
        self._add_org(node.org)
        self._add_sibling(node)
        self._add_passer(node)
        return self._add_to_buckets(node)

    def _add_org(self, org: Inception) -> None:
        """Recomputes the shares for a new organisation, and evicts the contacts above them."""
        if org in self._known_orgs:
            return
        self._known_orgs.put(org, None)
        config, count = self.config, len(self._known_orgs)
        share = max(config.contacts_per_org_max, -(-config.k // count))
        for bucket in self.buckets:
            bucket.limit(share)
        self._siblings_per_org = max(config.siblings_per_org_max, -(-config.siblings_max // count))
        of_org: Counter[Inception] = Counter()
        for held in sorted(self.siblings.values(), key=self.own.distance_to):
            of_org[held.org] += 1
            if of_org[held.org] > self._siblings_per_org:
                del self.siblings[held.peer]

    def remove_contact(self, node: Node) -> None:
        """Removes a peer from its bucket, the siblings and the passers."""
        self.siblings.pop(node.id, None)
        self.passers.pop(node.id, None)
        self.buckets[self.get_bucket_for(node)].remove_node(node)

    def heard(self, peer: PeerId, now_us: int, rtt_us: int = 0) -> None:
        """Records activity, which makes the contact the most recent in its bucket."""
        if self._reorder_if_recent(peer, now_us):
            return
        self._update(peer, lambda contact: contact.heard(now_us, rtt_us), is_recent=True)

    def _reorder_if_recent(self, peer: PeerId, now_us: int) -> bool:
        """Fast path: if `heard_at` is recent enough, only reorders the contact and returns True."""
        nodes = self.buckets[self._index_at(int.from_bytes(peer, "big"))].nodes
        known = nodes.get(peer)
        if known is None or known.fails or now_us - known.heard_at >= self.config.heard_grain_us:
            return False
        nodes.move_to_end(peer)
        if peer in self.passers:
            self.passers[peer] = self.passers.pop(peer)
        return True

    def failed(self, peer: PeerId) -> None:
        """Counts a failed exchange, and removes the contact at `fails_max` consecutive failures."""
        known = self.contact(peer)
        if known is None:
            return
        if known.fails + 1 >= self.config.fails_max:
            self.remove_contact(known)
        else:
            self._update(peer, Contact.failed, is_recent=False)

    def suspected(self, peer: PeerId) -> None:
        """Counts a SWIM suspicion as a first failure. It may be wrong, so it never evicts alone."""
        known = self.contact(peer)
        if known is not None and known.fails == 0:
            self._update(peer, Contact.failed, is_recent=False)

    def touch(self, target: Node, now_us: int) -> None:
        """Records a lookup in the target's bucket."""
        self.buckets[self.get_bucket_for(target)].touch_last_updated(now_us)

    def lonely_buckets(self, now_us: int) -> list[Bucket]:
        """Buckets without a lookup for `refresh_interval_us`."""
        oldest = now_us - self.config.refresh_interval_us
        return [b for b in self.buckets if b.last_updated is None or b.last_updated <= oldest]

    def find_neighbors(self, node: Node, k: int) -> list[Contact]:
        """The k contacts nearest to `node`, nearest first, other than `node`."""
        return self.nearest(node.long_id, k, (node.id,))

    def nearest(
        self,
        position: int,
        count: int,
        without: Collection[PeerId] = (),
        fails_most: int = FAILS_ANY,
    ) -> list[Contact]:
        """The `count` nearest bucket contacts and siblings with at most `fails_most` failures."""
        pool, missing_count = dict(self.siblings), count + len(without)
        for bucket in self._in_order(position):
            pool.update(bucket.nodes)
            missing_count -= len([1 for held in bucket.nodes.values() if held.fails <= fails_most])
            if missing_count <= 0:
                break
        for peer in without:
            pool.pop(peer, None)
        sound = [held for held in pool.values() if held.fails <= fails_most]
        found = {held.long_id ^ position: held for held in sound}
        return [found[distance] for distance in sorted(found)[:count]]

    def _in_order(self, position: int) -> list[Bucket]:
        if len(self.buckets) == 1:
            return self.buckets
        return sorted(
            self.buckets,
            key=lambda held: (held.range[0] ^ position) >> held.free_bits << held.free_bits,
        )

    def network_bits(self) -> int:
        """An estimate of log2 of the network size, from the density of ids around this node."""
        position: int = self.own.long_id
        near = nsmallest(self.config.k, (c.long_id ^ position for c in self.siblings.values()))
        if not near:
            return 0
        return max(0, ID_BITS - near[-1].bit_length() + len(near).bit_length())

    def region_of(self, peer_count: int) -> int:
        """The distance from any target within which about `peer_count` peers are expected."""
        position: int = self.own.long_id
        near = nsmallest(self.config.k, (c.long_id ^ position for c in self.siblings.values()))
        return min(2**ID_BITS - 1, near[-1] * peer_count // len(near)) if near else 0

    def org_count(self) -> int:
        """The number of organisations in the buckets and siblings."""
        held = [contact for bucket in self.buckets for contact in bucket.nodes.values()]
        return len({contact.org: None for contact in (*held, *self.siblings.values())})

    def __len__(self) -> int:
        return sum(map(len, self.buckets))

    def _containers(self, peer: PeerId) -> tuple[MutableMapping[PeerId, Contact], ...]:
        bucket = self.buckets[self._index_at(int.from_bytes(peer, "big"))]
        return bucket.nodes, self.siblings, self.passers, bucket.replacement_nodes

    def _update(
        self, peer: PeerId, change: Callable[[Contact], Contact], *, is_recent: bool
    ) -> None:
        changed: Contact | None = None
        for container in self._containers(peer):
            if peer in container:
                changed = changed or change(container[peer])
                if is_recent:
                    del container[peer]
                container[peer] = changed

    def _add_sibling(self, node: Contact) -> None:
        position = self.own.long_id
        if node.peer not in self.siblings:
            of_org = [c for c in self.siblings.values() if c.org == node.org]
            if len(of_org) >= self._siblings_per_org:
                self._drop_farther(of_org, node, position)
            elif len(self.siblings) >= self.config.siblings_max:
                self._drop_farther(list(self.siblings.values()), node, position)
            else:
                self.siblings[node.peer] = node
            return
        self.siblings[node.peer] = node

    def _drop_farther(self, held: list[Contact], node: Contact, position: int) -> None:
        farthest = max(held, key=lambda other: other.long_id ^ position)
        if farthest.long_id ^ position > node.long_id ^ position:
            del self.siblings[farthest.peer]
            self.siblings[node.peer] = node

    def _add_passer(self, node: Contact) -> None:
        self.passers.pop(node.peer, None)
        self.passers[node.peer] = node
        if len(self.passers) > self.config.passers_max:
            del self.passers[next(iter(self.passers))]

    def _add_to_buckets(self, node: Contact) -> Contact | None:
        while True:
            index = self.get_bucket_for(node)
            bucket = self.buckets[index]
            is_full = len(bucket) >= self.config.k and node.peer not in bucket.nodes
            if is_full and self._may_split(bucket):
                # Split before adding: the limits per organisation could refuse the contact here.
                self.split_bucket(index)
                continue
            if bucket.add_node(node):
                return None
            oldest: Contact = bucket.head()
            is_silent = node.heard_at - oldest.heard_at >= self.config.probe_idle_us
            return oldest if is_silent else None

    def _may_split(self, bucket: Bucket) -> bool:
        if bucket.free_bits == 0:
            return False
        return bucket.has_in_range(self.own) or bucket.depth() % self.config.split_bits != 0
