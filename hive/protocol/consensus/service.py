"""Runs the governance log as a component of the peer."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hive.errors import LocalError, MalformedFrame, ProtocolViolation
from hive.lazy_dataclass import dataclass
from hive.protocol.certified_log.anchors.branches import BranchHeads, WantBranches
from hive.protocol.certified_log.application import Done, Outcome
from hive.protocol.certified_log.charter import VOTERS, SignedCharter
from hive.protocol.certified_log.storage import SignRequest
from hive.protocol.commands import Answer, Command
from hive.protocol.component import Component, Cost
from hive.protocol.consensus import messages as m
from hive.protocol.consensus.archive import restore_page
from hive.protocol.consensus.final_past.anchoring import Anchoring
from hive.protocol.consensus.history.transfer import Chunk, WantChunk
from hive.protocol.consensus.log import GovernanceLog
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId, Store
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Sign, Token
from hive.protocol.pins import StreamPins
from hive.protocol.refusals import Refusal
from hive.protocol.roster.members import ListedNodes
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId, peer_id
from hive.wire.schema import Record

SIGNING_COUNT_MAX: Final = 1_024
HEADS_PER_SIGNATURE: Final = 8
"""About how many heads can be hashed for the cost of one signature check."""


@dataclass(frozen=True, slots=True)
class Propose(Command):
    """Proposes a command and waits until this node has applied it."""

    kind: str
    payload: bytes


@dataclass(frozen=True, slots=True)
class ReadIndex(Command):
    """Waits until this node has applied every entry certified before now."""


@dataclass(frozen=True, slots=True)
class SubmitCharter(Command):
    """Enables the log, changes its voters or resets it. `untrusted` is a `SignedCharter`."""

    untrusted: bytes


@dataclass(frozen=True, slots=True)
class RestoreLog(Command):
    """Applies a page of an archived log and waits until it is stored. An empty page is the end."""

    untrusted_charter: bytes
    untrusted_entries: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class TransferLeadership(Command):
    """Starts a handover if this node leads; without a target, to the most up-to-date voter."""

    target: PeerId | None = None


@dataclass(frozen=True, slots=True)
class RequestClose(Command):
    """Asks the leader to move the frontier past a time, without waiting for it."""

    at_ms: int


@dataclass(frozen=True, slots=True)
class Decided(Answer):
    """The answer to each of these commands."""

    outcome: Outcome


class Governance(Component):
    """Translates between the peer's events and effects and those of the log."""

    frames = (*m.FRAMES, WantChunk, Chunk, WantBranches, BranchHeads, SignedCharter)
    commands = (Propose, ReadIndex, SubmitCharter, RestoreLog, TransferLeadership, RequestClose)

    def __init__(
        self,
        core: Core,
        config: GovernanceConfig,
        pins: StreamPins,
        admit_records: Callable[[tuple[bytes, ...], PeerId | None, Now], Effects],
        *,
        is_copy: bool = False,
        listed: ListedNodes,
    ) -> None:
        super().__init__(core)
        self._pins, self._admit_records = pins, admit_records
        self.log = GovernanceLog(core, config, self._admit, is_copy=is_copy, listed=listed)
        self.members = self.log.members
        self.anchoring = Anchoring(self.log)
        self.log.register(self.anchoring.roots)  # first, so that its index is current for proposals
        self.log.register(self.anchoring)
        self.listeners: list[Callable[[Now], Effects]] = []
        """Called after entries were applied or a request finished."""
        self._effects: Effects = []
        self._signing: BoundedMap[Token, SignRequest] = BoundedMap(SIGNING_COUNT_MAX)
        self._writing: Token | None = None
        self._postponed: Store | None = None
        self._is_due = False
        self._reported = (0, 0)

    def _admit(self, envelopes: tuple[bytes, ...], now: Now) -> None:
        self._effects += self._admit_records(envelopes, None, now)

    def send(self, peer: PeerId, message: Record) -> Effects:
        return [] if self._is_excluded(peer) else super().send(peer, message)

    def _is_excluded(self, peer: PeerId) -> bool:
        protocol = self.log.ledger.protocol
        return protocol > self.version and not self.core.contacts.speaks(peer, protocol)

    def cost(self, message: Record) -> Cost:
        match message:
            case m.Update():
                signatures = [each.certificate for each in message.entries]
                signatures += [each.signatures for each in message.charter]
                return sum(map(len, signatures)), 0
            case m.InstallSnapshot():
                certified = (*message.milestones, message.checkpoint)
                return sum(len(each.certificate) for each in certified), 0
            case m.Append():
                return sum(len(each.entry.commands) for each in message.slots), 0
            case m.Fetch() | WantChunk():
                return m.ENTRY_COUNT_MAX, 1
            case WantBranches():
                return len(message.numbers), 0
            case BranchHeads():
                return 1 + len(message.anchors) // HEADS_PER_SIGNATURE, 0
            case _:
                return 1, 0

    def recover(self, now: Now) -> None:
        self.log.stored.recover()
        if self.log.is_enabled:
            self.log.sync.forks.recover()
            self.anchoring.index.recover()
            self.anchoring.roots.index.recover()

    @property
    def deadline(self) -> MonotonicUs | None:
        return MonotonicUs(0) if self._is_due else self.log.deadline

    def wake(self) -> None:
        """Makes the next tick advance the log, which another component has changed."""
        self._is_due = True
        self.reschedule()

    def ticked(self, now: Now) -> Effects:
        deadline = self.deadline
        return [] if deadline is None or deadline > now.monotonic_us else self._advance(now)

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self.log.requests.connected(peer)
        # The greeting holds only certified data, so it need not wait for pending writes.
        return self.send(peer, self.log.sync.greeting) if self.log.is_enabled else []

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if self._is_excluded(sender):
            return []
        if isinstance(message, SignedCharter):  # a peer's old decision to switch the formats
            return []
        if isinstance(message, m.WantClose):
            self.anchoring.close_wanted(message.at_ms, now)
        elif isinstance(message, WantBranches | BranchHeads):
            self.anchoring.roots.receive(sender, message)
        else:
            self.log.receive(sender, message, now)
        return self._advance(now)

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        def done(outcome: Outcome) -> None:
            self._effects.append(Reply(request, Decided(outcome)))

        if self.log.voter and isinstance(command, Propose | SubmitCharter | RequestClose):
            self.log.voter.has_client = True
        match command:
            case Propose():
                self.log.propose(command.kind, command.payload, now, done)
            case ReadIndex():
                self.log.read(now, done)
            case SubmitCharter():
                self._submit(command.untrusted, now, done)
            case RestoreLog():
                self._restore(command, done)
            case RequestClose():
                self.anchoring.request_close(command.at_ms, now)
                done(Outcome(self.log.index))
            case TransferLeadership() if self.log.voter and self.log.is_leader:
                self.log.voter.raft.transfer(command.target, now.monotonic_us)
                done(Outcome(self.log.index))
            case _:
                done(Outcome(refusal="this node is not the leader"))
        return self._advance(now)

    def _submit(self, untrusted: bytes, now: Now, done: Done) -> None:
        try:
            signed = SignedCharter.from_body_untrusted(untrusted)
            if signed.charter.action == VOTERS:
                self.log.propose(VOTERS, untrusted, now, done)
                return
            self.log.start_generation(signed)
        except (LocalError, MalformedFrame) as error:
            done(Outcome(refusal=str(error)))
        else:
            self.log.storage.when_durable(lambda: done(Outcome(signed.charter.index + 1)))

    def _restore(self, command: RestoreLog, done: Done) -> None:
        refusal = ""
        try:
            restore_page(self.log, command.untrusted_charter, command.untrusted_entries)
        except (LocalError, MalformedFrame, ProtocolViolation) as error:
            refusal = str(error)
        self.log.storage.when_durable(lambda: done(Outcome(self.log.index, refusal)))

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        request = self._signing.pop(token)
        if request is not None and signature:
            request.done(signature)
        return self._advance(now)

    def stored(self, token: Token, now: Now) -> Effects:
        if token != self._writing:
            return []
        self.log.storage.stored()
        return self._advance(now)

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        if token == self._writing:
            self.log.storage.failed(now.monotonic_us + self.log.config.retry_us)
        return []

    def _advance(self, now: Now) -> Effects:
        """Advances the log, and returns its outputs as effects.

        The peer delays all effects of an event until its `Store` succeeds, and drops them if it
        fails. So if there are other effects, the `Store` is postponed to the next tick.
        """
        self.reschedule()
        if self._postponed is not None:
            store, self._postponed = self._postponed, None
            return [store]
        outputs, writes = self.log.advance(now)
        effects, self._effects, self._is_due = self._effects, [], False
        for output in outputs:
            effects += self._sign(output) if isinstance(output, SignRequest) else self.send(*output)
        progress = self.log.ledger.version, self.log.requests.finished_count
        if progress != self._reported:
            self._reported = progress
            self.core.timers.reschedule_all()
            self._pins.keep(self, self._needed_peers())
            effects += [effect for listener in self.listeners for effect in listener(now)]
        if writes:
            self._writing = self.store_token()
            if not effects:
                return [Store(self._writing, writes)]
            self._postponed, self._is_due = Store(self._writing, writes), True
        return effects

    def _needed_peers(self) -> list[PeerId]:
        """The peers whose streams must stay open: the voters and learners and, on a voter, its
        connected clients. A voter has more clients than it accepts pin requests from."""
        members = self.members.nodes.values() if self.log.voter else ()
        clients = (peer_id(each.node, each.org) for each in members)
        linked = [peer for peer in clients if peer in self.core.connected]
        return [*self.log.ledger.voters.configuration.members, *linked]

    def _sign(self, request: SignRequest) -> Effects:
        token = self.core.tokens.fresh()
        self._signing.put(token, request)
        return [self.core.sign(self, Sign(token, request.label, request.digest))]
