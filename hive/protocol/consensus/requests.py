"""A node as client of the voters: proposals and linearizable reads.

A read asks every voter for its read index, and completes when this node has applied the log up to
the indexes that a quorum reported. That quorum shares an honest voter with every certificate, so
the node then holds every entry that was certified before the read began. No leader or clock is
involved.

Asking a quorum instead of the leader stays correct if one voter lies, and works during elections. A
policy lease is one such read.
"""

from __future__ import annotations

from dataclasses import field, replace
from functools import partial
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.protocol.certified_log.application import NO_QUORUM, Done, Outcome
from hive.protocol.certified_log.entries import COMMAND_LABEL, PAYLOAD_BYTES_MAX, Command
from hive.protocol.certified_log.ledger import Ledger
from hive.protocol.certified_log.storage import SignRequest, Storage
from hive.protocol.consensus.messages import Read, ReadReply, Rejected, Submit
from hive.protocol.consensus.relaying import may_relay
from hive.protocol.core import Core
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import Now
from hive.wire.ids import PeerId

REQUEST_COUNT_MAX: Final = 256
_BUSY: Final = Outcome(refusal="too many governance requests are waiting", is_unavailable=True)


@dataclass(slots=True, eq=False)
class _Request:
    done: Done | None
    ends_us: int
    retry: Retry
    command: Command | None = None
    command_id: bytes = b""
    refusals: dict[PeerId, str] = field(default_factory=dict)
    indexes: dict[PeerId, tuple[int, int]] = field(default_factory=dict)
    outcome: Outcome | None = None
    is_periodic: bool = False
    sent_to: set[PeerId] = field(default_factory=set)
    """For a periodic read, the voters that were sent it on a stream that is still open."""


