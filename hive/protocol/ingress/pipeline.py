"""Runs batches of deltas through the ingress checks and turns verdicts into writes.

A batch takes steps 0–9, one `Verify` for its new signatures, then steps 10–13. Batches finish in
arrival order, so a log that spans two stays ordered. Local batches have their own queue, so a flood
does not delay them. `PendingStore` shows decided writes to later batches at once.

Most gossip is already held, so duplicates are detected before decoding: hashing a header is
cheaper. Delta signatures dominate the cost, so they are verified as effects, which can be batched.
Trust records are verified inline, because they are rare and each depends on its parent's verdict.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from hive.batches import batched
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Continuation, State, continuation, head_after
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.deltas.run import Run, alone, name_in_untrusted
from hive.memory.proofs.fork import fork_proof
from hive.protocol import refusals
from hive.protocol.commands import Stage
from hive.protocol.ingress.batches import Committer, IngressBatch, forgets_in, split_run
from hive.protocol.ingress.checks import Ingress
from hive.protocol.ingress.deferred import DeferredConfig, DeferredQueue
from hive.protocol.ingress.early_forgets import EarlyForgets
from hive.protocol.ingress.held_back import HeldBack
from hive.protocol.ingress.local_batches import LocalBatches
from hive.protocol.ingress.missing_records import MissingRecords
from hive.protocol.ingress.outcomes import (
    DeltaRefused,
    DeltasAdmitted,
    ForkFound,
    GapFound,
    NotTaken,
    Output,
    RevocationsMissing,
    StoreWrites,
)
from hive.protocol.ingress.verdicts import (
    Arrival,
    BodyBrought,
    Forked,
    Judgement,
    Parted,
    Passed,
    Verdict,
    Voided,
    Waiting,
    refusal_of,
)
from hive.protocol.machine import Token, Verify
from hive.protocol.ports import Forget, PutBody, PutForget, Truncate, Write
from hive.protocol.refusals import Refusal
from hive.trust.verification.chain import Chain
from hive.wire.clock import Now
from hive.wire.ids import DeltaId, PeerId, RecordId

RELEASED_COUNT_MAX: Final = 32
"""Deferred arrivals in one batch. A slow node that admitted hundreds in one event would leave its
neighbours' probes unanswered."""
_POLICY: Final = RecordId(b"policy")
"""Deltas that wait for the governance log are deferred under this key."""
_KEPT_OUT: Final = (refusals.GAP, refusals.BEING_CUT, refusals.OVER_QUOTA)
"""The reasons for which a verified delta cannot join its log yet."""
_OUTSIDE: Final = (refusals.OUTSIDE_RESIDENCY, refusals.OUTSIDE_POLICY_REGIONS)


class _Source(NamedTuple):
    """The fields of `DeltasAdmitted` beside its runs."""

    sender: PeerId | None
    was_held: bool


