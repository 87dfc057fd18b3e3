"""Answers the questions of other nodes' agents.

1. Fetch the agent's chain if it is unknown, and verify the chain and the agent's signature.
2. Decide which namespaces may contribute, and have the driver evaluate the question over them.
3. Decide again before sending: a revocation, policy or forget may have arrived meanwhile.
4. If a namespace is audited, record the read or the denial, and go back to step 3.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import field, replace
from functools import partial
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.audit import Read
from hive.memory.deltas.delta import Delta
from hive.memory.namespaces import is_namespace
from hive.protocol.audit import ReadLog
from hive.protocol.commands import BackgroundCommand, Command, Done
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.erasure.expiry import Expiry
from hive.protocol.events import Evaluate, Reply, RequestId
from hive.protocol.limits.jobs import (
    CHAIN_WAIT_US,
    CHECKS_PER_PREFIX,
    JOB_COUNT_MAX,
    ORG_JOB_COUNT_MAX,
    POLL_US,
)
from hive.protocol.messages import WantRecords
from hive.protocol.ports import binding_forgets
from hive.protocol.reach.access import ReadAccess, Reader, Share
from hive.protocol.reach.messages import (
    ANSWERED,
    DELTA_COUNT_MAX,
    DELTAS_BYTES_MAX,
    OUTDATED_MARK,
    PREFIX_COUNT_MAX,
    REFUSED,
    SIGNED_LABEL,
    STATUS_OF,
    Question,
    Response,
    enclosing,
)
from hive.protocol.refusals import Refusal
from hive.trust.capability import covers_namespace
from hive.trust.crypto.keys import verify
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now
from hive.wire.ids import PeerId, RecordId
from hive.wire.schema import Record

SIGNATURE_LIFE_MS: Final = 300_000


@dataclass(frozen=True, slots=True)
class Findings:
    """The result of evaluating a question. A `reason` (a key of `STATUS_OF`) declines it."""

    deltas: tuple[Delta, ...] = ()
    payload: bytes = b""
    is_truncated: bool = False
    reason: str = ""
    is_outdated: bool = False
    """Whether this node knows that it may lack writes or forgets of other nodes."""


@dataclass(frozen=True, slots=True)
class Evaluated(BackgroundCommand):
    """The driver's reply to an `Evaluate` effect. Each effect must get exactly one."""

    ticket: int
    findings: Findings


@dataclass(slots=True)
class _Job:
    asker: PeerId
    org: bytes | None
    question: Question
    chain_due_us: int
    share: Share | None = None
    recorded: dict[tuple[str, bool, bytes], None] = field(default_factory=dict)
    """What the read log has of this question: namespace, whether it was denied, and id."""


