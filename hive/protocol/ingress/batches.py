"""Batches of runs in ingress, and the store writes for the runs that pass.

A *run* is one or more consecutive deltas of a log. A batch waits for signature verification between
steps 9 and 10. Batch and receipt signatures are verified once and cached; single-delta signatures
are not cached. A batch of local runs then waits for one receipt, which several authors may share.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field, replace
from itertools import islice
from typing import TypeAlias

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import ForgetBody, parse_body_untrusted
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import State
from hive.memory.deltas.receipt import Receipt, ReceiptProof, receipt_proofs
from hive.memory.deltas.run import Run
from hive.protocol.commands import Stage
from hive.protocol.ingress.outcomes import Output, StoreWrites
from hive.protocol.ingress.verdicts import Arrival, Judgement, Verdict, View, Voided
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Check, Token
from hive.protocol.ports import Forget, PutCutOff, PutDelta, PutForget, PutRun, Write
from hive.protocol.refusals import Refusal
from hive.protocol.state.access_policy import AccessPolicy
from hive.protocol.state.revivals import note_revival
from hive.trust.capability import FORGET_ANY
from hive.trust.verification.chain import Chain
from hive.wire import merkle
from hive.wire.clock import MILLISECOND_US
from hive.wire.ids import DeltaId, Inception, RecordId

Proven: TypeAlias = BoundedMap[Check, None]
"""A cache of signatures that verified."""


@dataclass(slots=True)
class Submission:
    """One author's local runs within a batch. If one is refused, the later ones are abandoned.

    `token` identifies them to the author.
    """

    token: Token
    judgements: list[Judgement] = field(default_factory=list)
    passed: list[Judgement] = field(default_factory=list)
    refused: list[Refusal] = field(default_factory=list)
    stage: Stage | None = None
    is_held: bool = False
    """`stage` has the runs, and has not released them."""


@dataclass(slots=True)
class IngressBatch:
    """The runs that passed step 9 together. `token` identifies the batch's driver requests."""

    token: Token
    judgements: list[Judgement]
    shared: tuple[Check, ...] = ()
    """Batch and receipt signatures, which are cached because other arrivals may share them."""

    unshared: list[Check] = field(default_factory=list)
    """Signatures of single deltas, which are not cached."""

    bytes_count: int = 0
    is_verified: bool = False
    submissions: list[Submission] = field(default_factory=list)
    """The submissions in a batch of local runs. Empty for runs from peers."""

    receipt: Receipt | None = None
    receipt_body: bytes = field(init=False, default=b"")
    is_signing: bool = False
    signature: bytes = b""

    @property
    def is_ready(self) -> bool:
        """Whether no verification, signature or release is outstanding."""
        if not self.is_verified or self.is_signing:
            return False
        return not (self.submissions and any(each.is_held for each in self.submissions))

    # Step 10: verifying each signature once.

    def claim(self, proven: Proven) -> tuple[Check, ...]:
        """The signatures that are not cached yet. Pass their verdicts to `mark` in this order."""
        shared: dict[Check, None] = {}
        for judgement in self.judgements:
            author, receipt = judgement.author_checks, judgement.receipt_check
            if len(author) > 1:
                self.unshared += author
            elif author:
                judgement.is_signed = author[0] in proven
                if not judgement.is_signed:
                    shared[author[0]] = None
            judgement.is_receipt_signed = receipt is not None and receipt in proven
            if receipt is not None and not judgement.is_receipt_signed:
                shared[receipt] = None
        self.shared = tuple(shared)
        return (*self.shared, *self.unshared)

    def mark(self, verdicts: Sequence[bool], proven: Proven) -> None:
        """Records the verdicts in each judgement, and caches the valid shared signatures."""
        pairs = zip(self.shared, verdicts, strict=False)
        valid = dict.fromkeys([check for check, is_good in pairs if is_good])
        proven.put_all(valid)
        left = iter(verdicts[len(self.shared) :])
        for judgement in self.judgements:
            author = judgement.author_checks
            if len(author) > 1:
                judgement.is_signed = all(list(islice(left, len(author))))
            elif author:
                judgement.is_signed |= author[0] in valid
            judgement.is_receipt_signed |= judgement.receipt_check in valid
        self.is_verified = True

    # One receipt for a batch of local runs.

    def add(self, submission: Submission) -> None:
        """Adds a submission, whose signatures are then verified with the others."""
        self.submissions.append(submission)
        self.judgements += submission.judgements

    @property
    def passed(self) -> list[Judgement]:
        """The judgements of all submissions that have passed so far."""
        return [judgement for submission in self.submissions for judgement in submission.passed]

    def receipt_under(self, writer_record: RecordId, freshness_index: int) -> Receipt:
        """The unsigned receipt that covers the runs that passed."""
        passed = self.passed
        first, runs = passed[0], [judgement.run for judgement in passed]
        ids = [id for run in runs for id in run.ids]
        return Receipt(
            first.header.federation,
            first.header.writer,
            writer_record,
            first.admitted_at_ms,
            first.header.epochs,
            first.header.lease,
            freshness_index,
            len(ids),
            runs[0].root if len(runs) == 1 else merkle.root(ids),
        )

    def receipts(self) -> Sequence[ReceiptProof]:
        """The proof of the signed receipt for each run that passed."""
        assert self.receipt is not None
        passed = self.passed
        if len(passed) == 1:
            return (ReceiptProof(self.receipt, self.receipt_body, self.signature, 0, ()),)
        ids = [judgement.run.ids[0] for judgement in passed]
        return receipt_proofs(self.receipt, self.signature, ids)


