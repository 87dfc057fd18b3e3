"""Writes that wait for approval.

Every node reads the governance log, so a proposal there carries only digests. The content stays in
the proposing node's store, and goes to an approver's node on request if that node may hold the
namespace. After approval the proposer writes whatever the author's log does not contain yet, so a
crash neither loses nor repeats it. The action is completed only when storage receipts meet the
write's durability class.

A draft is a copy of text outside the logs, so a forget must reach it. The proposer drops a write
when a forget names the version that it builds on, or names its action. It then withdraws the
action. The log cannot withdraw an approved action, so that one is completed with nothing written.

The outbox (`queued_writes`) is stored here too, so that erasure treats all drafts alike.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import field, replace
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authoring import Draft, OnConflict
from hive.memory.deltas.bodies import ForgetBody, parse_body_untrusted
from hive.memory.deltas.delta import BODY_BYTES_MAX, PARENT_COUNT_MAX, Kind, commitment_of
from hive.memory.deltas.log import Held, State
from hive.memory.reissue import origins_in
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
from hive.protocol.erasure.by_content import is_draft_to_hold
from hive.protocol.erasure.receipts import Progress, erasable
from hive.protocol.events import Reply, RequestId
from hive.protocol.machine import Token
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.policy.held_outcomes import SLOT_PREFIX, Drops, HeldOutcome, last_scrubbed_drop
from hive.protocol.policy.queued_writes import ChangeOutbox, Queued, load_queued
from hive.protocol.ports import Forget, PutMeta, StoreReader, noted
from hive.protocol.refusals import Refusal
from hive.trust.records import chain_digest
from hive.wire.clock import MILLISECOND_US, SECOND_US, Now
from hive.wire.codec import Array, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, DeltaId, Inception, PeerId, peer_id
from hive.wire.schema import Many, Part, Record, part, record, version_of_untrusted

CONTENT_BYTES_MAX: Final = 256 * 1024
HELD_COUNT_MAX: Final = 64
FETCH_TIMEOUT_US: Final = 3 * SECOND_US
RETRY_US: Final = 5 * SECOND_US
RECEIPTS_TIMEOUT_US: Final = 60 * SECOND_US
LOST_WAIT_US: Final = 30 * SECOND_US
"""How long a node waits for its peers to return an approved write whose drafts it has lost."""
_SCAN_COUNT: Final = 1_024
_NOBODY: Final = RequestId(0)
_SLOTS: Final = tuple(f"{SLOT_PREFIX}{number}" for number in range(HELD_COUNT_MAX))


@part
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
class HeldWrite(Record, Command):
    """A write that waits for approval. As a command, it is stored before it is proposed.

    `sequence` is the length of the author's log at that time.
    """

    proposal: Proposal
    sequence: Annotated[int, Integer()]
    drafts: Annotated[tuple[HeldDraft, ...], Many(WRITE_COUNT_MAX)]
    """Emptied once they are written or dropped."""
    durability: Annotated[str, Text(16)] = ""
    """The class that the caller asked for in addition to the policy's."""


@record("held-write", 2, bytes_max=2 * CONTENT_BYTES_MAX)
class HeldWriteV2(HeldWrite):
    """Adds when the client's call began, and the `OnConflict` of each of the proposal's writes."""

    requested_at_ms: Annotated[int, Integer()] = 0
    on_conflict: Annotated[
        tuple[int, ...], Array(Integer(0, len(OnConflict) - 1), WRITE_COUNT_MAX)
    ] = ()


@dataclass(frozen=True, slots=True)
class DropWrite(Command):
    """Erases the drafts of a held write, and ends its action."""

    action: bytes
    reason: str


@dataclass(frozen=True, slots=True)
class ReleaseWrite(Command):
    """Carries out an approved write, without the drafts in `omitted`."""

    action: bytes
    omitted: tuple[WriteRef, ...] = ()
    outcome: HeldOutcome | None = None


