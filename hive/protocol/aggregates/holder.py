"""Answers aggregate queries.

1. Wait for the agent's trust chain and for the policy epoch that its voucher names. Then authorise
   the query without reading any data.
2. Have the driver prepare its table and the noise mechanism. If that fails, nothing is charged.
3. Propose the charge, and continue only if this proposal took effect. Any other request with the
   same voucher, on another holder or after a restart, finds it used.
4. Have the driver compute the figures. Send them at the next multiple of `PAD_US`, to hide the
   exact duration of the computation.

In an audited namespace, the query or its denial is recorded between steps 2 and 3. A holder that
cannot record it therefore charges nothing, and the disk does not disturb the padding.

The query runs on the data only after the charge. Otherwise an asker could time the computation any
number of times for free, with a request that is then declined.

The padding is to a multiple of 40 ms. An error without a charge does not depend on what matches,
and a response's size depends only on its noisy figures.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.memory.erasure.subject_requests import has_only_requests
from hive.memory.namespaces import is_namespace
from hive.memory.projects import has_own_records
from hive.policy.decisions import ALLOW
from hive.policy.grants import Grant, Loss
from hive.protocol.aggregates.budgets import CHARGE, VOUCHER_LIFE_MS, PrivacyBudgets
from hive.protocol.aggregates.messages import (
    REASONS,
    AggregateRequest,
    AggregateResponse,
    Charge,
    Figures,
    Query,
)
from hive.protocol.audit import ReadLog
from hive.protocol.certified_log.application import Outcome
from hive.protocol.commands import BackgroundCommand, Command, Done
from hive.protocol.component import Component, Cost
from hive.protocol.consensus.log import GovernanceLog
from hive.protocol.core import Core, Effects
from hive.protocol.events import Evaluate, Reply, RequestId
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.jobs import (
    CHAIN_WAIT_US,
    CHECKS_PER_PREFIX,
    JOB_COUNT_MAX,
    ORG_JOB_COUNT_MAX,
    POLL_US,
)
from hive.protocol.machine import earliest
from hive.protocol.messages import WantRecords
from hive.protocol.refusals import Refusal
from hive.trust.capability import covers_namespace
from hive.trust.verification.chain import Chain
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now
from hive.wire.ids import PeerId, RecordId
from hive.wire.schema import Record

PAD_US: Final = 40 * MILLISECOND_US
ANSWERED_COUNT_MAX: Final = 64


@dataclass(frozen=True, slots=True)
class Compute(Evaluate):
    """Asks the driver for an authorised query's figures. It must reply with one `Computed`."""

    query: Query
    prefix: str
    """The namespace of the grant."""
    grant: Grant
    cost: Loss
    is_trial: bool
    """Prepare for the query, but do not match it against the data. The figures are discarded."""


@dataclass(frozen=True, slots=True)
class Computed(BackgroundCommand):
    """The noisy figures, or a key of `REASONS`."""

    ticket: int
    result: Figures | str


@dataclass(slots=True)
class _Job:
    asker: PeerId
    voucher: bytes
    request: AggregateRequest
    began_us: int
    due_us: int | None = 0
    """When to take the next step. None while the job waits for the driver or the governance log."""
    trial: Compute | None = None
    outcome: Outcome | None = None
    computing_since_us: int | None = None
    result: Figures | str | None = None
    recorded: tuple[str, ...] = ()
    """The audited prefixes whose read logs have the query."""