def split_run(judgement: Judgement) -> list[Arrival]:
    """Splits a run into one arrival per delta."""
    arrival = judgement.arrival
    return [replace(arrival, untrusted=delta.to_bytes()) for delta in judgement.run.deltas]


@dataclass(frozen=True, slots=True)
class Committer:
    """Turns accepted runs, local or from peers, into store writes."""

    view: View

    def admit(self, judgement: Judgement, state: State, run: Run) -> list[Write]:
        """Adds a run to `PendingStore` and returns its writes. Charges quota for a peer's run."""
        store = self.view.store
        was_held = not judgement.is_own and store.holds(run)
        was_void = was_held and store.state(run.ids[0]) is State.VOID
        if not (judgement.is_own or was_held) and judgement.leaf is not None:
            self.view.quotas.charge(judgement.leaf.org, run)
        elif was_void and state is State.LIVE and judgement.leaf is not None:
            self._charge_revived(run)
        # With the same receipt, it was only waiting for the proof that it is within a watermark.
        held = store.delta(run.ids[0]) if was_void else None
        is_revived = held is not None and held.receipt != run.opening.receipt
        store.admit(run, state)
        if run.count > 1:
            return [PutRun(run)]
        delta, leaf = run.opening, judgement.leaf
        writes: list[Write] = [PutDelta(delta, state)]
        if state is State.LIVE and is_revived:
            writes += note_revival(delta, judgement.now)
        if state is State.LIVE and leaf is not None:
            region = judgement.writer.region if judgement.writer else ""
            writes += forgets_in(delta, leaf, region, judgement.admitted_at_ms, self.view.access)
        return writes

    def hold(self, judgement: Judgement) -> Write:
        """The write that keeps the body of a delta which is void because of a policy watermark."""
        self.view.watermarks.note_held(judgement.header.namespace)
        return PutCutOff(judgement.run.opening, judgement.now.wall_us // MILLISECOND_US)

    def replace(self, judgement: Judgement, run: Run, verdict: Verdict) -> list[Write]:
        """The writes that repair a damaged entry. Its log stays as it is."""
        delta, leaf, store = run.opening, judgement.leaf, self.view.store
        store.damaged.pop(delta.id)
        if (old := store.held(delta.id)) is not None:
            self.view.quotas.move(replace(old, delta=delta))
        if isinstance(verdict, Voided) or leaf is None:
            return [PutDelta(delta, State.VOID, is_repair=True)]
        region = judgement.writer.region if judgement.writer else ""
        forgets = forgets_in(delta, leaf, region, judgement.admitted_at_ms, self.view.access)
        return [PutDelta(delta, State.LIVE, is_repair=True), *forgets]

    def _charge_revived(self, run: Run) -> None:
        """A void delta that becomes live pays for its body."""
        quotas = self.view.quotas
        quotas.release(run.opening, -len(run.opening.body), is_cut=False)
        if (held := self.view.store.held(run.ids[0])) is not None:
            quotas.move(held)

    def charge(self, judgement: Judgement, *, is_back: bool = False) -> None:
        """Charges a local run to its organisation's quota, or with `is_back` refunds it."""
        if judgement.leaf is not None:
            quotas, org = self.view.quotas, judgement.leaf.org
            (quotas.refund if is_back else quotas.charge)(org, judgement.run)

    def store(self, token: Token, writes: Sequence[Write], runs: Sequence[Run]) -> list[Output]:
        """The output that stores a batch's writes. Marks them as submitted in `PendingStore`."""
        if not writes:
            return []
        self.view.store.mark_submitted(token, runs)
        return [StoreWrites(token, tuple(writes))]


def forgets_in(
    delta: Delta, leaf: Chain, region: str, at_ms: int, access: AccessPolicy
) -> list[Write]:
    """The permanent `Forget` entries for a forget delta. Empty for other kinds."""
    if delta.header.kind != Kind.FORGET or not delta.body:
        return []
    try:
        body = parse_body_untrusted(Kind.FORGET, delta.body)
    except MalformedFrame:
        return []
    assert isinstance(body, ForgetBody)
    namespace = delta.header.namespace
    is_any = leaf.allows(FORGET_ANY, namespace, region, at_ms)
    author = Inception(delta.header.author)
    org = access.departed_org(delta) or leaf.org
    return [
        PutForget(Forget(DeltaId(target), delta.id, author, is_any, namespace, org))
        for target in body.targets
    ]
