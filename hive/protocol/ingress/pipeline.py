"""Runs batches of deltas through the ingress checks and turns verdicts into writes.

A batch takes steps 0–9, one `Verify` for its new signatures, then steps 10–13. Batches finish in
arrival order, so a log that spans two stays ordered. Local batches have their own queue, so a flood
does not delay them. `PendingStore` shows decided writes to later batches at once.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from hive.memory.delta import Delta
from hive.memory.fork import fork_proof
from hive.memory.log import Continuation, State, continuation, head_after
from hive.memory.receipt import parse_receipt_untrusted
from hive.memory.run import Run, alone, name_in_untrusted
from hive.protocol import refusals
from hive.protocol.ingress.batches import Committer, IngressBatch, apart, forgets_in
from hive.protocol.ingress.checks import Ingress
from hive.protocol.ingress.deferred import DeferredConfig, DeferredQueue
from hive.protocol.ingress.local_batches import LocalBatches
from hive.protocol.ingress.outcomes import (
    DeltaRefused,
    DeltasAdmitted,
    ForkFound,
    GapFound,
    NotTaken,
    Output,
    RecordsMissing,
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
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Token, Verify
from hive.protocol.ports import PutBody, Truncate, Write
from hive.protocol.refusals import Refusal
from hive.trust.chain import Chain
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import DeltaId, PeerId, RecordId

_POLICY: Final = RecordId(b"policy")
"""Deltas that wait for the governance log are deferred under this key."""
_OUTSIDE: Final = (refusals.OUTSIDE_RESIDENCY, refusals.OUTSIDE_POLICY_REGIONS)


class IngressPipeline:
    """One door for deltas, from peers and from own authors alike."""

    def __init__(
        self, ingress: Ingress, config: DeferredConfig, next_token: Callable[[], Token]
    ) -> None:
        self._ingress = ingress
        self._view = ingress.view
        self._next_token = next_token
        self._flights: list[IngressBatch] = []
        self._own = LocalBatches(ingress, next_token)
        self._landing = Committer(ingress.view)
        self._verifying_bytes = 0
        self._released: list[Arrival] = []
        self.waiting = DeferredQueue(config, self._view.budgets.org_of)
        self._bodies: dict[DeltaId, None] = {}
        """Those on their way to the disk, for headers that are held; each counts once."""
        self._body_writes: dict[Token, DeltaId] = {}
        self._asked: BoundedMap[tuple[PeerId | None, RecordId], MonotonicUs] = BoundedMap(
            config.count_max
        )

    # Doors.

    def arrive(self, arrivals: Sequence[Arrival], now: Now) -> list[Output]:
        """Deltas from peers: steps 0–9, then a flight."""
        if self._verifying_bytes > self.waiting.config.verifying_bytes_max:
            refusal = Refusal(refusals.CROWDED, "the verification queue is full")
            crowded = [DeltaRefused(refusal, arrivals[0].sender, b"")] if arrivals else []
            return [*crowded, *map(_not_taken, arrivals)]
        fresh, known_count = self._ingress.sift(arrivals, now) if arrivals else (arrivals, 0)
        outputs: list[Output] = []
        if known_count:
            refusal = Refusal(refusals.DUPLICATE)
            outputs.append(DeltaRefused(refusal, arrivals[0].sender, b"", known_count))
        return [*outputs, *self._board(fresh, now), *self._drain(now)]

    def _board(self, arrivals: Sequence[Arrival], now: Now) -> list[Output]:
        outputs: list[Output] = []
        flight = IngressBatch(self._next_token(), [])
        waiting = deque(arrivals)
        while waiting:
            arrival = waiting.popleft()
            judgement, verdict = self._ingress.begin(arrival, now)
            if isinstance(verdict, Passed | Voided):
                flight.judgements.append(judgement)
                flight.bytes_count += len(arrival.untrusted)
            elif isinstance(verdict, Parted):
                waiting.extendleft(reversed(apart(judgement)))
            else:
                outputs += self._settle(judgement, verdict)
        return [*outputs, *self._depart(flight)] if flight.judgements else outputs

    def is_judging(self, sender: PeerId) -> bool:
        """Whether something that a peer brought is under way; what waits for a piece is not."""
        return any(
            judgement.arrival.sender == sender
            for flight in self._flights
            for judgement in flight.judgements
        )

    def dry_run(self, run: Run, now: Now) -> Refusal | None:
        """What would refuse a local run once it is signed. This admits nothing."""
        judgement, verdict = self._ingress.begin(Arrival(run.envelope, None), now)
        if isinstance(verdict, Passed):
            judgement.is_signed = True
            verdict = self._ingress.conclude(judgement, now)
        return None if isinstance(verdict, Passed) else refusal_of(verdict)

    def arrive_own(self, runs: Sequence[Run], token: Token, now: Now) -> list[Output]:
        """Runs of this node's own authors; ends with `OwnConcluded` under this token."""
        self._own.add(runs, token)
        return self._drain(now)

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> list[Output]:
        """The signatures of a flight were checked."""
        for flight in (*self._own.flights, *self._flights):
            if flight.token == token and not flight.is_verified:
                flight.mark(verdicts, self._view.proven)
                break
        return self._drain(now)

    def receipt_signed(self, token: Token, signature: bytes, now: Now) -> list[Output]:
        """The receipt of an own flight was signed; empty where the key would not."""
        self._own.signed(token, signature)
        return self._drain(now)

    def stored(self, token: Token) -> None:
        """A flight's writes are durable."""
        self._end_body_write(token)
        self._view.store.settle(token)

    def store_failed(self, token: Token) -> None:
        """A write failed: nothing decided since counts; peers will send it again."""
        self._end_body_write(token)
        self._view.store.fail(token)

    def _end_body_write(self, token: Token) -> None:
        if (id := self._body_writes.pop(token, None)) is not None:
            self._bodies.pop(id, None)

    def records_admitted(self, records: Sequence[RecordId], now: Now) -> list[Output]:
        """New trust records: deltas that waited for them are judged again."""
        self._released += [a for record in records for a in self.waiting.release_record(record)]
        return self._drain(now)

    def policy_changed(self, now: Now) -> list[Output]:
        """Deltas that waited for an epoch or an approval are judged again."""
        return self.records_admitted((_POLICY,), now)

    def ticked(self, now: Now) -> list[Output]:
        """Deltas that waited for time."""
        self._released += self.waiting.release_due(now.wall_us)
        return self._drain(now)

    # Step 10: what must be verified, once each.

    def _depart(self, flight: IngressBatch) -> list[Output]:
        checks = flight.claim(self._view.proven)
        (self._own.flights if flight.parties else self._flights).append(flight)
        self._verifying_bytes += flight.bytes_count
        if not checks:
            flight.is_verified = True
            return []
        return [Verify(flight.token, checks)]

    # Steps 10–13, first in, first out.

    def _drain(self, now: Now) -> list[Output]:
        outputs: list[Output] = []
        while True:
            if self._own.flights and self._own.flights[0].is_ready:
                outputs += self._land(self._own.flights, now)
            elif self._own.can_board:
                flight, told = self._own.board(now)
                outputs += [*told, *self._depart(flight)]
            elif self._flights and self._flights[0].is_ready:
                outputs += self._land(self._flights, now)
            elif self._released:
                released = [replace(each, was_let_in=True) for each in self._released]
                self._released = []
                outputs += self._board(released, now)
            else:
                return outputs

    def _land(self, flights: list[IngressBatch], now: Now) -> list[Output]:
        flight = flights[0]
        outputs = (self._own.land if flight.parties else self._conclude)(flight, now)
        if flight.is_signing:
            return outputs
        flights.pop(0)
        self._verifying_bytes -= flight.bytes_count
        return outputs

    def _conclude(self, flight: IngressBatch, now: Now) -> list[Output]:
        """What passes behind a fork may continue the log as the fork has it cut, so it is written
        behind the cut."""
        done: list[Output] = []
        outputs: list[Output] = []
        writes: list[Write] = []
        admitted: dict[PeerId | None, list[Run]] = {}
        for judgement in flight.judgements:
            verdict = self._ingress.conclude(judgement, now)
            if isinstance(verdict, Passed | Voided) and self._replaces(judgement.run):
                writes += self._landing.replace(judgement, _kept(judgement.run, verdict), verdict)
                continue
            if isinstance(verdict, Voided) and self._is_void(judgement):
                verdict = Refusal(refusals.DUPLICATE)
            if isinstance(verdict, Forked):
                done += [*self._landed(self._next_token(), writes, admitted), *outputs]
                done += self._settle(judgement, verdict)
                outputs, writes, admitted = [], [], {}
                continue
            if isinstance(verdict, Passed | Voided):
                run = _kept(judgement.run, verdict)
                state = State.LIVE if isinstance(verdict, Passed) else State.VOID
                writes += self._landing.admit(judgement, state, run)
                admitted.setdefault(judgement.arrival.sender, []).append(run)
            if not isinstance(verdict, Passed):
                outputs += self._settle(judgement, verdict)
        return [*done, *self._landed(flight.token, writes, admitted), *outputs]

    def _landed(
        self, token: Token, writes: Sequence[Write], admitted: dict[PeerId | None, list[Run]]
    ) -> list[Output]:
        runs = [run for brought in admitted.values() for run in brought]
        told = [DeltasAdmitted(tuple(some), sender) for sender, some in admitted.items()]
        for run in runs:
            self._released += self.waiting.release_run(run.chain, run.last_sequence + 1)
        return [*self._landing.store(token, writes, runs), *told]

    def _replaces(self, run: Run) -> bool:
        return self._view.store.is_replacement(run) and self._view.store.holds(run)

    def _is_void(self, judgement: Judgement) -> bool:
        return self._view.store.state(judgement.run.ids[0]) is State.VOID

    # What a verdict other than `Passed` leads to.

    def _settle(self, judgement: Judgement, verdict: Verdict) -> list[Output]:
        sender = judgement.arrival.sender
        match verdict:
            case Waiting():
                return [*self._wait(judgement, verdict), _not_taken(judgement.arrival)]
            case Forked():
                return self._fork(judgement, verdict.other)
            case BodyBrought():
                return self._bring_body(judgement)
            case Refusal() | Voided():
                refusal = refusal_of(verdict)
                if sender is not None and refusal.is_blamed:
                    self._view.budgets.blame(sender, judgement.now.monotonic_us)
                is_foreign = refusal.reason in _OUTSIDE  # no log may keep its id
                id = b"" if is_foreign else judgement.lone_id
                refused = DeltaRefused(refusal, sender, id, _count(judgement))
                is_held = refusal.reason is refusals.DUPLICATE
                return [refused] if is_held else [refused, _not_taken(judgement.arrival)]
            case Parted():
                self._released += apart(judgement)
                return [_not_taken(judgement.arrival)]
            case Passed():
                return []

    def _wait(self, judgement: Judgement, waiting: Waiting) -> list[Output]:
        arrival = replace(judgement.arrival, is_charged=judgement.is_charged)
        run, sender = judgement.run, judgement.arrival.sender
        id, reason = run.ids[0], Refusal(waiting.reason)
        refused = DeltaRefused(reason, sender, id, run.count)
        if waiting.reason is refusals.POLICY_UNKNOWN and not waiting.until_us:
            self.waiting.for_record(id, arrival, _POLICY)
            return [replace(refused, delta=b"")]  # the policy may forbid logging the id here
        if waiting.records:
            self.waiting.for_record(id, arrival, waiting.records[0])
            return [refused, *self._ask_for(waiting.records, sender, judgement.now)]
        if waiting.until_us:
            self.waiting.until(id, arrival, waiting.until_us)
            return [refused]
        chain, sequence = run.chain, run.first.sequence
        self.waiting.for_position(id, arrival, (chain, sequence))
        head = self._view.store.head(chain)
        first = head.sequence + 1 if head else 1
        return [refused, GapFound(sender, run.first, first, sequence - 1)]

    def _ask_for(
        self, records: Sequence[RecordId], sender: PeerId | None, now: Now
    ) -> list[Output]:
        """A peer is asked for a record once in a while, not once for every delta that waits."""
        wanted = []
        for record in records:
            asked_at = self._asked.get((sender, record))
            patience_us = self.waiting.config.record_retry_us
            if asked_at is None or now.monotonic_us - asked_at >= patience_us:
                self._asked.pop((sender, record))
                self._asked.put((sender, record), now.monotonic_us)
                wanted.append(record)
        return [RecordsMissing(sender, tuple(wanted))] if wanted else []

    def _fork(self, judgement: Judgement, other: DeltaId) -> list[Output]:
        """Quarantined and hidden at once, so that nothing in flight is built on it."""
        held = self._view.store.delta(other)
        if held is None or judgement.leaf is None:
            return []
        theirs, ours = self._generations_of(held), _generations(judgement.leaf, judgement.writer)
        if theirs is None or ours is None:
            return [RevocationsMissing(judgement.arrival.sender)]
        if theirs < ours:
            if self._is_founded(judgement.run):
                return self._displace(judgement)
            return self._settle(judgement, Refusal(refusals.BROKEN_CHAIN))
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
        """An own delta has no receipt yet while this node signs it."""
        receipt = parse_receipt_untrusted(held.receipt).receipt if held.receipt else None
        writer = RecordId(receipt.node_record) if receipt else self._view.writer_record()
        chain_of = self._view.trust.chain_of
        return _generations(chain_of(RecordId(held.header.leaf)), chain_of(writer))

    def _is_founded(self, run: Run) -> bool:
        """Whether a run continues what is held before it: else its author could have peers cut a
        log and fetch it again for ever. What it rests on comes first, and displaces as much."""
        store, last = self._view.store, run.first.sequence - 1
        id = store.at(run.chain, last) if last else None
        before = store.delta(id) if id else None
        head = head_after(before) if before else None
        return continuation(run.ids[0], run.first, head, None) is Continuation.NEXT

    def _displace(self, judgement: Judgement) -> list[Output]:
        """A later generation's word stands, sealed or not: else whoever has the former key, and
        whoever withholds the seal, would have peers hold different logs for ever. An agent that
        goes on at a node with a new key, where a seal cut what it wrote, is no forker either."""
        chain, last = judgement.run.chain, judgement.run.first.sequence - 1
        self._view.store.truncate(chain, last)
        self._released.append(replace(judgement.arrival, is_charged=True))
        return [StoreWrites(self._next_token(), (Truncate(chain, last),))]

    def _bring_body(self, judgement: Judgement) -> list[Output]:
        """A body fits its commitment; proof and receipt beside it are unverified, ours are not."""
        brought = judgement.run.opening
        held = self._view.store.delta(brought.id)
        if held is None:
            return []
        if brought.id in self._bodies:
            return [DeltaRefused(Refusal(refusals.DUPLICATE), judgement.arrival.sender, brought.id)]
        if lack := self._view.quotas.lack_of_body(held, len(brought.body)):
            refusal = Refusal(refusals.OVER_QUOTA, lack)
            return [DeltaRefused(refusal, judgement.arrival.sender, brought.id)]
        delta = replace(held, body=brought.body)
        writes: list[Write] = [PutBody(delta.id, delta.body), *self._forgets_of_held(delta)]
        token = self._next_token()
        self._bodies[delta.id], self._body_writes[token] = None, delta.id
        return [
            StoreWrites(token, tuple(writes)),
            DeltasAdmitted((alone(delta),), judgement.arrival.sender),
        ]

    def _forgets_of_held(self, delta: Delta) -> list[Write]:
        receipt = parse_receipt_untrusted(delta.receipt).receipt if delta.receipt else None
        leaf = self._view.trust.chain_of(RecordId(delta.header.leaf))
        if leaf is None or receipt is None:
            return []
        writer = self._view.trust.chain_of(RecordId(receipt.node_record))
        return forgets_in(delta, leaf, writer.region if writer else "", receipt.admitted_at_ms)


def _generations(leaf: Chain | None, writer: Chain | None) -> tuple[int, int] | None:
    """Of the author, then of the node it wrote through; None where one is not known."""
    return None if leaf is None or writer is None else (leaf.generation, writer.generation)


def _kept(run: Run, verdict: Verdict) -> Run:
    """A void is a header only, here and wherever it is passed on to."""
    return alone(replace(run.opening, body=b"")) if isinstance(verdict, Voided) else run


def _not_taken(arrival: Arrival) -> NotTaken:
    return NotTaken(name_in_untrusted(arrival.untrusted))


def _count(judgement: Judgement) -> int:
    return 1 if judgement.undecoded is None else judgement.run.count
