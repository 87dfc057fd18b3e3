"""Erasure receipts: a holder's signed statement that it erased a delta's body from its files.

Receipts are requested from each holder, through other holders if there is no link to it. Both the
question and the answer name a delta, so both pass `AccessPolicy.may_hold` (P7, P15).

A receipt is the record `erasure-receipt` (federation, node, delta id, time of signing), signed with
the node's key. Receipts are fetched on request, because gossip would cost one receipt per holder
and forget on every node.

A node that answers that it neither replicates nor stores the namespace, because of its `interest`,
is not a holder and is not listed. It answers `not_stored` instead while it has a pass pending,
cut-off entries or an old store.

A node that has lost a namespace hands it over and erases it. It is asked only about deltas that it
was once allowed, and signs once no trace of the namespace is left in its files.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import IntEnum
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.log import Held, State
from hive.protocol.commands import Answer, Command, Done
from hive.protocol.component import Component, Cost, Relay
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId
from hive.protocol.limits.backoff import Delays
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.requests import Pins, RequestTracker
from hive.protocol.machine import Check, Sign, Token, earliest
from hive.protocol.ports import StoreReader, is_dropped
from hive.protocol.state.stalls import Work
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.trust.verification.chain import Chain
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now
from hive.wire.codec import Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, DeltaId, Digest, PeerId, peer_id
from hive.wire.schema import Record, record

DELAYS: Final = Delays(2 * SECOND_US, 16 * SECOND_US)
IN_FLIGHT_MAX: Final = 1_024
NOT_A_HOLDER: Final = "not_a_holder"
_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]


class Progress(IntEnum):
    """How far one node is with erasing one delta."""

    ERASED = 0
    PENDING = 1
    NOT_FORGOTTEN = 2
    NOT_STORED = 3
    OLD_STORE = 4


@record("erasure-receipt", 1, bytes_max=256)
class ErasureReceipt(Record):
    """At `at_ms`, the store and indexes of `node` had no trace of the body of `target`."""

    federation: _Id
    node: _Id
    target: _Id
    at_ms: Annotated[int, Integer()]

    @property
    def id(self) -> Digest:
        """The digest that the node signs."""
        return self.id_of(self.to_body())


@record("erasure-query", 1, bytes_max=512)
class ErasureQuery(Record):
    """Asks a holder for its progress."""

    namespace: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    target: _Id


@record("erasure-report", 1, bytes_max=256)
class ErasureReport(Record):
    """The answer. With `ERASED` it carries the time and signature of the sender's receipt.

    `NOT_STORED` with a time says that the sender neither replicates nor stores the namespace. That
    does not depend on the target, so it reveals nothing about a delta in another namespace.
    """

    target: _Id
    progress: Annotated[int, Integer(0, len(Progress) - 1)]
    at_ms: Annotated[int, Integer()] = 0
    signature: Annotated[bytes, Octets(0, SIGNATURE_BYTES)] = b""


@dataclass(frozen=True, slots=True)
class AskHolder(Command):
    """Asks one node, which may be this one, whether it has erased a stored delta."""

    peer: PeerId
    held: Held
    timeout_us: int


@dataclass(frozen=True, slots=True)
class HolderAnswer(Answer):
    """`state` is a `Progress` name in lower case, `NOT_A_HOLDER` or an error.

    Any `receipt` is verified.
    """

    state: str
    receipt: ErasureReceipt | None = None
    signature: bytes = b""
    signer: Chain | None = None


@dataclass(frozen=True, slots=True)
class EditsChecked(Command):
    """The host's answer to `check_edits`."""

    token: Token
    are_erased: bool


def erasable(reader: StoreReader, id: DeltaId) -> Held | None:
    """Finds a delta in a log or cut off, with the row by which its erasure is tracked."""
    held, kept = reader.delta(id), reader.cut_off(id)
    if kept is None or (held is not None and not kept.delta.body and not kept.row):
        return held
    if kept.delta.body:
        return Held(0, kept.delta, State.LIVE)
    return Held(kept.row or reader.last_row() + 1, kept.delta, State.FORGOTTEN)