class Requests:
    """This node's unfinished proposals and reads, by nonce."""

    def __init__(
        self, core: Core, config: GovernanceConfig, storage: Storage, ledger: Ledger
    ) -> None:
        self._core, self._config, self._storage, self._ledger = core, config, storage, ledger
        # A voter drops a proposal that is not repeated within 4 * retry_us.
        self._delays = Delays(config.retry_us, 2 * config.retry_us)
        self.open: dict[int, _Request] = {}
        self.finished_count = 0
        self.reported_leader: PeerId | None = None
        self._answered_us: dict[PeerId, int] = {}
        """When each voter last answered a read, even one that had timed out."""

    @property
    def deadline(self) -> int | None:
        """The next retransmission or timeout."""
        if not self.open:
            return None
        return min(min(each.retry.due_us, each.ends_us) for each in self.open.values())

    def read(self, now: Now, done: Done, *, timeout_us: int = 0, is_periodic: bool = False) -> None:
        """Starts a linearizable read. A periodic one is sent once on each stream, because every
        node's retransmissions together would keep a slow voter overloaded."""
        self._begin(now, done, timeout_us)[1].is_periodic = is_periodic

    def has_quorum_answered(self, since_us: int) -> bool:
        """Whether a quorum has answered any read since then. If so, it is at worst slow."""
        voters = [peer for peer, at_us in self._answered_us.items() if at_us >= since_us]
        return bool(voters) and self._ledger.voters.configuration.is_quorum(voters)

    def connected(self, peer: PeerId) -> None:
        """A stream has opened, so whatever was sent to this peer before may be lost."""
        for request in self.open.values():
            request.sent_to.discard(peer)

    def propose(self, kind: str, payload: bytes, now: Now, done: Done | None = None) -> None:
        """Starts a proposal."""
        (nonce, request), own = self._begin(now, done), self._core.own
        request.command = Command(kind, payload, own.inception, own.org, own.record, 0, 0, nonce)
        if len(payload) > PAYLOAD_BYTES_MAX:
            request.outcome = Outcome(refusal=f"the proposal exceeds {PAYLOAD_BYTES_MAX} bytes")

    def _begin(self, now: Now, done: Done | None, timeout_us: int = 0) -> tuple[int, _Request]:
        ends_us = now.monotonic_us + (timeout_us or self._config.request_timeout_us)
        request = _Request(done, ends_us, Retry(self._delays))
        if self._ledger.charter is None:
            request.outcome = Outcome(refusal="governance is not enabled")
        elif len(self.open) >= REQUEST_COUNT_MAX:
            request.outcome = _BUSY
        nonce = self._core.stream.bits(63)
        self.open[nonce] = request
        self._core.timers.reschedule_all()  # any component may begin one, and the log sends it
        return nonce, request

    def receive(self, sender: PeerId, message: ReadReply | Rejected) -> None:
        """Takes a voter's answer."""
        if sender not in self._ledger.voters.configuration.electorate:
            return
        if isinstance(message, Rejected):
            for each in self.open.values():
                if each.command_id == message.command:
                    each.refusals[sender] = message.reason or "refused"
            return
        if now := self._core.now:
            self._answered_us[sender] = now.monotonic_us
        if message.is_leader or sender == self.reported_leader:
            self.reported_leader = sender if message.is_leader else None
        if request := self.open.get(message.nonce):
            # Every answer was given after the read began, so the lowest one is enough.
            position = message.generation, message.index
            request.indexes[sender] = min(position, request.indexes.get(sender, position))

    def advance(self, now: Now) -> None:
        """Completes the requests that have an outcome or timed out, and retransmits the others."""
        for nonce, request in list(self.open.items()):
            outcome = request.outcome or self._outcome(request)
            if outcome is not None or now.monotonic_us >= request.ends_us:
                del self.open[nonce]
                self.finished_count += 1
                if request.done is not None:
                    request.done(outcome or NO_QUORUM)
            elif request.retry.is_due(now.monotonic_us):
                request.retry.attempted(now.monotonic_us)
                if self._ledger.is_current:
                    self._send(nonce, request)

    def _outcome(self, request: _Request) -> Outcome | None:
        ledger = self._ledger
        if request.command is None:
            return Outcome(ledger.index) if self.is_confirmed(request.indexes) else None
        if request.command_id in ledger.seen:
            return ledger.outcomes.get(request.command_id)
        if request.command_id and (outcome := ledger.outcome_of_copy(request.command)):
            return outcome
        if len(request.refusals) > ledger.voters.configuration.liars:
            return Outcome(refusal=next(reversed(request.refusals.values())))
        return None

    def is_confirmed(self, indexes: dict[PeerId, tuple[int, int]]) -> bool:
        """Whether these answers, each a generation and an index, complete a read."""
        ledger = self._ledger
        confirmed = [
            peer
            for peer, (generation, index) in indexes.items()
            if generation == ledger.generation and index <= ledger.index
        ]
        return ledger.is_current and ledger.voters.configuration.is_quorum(confirmed)

    def _send(self, nonce: int, request: _Request) -> None:
        command, ledger = request.command, self._ledger
        if command is None:
            self._send_read(nonce, request)
            return
        if command.signature:
            for peer in (*ledger.voters.configuration.electorate, *self._relays(command)):
                self._storage.send(peer, Submit(command))
            return
        record = self._core.own.record
        command = replace(command, record=record, generation=ledger.generation, base=ledger.index)
        done = partial(self._signed, request, command)
        self._storage.emit(SignRequest(COMMAND_LABEL, command.id, done))

    def _relays(self, command: Command) -> list[PeerId]:
        """The servers to ask, if no voter is in reach."""
        core = self._core
        voters = self._ledger.voters.configuration.electorate
        if any(voter == core.own.peer or voter in core.connected for voter in voters):
            return []
        return [peer for peer in core.connected if may_relay(core, peer, command)]

    def _send_read(self, nonce: int, request: _Request) -> None:
        for peer in self._ledger.voters.configuration.electorate:
            if peer not in request.sent_to:
                self._storage.send_now(peer, Read(nonce))
            if request.is_periodic and peer in self._core.connected:
                request.sent_to.add(peer)

    def _signed(self, request: _Request, command: Command, signature: bytes) -> None:
        if not request.command_id:
            request.command = replace(command, signature=signature)
            request.command_id = command.id
            request.retry.reset()
