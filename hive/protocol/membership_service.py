"""Runs SWIM in this node's cell and rings, and reports member changes to other components."""

from __future__ import annotations

from typing import Final, assert_never

from hive.protocol.commands import Command, Done, Leave
from hive.protocol.component import Component, Cost
from hive.protocol.config import PeerConfig
from hive.protocol.connections.handshake import Handshakes, own_member
from hive.protocol.core import Core, Effects
from hive.protocol.directory import Directories
from hive.protocol.discovery.events import ContactAlive, ContactDied, ContactSuspected
from hive.protocol.events import (
    CLUSTER_RING,
    MEMBERSHIP,
    REGION_RING,
    RING_ASIDE,
    DatagramOpened,
    MemberNews,
    Reply,
    RequestId,
    SendDatagram,
)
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
from hive.protocol.membership import events as swim
from hive.protocol.membership.hierarchy import Hierarchy
from hive.protocol.membership.rings import Effects as GroupEffects
from hive.protocol.membership.swim import Swim
from hive.protocol.membership.view import View
from hive.protocol.state.place import Level
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId

_KINDS: Final = {
    Level.CELL: MEMBERSHIP,
    Level.CLUSTER: CLUSTER_RING,
    Level.REGION: REGION_RING,
    Level.ASIDE: RING_ASIDE,
}
_LEVELS: Final = {kind: level for level, kind in _KINDS.items()}


class MembershipService(Component):
    """Translates between the peer's events and effects and those of `Hierarchy`.

    The hierarchy runs on the timeout clock, which this component keeps up to date.
    """

    has_upkeep = True
    datagrams = tuple(_LEVELS)
    commands = (Leave,)

    def __init__(
        self,
        core: Core,
        config: PeerConfig,
        handshakes: Handshakes,
        directories: Directories,
        members: View | None,
        seed: bytes,
    ) -> None:
        super().__init__(core)
        self._handshakes, self._directories = handshakes, directories
        self._clock = core.timeout_clock
        self._member = member = own_member(core.own)
        incarnation = core.own.boot << 20
        self.swim = Swim(
            config.membership,
            member,
            seed=seed,
            incarnation=incarnation,
            view=members,
            scope=member.place.cell_scope,
        )
        self.hierarchy = Hierarchy(
            config.hierarchy, self.swim, member, seed=seed, incarnation=incarnation
        )

    @property
    def deadline(self) -> MonotonicUs | None:
        return earliest(self._clock.to_monotonic(self.hierarchy.deadline), self._clock.deadline)

    def ticked(self, now: Now) -> Effects:
        self._clock.ticked(now, self._clock.to_monotonic(self.hierarchy.deadline))
        effects: Effects = []
        if self._member.public_key != self.core.own.key.octets:  # the node's key was rotated
            self._member = own_member(self.core.own)
            effects += self.tell(swim.Joined(self._member), now)
        if is_due(self.hierarchy.deadline, self._clock.read(now)):
            effects += self.tell(Ticked(), now)
        return effects

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        self._clock.reset(now)  # `left` must be gossiped before the process exits
        return [*self.tell(swim.LeaveRequested(), now), Reply(request, Done())]

    def datagram_cost(self, event: DatagramOpened) -> Cost | None:
        """Not rate limited: a peer whose probes were dropped would declare this node dead."""
        return None

    def datagram(self, event: DatagramOpened, now: Now) -> Effects:
        hierarchy, level, sender = self.hierarchy, _LEVELS[event.kind], event.sender
        malformed_count = hierarchy.malformed_count
        slowed = self._clock.read(now)
        if level == Level.ASIDE:
            outputs = hierarchy.received_ring_message(sender, event.untrusted_payload, slowed)
        else:
            outputs = hierarchy.received(level, sender, event.untrusted_payload, slowed)
        effects = self._translate(outputs, now)
        if hierarchy.malformed_count > malformed_count:
            self.core.budgets.blame(sender, now.monotonic_us)
        return effects

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        return self.tell(Verified(token, verdicts), now)

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        return self.tell(SignatureMade(token, signature), now) if signature else []

    def tell(self, event: swim.Event, now: Now) -> Effects:
        """Passes an event to the cell and the rings."""
        return self._translate(self.hierarchy.tell(event, self._clock.read(now)), now)

    def _translate(self, outputs: GroupEffects, now: Now) -> Effects:
        self.reschedule()
        effects: Effects = []
        for level, output in outputs:
            match output:
                case Send():
                    effects.append(SendDatagram(output.receiver, _KINDS[level], output.payload))
                case Verify():
                    effects.append(self.core.verify(self, output.token, output.checks))
                case Sign():
                    effects.append(self.core.sign(self, output))
                case swim.MemberAlive():
                    effects += self._alive(output, now)
                case swim.MemberSuspected():
                    effects.append(MemberNews(output.peer, "suspect", output.incarnation))
                    effects += self._directories.tell(ContactSuspected(output.peer), now)
                case swim.MemberDied():
                    effects += self._gone(output.peer, "dead", output.incarnation, now)
                case swim.MemberLeft() if level != Level.CELL:
                    effects += self._left_ring(output.peer, now)
                case swim.MemberLeft():
                    effects += self._gone(output.peer, "left", output.incarnation, now)
                case swim.MemberReaped():
                    effects.append(MemberNews(output.peer, "reaped", 0))
                case swim.SelfRefuted():
                    effects.append(MemberNews(self.core.own.peer, "alive", output.incarnation))
                case swim.PeerUnknown():
                    effects += self._directories.seek(output.peer, output.told_by, now)
                case swim.MemberAstray():
                    if self._handshakes.should_relocate(output.peer, now):
                        effects += self._directories.seek(output.peer, output.told_by, now)
                case _:
                    assert_never(output)
        return effects

    def _alive(self, member: swim.MemberAlive, now: Now) -> Effects:
        effects: Effects = [MemberNews(member.peer, "alive", member.incarnation)]
        effects += self._directories.tell(ContactAlive(member.peer), now)
        if (known := self._handshakes.mark_alive(member.peer)) is not None:
            effects += self._handshakes.stream_wanted(known, now)
        return effects

    def _left_ring(self, peer: PeerId, now: Now) -> Effects:
        """Checks whether the peer still runs, unless the cluster ring continues to probe it."""
        member = self.hierarchy.member(peer)
        if member is not None and member.is_live:
            return []
        self._handshakes.may_be_gone(peer, now)
        return self._handshakes.test_link(peer)

    def _gone(self, peer: PeerId, state: str, incarnation: int, now: Now) -> Effects:
        self._handshakes.mark_dead(peer)
        removed = self._directories.tell(ContactDied(peer), now)
        return [MemberNews(peer, state, incarnation), *removed, *self._handshakes.test_link(peer)]
