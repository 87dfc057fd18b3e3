"""The commands of the durability extensions, and their answers."""

from __future__ import annotations

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.log import Head
from hive.memory.proofs.storage_receipts import SignedReceipt
from hive.protocol.commands import Answer, BackgroundCommand
from hive.wire.ids import DeltaId


@dataclass(frozen=True, slots=True)
class CheckWrite(BackgroundCommand):
    """Checks that the holders can meet a write's durability. Answered by `Done` or `Declined`."""

    namespace: str
    requested: str = ""
    """A class to meet in addition to the policy's."""


@dataclass(frozen=True, slots=True)
class AwaitDurable(BackgroundCommand):
    """Collects receipts for stored deltas. Answered by `Durable` or `NotDurable`."""

    namespace: str
    ids: tuple[DeltaId, ...]
    requested: str
    timeout_us: int
    is_new: bool = True
    """Whether the answer acknowledges a new write, which needs a valid lease and epoch (P6)."""


@dataclass(frozen=True, slots=True)
class Durable(Answer):
    """The receipts meet every class."""

    classes: tuple[str, ...]
    receipts: tuple[SignedReceipt, ...]


@dataclass(frozen=True, slots=True)
class NotDurable(Answer):
    """Too few receipts arrived in time. The deltas stay stored and keep replicating."""

    reason: str


@dataclass(frozen=True, slots=True)
class BackendCommitted(BackgroundCommand):
    """A second backend has synced every row of the store up to `row`. Answered by `Done`.

    Row 0 only announces that the backend exists. An empty `zone` means the node's zone.
    """

    backend: str
    zone: str
    row: int


@dataclass(frozen=True, slots=True)
class MeasureLag(BackgroundCommand):
    """Asks connected holders how much of this node's logs they have. Answered by `Done`."""

    may_connect: bool = False
    """Whether to connect to another holder if no connected one can confirm a namespace's writes."""
    at_partners: tuple[Head, ...] = ()
    """If given, asks only other organisations' holders, and about a sample of these logs."""
