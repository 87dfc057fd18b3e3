"""The inputs and verdicts of the ingress checks.

An arrival is a run: one delta, or several of one log that were signed and admitted together. A
verdict covers the whole run. If its deltas may differ, a check returns `Parted` and each is judged
alone.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, TypeAlias

from hive.errors import ConfigError
from hive.memory.delta import Delta, Header, Kind
from hive.memory.receipt import ReceiptProof, parse_receipt_untrusted
from hive.memory.run import Run, UndecodedRun
from hive.protocol import refusals
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.quota import StorageQuotas
from hive.protocol.limits.rate_limits import Budgets, Lack
from hive.protocol.machine import Check
from hive.protocol.ports import DurabilityPort, EpochPort
from hive.protocol.refusals import Reason, Refusal
from hive.protocol.state.access_policy import AccessPolicy
from hive.protocol.state.freshness import Freshness
from hive.protocol.state.pending import PendingStore
from hive.protocol.state.quarantine import Quarantine
from hive.trust.capability import FORGET_ANY
from hive.trust.chain import Chain
from hive.trust.state import TrustState
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import DeltaId, FederationId, PeerId, RecordId


@dataclass(frozen=True, slots=True, kw_only=True)
class IngressConfig:
    """Bounds of ingress."""

    seen_count_max: int = 65_536
    """Verified ids remembered before the store is asked. More costs 100 B each. Sane: 2^10–2^20."""
    proven_count_max: int = 8_192
    """Batch and receipt signatures remembered as verified. Sane: 2^8–2^16."""
    refused_leaf_count_max: int = 4_096
    """Refused chains remembered a peer and leaf, so that step 9 is no open door."""

    def __post_init__(self) -> None:
        if min(self.seen_count_max, self.proven_count_max, self.refused_leaf_count_max) < 1:
            raise ConfigError("ingress bounds must be positive")


@dataclass(frozen=True, slots=True)
class Arrival:
    """Bytes at the door. `sender` is None where this node admits its own author's delta.

    `is_charged`: the cost was taken before (the delta waited for a missing piece). `was_let_in`: it
    comes from inside, whatever became of its sender's stream meanwhile.
    """

    untrusted: bytes
    sender: PeerId | None
    is_charged: bool = False
    was_let_in: bool = False


@dataclass(frozen=True, slots=True)
class Passed:
    """Every step passed: it may be stored, indexed, forwarded and answered from."""


@dataclass(frozen=True, slots=True)
class Waiting:
    """A missing piece was named: records of a chain, earlier deltas, or time."""

    reason: Reason
    records: tuple[RecordId, ...] = ()
    until_us: int = 0


@dataclass(frozen=True, slots=True)
class Voided:
    """Kept in its chain as a header without body and effect."""

    reason: Reason


@dataclass(frozen=True, slots=True)
class Forked:
    """Another delta is held at this position."""

    other: DeltaId


@dataclass(frozen=True, slots=True)
class BodyBrought:
    """A live, held delta lacked exactly this body."""


@dataclass(frozen=True, slots=True)
class Parted:
    """What was found does not hold for every delta of the run: each is to be judged alone."""


Verdict: TypeAlias = Passed | Refusal | Waiting | Voided | Forked | BodyBrought | Parted

PASSED: Final = Passed()
PARTED: Final = Parted()

LACKS: Final = {
    Lack.OVER_BUDGET: refusals.OVER_BUDGET,
    Lack.CROWDED: refusals.CROWDED,
    Lack.SHUNNED: refusals.SHUNNED,
}
"""The reason of step 0 for each way in which a cost was not paid."""


@dataclass(slots=True)
class Judgement:
    """What is known about one arrival while it is judged."""

    arrival: Arrival
    now: Now
    undecoded: UndecodedRun | None = None
    run: Run = field(init=False)
    """There from step 1 on, as is the header of its first delta."""
    header: Header = field(init=False)
    receipt: ReceiptProof | None = None
    leaf: Chain | None = None
    writer: Chain | None = None
    author_checks: tuple[Check, ...] = ()
    receipt_check: Check | None = None
    is_signed: bool = False
    is_receipt_signed: bool = False
    is_paid_in_full: bool = False
    """Whether step 9 took the price of its signatures."""
    snapshot: tuple[int, ...] = ()
    void: Voided | None = None

    def decoded(self, undecoded: UndecodedRun) -> None:
        """Step 1 gave this."""
        self.undecoded, self.run = undecoded, undecoded.run
        self.header, self.receipt = undecoded.run.first, undecoded.run.receipt

    def of_one(self, verdict: Verdict) -> Verdict:
        """A verdict that holds for one delta: of a run of several each must be asked."""
        return verdict if self.run.count == 1 else PARTED

    @property
    def lone_id(self) -> bytes:
        """The id of its one delta; empty for a run of several, and for what did not decode."""
        return b"" if self.undecoded is None or self.run.count > 1 else self.run.ids[0]

    @property
    def is_charged(self) -> bool:
        """Whether its whole cost was taken, so that it may wait and come back for nothing."""
        return self.arrival.is_charged or self.is_paid_in_full or self.run.signature_count == 1

    @property
    def is_own(self) -> bool:
        """Whether this node admits the delta itself."""
        return self.arrival.sender is None

    @property
    def admitted_at_ms(self) -> int:
        """The time at which time-dependent steps are judged."""
        if self.receipt is None:
            return self.now.wall_us // MILLISECOND_US
        return self.receipt.receipt.admitted_at_ms


@dataclass(slots=True, kw_only=True)
class View:
    """What the steps read."""

    federation: FederationId
    access: AccessPolicy
    config: IngressConfig
    trust: TrustState
    store: PendingStore
    budgets: Budgets
    freshness: Freshness
    quarantine: Quarantine
    quotas: StorageQuotas
    epochs: EpochPort
    durability: DurabilityPort
    sessions: Callable[[PeerId], bool]
    writer_record: Callable[[], RecordId]
    may_write_stale: Callable[[str, Now], bool] = lambda namespace, now: False
    proven: BoundedMap[Check, None] = field(init=False)
    refused_leaves: BoundedMap[tuple[PeerId, RecordId], None] = field(init=False)

    def __post_init__(self) -> None:
        self.proven = BoundedMap(self.config.proven_count_max)
        self.refused_leaves = BoundedMap(self.config.refused_leaf_count_max)

    @property
    def snapshot(self) -> tuple[int, ...]:
        """What verdicts of steps 5–9 rest on: records, revocations, forks and policies."""
        return self.trust.version, self.quarantine.version, self.access.policies.revision


@dataclass(frozen=True, slots=True)
class Step:
    """One check of one numbered step."""

    number: int
    name: str
    run: Callable[[Judgement, View], Verdict | None]


def reaches_further(brought: Delta, held: Delta, trust: TrustState) -> bool:
    """Whether a forget may reach others' deltas under this receipt, and does not as it is held.

    A receipt says when and from where its author forgot, and a writer can sign several: as the
    first to arrive must not decide, the one that reaches furthest does.
    """
    if brought.header.kind != Kind.FORGET or not brought.body or brought.receipt == held.receipt:
        return False
    return _reaches_any(held, trust) is False and _reaches_any(brought, trust) is not False


def _reaches_any(forget: Delta, trust: TrustState) -> bool | None:
    """None where the records that say so are not known."""
    admitted = parse_receipt_untrusted(forget.receipt).receipt if forget.receipt else None
    leaf = trust.chain_of(RecordId(forget.header.leaf))
    writer = trust.chain_of(RecordId(admitted.node_record)) if admitted else None
    if admitted is None or leaf is None or writer is None:
        return None
    namespace, at_ms = forget.header.namespace, admitted.admitted_at_ms
    return leaf.allows(FORGET_ANY, namespace, writer.region, at_ms)


def refusal_of(verdict: Verdict) -> Refusal:
    """What a verdict other than `Passed` is to whoever wrote or sent the delta."""
    match verdict:
        case Refusal():
            return verdict
        case Waiting() | Voided():
            return Refusal(verdict.reason)
        case Forked():
            return Refusal(refusals.FORK)
        case Passed() | BodyBrought() | Parted():
            return Refusal(refusals.DUPLICATE)
