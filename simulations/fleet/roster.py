"""Derives every fleet peer's identity and super-peers from its number."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache
from typing import Final

from hive.errors import ConfigError
from hive.protocol.membership.election import elect
from hive.protocol.membership.hierarchy import SEATS
from hive.protocol.state.place import Level, Place
from hive.trust.crypto.keys import Ed25519Key
from hive.trust.identity.issuing import identity_of
from hive.trust.records import AgentRecord, NodeRecord
from hive.wire.ids import Digest, Inception, PeerId, peer_id

from ..peers.world.federation import Federation

ORGS: Final = ("acme", "bell", "corp")


@dataclass(frozen=True, slots=True, kw_only=True)
class FleetConfig:
    """The size and layout of a fleet.

    `peer_count`: the number of peers.
    `cell_size`: peers in a cell, from 2 to 512.
    `cluster_count_max`: the most clusters. There is one for every two cells, and at least three.
    `contact_count`: how many members of its cell a peer knows at the start, an even number.
    Dissemination chooses its neighbours among them.
    `author_every`: one peer in this many has an agent, which writes one delta. A smaller fleet has
    one author.
    `for_all_every`: one author in this many writes to all cells; the others write to their own.
    `loss_ppm`: the loss rate of datagrams, and of frames, which a full send queue would drop.
    `is_apart`: cells are isolated from each other.
    """

    peer_count: int = 1_000
    cell_size: int = 125
    cluster_count_max: int = 26
    contact_count: int = 10
    author_every: int = 500
    for_all_every: int = 10
    loss_ppm: int = 0
    is_apart: bool = False

    def __post_init__(self) -> None:
        if not 2 <= self.cell_size <= 512 or self.peer_count < self.cell_size:
            raise ConfigError("a fleet needs at least one cell of 2 to 512 peers")
        if self.contact_count % 2 or self.contact_count < 2:
            raise ConfigError("contact_count must be even and positive")
        if self.cluster_count_max < 3 or min(self.author_every, self.for_all_every) < 1:
            raise ConfigError("a fleet needs at least three clusters and one author")
        if not 0 <= self.loss_ppm < 1_000_000:
            raise ConfigError("loss_ppm must be at least 0 and below 1,000,000")

    @property
    def cell_count(self) -> int:
        """The number of cells. The last may be smaller than the others."""
        return -(-self.peer_count // self.cell_size)

    @property
    def cluster_count(self) -> int:
        """The number of clusters. Cells are assigned to them in turn."""
        return min(self.cluster_count_max, max(3, self.cell_count // 2))

    @property
    def ring_count(self) -> int:
        """One ring per cluster with several cells, plus a global one; 0 for isolated cells."""
        if self.is_apart or self.cell_count < 2:
            return 0
        return 1 + max(0, min(self.cluster_count, self.cell_count - self.cluster_count))

    def numbers(self, cell: int) -> range:
        """The numbers of a cell's peers."""
        first = cell * self.cell_size
        return range(first, min(first + self.cell_size, self.peer_count))

    def cells_of(self, cluster: int) -> range:
        """The cells of a cluster."""
        return range(cluster, self.cell_count, self.cluster_count)

    def place(self, cell: int) -> Place:
        """The region, cluster and name of a cell."""
        cluster = cell % self.cluster_count
        return Place(f"region-{cluster % 3}", f"cluster-{cluster}", f"cell-{cell}")

    @property
    def authors(self) -> range:
        """The numbers of the peers that have an agent."""
        every = min(self.author_every, self.peer_count)
        return range(every - 1, self.peer_count, every)

    def writes_for_all(self, author: int) -> bool:
        """Whether the peer's agent writes to the namespace that all cells subscribe to."""
        return self.authors.index(author) % self.for_all_every == 0


@dataclass(frozen=True, slots=True)
class Ring:
    """The expected members of a super-peer ring, with their peer numbers."""

    level: Level
    members: dict[PeerId, int]


class Roster:
    """The identities and elected super-peers of a fleet, each computed once per process."""

    def __init__(self, config: FleetConfig, federation: Federation) -> None:
        self.config = config
        self._orgs = [Inception(federation.orgs[name].record.record.inception) for name in ORGS]
        self.agents = {self._agent(number): number for number in config.authors}
        """The peer number of each agent, by identity."""
        self.peers = cache(self._peers)
        self.speakers = cache(self._speakers)
        self.cluster_speakers = cache(self._cluster_speakers)
        self.rings = cache(self._rings)

    def _peers(self, cell: int) -> dict[PeerId, int]:
        """The ids of a cell's members, with their numbers."""
        return {self._id(number): number for number in self.config.numbers(cell)}

    def _id(self, number: int) -> PeerId:
        org = self._orgs[number % len(ORGS)]
        key, following = key_of(number, "node").public, Digest(digest_of(number, "next"))
        return peer_id(identity_of(NodeRecord, org, key, following), org)

    def _agent(self, number: int) -> Inception:
        key, following = key_of(number, "agent").public, Digest(digest_of(number, "agent-next"))
        return identity_of(AgentRecord, self._orgs[number % len(ORGS)], key, following)

    def _elected(self, scope: str, candidates: dict[PeerId, int]) -> dict[PeerId, int]:
        orgs = [(peer, self._orgs[number % len(ORGS)]) for peer, number in candidates.items()]
        return {peer: candidates[peer] for peer in elect(scope, orgs, SEATS)}

    def _speakers(self, cell: int) -> dict[PeerId, int]:
        """The super-peers of a cell."""
        return self._elected(self.config.place(cell).cell_scope, self.peers(cell))

    def _cluster_speakers(self, cluster: int) -> dict[PeerId, int]:
        """The super-peers that represent a cluster in the global ring."""
        cells = self.config.cells_of(cluster)
        candidates = {peer: at for cell in cells for peer, at in self.speakers(cell).items()}
        return self._elected(self.config.place(cluster).cluster_scope, candidates)

    def _rings(self) -> tuple[Ring, ...]:
        """All rings. A ring exists only if it connects at least two cells or clusters."""
        if not self.config.ring_count:
            return ()
        clusters = range(min(self.config.cluster_count, self.config.cell_count))
        cells = [self.config.cells_of(cluster) for cluster in clusters]
        rings = [_ring(Level.CLUSTER, map(self.speakers, each)) for each in cells if len(each) > 1]
        if len(clusters) > 1:
            rings.append(_ring(Level.REGION, map(self.cluster_speakers, clusters)))
        return tuple(rings)


def _ring(level: Level, groups: Iterable[dict[PeerId, int]]) -> Ring:
    return Ring(level, {peer: number for group in groups for peer, number in group.items()})


def key_of(number: int, purpose: str) -> Ed25519Key:
    """The peer's key for a purpose."""
    return Ed25519Key(digest_of(number, purpose))


def digest_of(number: int, purpose: str) -> bytes:
    """32 bytes derived from a peer's number and a purpose."""
    return hashlib.sha256(f"fleet {purpose} {number}".encode()).digest()
