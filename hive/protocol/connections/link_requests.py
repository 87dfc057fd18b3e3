"""Carries a request and its answer over a link, to a node that may accept no connections.

The payloads are those of anonymous streams, and this component does not read them. The receiver
trusts a payload no more than a stranger's, and does not blame the sender for an invalid one,
because the sender may only be a relay (`hive.node.relay`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.protocol.commands import Answer, BackgroundCommand, Command, Done
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.pins import StreamPins
from hive.trust.records import SEAL_BYTES_MAX
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.codec import Flag, Integer, Octets
from hive.wire.ids import PeerId
from hive.wire.schema import Record, record

REQUEST_BYTES_MAX: Final = SEAL_BYTES_MAX + 1_024
ANSWER_BYTES_MAX: Final = 2 * SEAL_BYTES_MAX
OPEN_COUNT_MAX: Final = 64
"""Unanswered requests. The origin with the most loses its oldest first."""
LINK_WAIT_US: Final = 7 * SECOND_US
"""How long a contact may take to open a missing link. It may first wait for this node to dial."""
ANSWER_WAIT_US: Final = 60 * SECOND_US
LINGER_US: Final = 2 * SECOND_US
"""How long a link stays pinned after an answer, so that a series of requests pins it only once."""


@record("link-request", 1, bytes_max=REQUEST_BYTES_MAX + 64)
class LinkRequest(Record):
    """A request for the receiver itself, which never passes it on."""

    number: Annotated[int, Integer()]
    needs_issuer: Annotated[bool, Flag()]
    """Whether a node without the issuer's key should decline it."""
    payload: Annotated[bytes, Octets(1, REQUEST_BYTES_MAX)]


@record("link-answer", 1, bytes_max=ANSWER_BYTES_MAX + 64)
class LinkAnswer(Record):
    """The answer to a `LinkRequest`. Its payload is empty if the receiver declined."""

    number: Annotated[int, Integer()]
    payload: Annotated[bytes, Octets(0, ANSWER_BYTES_MAX)]


@dataclass(frozen=True, slots=True)
class AskOverLink(BackgroundCommand):
    """Answered by `LinkOutcome`. `origin` is the requester's subnet, or empty for this node."""

    peer: PeerId
    request: LinkRequest
    origin: bytes


@dataclass(frozen=True, slots=True)
class AnswerOverLink(BackgroundCommand):
    peer: PeerId
    answer: LinkAnswer


@dataclass(frozen=True, slots=True)
class LinkOutcome(Answer):
    """The peer's answer; empty if it gave none."""

    untrusted: bytes = b""


@dataclass(slots=True)
class _Open:
    command: AskOverLink
    until_us: int
    is_sent: bool = False


class LinkRequests(Component):
    """Matches answers to requests. `serve` gets the peers' requests, for `AnswerOverLink`."""

    frames = (LinkRequest, LinkAnswer)
    commands = (AskOverLink, AnswerOverLink)

    def __init__(
        self, core: Core, pins: StreamPins, serve: Callable[[PeerId, LinkRequest], bool]
    ) -> None:
        super().__init__(core)
        self._pins = pins
        self._serve = serve
        self._open: SharedMap[RequestId, _Open] = SharedMap(OPEN_COUNT_MAX, 1)
        self._lingering_until_us: dict[PeerId, int] = {}
        self._deadline: MonotonicUs | None = None

    @property
    def deadline(self) -> MonotonicUs | None:
        return self._deadline

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        if isinstance(command, AnswerOverLink):
            self.core.budgets.served(command.peer, len(command.answer.payload), now.monotonic_us)
            return [*self.send(command.peer, command.answer), Reply(request, Done())]
        assert isinstance(command, AskOverLink)
        entry = _Open(command, now.monotonic_us + LINK_WAIT_US)
        evicted = self._open.put(command.origin, request, entry)
        return [*self.connected(command.peer, now), *self._finish([id for id, _ in evicted])]

    def connected(self, peer: PeerId, now: Now) -> Effects:
        effects: Effects = []
        for _, entry in self._open_at(peer):
            if not entry.is_sent and (frames := self.send(peer, entry.command.request)):
                entry.is_sent = True
                entry.until_us = now.monotonic_us + ANSWER_WAIT_US
                effects += frames
        return effects

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        self._lingering_until_us.pop(peer, None)
        return self._finish([id for id, entry in self._open_at(peer) if entry.is_sent])

    def ticked(self, now: Now) -> Effects:
        now_us = now.monotonic_us
        if self._deadline is None or now_us < self._deadline:
            return []
        lingering = self._lingering_until_us.items()
        self._lingering_until_us = {peer: end_us for peer, end_us in lingering if end_us > now_us}
        return self._finish([id for id, entry in self._open.items() if entry.until_us <= now_us])

    def cost(self, message: Record) -> Cost:
        return (1, 1) if isinstance(message, LinkRequest) else (0, 1)

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, LinkRequest):
            is_taken = self._serve(sender, message)
            return [] if is_taken else self.send(sender, LinkAnswer(message.number, b""))
        assert isinstance(message, LinkAnswer)
        for id, entry in self._open_at(sender):
            if entry.command.request.number == message.number:
                self._lingering_until_us[sender] = now.monotonic_us + LINGER_US
                return self._finish([id], message.payload)
        return []

    def _open_at(self, peer: PeerId) -> list[tuple[RequestId, _Open]]:
        return [(id, entry) for id, entry in self._open.items() if entry.command.peer == peer]

    def _finish(self, requests: list[RequestId], untrusted: bytes = b"") -> Effects:
        """Replies to these commands, and updates the pins and the deadline for the others."""
        for request in requests:
            self._open.pop(request)
        left = [entry for _, entry in self._open.items()]
        lingering = self._lingering_until_us
        self._pins.keep(self, dict.fromkeys((*lingering, *(entry.command.peer for entry in left))))
        ends_us = *lingering.values(), *(entry.until_us for entry in left)
        self._deadline = min(map(MonotonicUs, ends_us), default=None)
        return [Reply(request, LinkOutcome(untrusted)) for request in requests]
