"""The slots of a partial view, and their limits per organisation and for other regions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence

from hive.lazy_dataclass import dataclass
from hive.protocol.dissemination.events import Place
from hive.protocol.settings.dissemination import ViewConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId

Members = Mapping[PeerId, Place]

ORGS_COUNTED_MAX = 3
"""An organisation's share of the slots is computed as if at most this many existed."""
REGION_COUNT_MAX = 32
"""The other regions to which a view keeps successors."""
GUESTS_PER_REGION = 3


@dataclass(slots=True)
class Seat:
    """An occupied slot: since when, whether this node chose the peer, and if a stream is open."""

    since: MonotonicUs
    is_own_choice: bool
    is_linked: bool = False


class Places:
    """The slots of a view: active neighbours, *outlooks* and *successors* (further links that
    this node chose), and *guests* (peers that chose this node for such a link).

    No organisation may exceed its share of the active slots. Other regions together get at most
    half while local members can fill the rest, so that a delta that reaches a region spreads in it.
    """

    def __init__(self, config: ViewConfig, region: str) -> None:
        self._config = config
        self._region = region
        self.active: dict[PeerId, Seat] = {}
        self.outlooks: dict[PeerId, Seat] = {}
        self.successors: dict[PeerId, Seat] = {}
        self.guests: dict[PeerId, Seat] = {}
        self.guest_max = config.guest_max

    def count_regions(self, members: Members) -> None:
        """Adds guest slots for the successor links that come from each other region."""
        count = len({place.region for place in members.values()} - {self._region})
        self.guest_max = self._config.guest_max + GUESTS_PER_REGION * min(count, REGION_COUNT_MAX)

    def groups(self) -> tuple[dict[PeerId, Seat], ...]:
        """The active, outlook, successor and guest slots."""
        return self.active, self.outlooks, self.successors, self.guests

    def find(self, peer: PeerId) -> Seat | None:
        """The peer's slot in any group, or None."""
        for group in self.groups():
            if peer in group:
                return group[peer]
        return None

    def pop(self, peer: PeerId) -> Seat | None:
        """Removes and returns the peer's slot."""
        for group in self.groups():
            if peer in group:
                return group.pop(peer)
        return None

    def admit_guest(self, peer: PeerId, now_us: MonotonicUs, *, is_linked: bool) -> Seat | None:
        """Returns the peer's slot, after giving it a guest slot if it has none and one is free."""
        if self.find(peer) is None and len(self.guests) < self.guest_max:
            self.guests[peer] = Seat(now_us, False, is_linked)
        return self.find(peer)

    def inherit(self, linked: Iterable[PeerId], own: PeerId, now_us: MonotonicUs) -> None:
        """Turns the links of a mesh into active slots.

        Only the end with the smaller id counts a link as its own choice. If both did, no node would
        have a slot that it could give up for a peer that has too few neighbours.
        """
        for peer in linked:
            self.active[peer] = Seat(now_us, own < peer, True)

    def has_room(self, peer: PeerId, members: Members, *, is_asked: bool) -> bool:
        """Whether an active slot is free for the peer. The slots reserved by `own_choice_min` are
        available only if this node asked the peer."""
        if len(self.active) >= self._config.active_max or self.rivals(members)(peer):
            return False
        others = sum(1 for seat in self.active.values() if not seat.is_own_choice)
        return is_asked or others < self._config.active_max - self._config.own_choice_min

    def rivals(
        self, members: Members, asked: Sequence[PeerId] = ()
    ) -> Callable[[PeerId], list[PeerId]]:
        """Returns a function that lists the peers whose slots keep a given member out.

        These are the neighbours and `asked` peers that use up the share of its organisation, or of
        other regions. The list is empty if the member is within both limits.
        """
        org_max = self._org_max(members)
        far_max = self._far_max(members, org_max)

        def of(peer: PeerId) -> list[PeerId]:
            place = members[peer]
            held = [each for each in (*self.active, *asked) if each in members and each != peer]
            same = [each for each in held if members[each].org == place.org]
            if len(same) >= org_max:
                return same
            far = self._far(held, members)
            return far if place.region != self._region and len(far) >= far_max else []

        return of

    def _org_max(self, members: Members) -> int:
        """Active slots per organisation: all if one is known, half if two, otherwise a third."""
        known = min(ORGS_COUNTED_MAX, len({place.org for place in members.values()}))
        return -(-self._config.active_max // max(1, known))

    def _far_max(self, members: Members, org_max: int) -> int:
        """Active slots for other regions: half, or more if local members cannot fill the rest."""
        near = Counter(place.org for place in members.values() if place.region == self._region)
        taken = sum(min(count, org_max) for count in near.values())
        return max(self._config.active_max // 2, self._config.active_max - taken)

    def fitting(
        self, peers: Sequence[PeerId], asked: Sequence[PeerId], members: Members
    ) -> list[PeerId]:
        """The `peers` that fit the diversity limits together with each other and with `asked`."""
        chosen = [*asked]
        rivals = self.rivals(members, chosen)
        for peer in peers:
            if not rivals(peer):
                chosen.append(peer)
        return chosen[len(asked) :]

    def surplus(self, members: Members) -> list[PeerId]:
        """The candidates for eviction if the active view is too large.

        Non-members go first. Then come remote peers if other regions exceed their share, or else
        local ones, and among these the peers of organisations above their share.
        """
        if len(self.active) <= self._config.active_max:
            return []
        org_max, far = self._org_max(members), self._far(self.active, members)
        known = [peer for peer in self.active if peer in members]
        if len(known) < len(self.active):
            return [peer for peer in self.active if peer not in members]
        is_far_full = len(far) > self._far_max(members, org_max)
        pool = far if is_far_full else [peer for peer in known if peer not in far]
        held = Counter(members[peer].org for peer in known)
        return [peer for peer in pool if held[members[peer].org] > org_max] or pool

    def _far(self, peers: Iterable[PeerId], members: Members) -> list[PeerId]:
        return [peer for peer in peers if peer in members and self._region != members[peer].region]

    def evictable_for(
        self, peer: PeerId, members: Members, *, is_asked: bool, is_in_need: bool = False
    ) -> list[PeerId]:
        """The neighbours that may be evicted for `peer`.

        If `peer` is over a diversity limit, only its `rivals` qualify. A neighbour that this node
        chose qualifies only if this node also asked `peer` and the request is not urgent.
        """
        pool = list(self.active) if is_in_need else self._redundant_by_region(peer, members)
        rivals = self.rivals(members)(peer)
        return [
            each
            for each in pool
            if (not rivals or each in rivals)
            and (not self.active[each].is_own_choice or (is_asked and not is_in_need))
        ]

    def _redundant_by_region(self, peer: PeerId, members: Members) -> list[PeerId]:
        """If `peer` is the first from its region, the neighbours from regions that have several."""
        known = [each for each in self.active if each in members]
        held = Counter(members[each].region for each in known)
        if held[members[peer].region] or members[peer].region == self._region:
            return []
        return [each for each in known if held[members[each].region] > 1]

    def overdue(self, now_us: MonotonicUs) -> list[PeerId]:
        """The peers whose streams did not open within `link_timeout_us`."""
        until_us = now_us - self._config.link_timeout_us
        return [
            peer
            for group in self.groups()
            for peer, seat in group.items()
            if not seat.is_linked and seat.since <= until_us
        ]
