"""Writes that wait for approval.

Every node reads the governance log, so a proposal there carries only digests. The content stays in
the proposing node's store, and goes to an approver's node on request if that node may hold the
namespace. After approval the proposer writes whatever the author's log does not contain yet, so a
crash neither loses nor repeats it. The action is completed only when storage receipts meet the
write's durability class.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Annotated, Final

from hive.memory.authoring import Draft
from hive.memory.bodies import parse_body_untrusted
from hive.memory.delta import BODY_BYTES_MAX, PARENT_COUNT_MAX, Kind, commitment_of
from hive.policy.actions import WRITE_COUNT_MAX, Action, ActionId, Proposal, WriteRef
from hive.policy.approvals import PROPOSAL_AGE_MS_MAX, Approvals
from hive.protocol import refusals
from hive.protocol.authoring import Authoring
from hive.protocol.commands import Answer, Author, Command, Declined, Done
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.durability.collecting import ReceiptCollector
from hive.protocol.durability.commands import AwaitDurable, CheckWrite, Durable, NotDurable
from hive.protocol.durability.lag import LagMonitor
from hive.protocol.durability.placement import required_classes
from hive.protocol.events import Reply, RequestId
from hive.protocol.machine import Token
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import PutMeta, noted
from hive.protocol.refusals import Refusal
from hive.trust.records import chain_digest
from hive.wire.clock import MILLISECOND_US, SECOND_US, Now
from hive.wire.codec import Array, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, DeltaId, Inception, PeerId, peer_id
from hive.wire.schema import Many, Part, Record, part, record
from hive.wire.version import EXTENSIONS

CONTENT_BYTES_MAX: Final = 256 * 1024
HELD_COUNT_MAX: Final = 64
FETCH_TIMEOUT_US: Final = 3 * SECOND_US
RETRY_US: Final = 5 * SECOND_US
RECEIPTS_TIMEOUT_US: Final = 60 * SECOND_US
_SCAN_COUNT: Final = 1_024
_NOBODY: Final = RequestId(0)
_SLOTS: Final = tuple(f"held-write/{number}" for number in range(HELD_COUNT_MAX))


@part
@dataclass(frozen=True, slots=True)
class HeldDraft(Part):
    """A draft in its stored form."""

    kind: Annotated[int, Integer(1, 6)]
    body: Annotated[bytes, Octets(1, BODY_BYTES_MAX)]
    parents: Annotated[
        tuple[DeltaId, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), PARENT_COUNT_MAX)
    ] = ()

    @property
    def ref(self) -> WriteRef:
        """The kind and digest by which the governance log refers to this draft."""
        return WriteRef.of(self.kind, commitment_of(self.body))

    def to_draft(self) -> Draft:
        """Decodes the draft. Raises `MalformedFrame`."""
        kind = Kind(self.kind)
        return Draft(kind, parse_body_untrusted(kind, self.body), self.parents)


@record("held-write", 1, bytes_max=2 * CONTENT_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class HeldWrite(Record, Command):
    """A write that waits for approval. As a command, it is stored before it is proposed.

    `sequence` is the length of the author's log at that time.
    """

    proposal: Proposal
    sequence: Annotated[int, Integer()]
    drafts: Annotated[tuple[HeldDraft, ...], Many(WRITE_COUNT_MAX)]
    """Emptied once they are written, because a forget would not reach this copy."""
    durability: Annotated[str, Text(16)] = ""
    """The class that the caller asked for in addition to the policy's."""


@record("want-pending-content", 1, bytes_max=128)
@dataclass(frozen=True, slots=True)
class WantContent(Record, Command):
    """Asks for the content of a pending write, as a command and as a frame."""

    action: ActionId


