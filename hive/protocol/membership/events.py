"""The input events and output notifications of the SWIM state machine."""

from __future__ import annotations

from dataclasses import field
from typing import TypeAlias

from hive.lazy_dataclass import dataclass
from hive.protocol.machine import Received, Send, Sign, SignatureMade, Ticked, Verified, Verify
from hive.protocol.state.place import Place
from hive.wire.ids import Inception, PeerId


@dataclass(frozen=True, slots=True)
class Introduction:
    """A peer whose trust chain was verified, with the key that verifies its statements."""

    peer: PeerId
    algorithm: int
    public_key: bytes
    org: Inception
    place: Place = field(default_factory=Place)


@dataclass(frozen=True, slots=True)
class Joined:
    """A verified record introduced a peer, or changed the key of a known peer or of this node."""

    peer: Introduction


@dataclass(frozen=True, slots=True)
class LeaveRequested:
    """Asks this node to leave. It emits `MemberLeft` for itself once that has been gossiped."""


@dataclass(frozen=True, slots=True)
class Retired:
    """The peer's record expired or was revoked, so the peer is removed immediately."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class MemberAlive:
    """The member signed an `alive` statement, for the first time or at a higher incarnation."""

    peer: PeerId
    incarnation: int


@dataclass(frozen=True, slots=True)
class MemberSuspected:
    """`accuser` could not reach the member, which still counts as live."""

    peer: PeerId
    incarnation: int
    accuser: PeerId


@dataclass(frozen=True, slots=True)
class MemberDied:
    """The member's suspicion timed out without a refutation."""

    peer: PeerId
    incarnation: int


@dataclass(frozen=True, slots=True)
class MemberLeft:
    """The member announced that it left. For this node: the announcement has been gossiped."""

    peer: PeerId
    incarnation: int


@dataclass(frozen=True, slots=True)
class MemberReaped:
    """The member was removed from the view: it was retired, or dead or departed for long."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class SelfRefuted:
    """This node refuted a statement about itself by moving to `incarnation`."""

    incarnation: int


@dataclass(frozen=True, slots=True)
class PeerUnknown:
    """A message named a peer that was never introduced. `told_by` may have its records."""

    peer: PeerId
    told_by: PeerId


@dataclass(frozen=True, slots=True)
class MemberAstray:
    """The member answered an indirect ping by `told_by` but no direct one. It may have moved."""

    peer: PeerId
    told_by: PeerId


Event: TypeAlias = Received | Ticked | Verified | SignatureMade | Joined | LeaveRequested | Retired
News: TypeAlias = (
    MemberAlive
    | MemberSuspected
    | MemberDied
    | MemberLeft
    | MemberReaped
    | SelfRefuted
    | PeerUnknown
    | MemberAstray
)
Effect: TypeAlias = Send | Verify | Sign | News
