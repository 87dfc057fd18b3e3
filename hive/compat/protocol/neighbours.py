"""The released `Neighbours`, which also contained the handshakes, membership and discovery."""

from __future__ import annotations

from typing import Any, cast

from hive.compat.protocol import constructors, metering
from hive.compat.protocol.constructors import nothing
from hive.compat.protocol.peer import NO_TIME
from hive.protocol.attestation.record_sync import RecordSync
from hive.protocol.commands import Command, Leave
from hive.protocol.config import PeerConfig
from hive.protocol.connections.handshake import Handshakes
from hive.protocol.connections.metering import Metering
from hive.protocol.core import Core, Effects, TokenOwner
from hive.protocol.directory import Directories
from hive.protocol.events import DatagramOpened, Reply, RequestId
from hive.protocol.machine import Token, earliest
from hive.protocol.membership_service import MembershipService
from hive.protocol.neighbours import Neighbours
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId


class _Standalone(Neighbours):
    """Passes ticks and datagrams on to membership and discovery, in place of `Peer.handle`."""

    @property
    def deadline(self) -> MonotonicUs | None:
        return earliest(self._membership.deadline, self._directories.deadline, super().deadline)

    def ticked(self, now: Now) -> Effects:
        return self._membership.ticked(now) + self._directories.ticked(now) + super().ticked(now)

    def datagram(self, event: DatagramOpened, now: Now) -> Effects:
        tolls, kind = self._directories._metering, event.kind
        if kind in self._membership.datagrams:
            effects = self._membership.datagram(event, now)
            return tolls.take_deposits(event.sender, effects, now, is_spared=True)
        effects = metering.datagram(tolls, event, now)
        if not effects and kind in (*self.datagrams, *self._directories.datagrams):
            handle = super().datagram if kind in self.datagrams else self._directories.datagram
            effects = tolls.charge_replies(event.sender, handle(event, now), now)
        return tolls.take_deposits(event.sender, effects, now, is_spared=False)


def _of_peer(self: Any) -> Neighbours:
    """A peer's `Neighbours` with its released duties. It shares the component's state."""
    if "_released_neighbours" not in vars(self):
        self._released_neighbours = _Standalone.__new__(_Standalone)
        self._released_neighbours.__dict__ = vars(self._neighbours)
    return cast("Neighbours", self._released_neighbours)


def _set_of_peer(self: Any, neighbours: Neighbours) -> None:
    self._released_neighbours = neighbours


of_peer = property(_of_peer, _set_of_peer)


def init(
    self: Neighbours, core: Core, config: PeerConfig, own_record: Any, members: Any, seed: bytes
) -> None:
    handshakes, records = Handshakes.__new__(Handshakes), RecordSync.__new__(RecordSync)
    constructors.handshakes(handshakes, core, config.introduction, own_record)
    constructors.record_sync(records, core, config.recordkeeping, nothing)
    unwired: Any = {"wanted": lambda: None, "orgs_sought": nothing}
    directories = Directories(core, config, handshakes, Metering(core), seed, **unwired)
    membership = MembershipService(core, config, handshakes, directories, members, seed)
    given = config.introduction, handshakes, records, membership, directories, seed
    Neighbours.__init__(self, *given)
    if (cls := type(self)) is not Neighbours:  # a program's subclass keeps its overrides
        self.__class__ = type(cls.__name__, (cls, _Standalone), {})
    else:
        self.__class__ = _Standalone


def asked(self: Neighbours, command: Command, now: Now) -> Effects:
    if isinstance(command, Leave):
        effects = self._membership.asked(RequestId(0), command, now)
    else:
        effects = Neighbours.asked(self, RequestId(0), command, now)
    return [each for each in effects if not isinstance(each, Reply)]


def disconnected(self: Neighbours, peer: PeerId) -> None:
    """The released form was called after the peer had left `core.connected`."""
    self.core.connected[peer] = None
    Neighbours.disconnected(self, peer, self.core.now or NO_TIME)


def verified(
    self: Neighbours, part: TokenOwner, token: Token, verdicts: tuple[bool, ...], now: Now
) -> Effects:
    """`part` is what `Tokens.resolve` returned."""
    if part is self:
        return Neighbours.verified(self, token, verdicts, now)
    return part.verified(token, verdicts, now)


def now_is(self: Neighbours, now: Now) -> None:
    self.core.now = now


def record_signed(self: Neighbours, token: Token, signature: bytes, now: Now) -> Effects:
    return self._directories.in_each(lambda each: each.signed(token, signature, now))
