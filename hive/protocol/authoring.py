"""Turns local write commands into signed deltas and submits them to ingress.

Each log has one batch in progress, so a sequence number is used once. Writes that queue meanwhile
share a signature, up to 64 deltas. `Stored` releases the reply and `StoreFailed` turns it into a
refusal. A refusal lists every delta of its request that was stored.

Under a policy, writes wait (are *parked*) while this node has no lease, until its renewal succeeds
or fails. A write also waits while its log is being fetched or repaired after a revert (see
`recovery`); only the repair's own writes (`reissue`) go ahead. The node itself is the author of its
read logs, which need no lease (see `read_log`).

A commit can stall for any time, so the reply is decided after it. A write that a revocation has cut
off meanwhile is refused. If the lease (see `write_gate`) or the node's freshness has ended, the
reply waits for a renewal.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import field, replace
from itertools import islice, takewhile
from typing import Final, NamedTuple

from hive.batches import batched
from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authoring import Draft, Pen, Unsigned, compose, sign_off
from hive.memory.deltas.bodies import MemoryBody
from hive.memory.deltas.delta import ACTION_OF, BATCH_COUNT_MAX, SALT_BYTES, Kind, commitment_of
from hive.memory.deltas.log import Head
from hive.memory.deltas.run import Run
from hive.memory.namespaces import is_namespace
from hive.memory.reissue import origins_in
from hive.policy.decisions import APPROVAL, DENY
from hive.protocol import refusals
from hive.protocol.commands import (
    AdmitGroup,
    Answer,
    Author,
    Authored,
    Command,
    Declined,
    Done,
    ReleaseBatch,
    Stage,
)
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId, SignAs
from hive.protocol.ingress.outcomes import Output, OwnConcluded
from hive.protocol.ingress.pipeline import IngressPipeline
from hive.protocol.machine import Token
from hive.protocol.refusals import Refusal
from hive.protocol.state.write_gate import Ticket
from hive.trust.records import chain_digest
from hive.trust.verdicts import Sealed, Undecided
from hive.trust.verification.chain import Chain
from hive.wire.clock import (
    HLC_AHEAD_MS_MAX,
    MILLISECOND_US,
    SECOND_US,
    Hlc,
    Now,
    hlc_wall_ms,
    hlc_wall_us,
    iso_time,
)
from hive.wire.ids import ZERO_DIGEST, DeltaId, Digest, Inception, RecordId

PARKED_US_MAX: Final = 6 * SECOND_US
"""How long a write waits for a lease."""
_OVERTAKEN: Final = (
    refusals.QUARANTINED,
    refusals.WITHDRAWN,
    refusals.LAW_CHANGED,
    refusals.FORK,
    refusals.BROKEN_CHAIN,
    refusals.BEING_CUT,
)
FENCED: Final = Refusal(refusals.NO_LEASE, "this node is no longer the primary of its pool")
UNSTAGED: Final = Refusal(refusals.NO_LEASE, "no majority of the pool has confirmed the write")
_LEASE_ENDED: Final = Refusal(refusals.NO_LEASE, "the policy lease ended during the disk write")
_FRESHNESS_ENDED: Final = Refusal(
    refusals.NOT_FRESH, "this node lost contact with the freshness issuers during the disk write"
)
_NOBODY: Final = RequestId(0)
_SAMPLE: Final = Draft(Kind.MEMORY, MemoryBody(bytes(SALT_BYTES), "sample", "", (), 0, 0))


@dataclass(frozen=True, slots=True, kw_only=True)
class AuthoringConfig:
    """Limits on local writes."""

    queued_draft_count_max: int = 16_384
    """Drafts queued over all logs. Further writes are refused until there is room."""

    def __post_init__(self) -> None:
        if self.queued_draft_count_max < BATCH_COUNT_MAX:
            raise ConfigError(f"queued_draft_count_max must be at least {BATCH_COUNT_MAX}")


class _Batch(NamedTuple):
    """An admitted batch, with what its acknowledgement must check."""

    ticket: Ticket
    last: Run
    writer: RecordId
    """The record of this node under which the batch was admitted."""


@dataclass(slots=True, eq=False)
class _Request:
    id: RequestId
    drafts: deque[Draft]
    written: list[DeltaId] = field(default_factory=list)
    durable_count: int = 0
    is_declined: bool = False
    refusal: Refusal | None = None
    """Why the remaining drafts were refused, while earlier ones are on their way to the disk."""
    unconfirmed: list[_Batch] = field(default_factory=list)
    """The batches that could not be acknowledged when they were stored."""
    is_reissue: bool = False
    joins_group: bool = False
    presigned: tuple[Unsigned, bytes] | None = None
    fence: Callable[[int], bool] | None = None
    stage: Stage | None = None
    on_composed: Callable[[Draft, DeltaId], None] | None = None
    done: Callable[[Answer], None] | None = None
    """Takes the answer in place of a `Reply`."""


@dataclass(slots=True)
class _Job:
    """The queued requests of one log, and its batch in progress."""

    author: Inception
    namespace: str
    requests: deque[_Request] = field(default_factory=deque)
    unsigned: Unsigned | None = None
    stage: Stage | None = None
    is_in_ingress: bool = False
    parked_until_us: int = 0


class Authoring(Component):
    """Writes for this node's agents.

    `dispatch` turns ingress outputs into effects. `must_wait` says whether a log is being fetched
    or repaired; `resume_delayed` calls it again for the waiting logs.
    """

    sees_all_stores = True
    commands = (Author, AdmitGroup, ReleaseBatch)

    def __init__(
        self,
        core: Core,
        config: AuthoringConfig,
        ingress: IngressPipeline,
        agents: dict[Inception, RecordId],
        sessions: dict[Inception, RecordId],
        dispatch: Callable[[Sequence[Output], Now], Effects],
        must_wait: Callable[[Inception, str, Now], bool],
        drain_refusal: Callable[[], Refusal | None],
        is_in_doubt: Callable[[Digest], bool],
    ) -> None:
        """`PeerPorts` describes `drain_refusal` and `is_in_doubt`."""
        super().__init__(core)
        self._drain_refusal = drain_refusal
        self._is_in_doubt = is_in_doubt
        self._dispatch, self._must_wait = dispatch, must_wait
        self._config = config
        self._ingress = ingress
        self._leaves = (sessions, agents)
        self._jobs: dict[tuple[Inception, str], _Job] = {}
        self._signing: dict[Token, _Job] = {}
        self._in_ingress: dict[Token, _Job] = {}
        self._storing: dict[Token, list[tuple[_Request, int, _Batch]]] = {}
        self._parked: dict[tuple[Inception, str], _Job] = {}
        self._delayed: dict[tuple[Inception, str], _Job] = {}
        self._unconfirmed: dict[_Request, int] = {}
        """The stored requests whose reply waits for a lease or for freshness, and until when."""
        self._queued = 0

    @property
    def queued_count(self) -> int:
        """The number of queued drafts."""
        return self._queued

    @property
    def has_parked(self) -> bool:
        """Whether writes wait for a lease."""
        return bool(self._parked or self._unconfirmed)

    @property
    def has_delayed(self) -> bool:
        """Whether writes wait for their log to be fetched or repaired."""
        return bool(self._delayed)

    def would_wait(self, author: Inception, namespace: str, now: Now) -> bool:
        """Whether a write would now wait for its log or for a lease."""
        has_lease = self.core.access.gate.has_lease(namespace, now)
        return not has_lease or self._must_wait(author, namespace, now)

    def resume_delayed(self, now: Now) -> Effects:
        """Retries the writes that wait for their log to be fetched or repaired."""
        delayed, self._delayed = self._delayed, {}
        return [effect for job in delayed.values() for effect in self._start_batch(job, now)]

    def reissue(self, command: Author, now: Now) -> Effects:
        """Reissues cut-off deltas, ahead of the log's queued writes.

        The caller gets no reply. It reads the outcome from the store once `is_reissuing` is false.
        """
        key = (command.agent, command.namespace)
        job = self._jobs.get(key) or _Job(*key)
        if job.unsigned is not None or job.is_in_ingress or self._command_refusal(command, now):
            return []
        self._jobs[key] = job
        job.requests.appendleft(_Request(_NOBODY, deque(command.drafts), is_reissue=True))
        self._queued += len(command.drafts)
        return self._start_batch(job, now)

    def is_reissuing(self, author: Inception, namespace: str) -> bool:
        """Whether a `reissue` is queued or not yet durable."""
        job = self._jobs.get((author, namespace))
        storing = (request for each in self._storing.values() for request, _, _ in each)
        return any(each.is_reissue for each in (*(job.requests if job else ()), *storing))

    def in_flight(self) -> list[Ticket]:
        """The writes that were admitted and are not yet durable."""
        return [batch.ticket for each in self._storing.values() for _, _, batch in each]

    def is_writing(self, author: Inception, namespace: str) -> bool:
        """Whether any write to this log is queued or not yet durable."""
        storing = ((each.header.author, each.header.namespace) for each in self.in_flight())
        job = self._jobs.get((author, namespace))
        return bool(job and job.requests) or (author, namespace) in storing

    def resume(self, now: Now) -> Effects:
        """Retries the writes that wait for a lease."""
        parked, self._parked = self._parked, {}
        replies = [x for each in list(self._unconfirmed) for x in self._acknowledge(each, now)]
        return replies + [x for job in parked.values() for x in self._start_batch(job, now)]

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        """Queues a command's drafts, or declines it at once if it cannot succeed."""
        if isinstance(command, AdmitGroup):
            return [Reply(request, Done()), *self._dispatch(self._ingress.admit_group(now), now)]
        if isinstance(command, ReleaseBatch):
            outputs = self._ingress.release_own(command.token, command.refusal, now)
            return [Reply(request, Done()), *self._dispatch(outputs, now)]
        assert isinstance(command, Author)
        if refusal := self._command_refusal(command, now):
            return [_declined(request, refusal)]
        if not command.drafts:
            return [Reply(request, Authored(()))]
        queued = _Request(
            request,
            deque(command.drafts),
            joins_group=command.joins_group,
            presigned=command.presigned,
            fence=command.fence,
            stage=command.stage,
            on_composed=command.on_composed,
        )
        return self._enqueue(command, queued, now)

    def write(self, command: Author, done: Callable[[Answer], None], now: Now) -> Effects:
        """Like `asked`, for another component. `done` must not call this one again."""
        if refusal := self._command_refusal(command, now):
            done(Declined(refusal))
            return []
        return self._enqueue(command, _Request(_NOBODY, deque(command.drafts), done=done), now)

    def _enqueue(self, command: Author, request: _Request, now: Now) -> Effects:
        key = (command.agent, command.namespace)
        job = self._jobs.setdefault(key, _Job(command.agent, command.namespace))
        job.requests.append(request)
        self._queued += len(command.drafts)
        return self._start_batch(job, now)

    def dry_run(self, agent: Inception, namespace: str, now: Now) -> Refusal | None:
        """Why a short memory would be refused now. Nothing is signed, stored or counted."""
        if refusal := self._command_refusal(Author(agent, namespace, (_SAMPLE,)), now):
            return refusal
        if not self.core.access.gate.has_lease(namespace, now):
            return _no_lease(namespace)
        job, leaf = _Job(agent, namespace), self._leaf(agent, now)
        assert leaf is not None
        if refusal := self._log_refusal(job, head := self._head(job), now):
            return refusal
        unsigned = compose(self._pen(job, leaf), (_SAMPLE,), head, *self._time(now, []))
        return self._ingress.dry_run(sign_off(unsigned, bytes(64))[0], now)

    def header_bytes(self, leaf: Chain, namespace: str, now: Now) -> int:
        """The size of the header of an agent's next delta, if that has no parents."""
        job = _Job(leaf.identity, namespace)
        batch = compose(self._pen(job, leaf), (_SAMPLE,), self._head(job), *self._time(now, []))
        return len(sign_off(batch, bytes(64))[0].opening.header_bytes)

    def prepare(self, command: Author, head: Head | None, now: Now) -> list[Unsigned] | Refusal:
        """Composes the batches that a client will sign, following `head` or else the stored head.

        Signing a log position twice is a fork, so refusals are checked before the client signs.
        """
        if refusal := self._command_refusal(command, now):
            return refusal
        job, leaf = _Job(command.agent, command.namespace), self._leaf(command.agent, now)
        assert leaf is not None
        if not self.core.access.gate.has_lease(job.namespace, now):
            return _no_lease(job.namespace)
        batches, stored = list[Unsigned](), self._head(job)
        if refusal := self._log_refusal(job, stored, now):
            return refusal
        for some in batched(command.drafts, BATCH_COUNT_MAX):
            drafts = [self.citing(draft, job.namespace) for draft in some]
            last = batches[-1].head if batches else head or stored
            batches.append(compose(self._pen(job, leaf), drafts, last, *self._time(now, drafts)))
        if batches and head is None:
            return self._ingress.dry_run(sign_off(batches[0], bytes(64))[0], now) or batches
        return batches

    def _command_refusal(self, command: Author, now: Now) -> Refusal | None:
        if not is_namespace(command.namespace):
            return Refusal(refusals.BAD_NAMESPACE, command.namespace[:64])
        if (leaf := self._leaf(command.agent, now)) is None:
            held = [leaves[command.agent] for leaves in self._leaves if command.agent in leaves]
            return self.core.lack_of_leaf(held)
        if draining := self._drain_refusal():
            return draining
        if departed := self.core.access.exit_refusal(command.namespace):
            return departed
        if self._queued + len(command.drafts) > self._config.queued_draft_count_max:
            return Refusal(refusals.OVER_BUDGET, "too many writes are queued")
        for draft in command.drafts:
            for id in draft.parents:
                parent = self.core.pending.delta(id)
                if parent and _is_ahead(parent.header.hlc, now):
                    detail = f"{id.hex()[:12]} is dated {iso_time(hlc_wall_ms(parent.header.hlc))}"
                    return Refusal(refusals.PARENT_AHEAD, detail)
        return self._policy_refusal(command, leaf, now)

    def _log_refusal(self, job: _Job, head: Head | None, now: Now) -> Refusal | None:
        if head is not None and _is_ahead(head.hlc, now):
            return log_ahead(head)
        chain = chain_digest(job.author, self.core.own.inception, job.namespace)
        if not self.core.holding.lacks_end(chain, head):
            return None
        access = self.core.access
        if not access.is_holder(job.namespace):
            return Refusal(refusals.NOT_A_HOLDER)
        is_back = access.is_resident(job.namespace)
        return Refusal(refusals.LOG_HANDED_OVER if is_back else refusals.OUTSIDE_RESIDENCY)

    def _policy_refusal(self, command: Author, leaf: Chain, now: Now) -> Refusal | None:
        """Checks the policy per request, because a refusal in ingress fails the whole batch."""
        core, name, at_ms = self.core, command.namespace, now.wall_us // MILLISECOND_US
        refusal = None
        if command.is_allowed or not core.policies.of(name) or self._is_node(command.agent):
            return None
        chain = chain_digest(command.agent, core.own.inception, name)
        for kind in dict.fromkeys([each.kind for each in command.drafts]):
            if not leaf.allows(ACTION_OF[kind], name, core.own.region, at_ms):
                return Refusal(refusals.NOT_COVERED, f"{leaf.name} in {name}")
            effect, reason = core.access.decide_write(leaf, kind, name, core.own.region, at_ms)
            if effect == DENY:
                return Refusal(refusals.LAW_DENIED, reason)
            if effect == APPROVAL and not all(
                core.policies.is_approved(chain, kind, commitment_of(each.body.to_body()))
                for each in command.drafts
                if each.kind == kind
            ):
                refusal = Refusal(refusals.APPROVAL_REQUIRED, reason)
        return refusal

    def _park(self, job: _Job, now: Now) -> Effects:
        job.parked_until_us = job.parked_until_us or now.monotonic_us + PARKED_US_MAX
        if self.core.access.gate.is_unavailable or now.monotonic_us >= job.parked_until_us:
            del self._jobs[job.author, job.namespace]
            return self._fail(job, _no_lease(job.namespace))
        self._parked[job.author, job.namespace] = job
        self.core.timers.reschedule_all()  # the policy service resumes it
        return []

    def _is_node(self, author: Inception) -> bool:
        return author == self.core.own.inception

    def _leaf(self, agent: Inception, now: Now) -> Chain | None:
        """The trust chain of the agent's session if that is valid, else of the agent's record."""
        if self._is_node(agent):
            return self.core.live_chain(self.core.own.record, now)
        for leaves in self._leaves:
            record = leaves.get(agent)
            chain = self.core.live_chain(record, now) if record else None
            if chain is not None:
                return chain
        return None

    def _start_batch(self, job: _Job, now: Now) -> Effects:
        """Starts a log's next batch, unless one is in progress."""
        if job.unsigned is not None or job.is_in_ingress:
            return []
        self._parked.pop((job.author, job.namespace), None)
        self._delayed.pop((job.author, job.namespace), None)
        if not job.requests:
            self._jobs.pop((job.author, job.namespace), None)
            return []
        leaf = self._leaf(job.author, now)
        if leaf is None:
            return self._fail(job, Refusal(refusals.LEAF_NOT_VALID))
        requests = list(takewhile(lambda each: each.is_reissue, job.requests))
        if not requests and self._must_wait(job.author, job.namespace, now):
            self._delayed[job.author, job.namespace] = job
            self.core.timers.reschedule_all()  # healing resumes it
            return []
        if not (self.core.access.gate.has_lease(job.namespace, now) or self._is_node(job.author)):
            return self._park(job, now)
        job.parked_until_us = 0
        if any(request.fence and not request.fence(now.monotonic_us) for request in job.requests):
            return self._fail(job, FENCED)
        drafts = _next_batch(requests or job.requests)
        newest, wall_us = self._time(now, drafts)
        head = self._head(job)
        if refusal := self._log_refusal(job, head, now):
            return self._fail(job, refusal)
        chain = chain_digest(job.author, self.core.own.inception, job.namespace)
        job.stage = next((request.stage for request in job.requests if request.stage), None)
        if job.stage is None and self._is_in_doubt(chain):
            return self._fail(job, FENCED)
        newest = Hlc(max(newest, self.core.quarantine.withdrawn.last_hlc(chain)))
        drafts = [self.citing(draft, job.namespace) for draft in drafts]
        job.unsigned, provided = job.requests[0].presigned or (
            compose(self._pen(job, leaf), drafts, head, newest, wall_us),
            b"",
        )
        if provided and job.unsigned.run.previous != (head.delta if head else ZERO_DIGEST):
            job.unsigned = None  # ingress would take it for a fork, and quarantine the agent
            return self._fail(job, Refusal(refusals.BROKEN_CHAIN, "the log has moved on"))
        _report_composed(job.requests, job.unsigned)
        token = self.core.tokens.fresh()
        self._signing[token] = job
        outer = self.core.tokens.route_delta(self, token)
        return [SignAs(outer, leaf.key.digest, job.unsigned.label, job.unsigned.subject, provided)]

    def citing(self, draft: Draft, namespace: str) -> Draft:
        """Blinds the id of each parent that a holder of `namespace` may not hold (P7, P15).

        A reissue keeps its own earlier ids, which say no more than its content does.
        """
        if not draft.parents:
            return draft
        count = len(draft.parents) - 2 * len(origins_in(draft.parents))
        cited = (self._cited(id, namespace) for id in draft.parents[:count])
        return replace(draft, parents=(*cited, *draft.parents[count:]))

    def _cited(self, parent: DeltaId, namespace: str) -> DeltaId:
        held = self.core.pending.delta(parent)
        if held is None or self.core.access.may_cite(namespace, held.header.namespace):
            return parent
        return held.blinded_id

    def _pen(self, job: _Job, leaf: Chain) -> Pen:
        policy = self.core.policies.of(job.namespace)
        return Pen(
            federation=self.core.federation,
            namespace=job.namespace,
            author=job.author,
            writer=self.core.own.inception,
            leaf=leaf.leaf,
            epochs=policy.epochs if policy else self.core.epochs.epochs(),
            lease=self.core.access.gate.lease if policy and not self._is_node(job.author) else 0,
            residency=self.core.access.regions_to_sign(job.namespace),
        )

    def _head(self, job: _Job) -> Head | None:
        chain = chain_digest(job.author, self.core.own.inception, job.namespace)
        return self.core.pending.head(chain)

    def _time(self, now: Now, drafts: list[Draft]) -> tuple[Hlc, int]:
        """The timestamp that new deltas must exceed, and the wall clock time.

        The first is the newest timestamp in the store or of a parent. The store's is ignored if it
        is in the future, so that a fast clock blocks only the logs that were written with it.
        """
        held_until = self.core.reader.newest_hlc()
        newest = 0 if _is_ahead(held_until, now) else int(held_until)
        for draft in drafts:
            for parent in draft.parents:
                held = self.core.pending.delta(parent)
                newest = max(newest, held.header.hlc if held else 0)
        return Hlc(newest), now.wall_us

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        """Submits the signed batch to ingress, or fails it if the agent's key refused."""
        job = self._signing.pop(token, None)
        if job is None or job.unsigned is None:
            return []
        unsigned, job.unsigned, job.is_in_ingress = job.unsigned, None, True
        batch = self.core.tokens.fresh()
        self._in_ingress[batch] = job
        if not signature:
            refusal = Refusal(refusals.LEAF_NOT_VALID, "signing with the agent's key failed")
            return self.concluded(OwnConcluded(batch, batch, (), (refusal,)), now)
        runs = sign_off(unsigned, signature)
        joins_group = all(request.joins_group for request in job.requests)
        outputs = self._ingress.arrive_own(runs, batch, now, job.stage, joins_group=joins_group)
        return self._dispatch(outputs, now)

    def concluded(self, outcome: OwnConcluded, now: Now) -> Effects:
        """Handles ingress's verdict on a batch, and starts the next one.

        A batch is composed and signed again if the batch before it could not be stored, which
        leaves a gap, or if its epoch or lease has ended.
        """
        job = self._in_ingress.pop(outcome.token, None)
        if job is None:
            return []
        job.is_in_ingress = False
        self._assign_ids(job, outcome.admitted, outcome.flight)
        effects: Effects = []
        is_presigned = job.requests and job.requests[0].presigned
        retried = () if is_presigned else (refusals.GAP, refusals.NO_LEASE)
        if UNSTAGED in outcome.refused:
            effects += self._fail(job, UNSTAGED)
        elif outcome.refused and outcome.refused[0].reason not in retried:
            effects += self._refused(job, outcome.refused[0], now)
        return [*effects, *self._start_batch(job, now)]

    def _refused(self, job: _Job, refusal: Refusal, now: Now) -> Effects:
        """Declines the log's queued writes, unless a fork caused the refusal and is being repaired.

        If the batch was a re-issue, only that request is declined.
        """
        if job.requests and job.requests[0].is_reissue:
            return self._decline(job.requests.popleft(), refusal)
        if refusal.reason in _OVERTAKEN and self._must_wait(job.author, job.namespace, now):
            return []
        return self._fail(job, refusal)

    def _assign_ids(self, job: _Job, admitted: tuple[Run, ...], store: Token) -> None:
        """Gives each request its delta ids, and notes the store that its reply waits for."""
        touched: dict[RequestId, tuple[_Request, int]] = {}
        for id in (id for run in admitted for id in run.ids):
            request = job.requests[0]
            request.drafts.popleft()
            request.written.append(id)
            self._queued -= 1
            touched[request.id] = (request, len(request.written))
            if not request.drafts:
                job.requests.popleft()
        if admitted:
            ticket = Ticket(admitted[0].first, self.core.access.gate.lease_until_us)
            batch = _Batch(ticket, admitted[-1], self.core.own.record)
            entries = [(request, count, batch) for request, count in touched.values()]
            self._storing.setdefault(store, []).extend(entries)

    def _fail(self, job: _Job, refusal: Refusal) -> Effects:
        """Declines every queued request of a log."""
        effects: Effects = []
        while job.requests:
            request = job.requests.popleft()
            if request.durable_count < len(request.written):
                request.refusal = refusal
            else:
                effects += self._decline(request, refusal)
        return effects

    def _decline(self, request: _Request, refusal: Refusal) -> Effects:
        """Declines a request once, listing its deltas that are already durable."""
        self._queued -= len(request.drafts)
        request.drafts.clear()
        if request.is_declined:
            return []
        request.is_declined = True
        already = tuple(request.written[: request.durable_count])
        return _answer(request, Declined(refusal, already))

    def stored(self, token: Token, now: Now) -> Effects:
        """Replies to the requests whose last batch is now durable."""
        effects: Effects = []
        for request, count, batch in self._storing.pop(token, ()):
            if revoked := self._revocation_refusal(batch):
                effects += self._abandon(request, revoked)
                continue
            request.durable_count = count
            if request.refusal and count == len(request.written):
                effects += self._decline(request, request.refusal)
            if request.is_declined:
                continue
            if self._lapse(batch, now):
                request.unconfirmed.append(batch)
            if not request.drafts and count == len(request.written):
                effects += self._acknowledge(request, now)
        return effects

    def _revocation_refusal(self, batch: _Batch) -> Refusal | None:
        """Refuses a batch that a revocation has cut off. One that the seal includes stays valid."""
        trust, run = self.core.trust, batch.last
        if not trust.revocation_index:
            return None
        is_shared = bool(self.core.access.exit_refusal(run.first.namespace))
        standing_of = trust.standing if is_shared else trust.local_standing
        for chain in filter(None, map(trust.chain_of, (RecordId(run.first.leaf), batch.writer))):
            standing = standing_of(chain, run.chain, run.last_sequence, run.ids[-1])
            if isinstance(standing, Sealed | Undecided):
                return Refusal(refusals.REVOKED, f"{chain.name} was revoked during the disk write")
        return None

    def _lapse(self, batch: _Batch, now: Now) -> Refusal | None:
        """Why this node cannot tell now that a stored batch is still allowed."""
        gate = self.core.access.gate
        ticket = batch.ticket
        header = ticket.header
        if header.lease and not (
            gate.epochs_hold_at_ack(ticket) and gate.lease_holds_at_ack(ticket, now)
        ):
            return _LEASE_ENDED
        is_fresh = self._ingress.is_fresh_for(header.namespace, now)
        return None if is_fresh or self._is_node(Inception(header.author)) else _FRESHNESS_ENDED

    def _acknowledge(self, request: _Request, now: Now) -> Effects:
        """Replies to a stored request, unless a renewal may still confirm it."""
        until_us = self._unconfirmed.pop(request, now.monotonic_us + PARKED_US_MAX)
        if revoked := next(filter(None, map(self._revocation_refusal, request.unconfirmed)), None):
            request.durable_count = 0
            return self._decline(request, revoked)
        lapses = [lapse for batch in request.unconfirmed if (lapse := self._lapse(batch, now))]
        if not lapses:
            return _answer(request, Authored(tuple(request.written)))
        is_in_vain = _LEASE_ENDED in lapses and not self._may_renew_lease(request)
        if is_in_vain or now.monotonic_us >= until_us:
            return self._decline(request, lapses[0])
        self._unconfirmed[request] = until_us
        self.core.timers.reschedule_all()  # the policy service resumes it
        return []

    def _may_renew_lease(self, request: _Request) -> bool:
        gate = self.core.access.gate
        is_current = all(gate.is_current(batch.ticket.header) for batch in request.unconfirmed)
        return is_current and not gate.is_unavailable

    def _abandon(self, request: _Request, refusal: Refusal) -> Effects:
        """Declines a request of which a batch is lost. Its other drafts may still be queued."""
        for job in self._jobs.values():
            if request in job.requests:
                job.requests.remove(request)
        return self._decline(request, refusal)

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        """Declines every request that had a delta in the failed store."""
        effects: Effects = []
        for request, _, _ in self._storing.pop(token, ()):
            effects += self._abandon(request, refusal)
        return effects


