"""The membership hierarchy: cells, clusters and regions, and their elected representatives.

This is the entry point of the package. It takes the events of all of a node's SWIM groups and
returns each effect with the level of its group. `rings` explains the design. In names, a *speaker*
is an elected representative and an *outline* is a group's summary.
"""

from __future__ import annotations

from typing import Final, assert_never

from hive.errors import MalformedFrame
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.token_bucket import TokenBuckets
from hive.protocol.machine import Received, Send, SignatureMade, Ticked, Verified, earliest
from hive.protocol.membership.election import elect
from hive.protocol.membership.events import (
    Event,
    Introduction,
    Joined,
    LeaveRequested,
    MemberDied,
    MemberLeft,
    PeerUnknown,
    Retired,
)
from hive.protocol.membership.messages import Standing
from hive.protocol.membership.ring_messages import (
    InterestTold,
    Outline,
    RingMessage,
    Speakers,
    SpeakersWanted,
    ring_message_from_untrusted,
)
from hive.protocol.membership.rings import Effects, Rings, belongs
from hive.protocol.membership.summaries import (
    SENDS_TO_NEW_MEMBER,
    GroupSummaries,
    ReceivedOutline,
    SentOutline,
    group_of,
)
from hive.protocol.membership.swim import Swim
from hive.protocol.membership.view import Member
from hive.protocol.settings.membership import HierarchyConfig
from hive.protocol.state.place import Level, Place
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import Inception, PeerId
from hive.wire.randomness import Stream

SEATS: Final = 3
"""Representatives elected per cell (its super-peers) and per cluster."""
RINGS: Final = (Level.CLUSTER, Level.REGION)


