"""Routes the results of ingress and record sync to the driver and other components.

Store effects come first, because the driver drops whatever follows a failed store.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, assert_never

from hive.protocol.attestation.fork_proofs import ForkProofs
from hive.protocol.attestation.freshness_gossip import FreshnessGossip
from hive.protocol.attestation.record_sync import RecordSync, Taken
from hive.protocol.authoring import Authoring
from hive.protocol.core import Core, Effects
from hive.protocol.events import Admitted, RefusedNews, SendFrame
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
from hive.protocol.machine import Sign, Verify
from hive.protocol.messages import WantRecords
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import PutForget
from hive.protocol.replication import Replication
from hive.wire.clock import Now
from hive.wire.ids import PeerId, RecordId

WANTED_COUNT_MAX: Final = 64
"""Records in one request; so many of the largest leaves fit into one answer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Dispatcher:
    """Turns outputs into effects, with the parts of a peer that deltas and records concern."""

    core: Core
    ingress: IngressPipeline
    write_queue: WriteQueue
    record_sync: RecordSync
    freshness_gossip: FreshnessGossip
    authoring: Authoring
    fork_proofs: ForkProofs
    replication: Replication

    # Of deltas.

    def of(self, outputs: Sequence[Output], now: Now) -> Effects:
        """What follows from outputs of intake."""
        effects: Effects = []
        missing: dict[PeerId, list[RecordId]] = {}
        for output in outputs:
            if isinstance(output, RecordsMissing) and output.sender is not None:
                missing.setdefault(output.sender, []).extend(output.records)
            else:
                effects += self._of_one(output, now)
        # One request per author would exhaust this node's request budget at the sender.
        for sender, ids in missing.items():
            for at in range(0, len(ids), WANTED_COUNT_MAX):
                wanted = RecordsMissing(sender, tuple(ids[at : at + WANTED_COUNT_MAX]))
                effects += self._of_one(wanted, now)
        return effects

    def _of_one(self, output: Output, now: Now) -> Effects:
        match output:
            case Verify():
                return [Verify(self.core.tokens.route("intake", output.token), output.checks)]
            case SignReceipt():
                sign = Sign(output.token, output.label, output.digest)
                return [self.core.sign("receipt", sign)]
            case StoreWrites():
                forgets = [each.forget for each in output.writes if isinstance(each, PutForget)]
                self.replication.forgotten(forgets)
                return [self.write_queue.store(output.token, output.writes)]
            case DeltasAdmitted():
                pushed = self.replication.push(output, now)
                return [*pushed, Admitted(output.runs, output.sender)]
            case DeltaRefused():
                return [RefusedNews(output.refusal, output.sender, output.delta, output.count)]
            case NotTaken():
                self.replication.not_taken(output.name)
                return []
            case RecordsMissing():
                if output.sender is None:
                    return []
                return [SendFrame(output.sender, WantRecords(output.records).to_body())]
            case GapFound():
                return self.replication.ask_for(output)
            case ForkFound():
                return self.fork_proofs.apply(
                    output.proof, output.generation, output.proof.sequence
                )
            case RevocationsMissing():
                return [] if output.sender is None else [self.core.want_revocations(output.sender)]
            case OwnConcluded():
                return self.authoring.concluded(output, now)
            case _:
                assert_never(output)

    # Of records.

    def of_records(self, envelopes: Sequence[bytes], sender: PeerId | None, now: Now) -> Effects:
        """What follows from records that a peer told, or that were signed here."""
        taken = self.record_sync.take(envelopes, sender, now)
        effects = [*self.kept(taken), *self.freshness_gossip.heard(taken.statements, sender, now)]
        return [*effects, *self.released(taken, now)]

    def kept(self, taken: Taken) -> Effects:
        """What recordkeeping wants done, its writes stored first."""
        if not taken.writes:
            return taken.effects
        return [
            self.write_queue.store(self.core.tokens.fresh(), tuple(taken.writes)),
            *taken.effects,
        ]

    def released(self, taken: Taken, now: Now) -> Effects:
        """What waited for records that are known now."""
        if not taken.admitted:
            return []
        effects = self.fork_proofs.records_admitted(taken.admitted)
        return [*effects, *self.of(self.ingress.records_admitted(taken.admitted, now), now)]