@dataclass(frozen=True, slots=True)
class Waiting:
    """The drafts of a held write that are not written yet."""

    proposal: Proposal
    requested_at_ms: int
    drafts: dict[WriteRef, Draft]
    erasure: str
    """Says which forget has reached them, if any."""
    late_edits: list[Draft]
    """Those that the host must keep for review before it drops the write."""


@record("want-pending-content", 1, bytes_max=128)
class WantContent(Record, Command):
    """Asks for the content of a pending write, as a command and as a frame."""

    action: ActionId


@record("pending-content", 1, bytes_max=2 * CONTENT_BYTES_MAX)
class PendingContent(Record, Answer):
    """The drafts of a pending write; empty if they are unavailable."""

    action: ActionId
    drafts: Annotated[tuple[HeldDraft, ...], Many(WRITE_COUNT_MAX)] = ()


@dataclass(slots=True)
class _Entry:
    slot: str
    write: HeldWriteV2
    scanned: int
    written: dict[WriteRef, DeltaId] = field(default_factory=dict)
    omitted: tuple[WriteRef, ...] = ()
    retry_at_us: int = 0
    is_due: bool = False
    is_lost: bool = False
    is_collecting: bool = False
    is_durable: bool = False
    erasure: str = ""
    erasure_checked_row: int = -1

    @property
    def unwritten(self) -> list[HeldDraft]:
        refs = zip(self.write.proposal.writes, self.write.drafts, strict=False)
        return [each for ref, each in refs if ref not in self.written and ref not in self.omitted]