class ErasureReceipts(Component):
    """Requests erasure receipts from other holders, and signs this node's own."""

    frames = (ErasureQuery, ErasureReport)
    commands = (AskHolder, EditsChecked)

    def __init__(
        self,
        core: Core,
        pins: Pins,
        on_disk: Callable[[Held], Progress],
        of_drafts: Callable[[bytes], Progress],
        check_edits: Callable[[Token, Held], None] | None,
        wants: Callable[[str], bool],
        has_remnants: Callable[[], bool],
        relay: Relay,
        of_handover: Callable[[str], Progress],
    ) -> None:
        super().__init__(core)
        self._relay = relay
        self._of_handover = of_handover
        self.on_disk = on_disk
        self._requests, self._of_drafts = RequestTracker[RequestId](pins, DELAYS), of_drafts
        self._check_edits, self._wants, self._has_remnants = check_edits, wants, has_remnants
        self._checking: dict[Token, tuple[PeerId, bytes]] = {}
        self._asking: dict[RequestId, tuple[AskHolder, int]] = {}
        self._verifying: dict[RequestId, HolderAnswer] = {}
        self._relayed: BoundedMap[Token, tuple[RequestId, HolderAnswer]] = BoundedMap(IN_FLIGHT_MAX)
        self._signing: BoundedMap[Token, tuple[PeerId, ErasureReceipt]] = BoundedMap(IN_FLIGHT_MAX)

    def cost(self, message: Record) -> Cost:
        return 1, int(isinstance(message, ErasureQuery))

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, ErasureQuery):
            return self._answer(message, sender, now)
        assert isinstance(message, ErasureReport)
        effects = self._relay.answered(sender, message, now)
        for request in self._asking_for(sender, message):
            effects += self._check(request, message, sender)
        return effects

    def relayed(self, report: ErasureReport, signer: Chain) -> Effects:
        """Takes an answer that came through other nodes. Only a receipt is signed, so they could
        forge the rest: nothing else that excuses the holder, or accuses it, is believed."""
        effects: Effects = []
        for request in self._asking_for(peer_id(signer.identity, signer.org), report):
            if report.progress in (Progress.PENDING, Progress.NOT_FORGOTTEN):
                effects += self._finish(
                    request, HolderAnswer(Progress(report.progress).name.lower())
                )
            elif report.progress == Progress.ERASED:
                token, (answer, check) = self.core.tokens.fresh(), self._receipt_in(report, signer)
                self._relayed.put(Token(-token), (request, answer))  # apart from the request ids
                effects.append(self.core.verify(self, Token(-token), (check,)))
        return effects

    def _asking_for(self, holder: PeerId, report: ErasureReport) -> list[RequestId]:
        return [
            request
            for request, (ask, _) in self._asking.items()
            if (ask.peer, ask.held.delta.id) == (holder, report.target)
            if request not in self._verifying
        ]

    def _deliver(self, peer: PeerId, message: Record, now: Now) -> Effects:
        is_own = peer == self.core.own.peer
        return self.received(message, peer, now) if is_own else self.send(peer, message)

    def _may_know(self, peer: PeerId, held: Held) -> bool:
        header, core = held.delta.header, self.core
        return peer == core.own.peer or core.access.may_hold(
            peer, header.namespace, header.residency
        )

    # Asking.

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        if isinstance(command, EditsChecked):
            progress = Progress.ERASED if command.are_erased else Progress.PENDING
            report = self._report(*self._checking.pop(command.token), progress, now)
            return [*report, Reply(request, Done())]
        assert isinstance(command, AskHolder)
        if len(self._asking) >= IN_FLIGHT_MAX:
            return [Reply(request, HolderAnswer("no_answer"))]
        self._asking[request] = command, now.monotonic_us + command.timeout_us
        self._track()
        return self._send_due(now)

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self._requests.reset(peer)
        self.core.stalls.advanced(Work.RECEIPTS, peer)
        return self._send_due(now)

    def _send_due(self, now: Now) -> Effects:
        asks = [self._asking[id][0] for id, _ in self._requests.take_due(now.monotonic_us)]
        return [effect for ask in asks for effect in self._query(ask, now)]

    def _query(self, ask: AskHolder, now: Now) -> Effects:
        core = self.core
        query = ErasureQuery(ask.held.delta.header.namespace, ask.held.delta.id)
        if ask.peer != core.own.peer:
            core.stalls.waiting(
                Work.RECEIPTS, ask.peer, "erasure receipts", (ask.peer,), now.monotonic_us
            )
        if ask.peer != core.own.peer and ask.peer not in core.connected:
            return self._relay.ask(ask.peer, query, now)
        if ask.peer == core.own.peer or core.access.may_ask_about(ask.peer, ask.held.delta.header):
            return self._deliver(ask.peer, query, now)
        return []

    def _check(self, request: RequestId, report: ErasureReport, sender: PeerId) -> Effects:
        core, state = self.core, Progress(report.progress).name.lower()
        if report.progress == Progress.NOT_STORED and report.at_ms:
            state = NOT_A_HOLDER
        if report.progress != Progress.ERASED:
            return self._finish(request, HolderAnswer(state))
        if sender == core.own.peer:
            signer = core.trust.chain_of(core.own.record)
        else:
            contact = core.contacts.get(sender)
            signer = contact.chain if contact else None
        if signer is None:
            return self._finish(request, HolderAnswer("invalid_receipt"))
        self._verifying[request], check = self._receipt_in(report, signer)
        return [core.verify(self, Token(request), (check,))]

    def _receipt_in(self, report: ErasureReport, signer: Chain) -> tuple[HolderAnswer, Check]:
        """The answer to give if the check passes."""
        receipt = ErasureReceipt(self.core.federation, signer.identity, report.target, report.at_ms)
        key, signature = signer.key, report.signature
        check = Check(key.algorithm, key.octets, receipt.LABEL, receipt.id, signature)
        return HolderAnswer(Progress.ERASED.name.lower(), receipt, signature, signer), check

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        if relayed := self._relayed.pop(token):
            return self._finish(*relayed) if all(verdicts) and relayed[0] in self._asking else []
        request = RequestId(token)
        if (answer := self._verifying.get(request)) is None:
            return []
        return self._finish(request, answer if all(verdicts) else HolderAnswer("invalid_receipt"))

    @property
    def deadline(self) -> MonotonicUs | None:
        if not self._asking:
            return None
        return earliest(self._requests.deadline, *(at_us for _, at_us in self._asking.values()))

    def ticked(self, now: Now) -> Effects:
        if not self._asking:
            return []
        late = [
            request for request, (_, at_us) in self._asking.items() if at_us <= now.monotonic_us
        ]
        replies = [x for each in late for x in self._finish(each, HolderAnswer("no_answer"))]
        return [*replies, *self._send_due(now)]

    def _finish(self, request: RequestId, answer: HolderAnswer) -> Effects:
        ask, _ = self._asking.pop(request)
        if answer.state != "no_answer":
            self.core.stalls.advanced(Work.RECEIPTS, ask.peer)
        self._verifying.pop(request, None)
        self._track()
        return [Reply(request, answer)]

    def _track(self) -> None:
        self._requests.expect([(id, ask.peer) for id, (ask, _) in self._asking.items()])

    # Answering.

    def _answer(self, query: ErasureQuery, sender: PeerId, now: Now) -> Effects:
        core = self.core
        is_lost = not core.policies.is_incomplete() and core.holding.is_lost(query.namespace)
        if sender != core.own.peer and is_lost:
            return self._answer_as_former_holder(query, sender, now)
        if sender != core.own.peer and not core.access.may_hold(sender, query.namespace):
            return []
        held = erasable(core.reader, DeltaId(query.target))
        if held is None:  # it may be an action, whose id and state every node knows
            progress = self._of_drafts(query.target)
        elif not self._may_know(sender, held):
            progress = Progress.NOT_STORED
        elif held.state is State.LIVE and not is_dropped(core.reader, held):
            progress = Progress.NOT_FORGOTTEN
        else:
            progress = self.on_disk(held)
        if progress is Progress.NOT_STORED and not self._may_have(query.namespace):
            report = ErasureReport(query.target, int(progress), now.wall_us // MILLISECOND_US)
            return self._deliver(sender, report, now)
        if not (held and progress is Progress.ERASED and self._check_edits):
            return self._report(sender, query.target, progress, now)
        if len(self._checking) < IN_FLIGHT_MAX:
            self._checking[token := core.tokens.fresh()] = sender, query.target
            self._check_edits(token, held)
        return []

    def _answer_as_former_holder(self, query: ErasureQuery, sender: PeerId, now: Now) -> Effects:
        core = self.core
        is_holder = core.contacts.org_of(sender) in core.access.holders.of(query.namespace)
        if not (is_holder and core.access.may_reside(sender, query.namespace)):
            return []
        held = erasable(core.reader, DeltaId(query.target))
        if held and (held.delta.body or held.delta.header.namespace != query.namespace):
            progress = Progress.PENDING
        elif (progress := self._of_drafts(query.target)) is Progress.NOT_STORED:
            progress = self._of_handover(query.namespace)
        return self._report(sender, query.target, progress, now)

    def _may_have(self, namespace: str) -> bool:
        """Whether this node may have content of the namespace, or be about to receive some."""
        if self._wants(namespace) or self._has_remnants():
            return True
        return namespace in self.core.reader.namespaces(namespace, count_max=1)

    def _report(self, sender: PeerId, target: bytes, progress: Progress, now: Now) -> Effects:
        core = self.core
        if progress is not Progress.ERASED:
            return self._deliver(sender, ErasureReport(target, int(progress)), now)
        at_ms, token = now.wall_us // MILLISECOND_US, core.tokens.fresh()
        receipt = ErasureReceipt(core.federation, core.own.inception, target, at_ms)
        self._signing.put(token, (sender, receipt))
        return [core.sign(self, Sign(token, receipt.LABEL, receipt.id))]

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        if (waiting := self._signing.pop(token)) is None or not signature:
            return []
        peer, receipt = waiting
        report = ErasureReport(receipt.target, int(Progress.ERASED), receipt.at_ms, signature)
        return self._deliver(peer, report, now)
