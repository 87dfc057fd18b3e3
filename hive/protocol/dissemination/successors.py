"""Successors: the links that keep an overlay connected.

Random views are connected only with high probability, and not at all after a partition in which
each side has filled its slots. So each node also keeps a link to the member with the next higher
rank. These links form a cycle through all members, as in Chord. The cycle depends only on
membership, so it closes again as soon as membership has healed.

A super-peer has one successor at each *distance*: in the rest of its cluster, in the rest of its
region, and in each other region. So in a region every node but one has a neighbour of higher rank,
and that one has a link to every region. `ranked_trees` relies on both.

A successor that declines or cannot be reached is skipped, and asked again with backoff. One that
cannot be a relay keeps its link, and a further candidate is linked too. Organisations take turns
among the candidates, so that one with many adjacent ids cannot supply them all.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from typing import Final

from hive.protocol.dissemination.events import Rank
from hive.protocol.dissemination.places import REGION_COUNT_MAX, Members
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.limits.bounded import in_turn
from hive.protocol.settings.dissemination import ViewConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId

CANDIDATE_COUNT_MAX: Final = 8
"""The members tried at one distance. It bounds the requests of a node that nobody accepts."""
ROOT_LINK_COUNT: Final = 2
"""A root's successors in each other region. With two, it can tell whether one is slow."""


class Successors:
    """Chooses the members that one view must be linked to."""

    def __init__(
        self, config: ViewConfig, own: PeerId, region: str, can_relay: Callable[[PeerId], bool]
    ) -> None:
        self._config = config
        self._own = own
        self._region = region
        self._can_relay = can_relay
        self.levels: dict[PeerId, int] = {}
        self.needed: list[PeerId] = []
        """The members whose links the last review relied on or asked for."""
        self._delays = Delays(4 * config.request_timeout_us, config.successor_retry_us)
        self._retries: dict[PeerId, Retry] = {}
        """The candidates that were asked and are not linked."""
        self.deadline: MonotonicUs | None = None
        """When to call `review`. None while every successor is linked."""

    def changed(self, now_us: MonotonicUs) -> None:
        """Schedules a review, because a member or a link has come or gone."""
        if self._config.successor_retry_us:
            self._review_by(now_us + self._config.fill_interval_us)

    def review(
        self,
        members: Members,
        is_linked: Callable[[PeerId], bool],
        is_pending: Callable[[PeerId], bool],
        now_us: MonotonicUs,
    ) -> list[PeerId]:
        """Returns the members to ask for a link, and updates `needed`.

        A link is needed until a nearer candidate is linked.
        """
        self.deadline = None
        self.needed = []
        retries = self._retries
        self._retries = {}
        to_ask: list[PeerId] = []
        is_root = not any(
            place.region == self._region and not self._is_lower(peer) and self._can_relay(peer)
            for peer, place in members.items()
        )
        for cycle in self._cycles(members):
            is_far = members[cycle[0]].region != self._region
            wanted_count = ROOT_LINK_COUNT if is_root and is_far else 1
            unlinked = []
            for peer in self._candidates(cycle, members):
                self.needed.append(peer)
                if not is_linked(peer):
                    unlinked.append(peer)
                    self._retries[peer] = retries.get(peer) or Retry(self._delays)
                elif self._can_relay(peer):
                    wanted_count -= 1
                if not wanted_count:
                    break
            if any(map(is_pending, unlinked)):
                self._review_by(now_us + self._config.request_timeout_us)
            elif unlinked:
                to_ask += self._next_attempt(unlinked, now_us)
        return to_ask

    def _candidates(self, cycle: list[PeerId], members: Members) -> list[PeerId]:
        """The next member, and then those that can relay. In this region, higher ones go first."""
        first, *others = in_turn(cycle, lambda peer: members[peer].org)
        if members[first].region == self._region:
            others.sort(key=self._is_lower)
        return [first, *islice(filter(self._can_relay, others), CANDIDATE_COUNT_MAX - 1)]

    def _next_attempt(self, unlinked: list[PeerId], now_us: MonotonicUs) -> list[PeerId]:
        """The candidate that has been due for longest, so that a slow one cannot block the rest."""
        peer = min(unlinked, key=lambda each: self._retries[each].due_us)
        retry = self._retries[peer]
        if not retry.is_due(now_us):
            self._review_by(retry.due_us)
            return []
        retry.attempted(now_us)
        self._review_by(now_us + self._config.request_timeout_us)
        return [peer]

    def predecessors(self, members: Members) -> list[PeerId]:
        """The members that this node directly follows, one at each distance."""
        return [cycle[-1] for cycle in self._cycles(members)]

    def _cycles(self, members: Members) -> list[list[PeerId]]:
        """For each distance, the members that follow this node in the order of ranks."""
        near: dict[bool, list[PeerId]] = {}
        far: dict[str, list[PeerId]] = {}
        for peer in sorted(members, key=lambda peer: (self._is_lower(peer), self._rank(peer))):
            place = members[peer]
            if place.region == self._region:
                near.setdefault(place.is_in_other_cluster, []).append(peer)
            else:
                far.setdefault(place.region, []).append(peer)
        return [*near.values(), *islice(far.values(), REGION_COUNT_MAX)]

    def _rank(self, peer: PeerId) -> Rank:
        return self.levels.get(peer, 0), peer

    def _is_lower(self, peer: PeerId) -> bool:
        return self._rank(peer) < self._rank(self._own)

    def _review_by(self, at_us: int) -> None:
        self.deadline = MonotonicUs(min(self.deadline or at_us, at_us))
