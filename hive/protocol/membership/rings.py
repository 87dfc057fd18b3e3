"""The rings above the cell, in which elected representatives run SWIM among themselves.

Every node runs SWIM in its cell. A node elected to represent its cell (see `election`) also joins
the cluster ring, once it knows of another cell in the cluster. A node elected from that ring to
represent the cluster also joins the region ring, once it knows of another cluster. Each ring is a
separate group, and its statements are valid in no other. A node that loses its seat leaves the ring
with a `left` statement, and repeats it to any member that still contacts it. Other members
reconnect to learn whether it left only the ring or also the network.

Every node computes the election from its own view, so a representative is replaced as soon as it is
declared dead. The successor joins through the other representatives of its group and learns the
remaining members by digest exchange. If a known group has no member in a ring, a representative
asks a contact in that group who represents it (`Speakers`). The reply is only a hint: a ring admits
a peer only if its verified record places it there. Among the admitted peers of a group, only the
elected ones count as its representatives.
"""

from __future__ import annotations

from typing import TypeAlias

from hive.protocol.machine import (
    Send,
    Sign,
    SignatureMade,
    Ticked,
    Token,
    Verified,
    Verify,
    earliest,
    is_due,
)
from hive.protocol.membership.events import (
    Effect,
    Event,
    Introduction,
    Joined,
    LeaveRequested,
    MemberAlive,
    MemberAstray,
    MemberDied,
    MemberLeft,
    MemberSuspected,
    PeerUnknown,
    Retired,
)
from hive.protocol.membership.messages import Gossip, Signed
from hive.protocol.membership.settling import Settling
from hive.protocol.membership.swim import Swim
from hive.protocol.membership.view import Member
from hive.protocol.settings.membership import HierarchyConfig
from hive.protocol.state.place import Level, Place
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId

Effects: TypeAlias = list[tuple[Level, Effect]]
LEVELS = len(Level)


