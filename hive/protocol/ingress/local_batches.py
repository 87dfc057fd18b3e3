"""Takes local authors' runs from signature to admission receipt.

After steps 0–12 the node signs one receipt for everything that passed, runs step 13 and stores the
result. Writes share a batch and its receipt if they are queued together: because they have joined a
group, which the driver ends, or because `BATCHES_MAX` batches are in progress. A write outside the
group goes ahead of it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import field
from itertools import chain, islice
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import BATCH_COUNT_MAX
from hive.memory.deltas.log import State
from hive.memory.deltas.receipt import Receipt, ReceiptProof
from hive.memory.deltas.run import Run
from hive.protocol import refusals
from hive.protocol.commands import Stage
from hive.protocol.ingress.batches import Committer, IngressBatch, Submission, split_run
from hive.protocol.ingress.checks import Ingress
from hive.protocol.ingress.outcomes import (
    DeltaRefused,
    DeltasAdmitted,
    Output,
    OwnConcluded,
    SignReceipt,
)
from hive.protocol.ingress.verdicts import (
    PASSED,
    Arrival,
    Judgement,
    Parted,
    Passed,
    Verdict,
    Voided,
    refusal_of,
)
from hive.protocol.machine import Token
from hive.protocol.ports import Write
from hive.protocol.refusals import Refusal
from hive.wire.clock import Now

BATCHES_MAX: Final = 2
"""Batches in progress at once: one is verified while the other's receipt is signed. More would only
split writes that could share a receipt.
"""

_PREDECESSOR_LOST: Final = Refusal(refusals.GAP, "an earlier delta of the log was not stored")


@dataclass(slots=True)
class LocalQueue:
    """Local writes that wait for an admission receipt, in order of arrival.

    Up to 64 single deltas of different authors share a batch, so the node signs one receipt for
    all. A run (consecutive deltas of one log, encoded together) needs a receipt of its own. A
    receipt is shared only by deltas with the same regions and holders, so that it reveals nothing
    to a peer that may not hold one of them.
    """

    may_cite: Callable[[str, str], bool] = str.__eq__
    _parties: deque[tuple[Token, Sequence[Run]]] = field(default_factory=deque)

    def __bool__(self) -> bool:
        return bool(self._parties)

    def add(self, token: Token, runs: Sequence[Run]) -> None:
        """Queues one or more runs of one log."""
        self._parties.append((token, runs))

    def next(self) -> list[tuple[Token, Sequence[Run]]]:
        """Removes and returns the submissions that share the next batch, at least one."""
        selected = [self._parties.popleft()]
        count = len(selected[0][1])
        while self._parties:
            runs = self._parties[0][1]
            count += len(runs)
            if count > BATCH_COUNT_MAX or not self.may_share(selected[0][1], runs):
                break
            selected.append(self._parties.popleft())
        return selected

    def may_share(self, first: Sequence[Run], runs: Sequence[Run]) -> bool:
        """Whether `runs` may join the batch that `first` begins, if it has room."""
        if not (_are_single(first) and _are_single(runs)) or _terms(runs) != _terms(first):
            return False
        one = runs[0].first.namespace
        other = first[0].first.namespace
        return one == other or (self.may_cite(one, other) and self.may_cite(other, one))


def _are_single(runs: Sequence[Run]) -> bool:
    """Whether each run is a single delta."""
    return all(run.count == 1 for run in runs)


def _terms(runs: Sequence[Run]) -> tuple[tuple[int, ...], int, tuple[str, ...]]:
    """The header fields that must be equal under one receipt."""
    header = runs[0].first
    return header.epochs, header.lease, header.residency


class LocalBatches:
    """Local runs in ingress. `batches` are those in progress, oldest first."""

    def __init__(self, ingress: Ingress, next_token: Callable[[], Token]) -> None:
        self._ingress = ingress
        self._committer = Committer(ingress.view)
        self._next_token = next_token
        self._queue = LocalQueue(ingress.view.access.holders.may_cite)
        self._stages: dict[Token, Stage | None] = {}
        """For the runs in the queue and in the group."""
        self.group: list[tuple[Token, Sequence[Run]]] = []
        """The runs that wait for `queue_group`. A log has at most one submission in ingress."""
        self.batches: list[IngressBatch] = []

    def add(
        self, runs: Sequence[Run], token: Token, stage: Stage | None, *, joins_group: bool
    ) -> None:
        """Queues runs of one log. `token` identifies them in `OwnConcluded`."""
        self._stages[token] = stage
        if joins_group:
            self.group.append((token, runs))
        else:
            self._queue.add(token, runs)

    def queue_group(self) -> None:
        """Queues the group. Writes that may share a receipt go together, unless that would change
        the order of an author's writes."""
        sets: list[list[tuple[Token, Sequence[Run]]]] = []
        latest: dict[bytes, int] = {}
        for token, runs in self.group:
            author = runs[0].first.author
            fitting = (
                at
                for at in range(latest.get(author, 0), len(sets))
                if self._queue.may_share(sets[at][0][1], runs)
            )
            at = next(fitting, len(sets))
            if at == len(sets):
                sets.append([])
            sets[at].append((token, runs))
            latest[author] = at
        self.group = []
        for token, runs in chain.from_iterable(sets):
            self._queue.add(token, runs)

    @property
    def can_begin(self) -> bool:
        """Whether runs are waiting and another batch may start."""
        return bool(self._queue) and len(self.batches) < BATCHES_MAX

    def begin_next(self, now: Now) -> tuple[IngressBatch, list[Output]]:
        """Forms the next batch and runs steps 0–9 on it."""
        batch = IngressBatch(self._next_token(), [])
        outputs: list[Output] = []
        for token, runs in self._queue.next():
            submission = Submission(token, stage=self._stages.pop(token, None))
            outputs += self._begin(submission, runs, now)
            batch.add(submission)
        return batch, outputs

    def _begin(self, submission: Submission, runs: Sequence[Run], now: Now) -> list[Output]:
        outputs: list[Output] = []
        waiting = deque(Arrival(run.envelope, None) for run in runs)
        while waiting:
            judgement, verdict = self._ingress.begin(waiting.popleft(), now)
            if isinstance(verdict, Passed | Voided):
                submission.judgements.append(judgement)
            elif isinstance(verdict, Parted):
                waiting.extendleft(reversed(split_run(judgement)))
            else:
                outputs += _refuse(submission, judgement, verdict)
        return outputs

    def signed(self, token: Token, signature: bytes) -> None:
        """Records the signature of a batch's receipt. It is empty if signing failed."""
        for batch in self.batches:
            if batch.token == token and batch.is_signing:
                batch.is_signing = False
                batch.signature = signature
                if signature and any(submission.stage for submission in batch.submissions):
                    _stage(batch)
                return

    def release(self, token: Token, refusal: Refusal | None) -> None:
        """Only the oldest batch has a receipt, so only its submissions can be held."""
        for submission in self.batches[0].submissions:
            if submission.token == token:
                submission.is_held = False
                if refusal:
                    submission.refused.append(refusal)

    def advance(self, batch: IngressBatch, now: Now) -> list[Output]:
        """Runs the batch's next stage: the steps before the receipt is signed, or those after."""
        return self._conclude(batch, now) if batch.receipt is None else self._admit(batch, now)

    # Steps 10–12, and 13 for the first time.

    def _conclude(self, batch: IngressBatch, now: Now) -> list[Output]:
        outputs = [
            each
            for submission in batch.submissions
            for each in self._conclude_submission(submission, now)
        ]
        if not batch.passed:
            return [*outputs, *_concluded(batch, {})]
        view = self._ingress.view
        batch.receipt = batch.receipt_under(view.writer_record(), view.freshness.index(now))
        batch.is_signing = True
        batch.receipt_body = batch.receipt.to_body()
        subject = Receipt.id_of(batch.receipt_body)
        return [*outputs, SignReceipt(batch.token, Receipt.LABEL, subject)]

    def _conclude_submission(self, submission: Submission, now: Now) -> list[Output]:
        outputs: list[Output] = []
        waiting: deque[tuple[Judgement, Verdict]] = deque(
            (j, PASSED) for j in submission.judgements
        )
        while waiting:
            judgement, verdict = waiting.popleft()
            if isinstance(verdict, Passed | Voided):
                verdict = self._ingress.conclude(judgement, now)
            if isinstance(verdict, Passed):
                self._committer.charge(judgement)
                self._ingress.view.store.admit(judgement.run, State.LIVE)
                submission.passed.append(judgement)
            elif isinstance(verdict, Parted):
                waiting.extendleft(reversed(self._begin_separately(judgement, now)))
            else:
                outputs += _refuse(submission, judgement, verdict)
        return outputs

    def _begin_separately(self, judgement: Judgement, now: Now) -> list[tuple[Judgement, Verdict]]:
        """Runs steps 0–9 on each delta of a run, reusing the run's signature verdict.

        They keep the time of the batch, because they share its receipt.
        """
        at_ms = judgement.checked_at_ms
        found = [self._ingress.begin(arrival, now, at_ms) for arrival in split_run(judgement)]
        for each, _ in found:
            each.is_signed = judgement.is_signed
        return found

    # Step 13 again, once the receipt is signed.

    def _admit(self, batch: IngressBatch, now: Now) -> list[Output]:
        """Admits each submission separately, and stores all of them in one write."""
        receipts = iter(batch.receipts())
        writes: list[Write] = []
        outputs: list[Output] = []
        admitted: dict[Token, tuple[Run, ...]] = {}
        for submission in batch.submissions:
            if not batch.signature:
                refusal = Refusal(refusals.RECEIPT_MISSING, "signing with the node's key failed")
                submission.refused.append(refusal)
            proofs = list(islice(receipts, len(submission.passed)))
            outputs += self._admit_submission(submission, proofs, writes, admitted, now)
        runs = tuple([run for some in admitted.values() for run in some])
        outputs += self._committer.store(batch.token, writes, runs)
        if runs:
            outputs.append(DeltasAdmitted(runs, None))
        return [*outputs, *_concluded(batch, admitted)]

    def _admit_submission(
        self,
        submission: Submission,
        proofs: Sequence[ReceiptProof],
        writes: list[Write],
        admitted: dict[Token, tuple[Run, ...]],
        now: Now,
    ) -> list[Output]:
        outputs: list[Output] = []
        runs: list[Run] = []
        for judgement, proof in zip(submission.passed, proofs, strict=True):
            judgement.is_receipt_signed, judgement.now = True, now
            # After one refusal, the rest of the submission is refused for the same reason.
            verdict = submission.refused[0] if submission.refused else self._acknowledge(judgement)
            if isinstance(verdict, Passed):
                judgement.receipt = proof  # peers judge a forget's rights at the receipt's time
                run = judgement.run.received(proof)
                writes += self._committer.admit(judgement, State.LIVE, run)
                runs.append(run)
            else:
                outputs += _refuse(submission, judgement, verdict)
        self._withdraw(submission.passed[len(runs) :])
        admitted[submission.token] = tuple(runs)
        return outputs

    def _acknowledge(self, judgement: Judgement) -> Verdict:
        """Repeats step 13, unless the run was dropped after a failed write or a truncation of its
        log."""
        if not self._ingress.view.store.has(judgement.run.ids[0]):
            return _PREDECESSOR_LOST
        return self._ingress.acknowledge(judgement)

    def _withdraw(self, judgements: Sequence[Judgement]) -> None:
        """Removes runs that will not be stored from `PendingStore`, and refunds their quota."""
        self._ingress.view.store.withdraw([judgement.run for judgement in judgements])
        for judgement in judgements:
            self._committer.charge(judgement, is_back=True)


def _stage(batch: IngressBatch) -> None:
    receipts = iter(batch.receipts())
    for submission in batch.submissions:
        runs = [judgement.run.received(next(receipts)) for judgement in submission.passed]
        if submission.stage and not submission.refused:
            submission.is_held = True
            submission.stage(submission.token, runs)


def _refuse(submission: Submission, judgement: Judgement, verdict: Verdict) -> list[Output]:
    refusal = refusal_of(verdict)
    submission.refused.append(refusal)
    return [DeltaRefused(refusal, None, judgement.lone_id)]


def _concluded(batch: IngressBatch, admitted: Mapping[Token, tuple[Run, ...]]) -> list[Output]:
    """The result for each submission."""
    return [
        OwnConcluded(
            submission.token,
            batch.token,
            admitted.get(submission.token, ()),
            tuple(submission.refused),
        )
        for submission in batch.submissions
    ]
