"""Successors: the links that keep an overlay connected.

Random views are connected only with high probability, and not at all after a partition in which
each side has filled its slots. So each node also keeps a link to the member with the next higher
peer id. These links form a cycle through all members, as in Chord. The cycle depends only on
membership, so it closes again as soon as membership has healed.

A super-peer has one successor at each *distance*: in the rest of its cluster, in the rest of its
region, and in other regions. A cluster and a region are therefore each connected by themselves, and
a delta need not leave them to reach all their nodes.

A successor that declines or cannot be reached is skipped, and asked again with backoff.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hive.protocol.dissemination.config import ViewConfig
from hive.protocol.dissemination.places import Members
from hive.protocol.limits.backoff import Delays, Retry
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId

CANDIDATE_COUNT_MAX: Final = 8
"""The members tried at one distance. It bounds the requests of a node that nobody accepts."""


class Successors:
    """Chooses the members that one view must be linked to."""

    def __init__(self, config: ViewConfig, own: PeerId, region: str) -> None:
        self._config, self._own, self._region = config, own, region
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
    ) -> tuple[list[PeerId], list[PeerId]]:
        """Returns the members to ask for a link, and those whose links are still needed.

        A link is needed until a nearer candidate is linked.
        """
        self.deadline = None
        retries, self._retries = self._retries, {}
        to_ask: list[PeerId] = []
        needed: list[PeerId] = []
        for candidates in self._cycles(members):
            unlinked = []
            for peer in candidates[:CANDIDATE_COUNT_MAX]:
                needed.append(peer)
                if is_linked(peer):
                    break
                unlinked.append(peer)
                self._retries[peer] = retries.get(peer) or Retry(self._delays)
            if any(map(is_pending, unlinked)):
                self._review_by(now_us + self._config.request_timeout_us)
            elif unlinked:
                to_ask += self._next_attempt(unlinked, now_us)
        return to_ask, needed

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
        """For each distance, the members that follow this node in the order of ids."""
        by_distance: dict[tuple[bool, bool], list[PeerId]] = {}
        for peer in sorted(members, key=lambda each: (each < self._own, each)):
            place = members[peer]
            distance = place.region != self._region, place.is_in_other_cluster
            by_distance.setdefault(distance, []).append(peer)
        return list(by_distance.values())

    def _review_by(self, at_us: int) -> None:
        self.deadline = MonotonicUs(min(self.deadline or at_us, at_us))