@record("pending-content", 1, bytes_max=2 * CONTENT_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class PendingContent(Record, Answer):
    """The drafts of a pending write; empty if they are unavailable."""

    action: ActionId
    drafts: Annotated[tuple[HeldDraft, ...], Many(WRITE_COUNT_MAX)] = ()


@dataclass(slots=True)
class _Entry:
    slot: str
    write: HeldWrite
    scanned: int
    written: dict[WriteRef, DeltaId] = field(default_factory=dict)
    retry_at_us: int = 0
    is_collecting: bool = False
    is_durable: bool = False


class HeldWrites(Component):
    """Stores this node's pending writes, serves them to approvers and runs them once approved."""

    version = EXTENSIONS
    frames = (WantContent, PendingContent)
    commands = (HeldWrite, WantContent)

    def __init__(
        self,
        core: Core,
        approvals: Approvals,
        write_queue: WriteQueue,
        authoring: Authoring,
        receipts: ReceiptCollector,
        lag: LagMonitor,
    ) -> None:
        super().__init__(core)
        self._approvals, self._write_queue, self._authoring = approvals, write_queue, authoring
        self._receipts, self._lag = receipts, lag
        self.held: dict[bytes, _Entry] = {}
        self._storing: dict[Token, RequestId] = {}
        self.fetching: dict[RequestId, tuple[Action, PeerId, int]] = {}

    def recover(self, now: Now) -> None:
        for slot in _SLOTS if self.core.policies.versions or self._approvals.actions else ():
            if write := noted(self.core.reader, slot, _parse):
                self.held[write.proposal.id] = _Entry(slot, write, write.sequence)

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        if isinstance(command, WantContent):
            return self._fetch(request, command, now)
        assert isinstance(command, HeldWrite)
        taken = {each.slot for each in self.held.values()}
        slot = next((each for each in _SLOTS if each not in taken), None)
        if slot is None:
            detail = f"{HELD_COUNT_MAX} writes of this node are pending; this one was not queued"
            return [Reply(request, Declined(Refusal(refusals.APPROVAL_REQUIRED, detail)))]
        token = self.core.tokens.fresh()
        self.held[command.proposal.id] = _Entry(slot, command, command.sequence)
        self._storing[token] = request
        store = self._write_queue.store(token, (PutMeta(slot, command.to_body()),))
        return [store, Reply(request, Done())]

    def stored(self, token: Token, now: Now) -> Effects:
        self._storing.pop(token, None)
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        request = self._storing.pop(token, None)
        return [Reply(request, Declined(Refusal(refusals.STORE_FAILED)))] if request else []

    # Performing approved writes.

    def advance(self, now: Now) -> Effects:
        """Writes what was approved, and drops the content of closed actions."""
        at_ms, effects = now.wall_us // MILLISECOND_US, self.retry_fetches(now)
        for id, entry in list(self.held.items()):
            action, proposal = self._approvals.actions.get(id), entry.write.proposal
            if action is None:
                is_old = at_ms - proposal.at_ms > 2 * PROPOSAL_AGE_MS_MAX
                is_closed = is_old and self.core.access.gate.has_lease(proposal.namespace, now)
            else:
                is_closed = not action.is_open(at_ms)
            if is_closed:
                del self.held[id]
                emptied = (PutMeta(entry.slot, b""),)
                effects.append(self._write_queue.store(self.core.tokens.fresh(), emptied))
            elif action and action.state == "approved" and proposal.node == self.core.own.inception:
                effects += self._perform(entry, now)
        return effects

    def _perform(self, entry: _Entry, now: Now) -> Effects:
        proposal = entry.write.proposal
        author = Inception(proposal.author)
        chain = chain_digest(author, proposal.node, proposal.namespace)
        if self._authoring.is_writing(author, proposal.namespace):
            return []
        page = self.core.reader.chain_slice(chain, entry.scanned + 1, _SCAN_COUNT)
        entry.scanned += len(page)
        for delta in (each.delta for each in page):
            if (ref := WriteRef.of(delta.header.kind, delta.header.commitment)) in proposal.writes:
                entry.written[ref] = delta.id
        if all(ref in entry.written for ref in proposal.writes):
            return self._await_receipts(entry, now)
        if len(page) == _SCAN_COUNT or now.monotonic_us < entry.retry_at_us:
            return []
        # Forgets are exempt, so that an outage cannot prevent erasure.
        is_exempt = all(ref.kind == Kind.FORGET for ref in proposal.writes)
        check = CheckWrite(proposal.namespace, entry.write.durability)
        if not (is_exempt or self._lag.admits(check, now)):
            return []
        entry.retry_at_us = now.monotonic_us + RETRY_US
        drafts = tuple(d.to_draft() for d in entry.write.drafts if d.ref not in entry.written)
        return self._authoring.asked(_NOBODY, Author(author, proposal.namespace, drafts), now)

    def _await_receipts(self, entry: _Entry, now: Now) -> Effects:
        def finished(answer: Durable | NotDurable) -> Effects:
            entry.is_collecting, entry.is_durable = False, isinstance(answer, Durable)
            return []

        name, requested, effects = entry.write.proposal.namespace, entry.write.durability, Effects()
        if entry.write.drafts:
            entry.write = replace(entry.write, drafts=())
            emptied = (PutMeta(entry.slot, entry.write.to_body()),)
            effects.append(self._write_queue.store(self.core.tokens.fresh(), emptied))
        if not required_classes(self.core, name, requested):
            entry.is_durable = True
        elif not (entry.is_collecting or entry.is_durable):
            entry.is_collecting, ids = True, tuple(entry.written.values())
            command = AwaitDurable(name, ids, requested, RECEIPTS_TIMEOUT_US, is_new=False)
            effects += self._receipts.collect(command, now, finished)
        return effects

    def completed(self) -> list[bytes]:
        """The actions whose writes are all durable."""
        return [id for id, entry in self.held.items() if entry.is_durable]

    # Serving the content to approvers.

    def _fetch(self, request: RequestId, want: WantContent, now: Now) -> Effects:
        action, own = self._approvals.actions.get(want.action), self.core.own
        if action is None or action.proposal.node == own.inception:
            return [Reply(request, self._content(want.action, own.peer))]
        peer = peer_id(action.proposal.node, action.proposal.proposer.org)
        self.fetching[request] = action, peer, now.monotonic_us + FETCH_TIMEOUT_US
        return self.send(peer, want)

    def retry_fetches(self, now: Now) -> Effects:
        """Asks again for content, or gives up."""
        effects: Effects = []
        for request, (action, peer, until_us) in list(self.fetching.items()):
            if now.monotonic_us < until_us:
                effects += self.send(peer, WantContent(action.id))
            else:
                del self.fetching[request]
                effects.append(Reply(request, PendingContent(action.id)))
        return effects

    def _content(self, id: bytes, peer: PeerId) -> PendingContent:
        entry = self.held.get(id)
        if entry is None or not self.core.access.may_hold(peer, entry.write.proposal.namespace):
            return PendingContent(id)
        # Parents are omitted, because they may be in namespaces that the peer may not hold.
        return PendingContent(id, tuple(HeldDraft(d.kind, d.body) for d in entry.write.drafts))

    def cost(self, message: Record) -> Cost:
        return 0, 1

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, WantContent):
            return self.send(sender, self._content(message.action, sender))
        assert isinstance(message, PendingContent)
        effects: Effects = []
        for request, (action, peer, _) in list(self.fetching.items()):
            if (action.id, peer) == (message.action, sender):
                del self.fetching[request]
                is_genuine = tuple(each.ref for each in message.drafts) == action.proposal.writes
                effects.append(Reply(request, message if is_genuine else PendingContent(action.id)))
        return effects


def _parse(kept: bytes) -> HeldWrite | None:
    return HeldWrite.from_body_untrusted(kept) if kept else None