def log_ahead(head: Head) -> Refusal:
    """The refusal for a write to a log whose last delta is dated in the future."""
    return Refusal(
        refusals.LOG_AHEAD, f"{head.namespace} is blocked until {iso_time(hlc_wall_ms(head.hlc))}"
    )


def _next_batch(requests: Iterable[_Request]) -> list[Draft]:
    """A request that fits one batch is never divided, so a crash stores all of it or none."""
    drafts: list[Draft] = []
    for request in requests:
        room = BATCH_COUNT_MAX - len(drafts)
        if room < len(request.drafts) <= BATCH_COUNT_MAX:
            break
        drafts += islice(request.drafts, room)
    return drafts


def _report_composed(requests: Sequence[_Request], batch: Unsigned) -> None:
    queued = ((request, draft) for request in requests for draft in request.drafts)
    for id, (request, draft) in zip(batch.ids, queued, strict=False):
        if request.on_composed:
            request.on_composed(draft, id)


def _no_lease(namespace: str) -> Refusal:
    return Refusal(
        refusals.NO_LEASE, f"no quorum of voters has confirmed the policy of {namespace}"
    )


def _is_ahead(stamp: int, now: Now) -> bool:
    """Whether a timestamp is further in the future than clock skew allows."""
    return hlc_wall_us(Hlc(stamp)) - now.wall_us > HLC_AHEAD_MS_MAX * MILLISECOND_US


def _answer(request: _Request, answer: Answer) -> Effects:
    if request.done is None:
        return [Reply(request.id, answer)]
    request.done(answer)
    return []


def _declined(request: RequestId, refusal: Refusal) -> Reply:
    return Reply(request, Declined(refusal))
