"""One iterative lookup of the k peers nearest to a target.

It follows Maymounkov and Mazières 2002, section 2.3, with the disjoint paths of S/Kademlia
(Baumgart and Mies 2007, section 4.4).

Each of the d paths starts with a share of the known contacts. A peer belongs to the path that
queries it first (a *claim*), so one liar can mislead only one path. A path has up to alpha queries
in flight, and each reply frees a slot immediately. Once its beta nearest candidates have answered,
it queries all of its k nearest, and it is done when those have answered. A candidate that fails is
removed. One that is silent for `hedge_us` is *slow*, and the next is queried too. After
`patience_us` it is *doubtful* and no longer waited for, but a late reply still counts.

A *background* lookup (a join, refresh or publication) does not hedge, and has few queries open.
When many peers join at once, answers are slow because of handshakes, and hedging would add more.

A reply lists k peers, including dead ones, so it covers only a limited distance (its *horizon*). If
the k nearest responders reach beyond that, the nearest are asked for another page. Otherwise a live
peer just behind many dead ones would never be found.

Attackers want to hide records, so a record lookup goes further (`Thoroughness`). A path continues
until enough peers of different organisations have answered, and queries every candidate in the
region where `region_peers` are expected. It never stops early, so Sybils that are nearer or answer
first cannot displace honest peers (arXiv 2505.01139). More than `queries_max` of them on every path
would still succeed.

A candidate without a session needs a handshake first, which counts as part of its query. Once
`bad_pointers_max` of a responder's pointers prove unreachable, its other pointers are dropped.

A reply is valid only if its pointers are in strictly increasing distance. Pointers to this node and
to the responder are dropped. So are ids other than the target that are nearer to it than chance
allows at the estimated network size, because an attacker must have found them by brute force.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from heapq import nsmallest
from itertools import islice
from typing import Final

from kademlia.node import Node

from hive.lazy_dataclass import dataclass
from hive.protocol.discovery.bucket import ID_BITS
from hive.protocol.discovery.contact import Contact, split_pointer_untrusted, to_integer
from hive.protocol.discovery.shortlist import Candidate, Shortlist, Standing
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.ids import PEER_ID_BYTES, PeerId

BACKGROUND_OPEN_MAX: Final = 8
"""The most open queries of a background lookup over all paths, not counting doubtful ones."""


@dataclass(frozen=True, slots=True)
class Thoroughness:
    """What a path must query beyond the k nearest: every candidate within the distance `region`,
    and at least `diverse_count` responders, counting only a few per organisation."""

    region: int = 0
    diverse_count: int = 0
    width: int | None = None
    """The nearest candidates that each path asks in any case; None means k."""

    @property
    def is_plain(self) -> bool:
        """Whether the k nearest are enough."""
        return not self.region and not self.diverse_count


class Path:
    """One of the disjoint paths."""

    def __init__(
        self,
        target: Node,
        alpha: int,
        thoroughness: Thoroughness,
        config: DiscoveryConfig,
        open_max: int | None,
    ) -> None:
        self._config = config
        self._alpha = alpha
        self._thoroughness = thoroughness
        self._width = thoroughness.width or config.k
        self._queries = 0
        self._open_max = open_max
        self.shortlist = Shortlist(target, config.k, config.candidates_max)
        self.open: dict[PeerId, Candidate] = {}

    @property
    def is_done(self) -> bool:
        """Whether all required candidates answered, or the query limit is reached and
        none is open.
        """
        if self._queries >= self._config.queries_max and not self.open:
            return True
        if self._has_open_near_query():
            return False
        trusted = (pair for pair in self.shortlist.heap if not pair[1].is_doubtful)
        return all(c.standing is Standing.ANSWERED for c in self._window(trusted))

    def _has_open_near_query(self) -> bool:
        """Whether a query to one of the k nearest is open and not yet doubtful."""
        heap, k = self.shortlist.heap, self._width
        for candidate in self.open.values():
            is_near = len(heap) <= k or self.shortlist.distance_of(candidate) < heap[k][0]
            if is_near and not candidate.is_doubtful:
                return True
        return False

    @property
    def overdue_at(self) -> int | None:
        """When the next open query becomes slow or doubtful. `open` is ordered by start time."""
        patience_at: int | None = None
        for candidate in self.open.values():
            if not candidate.is_slow:
                hedge_at = candidate.queried_at + self._config.hedge_us
                return hedge_at if patience_at is None else min(hedge_at, patience_at)
            if not candidate.is_doubtful and patience_at is None:
                patience_at = candidate.queried_at + self._config.patience_us
        return patience_at

    def mark_overdue(self, now_us: int) -> None:
        """Marks overdue queries as slow or doubtful. Their replies still count."""
        for candidate in self.open.values():
            age_us = now_us - candidate.queried_at
            candidate.is_slow = age_us >= self._config.hedge_us
            candidate.is_doubtful = age_us >= self._config.patience_us

    def next_queries(self, claims: dict[PeerId, Path], now_us: int) -> list[Candidate]:
        """Claims and returns the candidates to query now."""
        allowed = self._config.queries_max - self._queries
        if self._open_max is not None:
            open_count = sum(not c.is_doubtful for c in self.open.values())
            if open_count >= self._open_max:
                return []
            allowed = min(allowed, self._open_max - open_count)
        nearest = self._nearest_responsive(claims)
        if all(c.standing is Standing.ANSWERED for c in nearest[: self._config.beta]):
            room = self._config.k
        else:
            room = self._alpha - sum(not c.is_slow for c in self.open.values())
        room = max(0, min(room, allowed))
        wanted = [c for c in nearest if c.standing is Standing.KNOWN][:room]
        for candidate in wanted:
            candidate.standing = Standing.INTRODUCING
            candidate.queried_at = now_us
            claims[candidate.id] = self
            del self.shortlist.unasked[candidate.id]
            self.open[candidate.id] = candidate
        self._queries += len(wanted)
        return wanted

    def _nearest_responsive(self, claims: dict[PeerId, Path]) -> list[Candidate]:
        heap = self.shortlist.heap
        if len(claims) > self._queries:
            known = Standing.KNOWN
            claimed = [c.id for _, c in heap if c.standing is known and c.id in claims]
            self.shortlist.remove([peer for peer in claimed if claims[peer] is not self])
        return list(self._window(pair for pair in heap if not pair[1].is_slow))

    def _window(self, pairs: Iterable[tuple[int, Candidate]]) -> Iterable[Candidate]:
        """The candidates that must answer before the path is done, nearest first."""
        if self._thoroughness.is_plain:
            return (candidate for _, candidate in islice(pairs, self._config.k))
        return self._wide_window(pairs)

    def _wide_window(self, pairs: Iterable[tuple[int, Candidate]]) -> Iterator[Candidate]:
        thoroughness, share = self._thoroughness, self._config.contacts_per_org_max
        diverse_count = 0
        of_org: dict[bytes, int] = {}
        for count, (distance, candidate) in enumerate(pairs):
            is_enough = count >= self._width and diverse_count >= thoroughness.diverse_count
            if is_enough and distance > thoroughness.region:
                return
            if candidate.contact is None:
                diverse_count += 1
            else:
                org = candidate.contact.org
                of_org[org] = of_org.get(org, 0) + 1
                diverse_count += of_org[org] <= share
            yield candidate


class Lookup:
    """The disjoint paths towards one target, and the path that claimed each peer."""

    def __init__(
        self,
        target: bytes,
        own: PeerId,
        start: Sequence[Contact],
        path_count: int,
        network_bits: int,
        config: DiscoveryConfig,
        thoroughness: Thoroughness | None,
        *,
        is_background: bool = False,
    ) -> None:
        if is_background:
            config = replace(config, hedge_us=config.patience_us)
        self.target = Node(target)
        self._own = own
        self._config = config
        self._nearest_plausible = 1 << max(0, ID_BITS - network_bits - config.closeness_margin_bits)
        self._claims: dict[PeerId, Path] = {}
        self._bad_pointer_counts: dict[PeerId, int] = {}
        alpha = max(config.beta, config.alpha // path_count)
        self._thoroughness = thoroughness or Thoroughness()
        open_max = None
        if is_background:
            open_max = max(1, BACKGROUND_OPEN_MAX // max(1, min(path_count, len(start))))
        self._paths = [
            Path(self.target, alpha, self._thoroughness, config, open_max)
            for _ in range(path_count)
        ]
        for index, contact in enumerate(start):
            path = self._paths[index % path_count]
            path.shortlist.push(Candidate(contact.peer, b"", None, contact))

    @property
    def is_done(self) -> bool:
        """Whether every path is done."""
        return all(path.is_done for path in self._paths)

    @property
    def overdue_at(self) -> int | None:
        """When the next open query on any path reaches the age `hedge_us` or `patience_us`."""
        times = [at for path in self._paths if (at := path.overdue_at) is not None]
        return min(times, default=None)

    def mark_overdue(self, now_us: int) -> None:
        """Marks the overdue queries on every path."""
        for path in self._paths:
            path.mark_overdue(now_us)

    def next_queries(self, now_us: int) -> list[Candidate]:
        """The candidates to contact now, on all paths."""
        wanted: list[Candidate] = []
        for path in self._paths:
            if path.shortlist.unasked:
                wanted += path.next_queries(self._claims, now_us)
        return wanted

    def candidate(self, peer: PeerId) -> Candidate | None:
        """The peer's candidate entry, if a query to it is open."""
        path = self._claims.get(peer)
        return path.open.get(peer) if path is not None else None

    def next_pages(self, now_us: int) -> list[Candidate]:
        """The responders to ask for another page, because their last page ended nearer to the
        target than the k-th nearest responder."""
        answered = sorted(self._answered(), key=lambda c: int(c.long_id ^ self.target.long_id))
        nearest = answered[: self._config.k]
        edge = None
        if len(nearest) == self._config.k:
            edge = nearest[-1].long_id ^ self.target.long_id
        wanted = [
            candidate
            for candidate in nearest[: self._config.beta * len(self._paths)]
            if candidate.horizon is not None
            and (edge is None or candidate.horizon < edge)
            and candidate.pages < self._config.pages_max
        ]
        for candidate in wanted:
            candidate.standing = Standing.ASKED
            candidate.queried_at = now_us
            self._claims[candidate.id].open[candidate.id] = candidate
        return wanted

    def answered(
        self, peer: PeerId, untrusted_pointers: Sequence[bytes], *, has_more: bool = False
    ) -> bool:
        """Completes a query with its last page. An invalid page fails it and returns False."""
        if not self.add_pointers(peer, untrusted_pointers):
            self.failed(peer)
            return False
        candidate = self._claims[peer].open.pop(peer)
        candidate.horizon = None
        if has_more and untrusted_pointers:
            farthest, _ = split_pointer_untrusted(untrusted_pointers[-1])
            candidate.horizon = to_integer(farthest) ^ self.target.long_id
        candidate.standing = Standing.ANSWERED
        candidate.is_slow = candidate.is_doubtful = False
        return True

    def add_pointers(self, peer: PeerId, untrusted_pointers: Sequence[bytes]) -> bool:
        """Adds the pointers of one page. Returns False if their distances do not increase."""
        position, farthest = self.target.long_id, -1
        shortlist = self._claims[peer].shortlist
        is_heeded = self._bad_pointer_counts.get(peer, 0) < self._config.bad_pointers_max
        distance_of = shortlist.distances.get
        news: list[Candidate] = []
        for pointer in untrusted_pointers:
            distance = distance_of(pointer)
            if distance is None:
                named = PeerId(pointer[:PEER_ID_BYTES])
                distance = int.from_bytes(named, "big") ^ position
                is_news = not shortlist.has_seen(named) and named not in (self._own, peer)
                if is_news and is_heeded and self._is_plausible(distance):
                    news.append(Candidate(named, pointer[PEER_ID_BYTES:], peer))
            if distance <= farthest:
                return False
            farthest = distance
        shortlist.push(news)
        return True

    def failed(self, peer: PeerId) -> None:
        """Removes a peer whose handshake or query failed."""
        path = self._claims.get(peer)
        candidate = path.open.pop(peer, None) if path is not None else None
        if path is None or candidate is None:
            return
        path.shortlist.remove([peer])
        if candidate.standing is Standing.INTRODUCING and candidate.source is not None:
            self._count_bad_pointer(candidate.source)

    def closest(self) -> tuple[Contact, ...]:
        """The k nearest that answered, over all paths, nearest first."""
        return tuple(nsmallest(self._config.k, self._responders(), key=self._distance))

    def holders(self) -> tuple[Contact, ...]:
        """The peers at which to store a record.

        These are the k nearest, plus the k nearest within the limit per organisation, so that no
        organisation can hold a key alone. If the key is contested, peers spread evenly over its
        region are added, up to `holders_max`.
        """
        ordered = sorted(self._responders(), key=self._distance)
        chosen = {contact.peer: contact for contact in ordered[: self._config.k]}
        of_org: dict[bytes, int] = {}
        diverse_count = 0
        for contact in ordered:
            of_org[contact.org] = of_org.get(contact.org, 0) + 1
            if of_org[contact.org] <= self._config.contacts_per_org_max:
                chosen[contact.peer] = contact
                diverse_count += 1
            if diverse_count == self._config.k:
                break
        if self._is_contested(ordered):
            within = [c for c in ordered if self._distance(c) <= self._thoroughness.region]
            chosen |= {contact.peer: contact for contact in self._spread(within, len(chosen))}
        return tuple(chosen.values())

    def _is_contested(self, ordered: Sequence[Contact]) -> bool:
        """Whether the k nearest peers are more than twice as dense as expected."""
        k = self._config.k
        if len(ordered) < k or not self._thoroughness.region:
            return False
        crowd = self._distance(ordered[k - 1]) * 2 * self._config.region_peers
        return crowd < self._thoroughness.region * k

    def _spread(self, within: Sequence[Contact], chosen_count: int) -> Sequence[Contact]:
        room = self._config.holders_max - chosen_count
        step = max(1, -(-len(within) // max(1, room)))
        return within[step - 1 :: step]

    def _answered(self) -> list[Candidate]:
        return [
            candidate
            for path in self._paths
            for candidate in path.shortlist.walk()
            if candidate.standing is Standing.ANSWERED
        ]

    def _responders(self) -> list[Contact]:
        return [found.contact for found in self._answered() if found.contact is not None]

    def _distance(self, contact: Contact) -> int:
        return int(contact.long_id ^ self.target.long_id)

    def _is_plausible(self, distance: int) -> bool:
        return distance == 0 or distance >= self._nearest_plausible

    def _count_bad_pointer(self, source: PeerId) -> None:
        self._bad_pointer_counts[source] = self._bad_pointer_counts.get(source, 0) + 1
        if self._bad_pointer_counts[source] != self._config.bad_pointers_max:
            return
        for path in self._paths:
            path.shortlist.remove(
                [
                    candidate.id
                    for candidate in path.shortlist.walk()
                    if candidate.source == source and candidate.standing is Standing.KNOWN
                ]
            )