class HeldWrites(Component):
    """Stores this node's pending writes, serves them to approvers and runs them once approved.

    With `wake_reviewer`, an approved write also waits for the host's `ReleaseWrite`.
    """

    frames = (WantContent, PendingContent)
    commands = (HeldWrite, HeldWriteV2, DropWrite, ReleaseWrite, WantContent, ChangeOutbox)

    def __init__(
        self,
        core: Core,
        approvals: Approvals,
        write_queue: WriteQueue,
        authoring: Authoring,
        receipts: ReceiptCollector,
        lag: LagMonitor,
        wake_reviewer: Callable[[], None] | None,
    ) -> None:
        super().__init__(core)
        self._approvals, self._write_queue, self._authoring = approvals, write_queue, authoring
        self._receipts, self._lag = receipts, lag
        self.held: dict[bytes, _Entry] = {}
        self.queued: dict[DeltaId, Queued] = {}
        self._changing: dict[Token, tuple[RequestId, ChangeOutbox]] = {}
        self._storing: dict[Token, RequestId] = {}
        self._clearing: dict[Token, _Entry] = {}
        """The entries as they were before a store in flight emptied them, in case it fails."""
        self._wake_reviewer = wake_reviewer
        self._drops = Drops()
        self.fetching: dict[RequestId, tuple[Action, PeerId, int]] = {}

    def recover(self, now: Now) -> None:
        self._drops = Drops.load(self.core.reader)
        queued = load_queued(self.core.reader, self.core.federation, self.core.own.org)
        self.queued.update((each.id, each) for each in queued)
        for slot in _SLOTS if self.core.reader.meta(_SLOTS[0]) is not None else ():
            if write := noted(self.core.reader, slot, _parse):
                self.held[write.proposal.id] = _Entry(slot, write, write.sequence)

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        if isinstance(command, WantContent):
            return self._fetch(request, command, now)
        if isinstance(command, DropWrite):
            entry = self.held.get(command.action)
            dropping = self._clear(entry, command.reason, request) if entry else []
            return [*dropping, Reply(request, Done())]
        if isinstance(command, ReleaseWrite):
            return self._release(request, command, now)
        if isinstance(command, ChangeOutbox):
            return self._change_outbox(request, command)
        assert isinstance(command, HeldWrite)
        command = _upgraded(command)
        if (slot := self._free_slot()) is None:
            detail = f"{HELD_COUNT_MAX} writes of this node are pending; this one was not queued"
            return [Reply(request, Declined(Refusal(refusals.APPROVAL_REQUIRED, detail)))]
        token = self.store_token()
        self.held[command.proposal.id] = _Entry(slot, command, command.sequence)
        self._storing[token] = request
        store = self._write_queue.store(
            token, (PutMeta(slot, command.to_body()), self._drops.to_write())
        )
        return [store, Reply(request, Done())]

    def _change_outbox(self, request: RequestId, change: ChangeOutbox) -> Effects:
        token, writes = self.store_token(), change.to_writes()
        self._changing[token] = request, change
        if change.is_erasing:
            self._drops = Drops(self._drops.last + 1, self._drops.last + 1)
            writes.append(self._drops.to_write())
        if change.is_certified:
            writes += [HeldOutcome("", self._drops.last).to_write(x.id) for x in change.removed]
        return [self._write_queue.store(token, tuple(writes))]

    def _free_slot(self) -> str | None:
        taken = {each.slot for each in (*self.held.values(), *self._clearing.values())}
        return next((each for each in _SLOTS if each not in taken), None)

    def stored(self, token: Token, now: Now) -> Effects:
        self._storing.pop(token, None)
        self._clearing.pop(token, None)
        changing = self._changing.pop(token, None)
        self._discount_failed_drops()
        if changing is None:
            return []
        request, change = changing
        for each in change.removed:
            self.queued.pop(each.id, None)
        self.queued.update((each.id, each) for each in change.put)
        return [Reply(request, Done())]

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        if entry := self._clearing.pop(token, None):
            self.held[entry.write.proposal.id] = entry
        changing = self._changing.pop(token, None)
        request = changing[0] if changing else self._storing.pop(token, None)
        self._discount_failed_drops()
        return [Reply(request, Declined(refusal))] if request else []

    def _discount_failed_drops(self) -> None:
        """A pass scrubs only the drops that the store counts. Receipts would wait for ever for a
        drop whose commit has failed."""
        if not (self._changing or self._storing):
            self._drops = Drops.load(self.core.reader)

    # Performing approved writes.

    def advance(self, now: Now) -> Effects:
        """Writes what was approved, and drops the content of closed actions."""
        at_ms, effects = self.core.clock.confirmed_ms(now), self.retry_fetches(now)
        self._adopt_lost(now)
        for id, entry in list(self.held.items()):
            action, proposal = self._approvals.actions.get(id), entry.write.proposal
            if action is None:
                is_old = at_ms - proposal.at_ms > 2 * PROPOSAL_AGE_MS_MAX
                gate, name = self.core.access.gate, proposal.namespace
                is_current = gate.is_leased(now) or not gate.policies.of(name)
                is_closed = is_old and is_current and gate.has_lease(name, now)
            else:
                is_closed = not action.is_open(at_ms)
            if is_closed:
                self._scan(entry)
                effects += self._clear(entry, is_closed=True)
                del self.held[id]
            elif self._is_scanned(id, entry):
                if (reason := self._erasure(entry)) and not self._late_edits(entry):
                    effects += self._clear(entry, reason)
                if self._is_approved(id):
                    effects += self._perform(entry, now)
        if self._wake_reviewer and self.held:
            self._wake_reviewer()
        return effects

    def _adopt_lost(self, now: Now) -> None:
        """Tracks the approved writes that a revert of the disk has lost, so that they end."""
        for action in self._approvals.in_state("approved"):
            is_lost = action.id not in self.held and self._is_approved(action.id)
            is_open = action.is_open(now.wall_us // MILLISECOND_US)
            if is_lost and is_open and (slot := self._free_slot()):
                write, until_us = (
                    HeldWriteV2(action.proposal, 0, ()),
                    now.monotonic_us + LOST_WAIT_US,
                )
                self.held[action.id] = _Entry(slot, write, 0, retry_at_us=until_us, is_lost=True)

    def _is_approved(self, id: bytes) -> bool:
        return self._own_state(id) == "approved"

    def _own_state(self, id: bytes) -> str:
        """The state of an action, unless this node proposed it under an earlier identity."""
        action = self._approvals.actions.get(id)
        return action.state if action and action.proposal.node == self.core.own.inception else ""

    def _is_scanned(self, id: bytes, entry: _Entry) -> bool:
        """Whether `entry.written` is up to date."""
        return self._own_state(id) == "pending" or self._scan(entry)

    def _scan(self, entry: _Entry) -> bool:
        """Looks for the drafts in the next page of the author's log. True once at its end."""
        proposal = entry.write.proposal
        author = Inception(proposal.author)
        chain = chain_digest(author, proposal.node, proposal.namespace)
        page = self.core.reader.chain_slice(chain, entry.scanned + 1, _SCAN_COUNT)
        entry.scanned += len(page)
        for delta in (each.delta for each in page):
            if (ref := WriteRef.of(delta.header.kind, delta.header.commitment)) in proposal.writes:
                entry.written[ref], entry.erasure_checked_row = delta.id, -1
        is_writing = self._authoring.is_writing(author, proposal.namespace)
        return len(page) < _SCAN_COUNT and not is_writing

    def _perform(self, entry: _Entry, now: Now) -> Effects:
        proposal, entry.is_due = entry.write.proposal, False
        if entry.is_lost and not entry.written:
            is_late = now.monotonic_us >= entry.retry_at_us
            return self._clear(entry, "its node lost it in a revert") if is_late else []
        if not entry.unwritten:
            return self._await_receipts(entry, now)
        if now.monotonic_us < entry.retry_at_us:
            return []
        if self._authoring.would_wait(Inception(proposal.author), proposal.namespace, now):
            return []  # in the queue, it would miss a forget that arrives after its last review
        # Forgets are exempt, so that an outage cannot prevent erasure.
        is_exempt = all(ref.kind == Kind.FORGET for ref in proposal.writes)
        check = CheckWrite(proposal.namespace, entry.write.durability)
        entry.is_due = is_exempt or self._lag.admits(check, now)
        return self._write(_NOBODY, entry, now) if entry.is_due and not self._wake_reviewer else []

    def _release(self, request: RequestId, command: ReleaseWrite, now: Now) -> Effects:
        entry = self.held.get(command.action)
        if not (entry and entry.is_due and self._scan(entry)) or self._erasure(entry):
            return [Reply(request, Done())]
        entry.omitted += command.omitted
        if command.outcome:
            self._write_queue.retry_later([command.outcome.to_write(command.action)])
        return self._write(request, entry, now)

    def _write(self, request: RequestId, entry: _Entry, now: Now) -> Effects:
        proposal, drafts = entry.write.proposal, tuple(each.to_draft() for each in entry.unwritten)
        entry.is_due, entry.retry_at_us = False, now.monotonic_us + RETRY_US
        command = Author(Inception(proposal.author), proposal.namespace, drafts)
        return self._authoring.asked(request, command, now)

    def _await_receipts(self, entry: _Entry, now: Now) -> Effects:
        def finished(answer: Durable | NotDurable) -> Effects:
            entry.is_collecting, entry.is_durable = False, isinstance(answer, Durable)
            return []

        name, requested = entry.write.proposal.namespace, entry.write.durability
        effects = self._clear(entry)
        if not (entry.written and required_classes(self.core, name, requested)):
            entry.is_durable = True
        elif not (entry.is_collecting or entry.is_durable):
            entry.is_collecting, ids = True, tuple(entry.written.values())
            command = AwaitDurable(name, ids, requested, RECEIPTS_TIMEOUT_US, is_new=False)
            effects += self._receipts.collect(command, now, finished)
        return effects

    def completed(self) -> list[bytes]:
        """The actions whose writes are all durable."""
        return [id for id, entry in self.held.items() if entry.is_durable]

    def due(self) -> list[bytes]:
        """The approved actions that wait for a `ReleaseWrite`, in the order of their approval."""
        actions = self._approvals.actions
        ids = [id for id, entry in self.held.items() if entry.is_due and id in actions]
        return sorted(ids, key=lambda id: actions[id].changed_at_ms)

    def waiting(self, id: bytes) -> Waiting | None:
        """None if the write has no drafts, or while it is unknown which of them are written."""
        entry = self.held.get(id)
        if not (entry and entry.write.drafts and self._is_scanned(id, entry)):
            return None
        write = entry.write
        rules = dict(zip(write.proposal.writes, write.on_conflict, strict=False))
        drafts = {
            ref: replace(each.to_draft(), on_conflict=OnConflict(rules.get(ref, 0)))
            for each in entry.unwritten
            for ref in [each.ref]
        }
        erasure = self._erasure(entry)
        late_edits = self._late_edits(entry) if erasure else []
        return Waiting(write.proposal, write.requested_at_ms, drafts, erasure, late_edits)

    def forget_targets(self, requested_at_ms: int | None = None) -> dict[bytes, bytes]:
        """The targets of the held forgets, or of those from one call, each with its action."""
        return {
            target: id
            for id, entry in self.held.items()
            if requested_at_ms in (None, entry.write.requested_at_ms)
            for each in entry.write.drafts
            if each.kind == Kind.FORGET
            for target in ForgetBody.from_body_untrusted(each.body).targets
        }

    # Erasing drafts.

    def _erasure(self, entry: _Entry) -> str:
        """Says which forget has reached the entry's drafts; empty if none has."""
        if not entry.write.drafts:
            return ""
        if entry.erasure_checked_row != (row := self.core.reader.last_row()):
            entry.erasure, entry.erasure_checked_row = next(self._erasures(entry), ""), row
        return entry.erasure

    def _erasures(self, entry: _Entry) -> Iterator[str]:
        reader, proposal = self.core.reader, entry.write.proposal
        if all(each.kind == Kind.FORGET for each in proposal.writes):
            return
        if forget := forget_of(reader, proposal.id, proposal):
            yield f"the forget {forget.hex()[:12]} erased it"
        for id in (*_sources(entry.write), *entry.written.values()):
            if (held := erasable(reader, id)) and held.state is State.FORGOTTEN:
                yield f"{id.hex()[:12]} was forgotten"

    def _late_edits(self, entry: _Entry) -> list[Draft]:
        """The new texts of memories that a forget by content has erased, unless it matched them."""
        proposal = entry.write.proposal
        if not self._wake_reviewer or forget_of(self.core.reader, proposal.id, proposal):
            return []
        drafts = (each.to_draft() for each in entry.unwritten if each.kind == Kind.SUPERSEDE)
        return [draft for draft in drafts if is_draft_to_hold(self.core, draft)]

    def _is_hidden(self, entry: _Entry) -> bool:
        """Whether an early forget will erase the entry's drafts once it is stored."""
        hidden, proposal = self.core.hidden, entry.write.proposal
        if all(each.kind == Kind.FORGET for each in proposal.writes):
            return False
        early = hidden.forgets.get(DeltaId(proposal.id), {}).values()
        is_named = any(_may_erase(forget, proposal) for forget in early)
        return is_named or any(id in hidden for id in _sources(entry.write))

    def _clear(
        self,
        entry: _Entry,
        reason: str = "",
        request: RequestId = _NOBODY,
        *,
        is_closed: bool = False,
    ) -> Effects:
        """Removes the drafts from the store. Unless they were written, that needs a pass."""
        is_lost = entry.is_lost and bool(reason)
        if not (entry.write.drafts or is_closed or is_lost):
            return []
        token, writes = self.store_token(), []
        self._storing[token], self._clearing[token] = request, replace(entry)
        is_erasing = bool(self._erasure(entry)) or self._has_bodiless_source(entry)
        if is_erasing or is_lost or len(entry.written) < len(entry.write.drafts):
            number = self._drops.last + 1
            self._drops = Drops(number, number if is_erasing else self._drops.last_erasing)
            writes.append(self._drops.to_write())
            if (is_dropped := is_lost or entry.unwritten) or entry.omitted:
                outcome = HeldOutcome(reason if is_dropped else "", number)
                writes.append(outcome.to_write(entry.write.proposal.id))
        entry.write, entry.is_due, entry.is_lost = replace(entry.write, drafts=()), False, False
        writes.append(PutMeta(entry.slot, b"" if is_closed else entry.write.to_body()))
        return [self._write_queue.store(token, tuple(writes))]

    def _has_bodiless_source(self, entry: _Entry) -> bool:
        sources = (erasable(self.core.reader, id) for id in _sources(entry.write))
        return any(each and not each.delta.body for each in sources)

    def forgotten(self) -> dict[bytes, str]:
        """The actions whose drafts a forget has reached, each with the reason for its drop.

        Those with late edits are left to the host's review.
        """
        return {
            id: reason
            for id, entry in self.held.items()
            if self._is_scanned(id, entry) and (reason := self._erasure(entry))
            if not self._late_edits(entry)
        }

    def dropped(self, now: Now) -> list[bytes]:
        """This node's pending writes whose drafts were dropped, or lost in a revert of its disk."""
        return [
            each.id
            for each in self._approvals.in_state("pending")
            if each.proposal.writes and each.proposal.node == self.core.own.inception
            if each.is_open(now.wall_us // MILLISECOND_US)
            if each.id not in self.held or not self.held[each.id].write.drafts
        ]

    @property
    def unscrubbed_count(self) -> int:
        """How many dropped writes may still have bytes in the store's file."""
        return max(0, self._drops.last - last_scrubbed_drop(self.core.reader))

    def may_have_copy(self, erased: Held) -> bool:
        """Whether a draft, or what a dropped one left in the file, may have this delta's text."""
        header = erased.delta.header
        ref = WriteRef.of(header.kind, header.commitment)
        return self._drops.last_erasing > last_scrubbed_drop(self.core.reader) or any(
            ref in entry.write.proposal.writes
            or erased.delta.id in _sources(entry.write)
            or self._erasure(entry)
            for entry in self.held.values()
            if entry.write.drafts and entry.write.proposal.namespace == header.namespace
        )

    def progress(self, action: bytes) -> Progress:
        """How far the drafts of one of this node's actions are erased from the store's file."""
        if (entry := self.held.get(action)) and entry.write.drafts:
            return Progress.PENDING if self._erasure(entry) else Progress.NOT_FORGOTTEN
        outcome = HeldOutcome.load(self.core.reader, action)
        if not (outcome and outcome.drop_number):
            return Progress.NOT_STORED
        is_scrubbed = outcome.drop_number <= last_scrubbed_drop(self.core.reader)
        return Progress.ERASED if is_scrubbed else Progress.PENDING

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
        if self._erasure(entry) or self._is_hidden(entry):  # a full disk keeps the drafts stored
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


def forget_of(reader: StoreReader, action: bytes, proposal: Proposal) -> DeltaId | None:
    """A forget that names a pending write, and could erase that write if it were stored."""
    forgets = reader.forgets_of(DeltaId(action))
    return next((forget.forgetting for forget in forgets if _may_erase(forget, proposal)), None)


def _may_erase(forget: Forget, proposal: Proposal) -> bool:
    is_colleague = forget.is_any and forget.org == proposal.proposer.org
    has_authority = forget.author == proposal.author or is_colleague
    return has_authority and forget.namespace == proposal.namespace


def _sources(write: HeldWrite) -> Iterator[DeltaId]:
    """The deltas that the drafts replace, invalidate or restore."""
    for each in write.drafts:
        if each.kind in (Kind.SUPERSEDE, Kind.INVALIDATE):
            yield from each.parents[:1]
        yield from (origin.id for origin in origins_in(each.parents))


def _upgraded(write: HeldWrite) -> HeldWriteV2:
    """Version 1 does not say when the call began, so this assumes a second before the proposal."""
    if isinstance(write, HeldWriteV2):
        return write
    began_ms = max(0, write.proposal.at_ms - 1_000)
    return HeldWriteV2(write.proposal, write.sequence, write.drafts, write.durability, began_ms)


def _parse(kept: bytes) -> HeldWriteV2 | None:
    if not kept:
        return None
    kind = HeldWriteV2 if version_of_untrusted(kept) == HeldWriteV2.VERSION else HeldWrite
    return _upgraded(kind.from_body_untrusted(kept))
