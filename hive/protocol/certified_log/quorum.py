"""Quorums and joint membership change (Ongaro's dissertation, section 4.3).

With up to `faults` Byzantine (lying) voters among n, a quorum is floor((n + faults) / 2) + 1, so
any two quorums share an honest voter. With `faults` = 0 that is a majority.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from dataclasses import replace
from enum import Enum
from typing import Annotated, Final, TypeAlias

from hive.errors import ConfigError
from hive.wire.codec import INTEGER_MAX, Array, Integer, Octets
from hive.wire.ids import PEER_ID_BYTES, PeerId
from hive.wire.schema import Part, part

VOTER_COUNT_MAX: Final = 15

_Peers = Annotated[tuple[PeerId, ...], Array(Octets(PEER_ID_BYTES, PEER_ID_BYTES), VOTER_COUNT_MAX)]


class Change(Enum):
    """A node's role after a membership change."""

    VOTER = "voter"
    LEARNER = "learner"
    REMOVE = "remove"


Changes: TypeAlias = Iterable[tuple[Change, PeerId]]


def quorum_size(count: int, faults: int) -> int:
    """The size of a quorum among `count` voters, of which `faults` may be Byzantine."""
    return (count + faults) // 2 + 1


@part
class Configuration(Part):
    """Who votes. While `outgoing` is not empty, every decision needs a quorum of both sets."""

    voters: _Peers = ()
    faults: Annotated[int, Integer(0, VOTER_COUNT_MAX)] = 0
    outgoing: _Peers = ()
    outgoing_faults: Annotated[int, Integer(0, VOTER_COUNT_MAX)] = 0
    learners: _Peers = ()
    learners_next: _Peers = ()
    """Outgoing voters that become learners when the joint configuration ends."""

    @property
    def electorate(self) -> tuple[PeerId, ...]:
        """The voters of both sets."""
        return tuple(dict.fromkeys(self.voters + self.outgoing)) if self.outgoing else self.voters

    @property
    def members(self) -> tuple[PeerId, ...]:
        """Voters and learners."""
        return self.electorate + self.learners

    @property
    def liars(self) -> int:
        """The number of Byzantine voters that this configuration tolerates."""
        return max(self.faults, self.outgoing_faults)

    def _halves(self) -> list[tuple[tuple[PeerId, ...], int]]:
        halves = ((self.voters, self.faults), (self.outgoing, self.outgoing_faults))
        return [(half, quorum_size(len(half), faults)) for half, faults in halves if half]

    def is_quorum(self, peers: Container[bytes]) -> bool:
        """Whether these peers form a quorum; in a joint configuration, of both voter sets."""
        return all(sum(each in peers for each in half) >= size for half, size in self._halves())

    def tally(self, votes: Mapping[PeerId, bool]) -> bool | None:
        """Whether an election is won or lost; None while it is open."""
        if self.is_quorum([peer for peer, is_granted in votes.items() if is_granted]):
            return True
        possible = [peer for peer in self.electorate if votes.get(peer, True)]
        return None if self.is_quorum(possible) else False

    def committed(self, matched: Mapping[PeerId, int]) -> int:
        """The highest index that a quorum holds."""
        held = (
            sorted(matched.get(each, 0) for each in half)[-size] for half, size in self._halves()
        )
        return min(held, default=INTEGER_MAX)

    def simple(self, changes: Changes) -> Configuration:
        """Changes learners and at most one voter directly. Raises `ConfigError`."""
        if self.outgoing:
            raise ConfigError("a joint membership change is in progress")
        changed = self._apply(changes)
        if len(set(self.voters) ^ set(changed.voters)) > 1:
            raise ConfigError("changing several voters needs a joint configuration")
        return changed

    def enter_joint(self, changes: Changes, faults: int) -> Configuration:
        """Starts a change of any size. Raises `ConfigError`."""
        if self.outgoing:
            raise ConfigError("a joint membership change is in progress")
        if not self.voters:
            raise ConfigError("there are no voters to change")
        joint = replace(self, outgoing=self.voters, outgoing_faults=self.faults, faults=faults)
        return joint._apply(changes)

    def leave_joint(self) -> Configuration:
        """Completes a joint change. Raises `ConfigError`."""
        if not self.outgoing:
            raise ConfigError("no joint membership change is in progress")
        learners = tuple(sorted(self.learners + self.learners_next))
        return Configuration(self.voters, self.faults, learners=learners)

    def _apply(self, changes: Changes) -> Configuration:
        roles = dict.fromkeys(self.learners + self.learners_next, Change.LEARNER)
        roles |= dict.fromkeys(self.voters, Change.VOTER)
        roles |= {peer: change for change, peer in changes}
        voters = sorted(peer for peer, role in roles.items() if role is Change.VOTER)
        learners = sorted(peer for peer, role in roles.items() if role is Change.LEARNER)
        if not voters:
            raise ConfigError("the change removes every voter")
        return replace(
            self,
            voters=tuple(voters),
            learners=tuple(peer for peer in learners if peer not in self.outgoing),
            learners_next=tuple(peer for peer in learners if peer in self.outgoing),
        )
