"""The inputs and verdicts of the ingress checks.

An arrival is a run: one delta, or several of one log that were signed and admitted together. A
verdict covers the whole run. If its deltas may differ, a check returns `Parted` and each is checked
alone.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field
from typing import Final, TypeAlias

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Delta, Header, Kind
from hive.memory.deltas.receipt import ReceiptProof, parse_receipt_untrusted
from hive.memory.deltas.run import Run, UndecodedRun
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
from hive.protocol.state.watermarks import WatermarkCheck
from hive.trust.capability import FORGET_ANY
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import DeltaId, FederationId, PeerId, RecordId


@dataclass(frozen=True, slots=True, kw_only=True)
class IngressConfig:
    """Sizes of the ingress caches."""

    seen_count_max: int = 16_384
    """Verified ids cached to detect duplicates without reading the store. 100 B each. 2^10–2^20.

    A duplicate follows its original closely, so older ids would only take memory.
    """
    proven_count_max: int = 8_192
    """Batch and receipt signatures cached as verified. 2^8–2^16."""
    refused_leaf_count_max: int = 4_096
    """(Peer, record) pairs cached as refused, so that step 9 does not request them again."""

    def __post_init__(self) -> None:
        if min(self.seen_count_max, self.proven_count_max, self.refused_leaf_count_max) < 1:
            raise ConfigError("ingress bounds must be positive")


@dataclass(frozen=True, slots=True)
class Arrival:
    """An undecoded run submitted to ingress. `sender` is None for a local write.

    `is_charged` means that the sender's rate limit was already charged, before the arrival was
    deferred. `was_let_in` means that it is being rechecked, so the sender's stream may have closed
    since.
    """

    untrusted: bytes
    sender: PeerId | None
    is_charged: bool = False
    was_let_in: bool = False


@dataclass(frozen=True, slots=True)
class Passed:
    """Every step passed. The run may be stored, indexed, forwarded and recalled."""


@dataclass(frozen=True, slots=True)
class Waiting:
    """The run must wait for trust records, earlier deltas, a policy or a time."""

    reason: Reason
    records: tuple[RecordId, ...] = ()
    until_us: int = 0


@dataclass(frozen=True, slots=True)
class Voided:
    """The delta stays in its log as a header, with no body and no effect."""

    reason: Reason


@dataclass(frozen=True, slots=True)
class Forked:
    """Another delta is held at this position."""

    other: DeltaId


@dataclass(frozen=True, slots=True)
class BodyBrought:
    """The arrival supplies the missing body of a stored, live delta."""


@dataclass(frozen=True, slots=True)
class Parted:
    """The verdict may differ between the run's deltas, so each must be checked separately."""


Verdict: TypeAlias = Passed | Refusal | Waiting | Voided | Forked | BodyBrought | Parted

PASSED: Final = Passed()
PARTED: Final = Parted()

LACKS: Final = {
    Lack.OVER_BUDGET: refusals.OVER_BUDGET,
    Lack.CROWDED: refusals.CROWDED,
    Lack.SHUNNED: refusals.SHUNNED,
}
"""The refusal reason of step 0 for each way in which `Budgets.pay` can fail."""


