"""Sends a question to one holder of each prefix that this node does not store.

A holder that fails is replaced at once. If one has not answered after a quarter of the timeout, the
next is asked too (a hedged request), and the first verified answer is used. At the deadline the
caller gets what has arrived, with the status of every prefix and every holder (P12). No delta is
stored, and the node's interest does not change.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import field
from typing import Final, NamedTuple

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.protocol.commands import Answer, BackgroundCommand, Command, Declined
from hive.protocol.component import Component
from hive.protocol.connections.handshake import KnownPeer
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId, SignAs
from hive.protocol.limits.jobs import POLL_US
from hive.protocol.machine import Token
from hive.protocol.messages import WantRecords
from hive.protocol.reach.access import ReadAccess, Reader
from hive.protocol.reach.coverage import Branch, Coverage, is_selected
from hive.protocol.reach.holder import Findings
from hive.protocol.reach.messages import (
    ANSWERED,
    OUTDATED_MARK,
    PREFIX_COUNT_MAX,
    REFUSED,
    SIGNED_LABEL,
    STATUS_OF,
    Question,
    Request,
    Response,
    enclosing,
)
from hive.protocol.reach.routing import Routing
from hive.protocol.reach.verification import Verification
from hive.trust.verification.chain import Chain
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now
from hive.wire.ids import Inception, PeerId, RecordId
from hive.wire.schema import Record

INQUIRY_COUNT_MAX: Final = 64
ATTEMPT_COUNT_MAX: Final = 128
TRIED_COUNT_MAX: Final = 16
"""Holders tried for one prefix."""
HEDGE_DIVISOR: Final = 4
SLICE_PAUSE_US: Final = 200


@dataclass(frozen=True, slots=True)
class Gather(BackgroundCommand):
    """Asks about the namespaces whose longest prefix in `selection` is marked true.

    Answered by `Gathered` within `timeout_us`, or by `Declined` if the agent is not valid.
    """

    agent: Inception
    question: Record
    selection: Mapping[str, bool]
    timeout_us: int
    sources: tuple[str, ...] = ()
    """The namespaces whose data the question quotes. If any, it is sent only to a holder of one."""


class Outcome(NamedTuple):
    """The result of asking one holder. `findings` has only verified deltas."""

    peer: PeerId
    chain: Chain
    prefixes: tuple[str, ...]
    reason: str
    findings: Findings


@dataclass(frozen=True, slots=True)
class Gathered(Answer):
    """The remote part of an answer. The caller evaluates the question over `local_namespaces`."""

    local_namespaces: tuple[str, ...]
    branches: Mapping[str, Branch]
    outcomes: tuple[Outcome, ...]


@dataclass(slots=True)
class _Attempt:
    holder: KnownPeer
    selection: dict[str, bool]
    hedge_at_us: int
    is_sent: bool = False
    verification: Verification | None = None


@dataclass(slots=True)
class _Inquiry:
    request: Request
    coverage: Coverage
    local_namespaces: tuple[str, ...]
    deadline_us: int
    patience_us: int
    sources: tuple[str, ...]
    signature: bytes = b""
    attempts: dict[int, _Attempt] = field(default_factory=dict)
    outcomes: list[Outcome] = field(default_factory=list)


class Asker(Component):
    """Sends questions to holders and verifies their answers.

    `leaves` are tables from an agent to its signing record, the preferred table first.
    """

    has_upkeep = True
    frames = (Response,)
    commands = (Gather,)

    def __init__(
        self,
        core: Core,
        kinds: dict[str, ReadAccess],
        routing: Routing,
        leaves: Sequence[Mapping[Inception, RecordId]],
    ) -> None:
        super().__init__(core)
        self.kinds = kinds
        self._routing = routing
        self._leaves = leaves
        self._inquiries: dict[RequestId, _Inquiry] = {}
        self._wake_at: MonotonicUs | None = None

    @property
    def deadline(self) -> MonotonicUs | None:
        return self._wake_at

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, Gather)
        core, at_ms = self.core, now.wall_us // MILLISECOND_US
        records = [each[command.agent] for each in self._leaves if command.agent in each]
        agent = next(filter(None, (core.live_chain(each, now) for each in records)), None)
        if agent is None:
            return [Reply(request, Declined(core.lack_of_leaf(records)))]
        kind, reader = command.question.LABEL, Reader(agent, core.own.region, at_ms)
        share = self.kinds[kind].share(reader, command.selection, now, is_remote=False)
        coverage = Coverage(core.own.peer, command.selection, share.reasons)
        if len(self._inquiries) >= INQUIRY_COUNT_MAX or len(coverage.branches) > PREFIX_COUNT_MAX:
            coverage.settle(core.own.peer, {"": True}, {"": "busy"})
            return [Reply(request, Gathered(share.namespaces, coverage.branches, ()))]
        signed = Request(kind, command.question.to_body(), agent.leaf, at_ms)
        times = now.monotonic_us + command.timeout_us, command.timeout_us // HEDGE_DIVISOR
        self._inquiries[request] = _Inquiry(
            signed, coverage, share.namespaces, *times, command.sources
        )
        if not coverage.open():
            return self.ticked(now)
        token = core.tokens.route(self, Token(request))
        sign = SignAs(token, agent.key.digest, SIGNED_LABEL, signed.subject(core.own.peer))
        return [sign, *self.ticked(now)]

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        request = RequestId(token)
        if request not in self._inquiries:
            return []
        if not signature:
            del self._inquiries[request]
            return [Reply(request, Declined(self.core.lack_of_leaf([])))]
        self._inquiries[request].signature = signature
        return self.ticked(now)

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, Response)
        for inquiry in self._inquiries.values():
            attempt = inquiry.attempts.get(message.number)
            if attempt and attempt.holder.peer == sender and attempt.verification is None:
                attempt.verification = Verification(self.core, message)
                return self.ticked(now)
        return []

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        for inquiry in self._inquiries.values():
            for attempt in inquiry.attempts.values():
                if attempt.holder.peer == peer and attempt.verification is None:
                    attempt.is_sent, attempt.hedge_at_us = False, now.monotonic_us
        return []

    def ticked(self, now: Now) -> Effects:
        self._routing.expire(now)
        self._wake_at = None
        effects: Effects = []
        for request, inquiry in list(self._inquiries.items()):
            is_in_time = now.monotonic_us < inquiry.deadline_us
            if is_in_time and inquiry.signature:
                effects += self._advance(inquiry, now)
            if is_in_time and inquiry.coverage.open():
                self._wake(min(inquiry.deadline_us, now.monotonic_us + POLL_US))
            else:
                del self._inquiries[request]
                effects.append(Reply(request, self._conclude(inquiry, now)))
        return effects

    def _wake(self, at_us: int) -> None:
        self._wake_at = MonotonicUs(at_us if self._wake_at is None else min(at_us, self._wake_at))

    def _advance(self, inquiry: _Inquiry, now: Now) -> Effects:
        effects: Effects = []
        for number, attempt in list(inquiry.attempts.items()):
            if attempt.verification is not None:
                effects += self._verify(inquiry, number, attempt.verification, now)
        effects += self._assign(inquiry, now)
        for number, attempt in inquiry.attempts.items():
            if not attempt.is_sent:
                selection = tuple(attempt.selection.items())
                question = Question(number, inquiry.request, inquiry.signature, selection)
                frames = self.send(attempt.holder.peer, question)
                attempt.is_sent = bool(frames)
                effects += frames
        return effects

    def _assign(self, inquiry: _Inquiry, now: Now) -> Effects:
        """Assigns the next holder to each open prefix, and closes a prefix that has none left."""
        effects: Effects = []
        now_us = now.monotonic_us
        chosen: dict[PeerId, tuple[KnownPeer, list[str]]] = {}
        for prefix, branch in inquiry.coverage.open().items():
            pending = [x for x in inquiry.attempts.values() if is_selected(x.selection, prefix)]
            if any(now_us < each.hedge_at_us for each in pending):
                continue
            count = len(inquiry.attempts) + len(inquiry.outcomes) + len(chosen)
            may_try = count < ATTEMPT_COUNT_MAX and len(branch.tried) < TRIED_COUNT_MAX
            holder = self._next_holder(inquiry.sources, prefix, branch) if may_try else None
            is_lacking = bool(branch.tried) or (holder is None and branch.reason == "no_holder")
            if branch.lookup_until_us is None and is_lacking:
                lookups = self._routing.discover(prefix, now) if may_try else []
                branch.lookup_until_us = now_us + (2 * inquiry.patience_us if lookups else 0)
                effects += lookups
            if holder is not None:
                branch.tried += (holder.peer,)
                chosen.setdefault(holder.peer, (holder, []))[1].append(prefix)
            elif not pending and now_us >= (branch.lookup_until_us or 0):
                branch.is_open = False
        for holder, prefixes in chosen.values():
            self._begin(inquiry, holder, prefixes, now)
        return effects

    def _next_holder(self, sources: Sequence[str], prefix: str, branch: Branch) -> KnownPeer | None:
        for holder in self._routing.candidates(prefix):
            if holder.peer in branch.tried:
                continue
            if not sources or any(self._routing.may_hold(holder, each) for each in sources):
                return holder
            if branch.reason == "no_holder":
                branch.reason = "confidential"
        return None

    def _begin(self, inquiry: _Inquiry, holder: KnownPeer, prefixes: list[str], now: Now) -> None:
        # The number includes the boot count, so an answer from before a restart matches no attempt.
        number = (self.core.own.boot << 40 | self.core.tokens.fresh()) % 2**64
        selection = inquiry.coverage.selection(prefixes)
        hedge_at_us = now.monotonic_us + inquiry.patience_us
        inquiry.attempts[number] = _Attempt(holder, selection, hedge_at_us)
        if holder.is_dead:
            self._fail(inquiry, number, "unreachable", now)
        elif holder.version < self.version:
            self._fail(inquiry, number, "unsupported", now)
        else:
            self._routing.connect(holder.peer, now)

    def _verify(self, inquiry: _Inquiry, number: int, check: Verification, now: Now) -> Effects:
        requested = check.missing
        try:
            check.step(now)
            if check.is_done:
                self._accept(inquiry, number, check, now)
            elif not check.missing:
                inquiry.attempts[number].hedge_at_us = now.monotonic_us + inquiry.patience_us
                self._wake(now.monotonic_us + SLICE_PAUSE_US)
            elif check.missing != requested:
                return self.send(inquiry.attempts[number].holder.peer, WantRecords(check.missing))
        except MalformedFrame:
            self._fail(inquiry, number, "unverified", now)
        return []

    def _accept(self, inquiry: _Inquiry, number: int, check: Verification, now: Now) -> None:
        attempt, response, coverage = inquiry.attempts[number], check.response, inquiry.coverage
        peer, asked = attempt.holder.peer, attempt.selection
        reasons = _reasons_in(response)
        names = sorted({delta.header.namespace for delta in check.deltas.values()})
        for name in names:
            status = STATUS_OF[reasons.get(enclosing(reasons, name), "failed")]
            if status != ANSWERED or not is_selected(asked, name):
                raise MalformedFrame("the answer has a namespace that was not asked for")
        coverage.split(asked, reasons)
        coverage.settle(peer, asked, reasons)
        won = {name for name in names if coverage.is_answered_by(peer, name)}
        deltas = tuple(each for each in check.deltas.values() if each.header.namespace in won)
        reason = min(reasons.values(), key=list(STATUS_OF).index, default="failed")
        findings = Findings(deltas, response.payload, response.is_truncated or not check.is_done)
        self._close(inquiry, number, reason, findings, now)

    def _fail(self, inquiry: _Inquiry, number: int, reason: str, now: Now) -> None:
        attempt = inquiry.attempts[number]
        inquiry.coverage.settle(attempt.holder.peer, attempt.selection, {"": reason})
        self._close(inquiry, number, reason, Findings(), now)

    def _close(
        self, inquiry: _Inquiry, number: int, reason: str, findings: Findings, now: Now
    ) -> None:
        attempt = inquiry.attempts.pop(number)
        holder, prefixes = attempt.holder, tuple(filter(attempt.selection.get, attempt.selection))
        inquiry.outcomes.append(Outcome(holder.peer, holder.chain, prefixes, reason, findings))
        has_failed = STATUS_OF[reason] not in (ANSWERED, REFUSED) and reason != "not_held"
        if has_failed or reason == "outdated":  # the next question prefers another holder
            self._routing.failed(holder.peer, now)

    def _conclude(self, inquiry: _Inquiry, now: Now) -> Gathered:
        if not inquiry.signature:
            inquiry.coverage.settle(self.core.own.peer, {"": True}, {"": "timeout"})
        for number, attempt in list(inquiry.attempts.items()):
            is_needed = any(is_selected(attempt.selection, x) for x in inquiry.coverage.open())
            if is_needed and attempt.verification and attempt.verification.deltas:
                with suppress(MalformedFrame):  # it is then reported as timed out
                    self._accept(inquiry, number, attempt.verification, now)
        for number in list(inquiry.attempts):
            self._fail(inquiry, number, "timeout", now)
        outcomes = tuple(inquiry.outcomes)
        return Gathered(inquiry.local_namespaces, inquiry.coverage.branches, outcomes)


def _reasons_in(response: Response) -> dict[str, str]:
    """The reason code of each prefix, limited to the known codes."""
    codes = {code: code for code in STATUS_OF}
    if OUTDATED_MARK in response.reasons:
        codes["ok"] = "outdated"
    pairs = (pair for pair in response.reasons if pair != OUTDATED_MARK)
    return {prefix: codes.get(code, "failed") for prefix, code in pairs}
