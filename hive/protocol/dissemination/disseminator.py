"""The door of dissemination: the views of cell and ring, and the trees over both.

A plain node has neighbours in its cell. A super-peer has neighbours in its ring too, and each
tree passes through it from one to the other. Everybody tells its neighbours the prefixes that it
wants, a super-peer in a ring also those that members of its cell want, and gets what they cover,
nothing else. Reconciliation compares what both sides want.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import assert_never

from hive.errors import MalformedFrame
from hive.protocol.dissemination.config import DisseminationConfig
from hive.protocol.dissemination.events import (
    AccessChanged,
    Admissible,
    Blamed,
    DeltasStored,
    Effect,
    Event,
    InterestHeard,
    InterestWidened,
    LinkClosed,
    LinkOpened,
    LinkPinned,
    LinkUnwanted,
    LinkWanted,
    MemberKnown,
    MemberLost,
    Place,
    Pushed,
    ViewEffect,
)
from hive.protocol.dissemination.messages import CELL, RING, VIEW_MESSAGES, Graft, IHave, Prune
from hive.protocol.dissemination.plumtree import PlumTree
from hive.protocol.dissemination.views import PartialView
from hive.protocol.machine import Received, Send, Ticked, earliest
from hive.protocol.messages import PREFIX_COUNT_MAX, Interest
from hive.trust.capability import covers_namespace
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream
from hive.wire.schema import label_of_untrusted

_TREE = {cls.LABEL: cls for cls in (IHave, Graft, Prune)}


class Disseminator:
    """One node's part in passing on what is new."""

    def __init__(
        self,
        config: DisseminationConfig,
        own: PeerId,
        place: Place,
        interest: Sequence[str],
        may: Admissible,
        seed: bytes,
    ) -> None:
        self._config = config
        self._own = own
        self.interest = summed(tuple(interest))
        """The prefixes that this node itself wants."""
        self.speaks_for: Callable[[PeerId], bool] = lambda peer: True
        """Whether this node carries for a member of its cell what that one wants."""
        self._wanted = self.interest
        self.announced: Callable[[PeerId, tuple[str, ...]], tuple[str, ...]]
        self.announced = lambda peer, wanted: tuple(
            prefix for prefix in wanted if may(peer, prefix, ())
        )
        """Which of the wanted prefixes a neighbour is told."""
        self.is_shared: Callable[[str], bool] = lambda namespace: True
        """Whether every organisation may relay a namespace."""
        self.pinned: dict[PeerId, None] = {}
        self._places: dict[PeerId, int] = {}
        self.cell = PartialView(config.cell, CELL, own, place, Stream(seed, "cell view", own))
        self.ring = PartialView(config.ring, RING, own, place, Stream(seed, "ring view", own))
        self.tree = PlumTree(
            config.tree, own, place.region, self, may, self.wants, Stream(seed, "trees", own)
        )
        self._judged_at: MonotonicUs | None = None
        self.deadline: MonotonicUs | None = None
        """The earliest timer of views and trees."""
        self.malformed_count = 0

    def _next_due(self) -> MonotonicUs | None:
        return earliest(self.cell.deadline, self.ring.deadline, self.tree.deadline)

    # What the trees ask of the views.

    def is_in_mesh(self, peer: PeerId) -> bool:
        """Whether a link is one of a mesh, in which one hop reaches all."""
        return self._view(peer).is_mesh and not self._is_only_pinned(peer)

    @property
    def outlooks(self) -> tuple[PeerId, ...]:
        """Peers of other orgs to whom own deltas go too."""
        return self.cell.outlooks

    def is_guest(self, peer: PeerId) -> bool:
        """Whether a link is for digests only."""
        return self._view(peer).is_guest(peer) and not self._is_only_pinned(peer)

    def carries(self, peer: PeerId, namespace: str) -> bool:
        """Shared namespaces keep to the views, so that pinned links do not change their trees."""
        return not (self._is_only_pinned(peer) and self.is_shared(namespace))

    def _is_only_pinned(self, peer: PeerId) -> bool:
        return peer in self.pinned and not self.is_wanted(peer)

    @property
    def has_links(self) -> bool:
        """Whether anybody is there to pass anything on to."""
        return bool(self.tree.links)

    def is_wanted(self, peer: PeerId) -> bool:
        """Whether a stream to the peer is wanted."""
        return self._view(peer).is_wanted(peer)

    def _view(self, peer: PeerId) -> PartialView:
        return self.ring if self._places.get(peer) == RING else self.cell

    # Interest.

    def wants(self, namespace: str) -> bool:
        """Whether this node, or as a super-peer somebody of its cell, wants the namespace."""
        return any(covers_namespace(prefix, namespace) for prefix in self._wanted)

    def shares(self, peer: PeerId, namespace: str) -> bool:
        """Whether both want a namespace; a neighbour that said nothing yet may."""
        if not self.wants(namespace):
            return False
        link = self.tree.links.get(peer)
        return link is None or link.prefixes is None or link.wants(namespace)

    @property
    def is_among_others(self) -> bool:
        """Whether this node wants everything and some neighbour wants less."""
        told = [link for link in self.tree.links.values() if link.prefixes is not None]
        return "" in self.interest and not all(link.wants("") for link in told)

    def lonely(self, count: int, admits: Callable[[PeerId], bool]) -> tuple[str, ...]:
        """What is wanted here and, as a whole, by fewer than so many neighbours within a set."""
        if "" in self.interest and not self.is_among_others:
            return ()
        links = [link for link in self.tree.links.values() if admits(link.peer)]
        return tuple(
            prefix
            for prefix in self.interest
            if sum(link.wants(prefix) and self.carries(link.peer, prefix) for link in links) < count
        )

    def _prefixes(self) -> tuple[str, ...]:
        """Own interest; where there are ring neighbours, with that of the cell."""
        if "" in self.interest or RING not in self._places.values():
            return self.interest
        wanted = dict.fromkeys(self.interest)
        for link in self.tree.links.values():
            if link.place.layer == CELL and self.speaks_for(link.peer):
                wanted.update(dict.fromkeys(link.prefixes or ()))
        return summed(tuple(wanted))

    def _tell(self, peer: PeerId) -> list[Effect]:
        """Sends a neighbour the prefixes that it may hear, unless it has them already."""
        link, prefixes = self.tree.links.get(peer), self.announced(peer, self._wanted)
        if link is not None:
            if link.told == prefixes:
                return []
            link.told = prefixes
        return [Send(peer, Interest(prefixes).to_body())]

    def _tell_all(self) -> list[Effect]:
        return [effect for peer in self.tree.links for effect in self._tell(peer)]

    def _retell(self) -> list[Effect]:
        """Says to all neighbours what is wanted now, where that changed."""
        wanted = self._prefixes()
        if wanted == self._wanted:
            return []
        self._wanted = wanted
        return self._tell_all()

    # The door.

    def handle(self, event: Event, now: Now) -> Sequence[Effect]:
        """Takes one event and gives its effects in order."""
        effects: list[Effect] = []
        match event:
            case MemberKnown():
                self._places[event.member] = event.place.layer
                effects += self._view(event.member).handle(event, now)
                effects += self._retell()
            case MemberLost():
                effects += self._view(event.member).handle(event, now)
                self._places.pop(event.member, None)
                effects += self._retell()
            case LinkOpened():
                effects += self._open(event, now)
            case LinkClosed():
                effects += self._view(event.peer).handle(event, now)
                self.tree.unlinked(event.peer)
                effects += self._retell()
            case LinkPinned():
                effects += self._pin(event)
            case AccessChanged():
                effects += self._tell_all()
            case InterestHeard():
                self.tree.interested(event.peer, event.prefixes)
                effects += self._retell()
            case InterestWidened():
                self.interest = summed((*self.interest, *event.prefixes))
                effects += self._retell()
            case Pushed():
                self.tree.pushed(event, now)
            case DeltasStored():
                self.tree.stored(event, now)
            case Received():
                effects += self._hear(event, now)
            case Ticked():
                effects += self._tick(now)
            case _:
                assert_never(event)
        self.deadline = self._next_due()
        if self.pinned:
            effects = [each for each in effects if not self._closes_pinned(each)]
        return [*effects, *self.tree.take()]

    def _open(self, event: LinkOpened, now: Now) -> Sequence[Effect]:
        self._places.setdefault(event.peer, event.place.layer)
        self.tree.linked(event.peer, event.place, now)
        if event.peer in self.tree.links:
            self.tree.links[event.peer].told = None
        view, is_only_pinned = self._view(event.peer), self._is_only_pinned(event.peer)
        effects = [*self._tell(event.peer), *view.handle(event, now)]
        if is_only_pinned:
            view.unseat_guest(event.peer)
        return effects

    def _pin(self, event: LinkPinned) -> list[Effect]:
        if event.is_pinned:
            self.pinned[event.peer] = None
            return [LinkWanted(event.peer)]
        self.pinned.pop(event.peer, None)
        return [] if self.is_wanted(event.peer) else [LinkUnwanted(event.peer)]

    def _closes_pinned(self, effect: Effect) -> bool:
        return isinstance(effect, LinkUnwanted) and effect.peer in self.pinned

    def _hear(self, event: Received, now: Now) -> Sequence[ViewEffect | Blamed]:
        label = label_of_untrusted(event.untrusted_payload)
        if label in VIEW_MESSAGES:
            return self._view(event.sender).handle(event, now)
        cls = _TREE.get(label)
        try:
            message = cls.from_body_untrusted(event.untrusted_payload) if cls else None
        except MalformedFrame:
            message = None
        match message:
            case IHave():
                self.tree.announced(event.sender, message, now)
            case Graft():
                self.tree.grafted(event.sender, message, now)
            case Prune():
                self.tree.pruned(event.sender, message)
            case None:
                self.malformed_count += 1
                return [Blamed(event.sender, "malformed")]
            case _:
                assert_never(message)
        return ()

    # Time.

    def _tick(self, now: Now) -> list[Effect]:
        effects: list[Effect] = [*self.cell.handle(Ticked(), now), *self.ring.handle(Ticked(), now)]
        self.tree.ticked(now)
        failed, self.tree.failed = self.tree.failed, []
        failed += self._withholding(now)
        for peer in failed:
            effects += self._view(peer).failed(peer, now)
        return effects

    def _withholding(self, now: Now) -> list[PeerId]:
        """Neighbours to replace: while they were there, news came by reconciliation only."""
        if self._judged_at is not None and now.monotonic_us < self._judged_at:
            return []
        self._judged_at = MonotonicUs(now.monotonic_us + self._config.cell.shuffle_interval_us)
        late, fresh = self.tree.late_count, self.tree.fresh_count
        self.tree.late_count = self.tree.fresh_count = 0
        if late < self._config.tree.late_min or late <= fresh:
            return []
        return list(self.cell.active)


def within(prefixes: Sequence[str], bounds: Sequence[str]) -> tuple[str, ...]:
    """The intersection of two prefix lists: the longer one of each nested pair."""
    nested = (
        max(prefix, bound, key=len)
        for prefix in prefixes
        for bound in bounds
        if covers_namespace(prefix, bound) or covers_namespace(bound, prefix)
    )
    return tuple(dict.fromkeys(nested))


def summed(prefixes: tuple[str, ...]) -> tuple[str, ...]:
    """At most as many prefixes as a message holds, covering all that these cover."""
    kept = tuple(
        prefix
        for prefix in prefixes
        if not any(other != prefix and covers_namespace(other, prefix) for other in prefixes)
    )
    if len(kept) <= PREFIX_COUNT_MAX:
        return tuple(sorted(kept))
    tops = tuple(dict.fromkeys(prefix.split("/", 1)[0] for prefix in sorted(kept)))
    return tops if len(tops) <= PREFIX_COUNT_MAX else ("",)