class Rings:
    """A node's SWIM machines: one for its cell, and one for each ring that it is elected to."""

    __slots__ = (
        "_configs",
        "_incarnation",
        "_leaving",
        "_left_statements",
        "_own",
        "_seed",
        "is_dirty",
        "settling",
        "swims",
        "unknown",
    )

    def __init__(
        self, config: HierarchyConfig, cell: Swim, own: Introduction, seed: bytes, incarnation: int
    ) -> None:
        self.swims: dict[Level, Swim] = {Level.CELL: cell}
        self.is_dirty = False
        self.settling = Settling(config.settle_us, knows_its_cell=len(cell.view) > 1)
        self.unknown: list[tuple[Level, PeerUnknown]] = []
        self._configs = {Level.CLUSTER: config.cluster, Level.REGION: config.region}
        self._own = own
        self._seed = seed
        self._incarnation = incarnation
        self._leaving: dict[Level, None] = {}
        self._left_statements: dict[Level, Signed] = {}

    @property
    def deadline(self) -> MonotonicUs | None:
        """The earliest timer of any group."""
        return earliest(*[swim.deadline for swim in self.swims.values()])

    def is_running(self, level: Level) -> bool:
        """Whether this node is in the group and is not leaving it."""
        return level in self.swims and level not in self._leaving

    def is_gone(self, level: Level) -> bool:
        """Whether the group has no machine here, not even one that is still leaving."""
        return level not in self.swims

    def repeat_left(self, level: Level, receiver: PeerId) -> Effects:
        """Repeats this node's `left` statement, so that the receiver does not declare it dead."""
        said = self._left_statements.get(level)
        return [] if said is None else [(level, Send(receiver, Gossip((said,)).to_body()))]

    def members(self, level: Level) -> list[Member]:
        """The group's live members. Empty if this node is not in the group."""
        swim = self.swims.get(level)
        return [] if swim is None else list(swim.view.live())

    def start(self, level: Level, now: Now) -> Effects:
        """Starts a SWIM machine for the ring, at a new incarnation."""
        if level == Level.CLUSTER:
            self.settling.begin(now.monotonic_us)
        self._incarnation += 1
        self._left_statements.pop(level, None)
        scope = self._own.place.cluster_scope if level == Level.CLUSTER else "regions"
        self.swims[level] = Swim(
            self._configs[level],
            self._own,
            seed=self._seed,
            incarnation=self._incarnation,
            scope=scope,
        )
        return self.handle(level, Ticked(), now)

    def rotate_key(self, own: Introduction, now: Now) -> Effects:
        """Switches to this node's new signing key in every group."""
        self._own = own
        return [pair for level in list(self.swims) for pair in self.handle(level, Joined(own), now)]

    def renew(self, introduction: Introduction, now: Now) -> Effects:
        """Applies a member's new record in every group that contains the member.

        A new key is updated in place. A member with a new place is removed and must rejoin, or it
        would keep a seat for a group that it has left.
        """
        found: Effects = []
        for level, swim in list(self.swims.items()):
            member = swim.view.get(introduction.peer)
            if member is None or member.introduction == introduction:
                continue
            self.is_dirty = True
            has_moved = member.introduction.place != introduction.place
            event = Retired(introduction.peer) if has_moved else Joined(introduction)
            found += self.handle(level, event, now)
        return found

    def leave(self, level: Level, now: Now) -> Effects:
        """Starts leaving a ring. Its machine is removed once `left` has been gossiped."""
        self._leaving[level] = None
        return self.handle(level, LeaveRequested(), now)

    def join(self, level: Level, introduction: Introduction, now: Now) -> Effects:
        """Adds a peer to a ring. The caller has checked that its record places it there."""
        if not self.is_running(level) or introduction.peer in self.swims[level].view:
            return []
        self.settling.note_contact(now.monotonic_us, is_of_group=level == Level.CLUSTER)
        return self.handle(level, Joined(introduction), now)

    def ticked(self, now: Now) -> Effects:
        """Ticks every group whose deadline has passed."""
        due = [level for level, swim in self.swims.items() if is_due(swim.deadline, now)]
        return [pair for level in due for pair in self.handle(level, Ticked(), now)]

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        """Routes verification results to the group encoded in the token."""
        inner, level = divmod(token, LEVELS)
        return self.handle(Level(level), Verified(Token(inner), verdicts), now)

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        """Routes a signature to the group encoded in the token."""
        inner, level = divmod(token, LEVELS)
        return self.handle(Level(level), SignatureMade(Token(inner), signature), now)

    def handle(self, level: Level, event: Event, now: Now) -> Effects:
        """Passes an event to one group and returns its effects.

        Tokens are tagged with the level, and a ring's notifications are filtered.
        """
        swim = self.swims.get(level)
        if swim is None:
            return []
        found: Effects = []
        for effect in swim.handle(event, now):
            match effect:
                case Send():
                    found.append((level, effect))
                case Verify(token, checks):
                    found.append((level, Verify(_tag_token(token, level), checks)))
                case Sign(token, label, digest):
                    found.append((level, Sign(_tag_token(token, level), label, digest)))
                case PeerUnknown() if level != Level.CELL:
                    self.unknown.append((level, effect))
                case MemberAstray():
                    found.append((level, effect))
                case _:
                    self.is_dirty = True
                    if level == Level.CELL or self._should_emit(level, effect):
                        found.append((level, effect))
        return found

    def _should_emit(self, level: Level, news: Effect) -> bool:
        """Whether a ring's notification is about a peer outside this cell and should be emitted.

        Also removes the ring's machine when this node has finished leaving it.
        """
        match news:
            case MemberLeft(peer) if peer == self._own.peer and level in self._leaving:
                ended = self.swims.pop(level)
                own = ended.view.get(peer)
                if own is not None and own.proof is not None:
                    self._left_statements[level] = own.proof
                self._incarnation = max(self._incarnation, ended.incarnation)
                self._leaving.pop(level, None)
                return False
            case MemberAlive(peer) | MemberSuspected(peer) | MemberDied(peer) | MemberLeft(peer):
                return peer != self._own.peer and peer not in self.swims[Level.CELL].view
            case _:
                return False

    def retire(self, peer: PeerId, now: Now) -> Effects:
        """Removes a peer from every group, because its record expired or was revoked."""
        return [
            pair for level in list(self.swims) for pair in self.handle(level, Retired(peer), now)
        ]

    def silent(self, level: Level, before_us: int) -> list[PeerId]:
        """The peers added to the ring before `before_us` that have sent no statement in it."""
        swim = self.swims.get(level)
        if swim is None:
            return []
        return [
            member.peer
            for member in swim.view
            if member.proof is None and member.changed_at < before_us
            if member.peer != self._own.peer
        ]


def belongs(level: Level, own: Place, place: Place) -> bool:
    """Whether a node at `own` may admit a peer at `place` to its ring at `level`."""
    return level == Level.REGION or own.shares_cluster(place)


def _tag_token(token: Token, level: Level) -> Token:
    return Token(token * LEVELS + level)