class IngressPipeline:
    """The single entry point for deltas, from peers and from local authors."""

    def __init__(
        self,
        ingress: Ingress,
        config: DeferredConfig,
        next_token: Callable[[], Token],
        early: EarlyForgets,
    ) -> None:
        self.early = early
        self._ingress = ingress
        self._view = ingress.view
        self._next_token = next_token
        self._batches: list[IngressBatch] = []
        self._own = LocalBatches(ingress, next_token)
        self._committer = Committer(ingress.view)
        self._verifying_bytes = 0
        self._released: list[Arrival] = []
        self.waiting = DeferredQueue(config, self._view.budgets.org_of)
        self.held_back = HeldBack(self._view.quotas)
        self._bodies: dict[DeltaId, None] = {}
        """Bodies being committed for stored headers, so that each is charged only once."""
        self._body_writes: dict[Token, DeltaId] = {}
        self.missing = MissingRecords(config.record_retry_us, config.count_max)

    # Entry points.

    def arrive(self, arrivals: Sequence[Arrival], now: Now) -> list[Output]:
        """Runs steps 0–9 on deltas from one peer, and batches those that pass."""
        if self._verifying_bytes > self.waiting.config.verifying_bytes_max:
            refusal = Refusal(refusals.CROWDED, "the verification queue is full")
            crowded = [DeltaRefused(refusal, arrivals[0].sender, b"")] if arrivals else []
            return [*crowded, *map(_not_taken, arrivals)]
        fresh, known_count = self._ingress.sift(arrivals, now) if arrivals else (arrivals, 0)
        outputs: list[Output] = []
        if known_count:
            refusal = Refusal(refusals.DUPLICATE)
            outputs.append(DeltaRefused(refusal, arrivals[0].sender, b"", known_count))
        return [*outputs, *self._enqueue(fresh, now), *self._drain(now)]

    def _enqueue(self, arrivals: Sequence[Arrival], now: Now) -> list[Output]:
        outputs: list[Output] = []
        batch = IngressBatch(self._next_token(), [])
        waiting = deque(arrivals)
        while waiting:
            arrival = waiting.popleft()
            judgement, verdict = self._ingress.begin(arrival, now)
            if isinstance(verdict, Passed | Voided):
                batch.judgements.append(judgement)
                batch.bytes_count += len(arrival.untrusted)
            elif isinstance(verdict, Parted):
                waiting.extendleft(reversed(split_run(judgement)))
            else:
                outputs += self._on_verdict(judgement, verdict)
            if waiting and isinstance(verdict, Refusal) and verdict.reason is refusals.NO_SESSION:
                # A frame that crossed the end of its stream is one fault, however large it is.
                outputs.append(DeltaRefused(verdict, arrival.sender, b"", len(waiting)))
                outputs += map(_not_taken, waiting)
                break
        return [*outputs, *self._verify(batch)] if batch.judgements else outputs

    def is_judging(self, sender: PeerId) -> bool:
        """Whether a batch holds a delta from this peer. Deferred deltas do not count."""
        return any(
            judgement.arrival.sender == sender
            for batch in self._batches
            for judgement in batch.judgements
        )

    def dry_run(self, run: Run, now: Now) -> Refusal | None:
        """Why a local run would be refused once it is signed, or None. Nothing is admitted."""
        judgement, verdict = self._ingress.begin(Arrival(run.envelope, None), now)
        if isinstance(verdict, Passed):
            judgement.is_signed = True
            verdict = self._ingress.conclude(judgement, now)
        return None if isinstance(verdict, Passed) else refusal_of(verdict)

    def is_fresh_for(self, namespace: str, now: Now) -> bool:
        """Whether this node knows recent enough revocations to write to a namespace."""
        return self._view.freshness.is_fresh(now) or self._view.may_write_stale(namespace, now)

    def arrive_own(
        self,
        runs: Sequence[Run],
        token: Token,
        now: Now,
        stage: Stage | None,
        *,
        joins_group: bool = False,
    ) -> list[Output]:
        """Submits local runs. The result is an `OwnConcluded` with this token.

        With `joins_group`, they wait for `admit_group`.
        """
        self._own.add(runs, token, stage, joins_group=joins_group)
        return [] if joins_group else self._drain(now)

    @property
    def has_group(self) -> bool:
        """Whether local runs wait for `admit_group`."""
        return bool(self._own.group)

    def admit_group(self, now: Now) -> list[Output]:
        """Starts the batches of the local runs that have joined a group."""
        self._own.queue_group()
        return self._drain(now)

    def release_own(self, token: Token, refusal: Refusal | None, now: Now) -> list[Output]:
        """Admits or refuses local runs that were given to a `Stage`."""
        self._own.release(token, refusal)
        return self._drain(now)

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> list[Output]:
        """Handles the signature verdicts for a batch."""
        for batch in (*self._own.batches, *self._batches):
            if batch.token == token and not batch.is_verified:
                batch.mark(verdicts, self._view.proven)
                break
        return self._drain(now)

    def receipt_signed(self, token: Token, signature: bytes, now: Now) -> list[Output]:
        """Handles the signature of a local batch's receipt. It is empty if signing failed."""
        self._own.signed(token, signature)
        return self._drain(now)

    def stored(self, token: Token) -> None:
        """Handles a write that became durable."""
        self._end_body_write(token)
        self._view.store.settle(token)
        self.early.stored()
        self.early.saver.stored(token)

    def store_failed(self, token: Token) -> None:
        """Drops the deltas of a failed write, and their successors. Peers will resend them."""
        self._end_body_write(token)
        self._view.store.fail(token)
        self.early.saver.failed(token)

    def _end_body_write(self, token: Token) -> None:
        if (id := self._body_writes.pop(token, None)) is not None:
            self._bodies.pop(id, None)

    def records_admitted(self, records: Sequence[RecordId], now: Now) -> list[Output]:
        """Rechecks the deltas that waited for these trust records."""
        self.missing.admitted(records)
        self._released += [a for record in records for a in self.waiting.release_record(record)]
        return self._drain(now)

    def policy_changed(self, now: Now) -> list[Output]:
        """Rechecks the deltas that waited for a policy epoch or an approval."""
        return self.records_admitted((_POLICY,), now)

    def ticked(self, now: Now) -> list[Output]:
        """Rechecks the deltas that waited for a time that has now come."""
        self._released += self.waiting.release_due(now.wall_us)
        self.early.review(now)
        if self.held_back:
            self._released += self.early.due_for_erasure(self._is_blocked, now.monotonic_us)
        outputs = [*self.missing.due(now.monotonic_us), *self._drain(now)]
        for judgement in self.early.due_outside(now):
            outputs += self._apply_refused_forget(judgement)
        if batch := self.early.saver.next_batch(self._next_token, now.monotonic_us):
            outputs.append(StoreWrites(*batch))
        return outputs

    # Step 10: verifying each signature once.

    def _verify(self, batch: IngressBatch) -> list[Output]:
        checks = batch.claim(self._view.proven)
        (self._own.batches if batch.submissions else self._batches).append(batch)
        self._verifying_bytes += batch.bytes_count
        if not checks:
            batch.is_verified = True
            return []
        return [Verify(batch.token, checks)]

    # Steps 10–13, first in, first out.

    def _drain(self, now: Now) -> list[Output]:
        outputs: list[Output] = []
        while True:
            if self._own.batches and self._own.batches[0].is_ready:
                outputs += self._commit(self._own.batches, now)
            elif self._own.can_begin:
                batch, told = self._own.begin_next(now)
                outputs += [*told, *self._verify(batch)]
            elif self._batches and self._batches[0].is_ready:
                outputs += self._commit(self._batches, now)
            elif self._released:
                outputs += self._enqueue_released(now)
            else:
                return outputs

    def _enqueue_released(self, now: Now) -> list[Output]:
        released = [replace(arrival, was_let_in=True) for arrival in self._released]
        self._released = []
        outputs: list[Output] = []
        for batch in batched(released, RELEASED_COUNT_MAX):
            outputs += self._enqueue(batch, now)
        return outputs

    def _commit(self, batches: list[IngressBatch], now: Now) -> list[Output]:
        batch = batches[0]
        outputs = (self._own.advance if batch.submissions else self._conclude)(batch, now)
        if batch.is_signing:
            return outputs
        batches.pop(0)
        self._verifying_bytes -= batch.bytes_count
        return outputs

    def _conclude(self, batch: IngressBatch, now: Now) -> list[Output]:
        """Runs steps 10–13 on a batch from peers.

        At a fork, the writes so far are stored separately, because later deltas of the batch may
        continue the truncated log.
        """
        done: list[Output] = []
        outputs: list[Output] = []
        writes: list[Write] = []
        admitted: dict[_Source, list[Run]] = {}
        for judgement in batch.judgements:
            verdict = self._ingress.conclude(judgement, now)
            if isinstance(verdict, Passed | Voided) and self._replaces(judgement.run):
                writes += self._committer.replace(judgement, _kept(judgement.run, verdict), verdict)
                continue
            if isinstance(verdict, Voided) and self._is_void(judgement):
                verdict = Refusal(refusals.DUPLICATE)
            if isinstance(verdict, Forked):
                done += [*self._store_admitted(self._next_token(), writes, admitted), *outputs]
                done += self._on_verdict(judgement, verdict)
                outputs, writes, admitted = [], [], {}
                continue
            if isinstance(verdict, Passed | Voided):
                run = _kept(judgement.run, verdict)
                state = State.LIVE if isinstance(verdict, Passed) else State.VOID
                source = _Source(judgement.arrival.sender, self._view.store.holds(run))
                writes += self._committer.admit(judgement, state, run)
                if isinstance(verdict, Voided) and verdict.reason is refusals.BEYOND_POLICY_CUT:
                    writes.append(self._committer.hold(judgement))
                admitted.setdefault(source, []).append(run)
                if state is State.LIVE and run.first.kind == Kind.FORGET:
                    self.early.storing(judgement)
            if not isinstance(verdict, Passed):
                outputs += self._on_verdict(judgement, verdict)
        return [*done, *self._store_admitted(batch.token, writes, admitted), *outputs]

    def _store_admitted(
        self, token: Token, writes: Sequence[Write], admitted: dict[_Source, list[Run]]
    ) -> list[Output]:
        runs = [run for brought in admitted.values() for run in brought]
        told = [DeltasAdmitted(tuple(some), *source) for source, some in admitted.items()]
        for run in runs:
            self._released += self.waiting.release_run(run.chain, run.last_sequence + 1)
        return [*self._committer.store(token, writes, runs), *told]

    def _replaces(self, run: Run) -> bool:
        return self._view.store.is_replacement(run) and self._view.store.holds(run)

    def _is_void(self, judgement: Judgement) -> bool:
        return self._view.store.state(judgement.run.ids[0]) is State.VOID

    # Handling verdicts other than `Passed`.

    def _on_verdict(self, judgement: Judgement, verdict: Verdict) -> list[Output]:
        sender = judgement.arrival.sender
        if isinstance(verdict, Waiting | Refusal) and verdict.reason in _KEPT_OUT:
            self.early.add(judgement, judgement.now)
        match verdict:
            case Waiting(reason=refusals.GAP) if self._is_blocked(judgement):
                return self._hold_back(judgement, Refusal(refusals.OVER_QUOTA), is_next=False)
            case Refusal(reason=refusals.OVER_QUOTA):
                return self._hold_back(judgement, verdict, is_next=True)
            case Waiting():
                return [*self._wait(judgement, verdict), _not_taken(judgement.arrival)]
            case Forked():
                return self._fork(judgement, verdict.other)
            case BodyBrought():
                return self._store_body(judgement)
            case Refusal() | Voided():
                refusal = refusal_of(verdict)
                if sender is not None and refusal.is_blamed:
                    self._view.budgets.blame(sender, judgement.now.monotonic_us)
                is_foreign = refusal.reason in _OUTSIDE  # its id must not be logged here
                id = b"" if is_foreign else judgement.lone_id
                refused = DeltaRefused(refusal, sender, id, _count(judgement))
                is_held = refusal.reason is refusals.DUPLICATE
                return [refused] if is_held else [refused, _not_taken(judgement.arrival)]
            case Parted():
                self._released += split_run(judgement)
                return [_not_taken(judgement.arrival)]
            case Passed():
                return []

    def _is_blocked(self, judgement: Judgement) -> bool:
        if judgement.leaf is None:
            return False
        chain = judgement.run.chain
        head = self._view.store.head(chain)
        return self.held_back.is_blocked(judgement.leaf.org, chain, head.sequence if head else 0)

    def _hold_back(self, judgement: Judgement, refusal: Refusal, *, is_next: bool) -> list[Output]:
        """Refuses the next delta of a log for a quota, or a later run of a blocked log."""
        sender = judgement.arrival.sender
        if judgement.leaf is not None and sender is not None:
            if is_next:
                self.held_back.refused(judgement.leaf.org, judgement.run, sender)
            else:
                self.held_back.note_later_run(judgement.leaf.org, judgement.run)
        refused = DeltaRefused(refusal, sender, judgement.lone_id, judgement.run.count)
        return [*self._apply_refused_forget(judgement), refused, _not_taken(judgement.arrival)]

    def _apply_refused_forget(self, judgement: Judgement) -> list[Output]:
        """Erases the stored targets of a forget that a quota or a lost namespace keeps out.

        It stores at most one entry for each live delta, so it needs no quota. A revoked signer is
        excluded, because only the log can show that its seal covers the forget.
        """
        if judgement.header.kind != Kind.FORGET:
            return []
        signers = (judgement.leaf, judgement.writer)
        if any(signer is None or self._view.trust.is_revoked(signer) for signer in signers):
            return []
        if not isinstance(self._ingress.check_policy(judgement), Passed):
            return []
        writes = tuple(
            write
            for write in self._forgets_of_held(judgement.run.opening)
            if isinstance(write, PutForget) and self._has_live_target(write.forget)
        )
        return [StoreWrites(self._next_token(), writes)] if writes else []

    def _has_live_target(self, forget: Forget) -> bool:
        target = self._view.store.delta(forget.target)
        if target is None or self._view.store.state(forget.target) is not State.LIVE:
            return False
        return forget.binds(target.header, self._view.trust.org_of)

    def _wait(self, judgement: Judgement, waiting: Waiting) -> list[Output]:
        arrival = replace(judgement.arrival, is_charged=judgement.is_charged)
        run, sender = judgement.run, judgement.arrival.sender
        id, reason = run.ids[0], Refusal(waiting.reason)
        refused = DeltaRefused(reason, sender, id, run.count)
        if waiting.reason is refusals.POLICY_UNKNOWN and not waiting.until_us:
            self.waiting.for_record(id, arrival, _POLICY)
            return [replace(refused, delta=b"")]  # the policy may forbid logging the id here
        if waiting.reason is refusals.SEAL_UNKNOWN:  # released by a page that lists the log
            self.waiting.for_record(id, arrival, RecordId(run.chain))
            return [refused]
        if waiting.records:
            self.waiting.for_record(id, arrival, waiting.records[0])
            now_us = judgement.now.monotonic_us
            return [refused, *(self.missing.ask(waiting.records, sender, now_us) if sender else ())]
        if waiting.until_us:
            self.waiting.until(id, arrival, waiting.until_us)
            return [refused]
        chain, sequence = run.chain, run.first.sequence
        self.waiting.for_position(id, arrival, (chain, sequence))
        head = self._view.store.head(chain)
        first = head.sequence + 1 if head else 1
        return [refused, GapFound(sender, run.first, first, sequence - 1)]

    def _fork(self, judgement: Judgement, other: DeltaId) -> list[Output]:
        """Handles two deltas at one position. A fork truncates the log at once, in memory too."""
        held = self._view.store.delta(other)
        if held is None or judgement.leaf is None:
            return []
        theirs, ours = self._generations_of(held), _generations(judgement.leaf, judgement.writer)
        if theirs is None or ours is None:
            return [RevocationsMissing(judgement.arrival.sender)]
        if theirs < ours:
            if self._continues_stored_log(judgement.run):
                return self._displace(judgement)
            return self._on_verdict(judgement, Refusal(refusals.BROKEN_CHAIN))
        forking, generation = judgement.run.opening, judgement.leaf.generation
        refusal = DeltaRefused(Refusal(refusals.FORK), judgement.arrival.sender, forking.id)
        if theirs > ours:
            return [refusal, RevocationsMissing(judgement.arrival.sender)]
        proof = fork_proof(forking, held)
        if not self._view.quarantine.add(proof, generation, judgement.leaf.org):
            return [refusal]
        self._view.store.truncate(proof.chain, proof.sequence - 1)
        return [refusal, ForkFound(proof, generation)]

    def _generations_of(self, held: Delta) -> tuple[int, int] | None:
        """The key generations of a delta. A local one has no receipt while that is being signed."""
        receipt = parse_receipt_untrusted(held.receipt).receipt if held.receipt else None
        writer = RecordId(receipt.node_record) if receipt else self._view.writer_record()
        chain_of = self._view.trust.chain_of
        return _generations(chain_of(RecordId(held.header.leaf)), chain_of(writer))

    def _continues_stored_log(self, run: Run) -> bool:
        """Whether the run continues the stored delta before it.

        Without this check, an author could make peers truncate and refetch a log forever. A valid
        replacement branch arrives in order, so its first delta passes.
        """
        store, last = self._view.store, run.first.sequence - 1
        id = store.at(run.chain, last) if last else None
        before = store.delta(id) if id else None
        head = head_after(before) if before else None
        return continuation(run.ids[0], run.first, head, None) is Continuation.NEXT

    def _displace(self, judgement: Judgement) -> list[Output]:
        """Truncates the log so that a later key generation's delta replaces an earlier one's.

        This does not wait for the old key's revocation and its seal. Otherwise a thief of the old
        key, or a peer that withholds the revocation, could keep replicas different forever. It also
        lets an agent continue a sealed log through the node's new key without that counting as a
        fork.
        """
        chain, last = judgement.run.chain, judgement.run.first.sequence - 1
        self._view.store.truncate(chain, last)
        self._released.append(replace(judgement.arrival, is_charged=True))
        return [StoreWrites(self._next_token(), (Truncate(chain, last),))]

    def _store_body(self, judgement: Judgement) -> list[Output]:
        """Stores a missing body. The arrival's unverified proof and receipt are ignored."""
        brought = judgement.run.opening
        held = self._view.store.delta(brought.id)
        if held is None:
            return []
        if brought.id in self._bodies:
            return [DeltaRefused(Refusal(refusals.DUPLICATE), judgement.arrival.sender, brought.id)]
        if lack := self._view.quotas.limit_exceeded_by_body(held, len(brought.body)):
            refusal = Refusal(refusals.OVER_QUOTA, lack)
            return [DeltaRefused(refusal, judgement.arrival.sender, brought.id)]
        delta = replace(held, body=brought.body)
        writes: list[Write] = [PutBody(delta.id, delta.body), *self._forgets_of_held(delta)]
        token = self._next_token()
        self._bodies[delta.id], self._body_writes[token] = None, delta.id
        return [
            StoreWrites(token, tuple(writes)),
            DeltasAdmitted((alone(delta),), judgement.arrival.sender, was_held=True),
        ]

    def _forgets_of_held(self, delta: Delta) -> list[Write]:
        receipt = parse_receipt_untrusted(delta.receipt).receipt if delta.receipt else None
        leaf = self._view.trust.chain_of(RecordId(delta.header.leaf))
        if leaf is None or receipt is None:
            return []
        writer = self._view.trust.chain_of(RecordId(receipt.node_record))
        region = writer.region if writer else ""
        return forgets_in(delta, leaf, region, receipt.admitted_at_ms, self._view.access)


def _generations(leaf: Chain | None, writer: Chain | None) -> tuple[int, int] | None:
    """The key generations of the author and of the writer node, or None if one is unknown."""
    return None if leaf is None or writer is None else (leaf.generation, writer.generation)


def _kept(run: Run, verdict: Verdict) -> Run:
    """The run as it is stored and forwarded: for a void delta, only the header."""
    return alone(replace(run.opening, body=b"")) if isinstance(verdict, Voided) else run


def _not_taken(arrival: Arrival) -> NotTaken:
    return NotTaken(name_in_untrusted(arrival.untrusted))


def _count(judgement: Judgement) -> int:
    return 1 if judgement.undecoded is None else judgement.run.count
