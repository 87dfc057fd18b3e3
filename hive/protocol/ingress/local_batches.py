"""Takes local authors' runs from signature to admission receipt.

After steps 0–12 the node signs one receipt for everything that passed, runs step 13 and stores the
result. While `OWN_FLIGHTS_MAX` batches are in progress, further writes share the next batch and its
receipt.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Final

from hive.memory.delta import BATCH_COUNT_MAX
from hive.memory.log import State
from hive.memory.receipt import Receipt, ReceiptProof
from hive.memory.run import Run
from hive.protocol import refusals
from hive.protocol.ingress.batches import Committer, IngressBatch, Party, apart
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

OWN_FLIGHTS_MAX: Final = 2
"""Under way at once: one is verified while the other is signed for. More would only part what
could have been shared."""

_ABANDONED: Final = Refusal(refusals.LAW_CHANGED, "an earlier delta of the same batch was refused")

_UNFOUNDED: Final = Refusal(refusals.GAP, "an earlier delta of the log was not stored")


@dataclass(slots=True)
class Boarding:
    """Own runs that wait for a flight, in the order in which they came.

    Lone deltas of several authors share one, and so the node signs once for up to 64 of them. A
    run of several is covered by a receipt of its own, as its name demands. Whoever may not hold
    a delta learns nothing of it: a receipt is shared within one residency and holder set only.
    """

    may_cite: Callable[[str, str], bool] = str.__eq__
    _parties: deque[tuple[Token, Sequence[Run]]] = field(default_factory=deque)

    def __bool__(self) -> bool:
        return bool(self._parties)

    def add(self, token: Token, runs: Sequence[Run]) -> None:
        """Runs of one chain, at least one."""
        self._parties.append((token, runs))

    def next(self) -> list[tuple[Token, Sequence[Run]]]:
        """Those that share the next flight, at least one."""
        boarding = [self._parties.popleft()]
        count = _lone_count(boarding[0][1])
        while count and self._parties:
            runs = self._parties[0][1]
            more = _lone_count(runs)
            if not more or count + more > BATCH_COUNT_MAX:
                break
            if _terms(runs) != _terms(boarding[0][1]):
                break
            one, other = runs[0].first.namespace, boarding[0][1][0].first.namespace
            if one != other and not (self.may_cite(one, other) and self.may_cite(other, one)):
                break
            boarding.append(self._parties.popleft())
            count += more
        return boarding


def _lone_count(runs: Sequence[Run]) -> int:
    """How many deltas there are, all of them runs of one; else 0."""
    return len(runs) if all(run.count == 1 for run in runs) else 0


def _terms(runs: Sequence[Run]) -> tuple[tuple[int, ...], int, tuple[str, ...]]:
    """What deltas under one receipt say alike."""
    header = runs[0].first
    return header.epochs, header.lease, header.residency


class LocalBatches:
    """Runs of own authors on their way; `flights` are those under way, first in, first out."""

    def __init__(self, ingress: Ingress, next_token: Callable[[], Token]) -> None:
        self._ingress = ingress
        self._landing = Committer(ingress.view)
        self._next_token = next_token
        self._boarding = Boarding(ingress.view.access.holders.may_cite)
        self.flights: list[IngressBatch] = []

    def add(self, runs: Sequence[Run], token: Token) -> None:
        """Runs of one chain, which the token names to whoever wrote them."""
        self._boarding.add(token, runs)

    @property
    def can_board(self) -> bool:
        """Whether something waits, and a flight may begin."""
        return bool(self._boarding) and len(self.flights) < OWN_FLIGHTS_MAX

    def board(self, now: Now) -> tuple[IngressBatch, list[Output]]:
        """Steps 0–9 on the runs that share the next flight."""
        flight = IngressBatch(self._next_token(), [])
        outputs: list[Output] = []
        for token, runs in self._boarding.next():
            party = Party(token)
            outputs += self._begin(party, runs, now)
            flight.take_in(party)
        return flight, outputs

    def _begin(self, party: Party, runs: Sequence[Run], now: Now) -> list[Output]:
        outputs: list[Output] = []
        waiting = deque(Arrival(run.envelope, None) for run in runs)
        while waiting:
            judgement, verdict = self._ingress.begin(waiting.popleft(), now)
            if isinstance(verdict, Passed | Voided):
                party.judgements.append(judgement)
            elif isinstance(verdict, Parted):
                waiting.extendleft(reversed(apart(judgement)))
            else:
                outputs += _refuse(party, judgement, verdict)
        return outputs

    def signed(self, token: Token, signature: bytes) -> None:
        """The receipt of a flight was signed; empty where the key would not."""
        for flight in self.flights:
            if flight.token == token and flight.is_signing:
                flight.is_signing, flight.signature = False, signature
                return

    def land(self, flight: IngressBatch, now: Now) -> list[Output]:
        """Its next stage: the steps up to the receipt, or those behind it."""
        return self._conclude(flight, now) if flight.receipt is None else self._admit(flight, now)

    # Steps 10–12, and 13 for the first time.

    def _conclude(self, flight: IngressBatch, now: Now) -> list[Output]:
        outputs = [each for party in flight.parties for each in self._conclude_party(party, now)]
        if not flight.passed:
            return [*outputs, *_concluded(flight, {})]
        view = self._ingress.view
        flight.receipt = flight.receipt_under(view.writer_record(), view.freshness.index(now))
        flight.is_signing = True
        subject = Receipt.id_of(flight.receipt.to_body())
        return [*outputs, SignReceipt(flight.token, Receipt.LABEL, subject)]

    def _conclude_party(self, party: Party, now: Now) -> list[Output]:
        outputs: list[Output] = []
        waiting: deque[tuple[Judgement, Verdict]] = deque((j, PASSED) for j in party.judgements)
        while waiting:
            judgement, verdict = waiting.popleft()
            if isinstance(verdict, Passed | Voided):
                verdict = self._ingress.conclude(judgement, now)
            if isinstance(verdict, Passed):
                self._landing.charge(judgement)
                self._ingress.view.store.admit(judgement.run, State.LIVE)
                party.passed.append(judgement)
            elif isinstance(verdict, Parted):
                waiting.extendleft(reversed(self._judged_apart(judgement, now)))
            else:
                outputs += _refuse(party, judgement, verdict)
        return outputs

    def _judged_apart(self, judgement: Judgement, now: Now) -> list[tuple[Judgement, Verdict]]:
        """Steps 0–9 on each delta of an own run; what its author signed is proven."""
        found = [self._ingress.begin(arrival, now) for arrival in apart(judgement)]
        for each, _ in found:
            each.is_signed = judgement.is_signed
        return found

    # Step 13 again, with the receipt in hand.

    def _admit(self, flight: IngressBatch, now: Now) -> list[Output]:
        """Party by party; one write for all of them."""
        receipts = iter(flight.receipts())
        writes: list[Write] = []
        outputs: list[Output] = []
        admitted: dict[Token, tuple[Run, ...]] = {}
        for party in flight.parties:
            if not flight.signature:
                refusal = Refusal(refusals.RECEIPT_MISSING, "signing with the node's key failed")
                party.refused.append(refusal)
            proofs = list(islice(receipts, len(party.passed)))
            outputs += self._admit_party(party, proofs, writes, admitted, now)
        runs = tuple([run for some in admitted.values() for run in some])
        outputs += self._landing.store(flight.token, writes, runs)
        if runs:
            outputs.append(DeltasAdmitted(runs, None))
        return [*outputs, *_concluded(flight, admitted)]

    def _admit_party(
        self,
        party: Party,
        proofs: Sequence[ReceiptProof],
        writes: list[Write],
        admitted: dict[Token, tuple[Run, ...]],
        now: Now,
    ) -> list[Output]:
        outputs: list[Output] = []
        runs: list[Run] = []
        for judgement, proof in zip(party.passed, proofs, strict=True):
            judgement.is_receipt_signed, judgement.now = True, now
            verdict = _ABANDONED if party.refused else self._acknowledge(judgement)
            if isinstance(verdict, Passed):
                run = judgement.run.received(proof)
                writes += self._landing.admit(judgement, State.LIVE, run)
                runs.append(run)
            else:
                outputs += _refuse(party, judgement, verdict)
        self._withdraw(party.passed[len(runs) :])
        admitted[party.token] = tuple(runs)
        return outputs

    def _acknowledge(self, judgement: Judgement) -> Verdict:
        """What lay before it in its log may be gone since: the disk refused it, or it was cut."""
        if not self._ingress.view.store.has(judgement.run.ids[0]):
            return _UNFOUNDED
        return self._ingress.acknowledge(judgement)

    def _withdraw(self, judgements: Sequence[Judgement]) -> None:
        """Takes back what was decided and will not be stored."""
        self._ingress.view.store.withdraw([judgement.run for judgement in judgements])
        for judgement in judgements:
            self._landing.charge(judgement, is_back=True)


def _refuse(party: Party, judgement: Judgement, verdict: Verdict) -> list[Output]:
    refusal = refusal_of(verdict)
    party.refused.append(refusal)
    return [DeltaRefused(refusal, None, judgement.lone_id)]


def _concluded(flight: IngressBatch, admitted: Mapping[Token, tuple[Run, ...]]) -> list[Output]:
    """What each party is told."""
    return [
        OwnConcluded(party.token, flight.token, admitted.get(party.token, ()), tuple(party.refused))
        for party in flight.parties
    ]