class Hierarchy:
    """This node's place in the hierarchy, its SWIM groups and their elections."""

    __slots__ = (
        "_answers",
        "_awaiting_record",
        "_config",
        "_contacted_at",
        "_contacts",
        "_interests",
        "_interests_sent_at",
        "_interests_sent_to",
        "_invited",
        "_maintenance_at",
        "_malformed_count",
        "_own",
        "_remote",
        "_remote_speakers",
        "_rings",
        "_sent_outlines",
        "_speakers",
        "_stream",
        "cell",
        "change_count",
        "outlines",
        "place",
    )

    def __init__(
        self,
        config: HierarchyConfig,
        cell: Swim,
        own: Introduction,
        *,
        seed: bytes,
        incarnation: int,
    ) -> None:
        self.place = own.place
        self.cell = cell
        self.outlines = GroupSummaries()
        self.change_count = 0
        """Increases whenever members, representatives, summaries or interests change."""
        self._config = config
        self._own = own.peer
        self._malformed_count = 0
        self._rings = Rings(config, cell, own, seed, incarnation)
        self._contacts: BoundedMap[PeerId, Introduction] = BoundedMap(config.contacts_max)
        self._contacted_at: BoundedMap[PeerId, MonotonicUs] = BoundedMap(config.contacts_max)
        self._awaiting_record: BoundedMap[PeerId, Level] = BoundedMap(config.contacts_max)
        self._answers: TokenBuckets[PeerId] = TokenBuckets(
            config.answers_burst, config.answers_refill_us, config.contacts_max
        )
        self._speakers: tuple[object, tuple[PeerId, ...]] = (None, ())
        self._remote: tuple[object, dict[Place, list[Member]]] = (None, {})
        self._remote_speakers: dict[Place, tuple[PeerId, ...]] = {}
        self._stream = Stream(seed, "hierarchy", own.peer)
        self._invited: dict[Level, None] = {}
        self._maintenance_at: int | None = None
        self._sent_outlines: dict[Level, SentOutline] = {}
        self._interests = InterestTold(1, ())
        self._interests_sent_to: tuple[PeerId, ...] = ()
        self._interests_sent_at = 0

    # Queries.

    @property
    def is_super_peer(self) -> bool:
        """Whether this node represents its cell."""
        return self._own in self.super_peers()

    @property
    def is_region_peer(self) -> bool:
        """Whether this node also represents its cluster in the region ring."""
        return self.is_super_peer and self._own in self.cluster_speakers(self.place)

    def group(self, level: Level) -> Swim | None:
        """The SWIM machine at `level`, or None if this node is not in that group. Read-only."""
        return self._rings.swims.get(level)

    def member(self, peer: PeerId) -> Member | None:
        """The peer's entry in the cell's view, or else in a ring's view; None if it has none."""
        for level in (Level.CELL, *RINGS):
            swim = self._rings.swims.get(level)
            if swim is not None and (found := swim.view.get(peer)) is not None:
                return found
        return None

    def place_of(self, peer: PeerId) -> Place | None:
        """The place in the peer's verified record, or None if the peer is unknown."""
        member = self.member(peer)
        known = member.introduction if member else self._contacts.get(peer)
        return known.place if known else None

    def places(self) -> tuple[Place, ...]:
        """This node's cell and every cell with a known contact or live member, sorted."""
        found = {contact.place: None for _, contact in self._contacts.items()}
        found |= dict.fromkeys(self._remote_cells())
        return tuple(sorted({**found, self.place: None}))

    def cell_peers(self, place: Place) -> tuple[PeerId, ...]:
        """The known live members of a cell (by default this node's), sorted by peer id."""
        return tuple(peer for peer, _ in self._candidates(place))

    def super_peers(self, place: Place | None = None) -> tuple[PeerId, ...]:
        """The known representatives of a cell (by default this node's), sorted by rank."""
        if place is None or place == self.place:
            if self._speakers[0] != self.cell.live_version:
                elected = elect(self.place.cell_scope, self._candidates(self.place), SEATS)
                self._speakers = self.cell.live_version, elected
            return self._speakers[1]
        far = self._remote_cells()
        if place in far and place not in self._remote_speakers:
            self._remote_speakers[place] = elect(place.cell_scope, self._candidates(place), SEATS)
        return self._remote_speakers.get(place, ())

    def cluster_speakers(self, place: Place) -> tuple[PeerId, ...]:
        """The representatives of the cluster that contains `place`, sorted by rank."""
        near = [cell for cell in (self.place, *self._remote_cells()) if cell.shares_cluster(place)]
        speakers = (peer for cell in near for peer in self.super_peers(cell))
        found = [member for peer in speakers if (member := self.member(peer))]
        candidates = [(member.peer, member.introduction.org) for member in found]
        return elect(place.cluster_scope, candidates, SEATS)

    def region_peers(self) -> tuple[PeerId, ...]:
        """The known representatives of all clusters, which form the region ring."""
        clusters = {place.cluster_scope: place for place in self.places()}
        return tuple(peer for place in clusters.values() for peer in self.cluster_speakers(place))

    def has_rival(self, peer: PeerId) -> bool:
        """Whether the peer is of another cell, and a known node could take its seat in a ring."""
        place = self.place_of(peer)
        if place is None or place == self.place:
            return False
        level = Level.CLUSTER if place.shares_cluster(self.place) else Level.REGION
        group = self._contacts_by_group(level).get(group_of(level, place), ())
        return any(contact != peer for contact in group)

    def shares_interest(self, place: Place) -> bool:
        """Whether the cell at `place`, or its cluster, shares an interest with this node's cell."""
        level = Level.CLUSTER if place.shares_cluster(self.place) else Level.REGION
        return place == self.place or self.outlines.shares_interest(level, place)

    @property
    def malformed_count(self) -> int:
        """The number of malformed messages received in all groups."""
        swims = self._rings.swims.values()
        return self._malformed_count + sum(swim.tally.malformed_messages for swim in swims)

    def is_in_ring(self, level: Level) -> bool:
        """Whether this node is in the ring at `level`."""
        return self._rings.is_running(level)

    def _remote_cells(self) -> dict[Place, list[Member]]:
        """The live ring members from other cells, grouped by cell. Cached until a view changes."""
        crowds = tuple(swim.live_version for swim in self._rings.swims.values())
        if self._remote[0] != crowds:
            known = {m.peer: m for level in RINGS[::-1] for m in self._rings.members(level)}
            cells: dict[Place, list[Member]] = {}
            for peer in sorted(known):
                cells.setdefault(known[peer].introduction.place, []).append(known[peer])
            cells.pop(self.place, None)  # the cell's own view is more accurate
            self._remote, self._remote_speakers = (crowds, cells), {}
        return self._remote[1]

    def _candidates(self, place: Place) -> list[tuple[PeerId, Inception]]:
        if place != self.place:
            return [(m.peer, m.introduction.org) for m in self._remote_cells().get(place, ())]
        return [
            (member.peer, member.introduction.org)
            for member in self._rings.members(Level.CELL)
            if not self.cell.is_suppressed(member.peer)
        ]

    # Events.

    @property
    def deadline(self) -> MonotonicUs | None:
        """When `ticked` should next be called."""
        return earliest(self._rings.deadline, self._maintenance_at)

    def joined(self, introduction: Introduction, now: Now) -> Effects:
        """Adds a verified peer to the cell, or keeps it as a contact for the rings."""
        peer = introduction.peer
        if peer == self._own:
            return self._finish_event(self._rings.rotate_key(introduction, now), now)
        self._rings.settling.note_contact(
            now.monotonic_us, is_of_group=introduction.place == self.place
        )
        found = self._rings.renew(introduction, now)
        if introduction.place == self.place:
            self._contacts.pop(peer)
            found += self._rings.handle(Level.CELL, Joined(introduction), now)
            return self._finish_event(found, now)
        self._contacts.put(peer, introduction)
        self._contacted_at.pop(peer)
        self._contacted_at.put(peer, now.monotonic_us)
        self._rings.is_dirty = True
        if self._maintenance_at is None:
            self._maintenance_at = max(now.monotonic_us, self._rings.settling.ends_at or 0)
        level = self._awaiting_record.pop(peer)
        found += [] if level is None else self._enter(level, peer, now)
        return self._finish_event(found, now)

    def received(self, level: Level, sender: PeerId, untrusted_payload: bytes, now: Now) -> Effects:
        """Handles a SWIM datagram, which may be for a ring that this node is not in."""
        received = Received(sender, untrusted_payload)
        if level == Level.CELL or not self._rings.is_gone(level):
            return self._finish_event(self._rings.handle(level, received, now), now)
        if sender in self._fellow_speakers(level):
            self._invited[level] = None
            if found := self._elect(level, now):
                return self._finish_event(found, now)
        return self._answer(level, sender, now)

    def received_ring_message(self, sender: PeerId, untrusted_payload: bytes, now: Now) -> Effects:
        """Handles one of the messages in `ring_messages`."""
        try:
            message = ring_message_from_untrusted(untrusted_payload)
        except MalformedFrame:
            self._malformed_count += 1
            return []
        return self._finish_event(self._on_ring_message(sender, message, now), now)

    def ticked(self, now: Now) -> Effects:
        """Runs the timers that are due."""
        found = self._rings.ticked(now)
        if self._maintenance_at is not None and self._maintenance_at <= now.monotonic_us:
            self._maintenance_at = now.monotonic_us + self._config.outline_repeat_us
            found += [*self._elect_all(now), *self._repair_rings(now)]
            found += [*self._send_outlines(now), *self._send_interests(now)]
        return self._finish_event(found, now)

    def tell(self, event: Event, now: Now) -> Effects:
        """Routes any SWIM event to the group that it concerns."""
        match event:
            case Verified(token, verdicts):
                found = self._rings.verified(token, verdicts, now)
            case SignatureMade(token, signature):
                found = self._rings.signed(token, signature, now)
            case Retired(peer):
                self._contacts.pop(peer)
                self.outlines.forget(peer)
                found = self._rings.retire(peer, now)
            case LeaveRequested():
                found = self._rings.handle(Level.CELL, event, now)
                for level in filter(self._rings.is_running, RINGS):
                    found += self._rings.leave(level, now)
            case Joined(introduction):
                return self.joined(introduction, now)
            case Received(sender, payload):
                return self.received(Level.CELL, sender, payload, now)
            case Ticked():
                return self.ticked(now)
            case _:
                assert_never(event)
        return self._finish_event(found, now)

    # Rings.

    def _finish_event(self, found: Effects, now: Now) -> Effects:
        """Finishes an event: resolves peers unknown to a ring, then reruns elections if needed."""
        while self._rings.unknown:
            level, unknown = self._rings.unknown.pop(0)
            if self._contacts.get(unknown.peer) or self.cell.view.get(unknown.peer):
                found += self._enter(level, unknown.peer, now)
            else:
                self._awaiting_record.put(unknown.peer, level)
                found.append((level, unknown))
        if self._rings.is_dirty:
            self._rings.is_dirty = False
            self.change_count += 1
            self._forget_superseded_contacts(found, now)
            found += self._elect_all(now)
        return found

    def _forget_superseded_contacts(self, effects: Effects, now: Now) -> None:
        """Drops a peer's contact time if the peer departs at that same time.

        Equal timestamps do not tell which event came last. `standing` assumes that the contact
        did, so a contact that came first must not stay recorded.
        """
        for _, effect in effects:
            if (
                isinstance(effect, MemberDied | MemberLeft)
                and self._contacted_at.get(effect.peer) == now.monotonic_us
            ):
                self._contacted_at.pop(effect.peer)

    def _elect_all(self, now: Now) -> Effects:
        """Joins or leaves each ring according to the elections.

        The periodic maintenance runs sooner if this node is a super-peer, or if its cell's
        super-peers changed.
        """
        soon_us = now.monotonic_us + self._config.seek_interval_us
        if self.is_super_peer or self.super_peers() != self._interests_sent_to:
            self._maintenance_at = self._maintenance_at and min(self._maintenance_at, soon_us)
        return [pair for level in RINGS for pair in self._elect(level, now)]

    def _elect(self, level: Level, now: Now) -> Effects:
        is_wanted = not self.cell.is_leaving and self._is_entitled(level)
        if is_wanted and self._rings.is_gone(level):
            if not self._rings.settling.is_over(now.monotonic_us):
                self._maintenance_at = earliest(self._maintenance_at, self._rings.settling.ends_at)
                return []
            self._maintenance_at = now.monotonic_us
            return self._rings.start(level, now)
        if not is_wanted and self._rings.is_running(level):
            return self._rings.leave(level, now)
        return []

    def _is_entitled(self, level: Level) -> bool:
        """Whether this node is elected to the ring and would not be alone in it.

        It is not alone if it knows a peer of another group, or if another representative of its own
        group sent it a datagram from that ring.
        """
        is_elected = self.is_super_peer if level == Level.CLUSTER else self.is_region_peer
        if not is_elected:
            self._invited.pop(level, None)
        others = (met for _, met in self._contacts.items() if self._lies_in(level, met.place))
        return is_elected and (level in self._invited or any(others))

    def _fellow_speakers(self, level: Level) -> tuple[PeerId, ...]:
        """The other representatives of this node's group, through which it joins the ring."""
        own = self.super_peers() if level == Level.CLUSTER else self.cluster_speakers(self.place)
        return tuple(peer for peer in own if peer != self._own)

    def _enter(self, level: Level, peer: PeerId, now: Now) -> Effects:
        member = self.cell.view.get(peer)
        introduction = self._contacts.get(peer) if member is None else member.introduction
        if introduction is None or not belongs(level, self.place, introduction.place):
            return []
        return self._rings.join(level, introduction, now)

    def _lies_in(self, level: Level, place: Place) -> bool:
        return place.shares_cluster(self.place) == (level == Level.CLUSTER)

    def _contacts_by_group(self, level: Level) -> dict[Place, list[PeerId]]:
        """Contacts, keyed by the cell or cluster that they would represent in the ring."""
        found: dict[Place, list[PeerId]] = {}
        for peer, contact in self._contacts.items():
            if self._lies_in(level, contact.place):
                found.setdefault(group_of(level, contact.place), []).append(peer)
        return found

    def _repair_rings(self, now: Now) -> Effects:
        """Repairs the rings: drops silent peers and adds fellow representatives.

        For each known group with no member in a ring, asks a contact for its representatives.
        """
        found: Effects = []
        for level in RINGS:
            if not self._rings.is_running(level):
                continue
            for peer in self._rings.silent(level, now.monotonic_us - self._config.silent_after_us):
                found += self._rings.handle(level, Retired(peer), now)
            for peer in self._fellow_speakers(level):
                found += self._enter(level, peer, now)
            present = [member.introduction.place for member in self._rings.members(level)]
            groups = self._contacts_by_group(level)
            for group in sorted(groups):
                if not any(_is_of(level, group, place) for place in present):
                    asked = groups[group][self._stream.below(len(groups[group]))]
                    found.append(self._send(asked, SpeakersWanted(int(level))))
        return found

    def _answer(self, level: Level, asker: PeerId, now: Now) -> Effects:
        """Tells a known peer who represents this node's group. Rate limited per peer."""
        if self.place_of(asker) is None or not self._answers.take(asker, now.monotonic_us):
            return []
        own = self.super_peers() if level == Level.CLUSTER else self.cluster_speakers(self.place)
        goodbye = self._rings.repeat_left(level, asker)
        return [*goodbye, self._send(asker, Speakers(int(level), own))] if own else goodbye

    # Ring messages.

    def _on_ring_message(self, sender: PeerId, message: RingMessage, now: Now) -> Effects:
        place = self.place_of(sender)
        if place is None:
            return []
        match message:
            case SpeakersWanted():
                return self._answer(Level(message.level), sender, now)
            case Speakers():
                return self._on_speakers(sender, place, message, now)
            case Outline():
                self._on_outline(sender, place, message, now)
            case InterestTold():
                if place == self.place:
                    self.change_count += self.outlines.set_interests(sender, message)
            case _:
                assert_never(message)
        return []

    def _on_speakers(self, sender: PeerId, place: Place, speakers: Speakers, now: Now) -> Effects:
        level = Level(speakers.level)
        if not self._rings.is_running(level) or not belongs(level, self.place, place):
            return []
        found: Effects = []
        for peer in speakers.peers:
            if peer == self._own:
                continue
            if self._contacts.get(peer) is not None:
                found += self._enter(level, peer, now)
            elif self.cell.view.get(peer) is None:
                self._awaiting_record.put(peer, level)
                found.append((level, PeerUnknown(peer, sender)))
        return found

    def _on_outline(self, sender: PeerId, place: Place, outline: Outline, now: Now) -> None:
        """Stores a group's summary if the sender is one of that group's representatives."""
        is_cell = outline.level == Level.CLUSTER
        speakers = self.super_peers(place) if is_cell else self.cluster_speakers(place)
        is_near = belongs(Level(outline.level), self.place, place)
        if sender in speakers and is_near and place != self.place:
            told = ReceivedOutline(outline, sender, now.monotonic_us)
            self.change_count += self.outlines.store(place, told)

    def _send_outlines(self, now: Now) -> Effects:
        """Sends the group's summary to its ring, if this node is its first representative."""
        own_cell = self.outlines.outline_of_cell(self.cell.view.live_count, self.cell.view.root())
        outlines = {Level.CLUSTER: own_cell}
        if self._rings.is_running(Level.REGION):
            outlines[Level.REGION] = self.outlines.outline_of_cluster(own_cell, self.place)
        found: Effects = []
        for level, outline in outlines.items():
            first = (self.super_peers() if level == Level.CLUSTER else ()) or (
                self.cluster_speakers(self.place)
            )
            if self._rings.is_running(level) and first[:1] == (self._own,):
                found += self._send_outline(level, outline, now)
        return found

    def _send_outline(self, level: Level, outline: Outline, now: Now) -> Effects:
        """Sends the summary to all members if that is due, and repeatedly to new ones."""
        config, sent = self._config, self._sent_outlines.get(level)
        members = [member for member in self._rings.members(level) if member.peer != self._own]
        others = [m.peer for m in members if m.introduction.place != self.place]
        waits_us = config.outline_interval_us, config.outline_repeat_us
        if sent is None or sent.is_due(outline, now.monotonic_us, *waits_us):
            heard = dict.fromkeys(sent.peers if sent else (), SENDS_TO_NEW_MEMBER - 1)
            sent = self._sent_outlines[level] = SentOutline(outline, now.monotonic_us, heard)
        told = {peer: sent.peers.get(peer, 0) for peer in others}
        sent.peers = {peer: count + 1 for peer, count in told.items()}
        return [self._send(peer, sent.outline) for peer in told if told[peer] < SENDS_TO_NEW_MEMBER]

    def wants(self, wants_all: bool, tokens: tuple[bytes, ...]) -> None:
        """Sets the namespaces whose deltas this node wants pushed: `tokens`, or all of them."""
        self._interests = InterestTold(int(wants_all), () if wants_all else tokens)
        self._interests_sent_to = ()
        self._rings.is_dirty = True
        self.outlines.set_interests(self._own, self._interests)

    def _send_interests(self, now: Now) -> Effects:
        """Sends this node's interests to its super-peers only.

        New super-peers get them at once. All get them periodically, because a datagram may be lost
        and a restarted super-peer has forgotten them.
        """
        self.outlines.set_interests(self._own, self._interests)
        if now.monotonic_us - self._interests_sent_at >= self._config.outline_repeat_us:
            self._interests_sent_to, self._interests_sent_at = (), now.monotonic_us
        now_speaking = self.super_peers()
        fresh = [peer for peer in now_speaking if peer not in self._interests_sent_to]
        self._interests_sent_to = now_speaking
        return [self._send(peer, self._interests) for peer in fresh if peer != self._own]

    @staticmethod
    def _send(receiver: PeerId, message: RingMessage) -> tuple[Level, Send]:
        return Level.ASIDE, Send(receiver, message.to_body())

    def standing(self, peer: PeerId) -> Standing | None:
        """The peer's state in the cell or else in a ring; None if no local group tracks it.

        A peer that was contacted after it died in or left a ring is alive outside the ring. Only
        its own cell tracks it then, so the result is None. The same holds for a peer that left a
        ring under flap damping: that is not reported, so nobody checks whether it still runs.
        """
        member = self.member(peer)
        if member is None or peer in self.cell.view or member.is_live:
            return None if member is None else member.standing
        swims = self._rings.swims.values()
        if member.standing == Standing.LEFT and any(swim.is_suppressed(peer) for swim in swims):
            return None
        contacted_at = self._contacted_at.get(peer)
        is_back = contacted_at is not None and contacted_at >= member.changed_at
        return None if is_back else member.standing


def _is_of(level: Level, group: Place, place: Place) -> bool:
    return place == group if level == Level.CLUSTER else place.shares_cluster(group)