@dataclass(slots=True)
class Judgement:
    """The state of one arrival while it passes through the checks."""

    arrival: Arrival
    now: Now
    undecoded: UndecodedRun | None = None
    run: Run = field(init=False)
    """Set by step 1, like `header`, which is that of the run's first delta."""
    header: Header = field(init=False)
    receipt: ReceiptProof | None = None
    leaf: Chain | None = None
    writer: Chain | None = None
    author_checks: tuple[Check, ...] = ()
    receipt_check: Check | None = None
    is_signed: bool = False
    is_receipt_signed: bool = False
    is_paid_in_full: bool = False
    """Whether step 9 charged the sender for all of the run's signatures."""
    snapshot: tuple[object, ...] = ()
    void: Voided | None = None
    checked_at_ms: int = 0
    """When steps 5–9 last ran, unless given. The receipt of a local write bears this time."""
    is_own: bool = field(init=False)
    """Whether it is a local write."""

    def __post_init__(self) -> None:
        self.checked_at_ms = self.checked_at_ms or self.now.wall_us // MILLISECOND_US
        self.is_own = self.arrival.sender is None

    def decoded(self, undecoded: UndecodedRun) -> None:
        """Records the result of step 1."""
        self.undecoded, self.run = undecoded, undecoded.run
        self.header, self.receipt = undecoded.run.first, undecoded.run.receipt

    def of_one(self, verdict: Verdict) -> Verdict:
        """`verdict` for a single delta, or `Parted` for a run of several."""
        return verdict if self.run.count == 1 else PARTED

    @property
    def lone_id(self) -> bytes:
        """The id of a single delta. Empty for a run of several or an undecoded arrival."""
        return b"" if self.undecoded is None or self.run.count > 1 else self.run.ids[0]

    @property
    def is_charged(self) -> bool:
        """Whether the sender was charged in full, so that a recheck after deferral is free."""
        return self.arrival.is_charged or self.is_paid_in_full or self.run.signature_count == 1

    @property
    def admitted_at_ms(self) -> int:
        """The time in the receipt, by which every node judges rights and validity."""
        return self.checked_at_ms if self.receipt is None else self.receipt.receipt.admitted_at_ms


@dataclass(slots=True, kw_only=True)
class View:
    """The state that the checks read."""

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
    may_write_stale: Callable[[str, Now], bool]
    watermarks: WatermarkCheck
    is_import: Callable[[PeerId | None], bool]
    proven: BoundedMap[Check, None] = field(init=False)
    refused_leaves: BoundedMap[tuple[PeerId, RecordId], None] = field(init=False)

    def __post_init__(self) -> None:
        self.proven = BoundedMap(self.config.proven_count_max)
        self.refused_leaves = BoundedMap(self.config.refused_leaf_count_max)

    @property
    def snapshot(self) -> tuple[object, ...]:
        """A version of the inputs to steps 5–9: trust records, quarantine, policies, and the record
        of this node that a receipt would name."""
        revision = self.access.policies.revision
        return self.trust.version, self.quarantine.version, revision, self.writer_record()


@dataclass(frozen=True, slots=True)
class Step:
    """One check of one numbered step."""

    number: int
    name: str
    run: Callable[[Judgement, View], Verdict | None]


def reaches_further(brought: Delta, held: Delta, trust: TrustState) -> bool:
    """Whether a forget's new receipt lets it erase others' deltas, and the stored one does not.

    A receipt gives the time and region for the capability check, and a writer can sign several. The
    most permissive one wins, so that the result does not depend on the order of arrival.
    """
    if brought.header.kind != Kind.FORGET or not brought.body or brought.receipt == held.receipt:
        return False
    return _reaches_any(held, trust) is False and _reaches_any(brought, trust) is not False


def _reaches_any(forget: Delta, trust: TrustState) -> bool | None:
    """Whether the forget has `FORGET_ANY` under its receipt, or None if records are missing."""
    admitted = parse_receipt_untrusted(forget.receipt).receipt if forget.receipt else None
    leaf = trust.chain_of(RecordId(forget.header.leaf))
    writer = trust.chain_of(RecordId(admitted.node_record)) if admitted else None
    if admitted is None or leaf is None or writer is None:
        return None
    namespace, at_ms = forget.header.namespace, admitted.admitted_at_ms
    return leaf.allows(FORGET_ANY, namespace, writer.region, at_ms)


def refusal_of(verdict: Verdict) -> Refusal:
    """The refusal to report to the author or sender for a verdict other than `Passed`."""
    match verdict:
        case Refusal():
            return verdict
        case Waiting() | Voided():
            return Refusal(verdict.reason)
        case Forked():
            return Refusal(refusals.FORK)
        case Passed() | BodyBrought() | Parted():
            return Refusal(refusals.DUPLICATE)
