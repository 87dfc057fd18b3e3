"""Finds out whether every node of the federation is running and speaks protocol 7.

Without a governance log no node knows all others, but an issuer knows those that it enrolled. So
each node that answers lists the nodes that it knows, and these are asked too. The lists are not
verified: a false entry can only delay an upgrade, and the operator can exclude it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from itertools import islice
from typing import Annotated, Final, Literal, TypeAlias

from hive.lazy_dataclass import dataclass
from hive.protocol.commands import Answer, BackgroundCommand, Command
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId
from hive.protocol.limits.backoff import Delays
from hive.protocol.limits.requests import RequestTracker
from hive.protocol.machine import earliest
from hive.protocol.pins import StreamPins
from hive.protocol.roster.members import EXPIRED_KEPT_MS, ListedNodes, Member
from hive.protocol.roster.nodes import NodeRoster
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import PeerId, peer_id
from hive.wire.schema import Many, Record, record
from hive.wire.version import NEW_FORMATS

NODE_COUNT_MAX: Final = 8_192
"""Nodes in one answer, and nodes that one survey takes from answers."""
PARALLEL_COUNT: Final = 128
DELAYS: Final = Delays(SECOND_US, 4 * SECOND_US)
LIST_CHECKS: Final = 50
"""What a request costs its sender, in signature checks."""

Readiness: TypeAlias = Literal["ready", "old_protocol", "no_answer"]


@record("want-known-nodes", 1, bytes_max=64)
@dataclass(frozen=True, slots=True)
class WantKnownNodes(Record):
    """Asks for `KnownNodes`."""


@record("known-nodes", 1, bytes_max=FRAME_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class KnownNodes(Record):
    """The nodes that the sender knows, except revoked and long expired ones."""

    nodes: Annotated[tuple[Member, ...], Many(NODE_COUNT_MAX)]


@dataclass(frozen=True, slots=True)
class SurveyVersions(BackgroundCommand):
    """Asks every node; answered by `Surveyed`."""

    timeout_us: int


@dataclass(frozen=True, slots=True)
class Surveyed(Answer):
    """Every other node with its state."""

    nodes: tuple[tuple[Member, Readiness], ...]


@dataclass(slots=True)
class _Survey:
    ends_at_us: int
    members: dict[PeerId, Member] = field(default_factory=dict)
    states: dict[PeerId, Readiness] = field(default_factory=dict)
    waiting: dict[PeerId, None] = field(default_factory=dict)


class VersionSurvey(Component):
    """Runs `SurveyVersions`, and answers the surveys of other nodes.

    `listed` gets every list that arrives, with its sender.
    """

    version = NEW_FORMATS
    frames = (WantKnownNodes, KnownNodes)
    commands = (SurveyVersions,)

    def __init__(
        self,
        core: Core,
        members: ListedNodes,
        pins: StreamPins,
        listed: Callable[[Sequence[Member], PeerId, Now], Effects] = lambda nodes, sender, now: [],
    ) -> None:
        super().__init__(core)
        self._roster, self._listed = NodeRoster(core, members), listed
        self._surveys: dict[RequestId, _Survey] = {}
        self._requests = RequestTracker[RequestId](pins, DELAYS)

    def nodes(self, now: Now) -> list[Member]:
        """The known nodes that may still take part in the federation."""
        oldest_ms = now.wall_us // MILLISECOND_US - EXPIRED_KEPT_MS
        return [each for each in self._roster.members() if each.not_after_ms >= oldest_ms]

    def _counts(self, member: Member) -> bool:
        return not self._roster.entry_of(member).is_removed

    def cost(self, message: Record) -> Cost:
        return (LIST_CHECKS, 1) if isinstance(message, WantKnownNodes) else (1, 0)

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, WantKnownNodes):
            return self.send(sender, KnownNodes(tuple(self.nodes(now)[:NODE_COUNT_MAX])))
        assert isinstance(message, KnownNodes)
        for survey in self._surveys.values():
            if sender in survey.waiting:
                del survey.waiting[sender]
                survey.states[sender] = "ready"
                room = max(0, NODE_COUNT_MAX - len(survey.members))
                self._add(survey, list(filter(self._counts, message.nodes)), room)
        return self._listed(message.nodes, sender, now) + self.ticked(now)

    def _add(self, survey: _Survey, members: list[Member], count_max: int) -> None:
        found = {peer_id(each.node, each.org): each for each in members}
        new = (peer for peer in found if peer not in survey.members and peer != self.core.own.peer)
        for peer in list(islice(new, count_max)):
            survey.members[peer], survey.waiting[peer] = found[peer], None

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, SurveyVersions)
        survey = self._surveys[request] = _Survey(now.monotonic_us + command.timeout_us)
        nodes = self.nodes(now)
        self._add(survey, nodes, len(nodes))
        return self.ticked(now)

    @property
    def deadline(self) -> MonotonicUs | None:
        if not self._surveys:
            return None
        return earliest(
            self._requests.deadline, *(each.ends_at_us for each in self._surveys.values())
        )

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self._requests.reset(peer)
        return self.ticked(now)

    def ticked(self, now: Now) -> Effects:
        if not self._surveys:
            return []
        effects: Effects = []
        for request, survey in list(self._surveys.items()):
            # A node without a stream may have been upgraded since its last handshake.
            is_due, connected = now.monotonic_us >= survey.ends_at_us, self.core.connected
            settled = (peer for peer in survey.waiting if is_due or peer in connected)
            for peer in list(filter(self._is_old, settled)):
                del survey.waiting[peer]
                survey.states[peer] = "old_protocol"
            if is_due or not survey.waiting:
                del self._surveys[request]
                states, members = survey.states, survey.members.items()
                found = tuple((each, states.get(peer, "no_answer")) for peer, each in members)
                effects.append(Reply(request, Surveyed(found)))
        waiting = ((id, peer) for id, each in self._surveys.items() for peer in each.waiting)
        self._requests.expect(list(islice(waiting, PARALLEL_COUNT)))
        for _, peer in self._requests.take_due(now.monotonic_us):
            effects += self.send(peer, WantKnownNodes())
        return effects

    def _is_old(self, peer: PeerId) -> bool:
        contact = self.core.contacts.get(peer)
        return contact is not None and 0 < contact.version < self.version