class AggregateHolder(Component):
    """Answers aggregate requests, in the steps that the module docstring lists."""

    frames = (AggregateRequest,)
    commands = (Computed,)

    def __init__(
        self,
        core: Core,
        log: GovernanceLog,
        interest: Callable[[], tuple[str, ...]],
        read_log: ReadLog,
    ) -> None:
        super().__init__(core)
        self._log, self._interest, self._read_log = log, interest, read_log
        self.budgets = PrivacyBudgets(core.policies)
        log.register(self.budgets)
        self._jobs: dict[int, _Job] = {}
        self._answered: BoundedMap[bytes, AggregateResponse] = BoundedMap(ANSWERED_COUNT_MAX)

    def cost(self, message: Record) -> Cost:
        return CHECKS_PER_PREFIX, 1

    @property
    def deadline(self) -> MonotonicUs | None:
        return earliest(*(each.due_us for each in self._jobs.values())) if self._jobs else None

    def keeps(self, prefix: str) -> bool:
        """Whether this node replicates everything under the prefix."""
        is_wanted = any(covers_namespace(each, prefix) for each in self._interest())
        return is_wanted and self.core.access.may_hold(self.core.own.peer, prefix)

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, AggregateRequest)
        voucher = message.charge.voucher
        job = _Job(sender, voucher.id, message, now.monotonic_us)
        if (voucher.asker, voucher.org) != (sender, self.core.contacts.org_of(sender)):
            return self.send(sender, AggregateResponse(job.voucher, "not_permitted"))
        if response := self._answered.get(job.voucher):
            return self.send(sender, response)
        of_org = [j for j in self._jobs.values() if j.request.charge.voucher.org == voucher.org]
        if any(each.voucher == job.voucher for each in of_org):
            return []
        if len(self._jobs) >= JOB_COUNT_MAX or len(of_org) >= ORG_JOB_COUNT_MAX:
            return self.send(sender, AggregateResponse(job.voucher, "busy"))
        self._jobs[self.core.tokens.fresh()] = job
        is_known = self.core.trust.chain_of(RecordId(voucher.leaf)) is not None
        wanted = [] if is_known else self.send(sender, WantRecords((voucher.leaf,)))
        return [*wanted, *self.ticked(now)]

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, Computed)
        job = self._jobs[command.ticket]
        job.due_us = now.monotonic_us
        if job.computing_since_us is not None:
            job.result = command.result
            job.due_us += PAD_US - (now.monotonic_us - job.computing_since_us) % PAD_US
        elif isinstance(command.result, str):
            job.result = command.result
        return [Reply(request, Done()), *self.ticked(now)]

    def ticked(self, now: Now) -> Effects:
        effects: Effects = []
        for ticket, job in list(self._jobs.items()):
            if job.due_us is not None and job.due_us <= now.monotonic_us:
                job.due_us = None
                effects += self._step(ticket, job, now)
        return effects

    def _step(self, ticket: int, job: _Job, now: Now) -> Effects:
        if isinstance(job.result, str):
            return self._decline(ticket, job.result)
        if job.trial is None:
            return self._start(ticket, job, now)
        if job.result is None and (prefixes := self._unrecorded(job)):
            job.recorded += prefixes
            return self._record(job, prefixes, now, is_denied=False)
        if job.outcome is None:
            if now.monotonic_us - job.began_us >= job.request.wait_us:
                return self._decline(ticket, "timeout")
            self.charge(job.request.charge, now, partial(self._charged, job))
            return []
        if not job.outcome.ok:
            reason = "no_quorum" if job.outcome.is_unavailable else job.outcome.refusal
            return self._decline(ticket, reason if reason in REASONS else "failed")
        if job.result is None:
            return self._compute(job, job.trial, now)
        del self._jobs[ticket]
        response = AggregateResponse(job.voucher, figures=(job.result,))
        self._answered.put(job.voucher, response)
        return self.send(job.asker, response)

    def charge(self, charge: Charge, now: Now, done: Callable[[Outcome], None]) -> None:
        """Proposes the charge. The voters check the agent, the policy and the budget again, so this
        node needs no policy lease."""
        self._log.propose(CHARGE, charge.to_body(), now, done)

    def _charged(self, job: _Job, outcome: Outcome) -> None:
        job.outcome, job.due_us = outcome, 0
        self.reschedule()

    def _start(self, ticket: int, job: _Job, now: Now) -> Effects:
        core, query, voucher = self.core, job.request.query, job.request.charge.voucher
        leaf, grant = RecordId(voucher.leaf), self.budgets.grant_for(voucher)
        may_lag = grant is None and self.budgets.epoch(voucher.namespace) <= voucher.epoch
        is_waiting = may_lag or core.trust.chain_of(leaf) is None
        if is_waiting and now.monotonic_us < job.began_us + CHAIN_WAIT_US:
            job.due_us = now.monotonic_us + POLL_US
            return []
        agent = core.live_chain(leaf, now)
        if agent is None or not job.request.charge.is_signed_by(agent):
            return self._refuse(ticket, job, "not_permitted", now)
        if reason := self._refusal(job, agent, now):
            return self._refuse(ticket, job, reason, now)
        assert grant is not None
        terms = query, voucher.namespace, grant, voucher.cost
        job.trial = Compute(ticket, Query.LABEL, b"", (), agent, *terms, is_trial=True)
        return [job.trial]

    def _compute(self, job: _Job, trial: Compute, now: Now) -> Effects:
        core, prefix = self.core, trial.query.namespace
        # If a policy removed access since the trial, refuse instead of counting zero records.
        if not self._permits(job, trial.agent, prefix, now) or not self.keeps(trial.prefix):
            return self._decline(trial.ticket, "policy_changed")
        namespaces = tuple(
            name
            for name in core.reader.namespaces(prefix)
            if name == prefix or not (has_own_records(name) or has_only_requests(core.reader, name))
            if core.access.may_hold(core.own.peer, name)
            and self._permits(job, trial.agent, name, now)
        )
        job.computing_since_us = now.monotonic_us
        return [replace(trial, namespaces=namespaces, is_trial=False)]

    def _refusal(self, job: _Job, agent: Chain, now: Now) -> str:
        query, voucher = job.request.query, job.request.charge.voucher
        if not query.is_valid or query.needs_threshold != (voucher.delta > 0):
            return "unsupported"
        if voucher.query != query.id or not covers_namespace(voucher.namespace, query.namespace):
            return "not_permitted"
        if abs(now.wall_us // MILLISECOND_US - voucher.at_ms) > VOUCHER_LIFE_MS:
            return "clock_skew"
        if refusal := self.budgets.refusal(voucher):
            return refusal
        if not self._permits(job, agent, query.namespace, now):
            return "not_permitted"
        # Checked on the grant's namespace, because subscriptions below it would reveal which
        # namespaces were written to.
        return "" if self.keeps(voucher.namespace) else "not_held"

    def _permits(self, job: _Job, agent: Chain, namespace: str, now: Now) -> bool:
        core, region = self.core, self.core.contacts.regions.get(job.asker) or ""
        at_ms, is_remote = now.wall_us // MILLISECOND_US, region != core.own.region
        decision = core.access.decide_aggregate(
            agent, namespace, at_ms, region, cross_region=is_remote
        )
        return bool(region) and decision.effect == ALLOW

    def _unrecorded(self, job: _Job) -> tuple[str, ...]:
        """The audited prefixes that the query covers, unless their read logs have it already."""
        asked, log = job.request.query.namespace, self._read_log
        if not self.core.policies.audited or not is_namespace(asked):
            return ()
        below = [each for each in self.core.policies.audited if covers_namespace(asked, each)]
        names = dict.fromkeys((asked, *below))
        return tuple(x for x in names if x not in job.recorded and log.is_audited_here(x))

    def _record(
        self, job: _Job, prefixes: tuple[str, ...], now: Now, *, is_denied: bool
    ) -> Effects:
        def done(refusal: Refusal | None, now: Now) -> Effects:
            if refusal and job.result is None:
                job.result = "failed"
            job.due_us = 0
            self.reschedule()
            return []

        log = self._read_log
        agent = self.core.trust.chain_of(RecordId(job.request.charge.voucher.leaf))
        reads = [log.remote_read(job.asker, agent, "aggregate", x, now) for x in prefixes]
        return log.record([replace(each, is_denied=is_denied) for each in reads], done, now)

    def _refuse(self, ticket: int, job: _Job, reason: str, now: Now) -> Effects:
        """Declines a query, after recording it if the agent lacks the right or the budget."""
        if reason in ("not_permitted", "budget_spent") and (prefixes := self._unrecorded(job)):
            job.result = reason
            return self._record(job, prefixes, now, is_denied=True)
        return self._decline(ticket, reason)

    def _decline(self, ticket: int, reason: str) -> Effects:
        job = self._jobs.pop(ticket)
        return self.send(job.asker, AggregateResponse(job.voucher, reason))