class Holder(Component):
    """Authorises and answers questions. `kinds` has the access rule of each kind of question."""

    frames = (Question,)
    commands = (Evaluated,)

    def __init__(
        self,
        core: Core,
        kinds: Mapping[str, ReadAccess],
        expiry: Expiry,
        read_log: ReadLog,
    ) -> None:
        super().__init__(core)
        self._read_log = read_log
        self._kinds = kinds
        self._expiry = expiry
        self._jobs: dict[int, _Job] = {}
        self._poll_at: MonotonicUs | None = None

    def cost(self, message: Record) -> Cost:
        assert isinstance(message, Question)
        return CHECKS_PER_PREFIX * (1 + len(message.selection)), 1

    @property
    def deadline(self) -> MonotonicUs | None:
        return self._poll_at

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, Question)
        job = _Job(
            sender, self.core.contacts.org_of(sender), message, now.monotonic_us + CHAIN_WAIT_US
        )
        is_valid = all(not each or is_namespace(each) for each, _ in message.selection)
        if not is_valid or message.request.kind not in self._kinds:
            return self._decline(job, "unsupported")
        of_org = sum(each.org == job.org for each in self._jobs.values())
        if len(self._jobs) >= JOB_COUNT_MAX or of_org >= ORG_JOB_COUNT_MAX:
            return self._decline(job, "busy")
        self._jobs[self.core.tokens.fresh()] = job
        wanted = WantRecords((message.request.leaf,))
        return [*([] if self._has_chain(job) else self.send(sender, wanted)), *self.ticked(now)]

    def ticked(self, now: Now) -> Effects:
        effects: Effects = []
        self._poll_at = None
        for ticket, job in list(self._jobs.items()):
            if job.share is not None:
                continue
            if self._has_chain(job) or now.monotonic_us >= job.chain_due_us:
                effects += self._start(ticket, job, now)
            else:
                self._poll_at = MonotonicUs(now.monotonic_us + POLL_US)
        return effects

    def _has_chain(self, job: _Job) -> bool:
        return self.core.trust.chain_of(RecordId(job.question.request.leaf)) is not None

    def _start(self, ticket: int, job: _Job, now: Now) -> Effects:
        job.share = share = self._authorise(job, now)
        request = job.question.request
        agent = self.core.trust.chain_of(RecordId(request.leaf))
        if agent and any(STATUS_OF[each] == ANSWERED for each in share.reasons.values()):
            return [Evaluate(ticket, request.kind, request.payload, share.namespaces, agent)]
        del self._jobs[ticket]
        if reads := self._unrecorded(job, (), now):
            return self._record(ticket, job, reads, Findings(), now)
        return self.send(job.asker, Response(job.question.number, tuple(share.reasons.items())))

    def _authorise(self, job: _Job, now: Now) -> Share:
        core, question, request = self.core, job.question, job.question.request
        agent, region = (
            core.live_chain(RecordId(request.leaf), now),
            core.contacts.regions.get(job.asker),
        )
        at_ms = now.wall_us // MILLISECOND_US
        if (
            agent is None
            or not region
            or agent.identity_kind != "agent"
            or agent.org != job.org  # the node's operator sees the answer too (P15)
            or not verify(agent.key, SIGNED_LABEL, request.subject(job.asker), question.signature)
        ):
            return _nothing("agent_not_valid")
        if abs(at_ms - request.at_ms) > SIGNATURE_LIFE_MS:
            return _nothing("clock_skew")
        freshness, is_own = core.freshness, agent.org == core.own.org
        is_fresh = freshness.is_fresh_within_org(now) if is_own else freshness.is_fresh(now)
        if not is_fresh or core.access.is_withheld_from(job.asker):  # it may lack a revocation
            return _nothing("stale")
        reader, selection = Reader(agent, region, at_ms), dict(question.selection)
        share = self._kinds[request.kind].share(reader, selection, now, is_remote=True)
        return share if len(share.reasons) < PREFIX_COUNT_MAX else _nothing("failed")

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, Evaluated)
        job = self._jobs.pop(command.ticket)
        return [*self._respond(command.ticket, job, command.findings, now), Reply(request, Done())]

    def _respond(self, ticket: int, job: _Job, findings: Findings, now: Now) -> Effects:
        assert job.share is not None
        if findings.reason:
            return self._decline(job, findings.reason)
        share, namespaces = self._authorise(job, now), set(job.share.namespaces)
        if share.reasons != job.share.reasons or not namespaces.issubset(share.namespaces):
            self._jobs[ticket] = job
            return self._start(ticket, job, now)
        envelopes: list[bytes] = []
        sent: list[Delta] = []
        size, is_truncated = len(findings.payload), findings.is_truncated
        for delta in findings.deltas:
            if delta.header.namespace not in namespaces or not self._may_send(job.asker, delta):
                continue
            envelope = delta.to_bytes()
            size += len(envelope)
            if size > DELTAS_BYTES_MAX or len(envelopes) == DELTA_COUNT_MAX:
                is_truncated = True
                break
            envelopes.append(envelope)
            sent.append(delta)
        if reads := self._unrecorded(job, sent, now):
            return self._record(ticket, job, reads, findings, now)
        self.core.budgets.served(job.asker, size, now.monotonic_us)
        reasons = (*([OUTDATED_MARK] if findings.is_outdated else ()), *share.reasons.items())
        found = reasons, tuple(envelopes), findings.payload, is_truncated
        return self.send(job.asker, Response(job.question.number, *found))

    def _unrecorded(self, job: _Job, sent: Sequence[Delta], now: Now) -> list[Read]:
        """The entries that the read log needs before these deltas and the reasons are sent."""
        core, log, request = self.core, self._read_log, job.question.request
        if not core.policies.audited:
            return []
        assert job.share is not None
        reasons = job.share.reasons
        found: dict[tuple[str, bool], list[bytes]] = {}
        for delta in sent:
            if core.policies.of(delta.header.namespace).audits_reads:
                found.setdefault((delta.header.namespace, False), []).append(delta.id)
        asked = [prefix for prefix, is_selected in job.question.selection if is_selected]
        for prefix in dict.fromkeys([*asked, *reasons]):
            status = STATUS_OF[reasons.get(enclosing(reasons, prefix), "failed")]
            has_hits = any(covers_namespace(prefix, name) for name, _ in found)
            is_due = status == REFUSED or (status == ANSWERED and not has_hits)
            if is_due and log.is_audited_here(prefix):
                found[prefix, status == REFUSED] = []
        agent, operation = core.trust.chain_of(RecordId(request.leaf)), f"reach:{request.kind}"
        return [
            replace(
                log.remote_read(job.asker, agent, operation, name, now),
                is_denied=is_denied,
                ids=tuple(filter(None, new)),
            )
            for (name, is_denied), ids in found.items()
            if (new := [id for id in ids or [b""] if (name, is_denied, id) not in job.recorded])
        ]

    def _record(
        self, ticket: int, job: _Job, reads: list[Read], findings: Findings, now: Now
    ) -> Effects:
        self._jobs[ticket] = job
        for read in reads:
            ids = (b"", *read.ids)
            job.recorded |= dict.fromkeys((read.namespace, read.is_denied, id) for id in ids)
        return self._read_log.record(reads, partial(self._recorded, ticket, findings), now)

    def _recorded(
        self, ticket: int, findings: Findings, refusal: Refusal | None, now: Now
    ) -> Effects:
        job = self._jobs.pop(ticket)
        if refusal:
            return self._decline(job, "not_recorded")
        return self._respond(ticket, job, findings, now)

    def _may_send(self, asker: PeerId, delta: Delta) -> bool:
        header = delta.header
        is_erased = binding_forgets(self.core.reader, delta) or self._expiry.is_hidden(header)
        hidden = self.core.hidden
        is_hidden = delta.id in hidden or hidden.is_withheld(header, self.core.trust.org_of)
        return (
            self.core.reader.has(delta.id)
            and not (delta.body and (is_erased or is_hidden))
            and self.core.access.may_reside(asker, header.namespace, header.residency)
        )

    def _decline(self, job: _Job, reason: str) -> Effects:
        return self.send(job.asker, Response(job.question.number, (("", reason),)))


def _nothing(reason: str) -> Share:
    return Share({"": reason}, ())
