"""This node's contact with the federation."""

from __future__ import annotations

from hive.node import clocks
from hive.protocol.certified_log.entries import Voter
from hive.protocol.connections.handshake import KnownPeer
from hive.protocol.core import Core
from hive.protocol.dissemination.disseminator import within
from hive.protocol.membership.hierarchy import Hierarchy
from hive.protocol.peer import Peer
from hive.protocol.state.freshness import NEVER_US
from hive.protocol.state.stalls import Stall
from hive.trust.identity.standbys import marked_nodes
from hive.wire.ids import PeerId, peer_id
from hive.wire.version import Versions


def freshness_age_ms(core: Core) -> int | None:
    """The age of the newest freshness statement; None if none has arrived since the start."""
    age_us = core.freshness.age_us(clocks.read())
    return None if age_us >= NEVER_US else age_us // 1_000


class Network:
    def __init__(self, peer: Peer) -> None:
        self._core = peer.core
        self._peer = peer

    @property
    def is_alone(self) -> bool:
        """True if none of the known peers answers."""
        return not self._peer.known or self._peer.handshakes.is_alone

    @property
    def has_joined(self) -> bool:
        """True once this node has a link and has finished its first search for peers."""
        return bool(self._core.connected) and not self._peer.discovery.is_joining()

    @property
    def is_comparing(self) -> bool:
        """True until this node has compared its replica with those of its new peers."""
        return bool(self._peer.replication.reconciler.uncompared)

    @property
    def is_fetching_cut_offs(self) -> bool:
        """True until this node has the cut-off deltas of its organisation that a peer offered."""
        return self._peer.healing.branches.is_fetching_offered

    @property
    def store_failure_count(self) -> int:
        """The commits that have failed since the start. Each may have dropped a peer's deltas."""
        return self._peer.dispatcher.store_failure_count

    @property
    def timeout_stretch(self) -> int:
        """The factor by which this node lengthens its timeouts. 1 unless it is overloaded."""
        return self._core.timeout_clock.stretch

    def catch_up(self) -> tuple[int, dict[PeerId, int]]:
        """The deltas fetched in the latest catch-up, and those still to come from each peer."""
        return self._peer.replication.reconciler.catch_up(clocks.read().monotonic_us)

    def held_push_count(self) -> int:
        """The pushes that neighbours say they hold until this node has taken earlier ones."""
        return self._peer.replication.backlog_count(clocks.read())

    def has_fetched_from(self, peer: PeerId) -> bool:
        """Whether this node has everything that its last comparison with the peer found."""
        return self._peer.replication.reconciler.has_fetched_from(peer, clocks.read().monotonic_us)

    def caught_up_peers(self) -> list[PeerId]:
        """The peers with an open stream, except those that are in their first catch-up."""
        return [peer for peer in self._core.connected if peer not in self._peer.new_peers.peers]

    def linked_peers(self) -> list[PeerId]:
        """The peers with an open stream."""
        return list(self._core.connected)

    def linked_pools(self) -> dict[str, tuple[Voter, ...]]:
        """For a node outside any pool: the members of its organisation's pools, by pool name."""
        org = self._core.own.org
        standbys = [peer_id(chain.identity, org) for chain in marked_nodes(self._core.trust, org)]
        return {
            hello.pool: hello.committed[0].members.members
            for peer, hello in self._peer.pool_links.hellos.items()
            if peer in standbys and hello.committed
        }

    def may_hold_interest(self, contact: KnownPeer) -> bool:
        """Whether a contact's organisation may hold every prefix that this node replicates."""
        holders = self._core.access.holders
        wanted = within(self.interest, holders.prefixes(self._core.own.org))
        return all(contact.chain.org in holders.of(prefix) for prefix in wanted)

    def stalls(self) -> list[Stall]:
        """The work that waits for other nodes and makes no progress."""
        return self._core.stalls.current(clocks.read().monotonic_us)

    @property
    def versions(self) -> Versions:
        """The wire protocols that this node accepts."""
        return self._core.formats.versions

    @property
    def interest(self) -> list[str]:
        """The prefixes that this node replicates."""
        return list(self._peer.replication.disseminator.interest)

    @property
    def topology(self) -> Hierarchy:
        """The cells, clusters and super-peers, for queries only."""
        return self._peer.hierarchy

    def contacts(self) -> list[KnownPeer]:
        """The peers that have proved their identity, including those that are now dead."""
        return [each for _, each in self._peer.known.items()]

    def org_contacts(self) -> list[KnownPeer]:
        """The contacts that belong to this node's organisation."""
        return [each for each in self.contacts() if self.is_of_own_org(each)]

    def is_of_own_org(self, contact: KnownPeer) -> bool:
        return contact.chain.org == self._core.own.org

    def contact(self, peer: PeerId) -> KnownPeer | None:
        return self._peer.known.get(peer)

    def former_addresses(self) -> list[tuple[str, int]]:
        """The addresses of peers that have been dropped from the contacts."""
        return [(each.host, each.port) for each in self._peer.bootstrap.former]

    def provided_by(self, peer: PeerId) -> list[str]:
        """The namespaces for which a lookup found this peer."""
        providers = self._peer.directories.providers
        return sorted({name for each in providers for name in each.names_of(peer)})

    @property
    def connected_count(self) -> int:
        """The number of peers with an open stream."""
        return len(self._core.connected)

    def is_connected(self, peer: PeerId) -> bool:
        """True for a peer with an open stream, and for this node."""
        return peer == self._core.own.peer or peer in self._core.connected

    def is_fresh(self) -> bool:
        """True if a recent freshness statement allows this node to write."""
        return self._core.freshness.is_fresh(clocks.read())

    def freshness_age_ms(self) -> int | None:
        return freshness_age_ms(self._core)

    def describe_freshness(self) -> str:
        return self._core.freshness.described(clocks.read())

    def is_fresh_within_org(self) -> bool:
        return self._core.freshness.is_fresh_within_org(clocks.read())

    def is_clock_ahead(self) -> bool:
        """True if the issuers' freshness statements show that this node's clock is ahead."""
        return self._core.freshness.is_clock_ahead(clocks.read())

    def silent_issuers(self) -> list[bytes]:
        """The issuers whose freshness statements are missing."""
        return list(self._core.freshness.silent_issuers(clocks.read()))

    @property
    def is_signing_freshness(self) -> bool:
        return self._peer.freshness_gossip.is_signing

    def retry_freshness(self) -> None:
        """Makes the next tick sign a freshness statement, after a key has become available."""
        self._peer.freshness_gossip.retry()
