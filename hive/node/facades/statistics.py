"""Snapshots of the peer's counters and table sizes, for `hive status` and the metrics."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import asdict
from typing import NamedTuple

from hive.node import clocks
from hive.protocol.limits.space import Resource
from hive.protocol.membership.cell import Tally
from hive.protocol.peer import Peer
from hive.protocol.state.place import Level
from hive.wire.ids import Inception, PeerId


class Queues(NamedTuple):
    """How many deltas and trust records wait for a dependency, and local writes for ingress."""

    delta_count: int
    record_count: int
    draft_count: int


class PeerBudget(NamedTuple):
    health_permille: int
    left_permille: int
    is_blocked: bool


class StoreShare(NamedTuple):
    org: bytes
    bytes_count: int
    log_count: int
    entity_count: int


class Group(NamedTuple):
    """One membership group: this node's cell, or a ring of super-peers."""

    states: Mapping[str, int]
    dropped: Mapping[str, int]
    health_score: int


class Discovery(NamedTuple):
    contact_count: int
    contacts_by_regions: Mapping[str, int]
    finished_count: int
    events: Mapping[str, int]


class Providers(NamedTuple):
    stored_by: Mapping[str, int]
    """For each name that this node provides, how many peers store its record."""
    sought: list[str]
    name_counts: Mapping[str, int]
    events: Mapping[str, int]


class Replication(NamedTuple):
    neighbours: Mapping[str, Mapping[str, int]]
    push_events: Mapping[str, int]
    reconciliation_events: Mapping[str, int]


class Statistics:
    def __init__(self, peer: Peer) -> None:
        self._peer, self._core = peer, peer.core

    def queues(self) -> Queues:
        peer = self._peer
        return Queues(
            len(peer.ingress.waiting), peer.record_sync.orphan_count, peer.authoring.queued_count
        )

    def budget_accounts(self) -> Mapping[str, int]:
        """The number of rate-limit accounts of each kind."""
        return self._core.budgets.account_counts

    def budget_of(self, peer: PeerId) -> PeerBudget:
        budgets, now_us = self._core.budgets, clocks.read().monotonic_us
        return PeerBudget(
            budgets.health(peer),
            budgets.left_permille(peer, now_us),
            budgets.is_shunned(peer, now_us),
        )

    @property
    def guaranteed_bytes(self) -> int:
        """The part of the store that each organisation can rely on."""
        return self._core.quotas.guaranteed_bytes

    @property
    def capacity_bytes(self) -> int:
        """The size that the store can reach, within its limit and on its volume."""
        return self._core.quotas.capacity_bytes

    def held_back(self) -> dict[Inception, Resource]:
        """The organisations whose deltas are refused, with the resource that is short."""
        return self._peer.ingress.held_back.resources()

    def over_quota_namespaces(self) -> set[str]:
        """The namespaces that lack deltas because of any quota, not only a share."""
        refused = self._peer.ingress.held_back.refused_namespaces(self._peer.core.reader.has)
        return refused | self.held_back_namespaces()

    def held_back_namespaces(self) -> set[str]:
        """The namespaces that lack deltas of those organisations. For the event loop only."""
        return self._peer.ingress.held_back.incomplete_namespaces(self._peer.core.reader.has)

    def overflowed_namespaces(self) -> list[str]:
        """The namespaces with forgets that did not fit into the table of early forgets."""
        return self._peer.early_forgets.overflowed_namespaces()

    def unerased_namespaces(self) -> list[str]:
        """The namespaces outside the interest that still store a forgotten text."""
        return self._peer.early_forgets.unerased_namespaces()

    def store_shares(self) -> list[StoreShare]:
        """Each organisation's use of the store, largest first."""
        totals = self._core.quotas.totals()
        shares = (StoreShare(org, x.bytes_count, x.logs, x.entities) for org, x in totals)
        return sorted(shares, key=lambda share: -share.bytes_count)

    def group(self, level: Level) -> Group:
        """All figures are 0 for a ring that this node is not in."""
        states = Counter(dict.fromkeys(("alive", "suspect", "dead", "left", "introduced"), 0))
        if (swim := self._peer.hierarchy.group(level)) is None:
            return Group(states, Tally().as_dict(), 0)
        states.update(member.standing.name.lower() for member in swim.view)
        return Group(states, swim.tally.as_dict(), swim.health_score)

    def discovery(self) -> Discovery:
        main = self._peer.discovery
        scoped = {
            "+".join(each.scope.regions) or "*": len(each.discovery.table)
            for each in self._peer.directories.by_tag.values()
        }
        return Discovery(len(main.table), scoped, main.finished_count, asdict(main.counts))

    def providers(self) -> Providers:
        stored_by, names, events = Counter[str](), Counter[str](), Counter[str]()
        sought = set[str]()
        for each in self._peer.directories.providers:
            stored_by.update(each.provided)
            sought.update(each.sought)
            names.update(provided=len(each.provided), sought=len(each.sought))
            events.update(asdict(each.counts))
        return Providers(dict(stored_by), sorted(sought), names, events)

    def replication(self) -> Replication:
        replication = self._peer.replication
        views = {"cell": replication.disseminator.cell, "ring": replication.disseminator.ring}
        neighbours = {
            name: {"active": len(x.active), "passive": len(x.passive), "outlook": len(x.outlooks)}
            for name, x in views.items()
        }
        return Replication(
            neighbours, dict(replication.push_counts), dict(replication.reconciler.counters)
        )
