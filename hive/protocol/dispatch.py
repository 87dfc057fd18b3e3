"""Feeds deltas into ingress, and turns its outputs into effects and calls to other components.

An admitted delta is stored first and pushed second, because the driver drops whatever follows a
failed store. A missing record or predecessor is requested from the delta's sender.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, assert_never

from hive.batches import batched
from hive.memory.deltas.run import Run
from hive.protocol.attestation.fork_proofs import ForkProofs
from hive.protocol.authoring import Authoring
from hive.protocol.commands import Command, Done, Import, Imported, Refetch
from hive.protocol.component import Component, Cost
from hive.protocol.core import Effects
from hive.protocol.events import Admitted, RefusedNews, Reply, RequestId, SendFrame, SignAs
from hive.protocol.ingress.outcomes import (
    DeltaRefused,
    DeltasAdmitted,
    ForkFound,
    GapFound,
    NotTaken,
    Output,
    OwnConcluded,
    RecordsMissing,
    RevocationsMissing,
    SignReceipt,
    StoreWrites,
)
from hive.protocol.ingress.pipeline import IngressPipeline
from hive.protocol.ingress.verdicts import Arrival
from hive.protocol.machine import Token, Verify, earliest
from hive.protocol.messages import Deltas, Push, WantRecords
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import PutForget
from hive.protocol.reconcile_events import ReconcileRequested, Replied
from hive.protocol.refusals import Refusal
from hive.protocol.replication import Replication
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.ids import PeerId, RecordId
from hive.wire.schema import Record

WANTED_COUNT_MAX: Final = 64
"""Records in one request. This many of the largest leaf records fit into one answer."""


class Dispatcher(Component):
    """The component around `IngressPipeline`."""

    sees_all_stores = True
    has_upkeep = True
    frames = unbilled_frames = (Deltas, Push)
    commands = (Import, Refetch)

    def __init__(
        self,
        ingress: IngressPipeline,
        write_queue: WriteQueue,
        authoring: Authoring,
        fork_proofs: ForkProofs,
        replication: Replication,
        admitted: Callable[[Sequence[Run], PeerId | None], None],
    ) -> None:
        super().__init__(write_queue.core)
        self._admitted = admitted
        self.ingress, self.write_queue, self.authoring = ingress, write_queue, authoring
        self.fork_proofs, self.replication = fork_proofs, replication
        self._review_at_us = 0
        self.store_failure_count = 0
        self._imports: dict[RequestId, int] = {}
        """The envelope count of each import whose deltas are still in ingress."""

    def recover(self, now: Now) -> None:
        self.ingress.early.load(now)

    def _review_held_back(self, now: Now) -> Effects:
        """Fetches the logs of organisations that have room again."""
        if now.monotonic_us < self._review_at_us:
            return []
        self._review_at_us = now.monotonic_us + SECOND_US
        reconciler = self.replication.reconciler
        effects: Effects = []
        for peer in self.ingress.held_back.release(self.core.reader.has, now.monotonic_us):
            reconciler.reconsider_all()
            effects += self.replication.reconcile(ReconcileRequested(peer), now)
        return effects

    def cost(self, message: Record) -> Cost | None:
        """Ingress charges for each delta, so only an empty frame is charged here."""
        assert isinstance(message, Deltas | Push)
        return None if message.envelopes else (1, 0)

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, Deltas | Push)
        if isinstance(message, Push):
            effects = self.replication.pushed(message, sender, now)
        else:
            replied = Replied(sender, sum(map(len, message.envelopes)))
            effects = self.replication.reconcile(replied, now)
        return effects + self.submit([Arrival(each, sender) for each in message.envelopes], now)

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        if isinstance(command, Refetch):
            self.replication.reconciler.reconsider_all()
            effects = self.replication.reconcile(ReconcileRequested(None), now)
            return [*effects, Reply(request, Done())]
        assert isinstance(command, Import)
        self._imports[request] = len(command.envelopes)
        return self.submit([Arrival(each, self.core.own.peer) for each in command.envelopes], now)

    def after_event(self, now: Now) -> Effects:
        """Replies to finished imports, after an empty `Store` that waits for their writes."""
        if not self._imports or self.ingress.is_judging(self.core.own.peer):
            return []
        effects: Effects = []
        for request, count in self._imports.items():
            store = self.write_queue.store(self.core.tokens.fresh(), ())
            self.write_queue.decline_on_failure(store.token, request)
            effects += [store, Reply(request, Imported(count))]
        self._imports.clear()
        return effects

    @property
    def deadline(self) -> MonotonicUs | None:
        ingress, now, release_at = self.ingress, self.core.now, None
        if ingress.waiting.due_at_us is not None and now is not None:
            release_at = now.monotonic_us + ingress.waiting.due_at_us - now.wall_us
        return earliest(ingress.missing.deadline, ingress.early.deadline, release_at)

    def ticked(self, now: Now) -> Effects:
        return [*self.dispatch(self.ingress.ticked(now), now), *self._review_held_back(now)]

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        self.replication.load_meter.ended(token, now.monotonic_us)
        return self.dispatch(self.ingress.verified(token, verdicts, now), now)

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        return self.dispatch(self.ingress.receipt_signed(token, signature, now), now)

    def stored(self, token: Token, now: Now) -> Effects:
        self.replication.load_meter.ended(token, now.monotonic_us)
        self.ingress.stored(token)
        if self.ingress.early.deadline is not None:
            self.reschedule()
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        self.replication.load_meter.ended(token, now.monotonic_us)
        self.ingress.store_failed(token)
        self.store_failure_count += 1
        self.reschedule()
        return []

    def records_admitted(self, records: Sequence[RecordId], now: Now) -> Effects:
        """Resumes the fork proofs and the deltas that waited for these trust records."""
        effects = self.fork_proofs.records_admitted(records)
        return [*effects, *self.dispatch(self.ingress.records_admitted(records, now), now)]

    def submit(self, arrivals: list[Arrival], now: Now) -> Effects:
        """Runs untrusted deltas through ingress."""
        return self.dispatch(self.ingress.arrive(arrivals, now), now)

    def dispatch(self, outputs: Sequence[Output], now: Now) -> Effects:
        """The effects of ingress outputs."""
        self.reschedule()
        effects: Effects = []
        missing: dict[PeerId, list[RecordId]] = {}
        for output in outputs:
            if isinstance(output, RecordsMissing) and output.sender is not None:
                missing.setdefault(output.sender, []).extend(output.records)
            else:
                effects += self._dispatch_one(output, now)
        # One request per author would exhaust this node's request budget at the sender.
        for sender, ids in missing.items():
            for batch in batched(ids, WANTED_COUNT_MAX):
                wanted = WantRecords(tuple(batch))
                effects.append(SendFrame(sender, wanted.to_body()))
        return effects

    def _dispatch_one(self, output: Output, now: Now) -> Effects:
        core = self.core
        if isinstance(output, Verify | StoreWrites):
            self.replication.load_meter.began(output.token, now.monotonic_us)
        match output:
            case Verify():
                return [Verify(core.tokens.route_delta(self, output.token), output.checks)]
            case SignReceipt():
                token = core.tokens.route_delta(self, output.token)
                return [SignAs(token, core.own.key.digest, output.label, output.digest)]
            case StoreWrites():
                forgets = [each.forget for each in output.writes if isinstance(each, PutForget)]
                self.replication.forgotten(forgets)
                return [self.write_queue.store(output.token, output.writes)]
            case DeltasAdmitted():
                self.ingress.early.admitted(output.runs)
                self._admitted(output.runs, output.sender)
                pushed = self.replication.push(output, now)
                return [*pushed, Admitted(output.runs, output.sender, output.was_held)]
            case DeltaRefused():
                return [RefusedNews(output.refusal, output.sender, output.delta, output.count)]
            case NotTaken():
                self.replication.not_taken(output.name)
                return []
            case RecordsMissing():  # of a local delta, so there is nobody to ask
                return []
            case GapFound():
                return self.replication.request_gap(output)
            case ForkFound():
                proof = output.proof
                return self.fork_proofs.apply(proof, output.generation, proof.sequence)
            case RevocationsMissing():
                return [] if output.sender is None else [core.want_revocations(output.sender)]
            case OwnConcluded():
                return self.authoring.concluded(output, now)
            case _:
                assert_never(output)
