"""The outputs of the ingress pipeline: requests to the driver and results per arrival."""

from __future__ import annotations

from typing import TypeAlias

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Header
from hive.memory.deltas.run import Run
from hive.memory.proofs.fork import ForkProof
from hive.protocol.machine import Token, Verify
from hive.protocol.ports import Write
from hive.protocol.refusals import Refusal
from hive.wire.ids import Digest, PeerId, RecordId


@dataclass(frozen=True, slots=True)
class SignReceipt:
    """Requests the node's signature over a receipt."""

    token: Token
    label: str
    digest: Digest


@dataclass(frozen=True, slots=True)
class StoreWrites:
    """Requests that these writes be committed atomically."""

    token: Token
    writes: tuple[Write, ...]


@dataclass(frozen=True, slots=True)
class DeltasAdmitted:
    """These runs were accepted and submitted to the store. `sender` is None for local ones."""

    runs: tuple[Run, ...]
    sender: PeerId | None
    was_held: bool = False
    """Whether they supply bodies for headers that are stored already."""


@dataclass(frozen=True, slots=True)
class DeltaRefused:
    """Deltas were refused, voided or deferred. `delta` is empty if undecoded or several."""

    refusal: Refusal
    sender: PeerId | None
    delta: bytes
    count: int = 1


@dataclass(frozen=True, slots=True)
class NotTaken:
    """A peer's copy of the run with this name was not stored, so another copy is still wanted."""

    name: bytes


@dataclass(frozen=True, slots=True)
class RecordsMissing:
    """A delta waits for trust records that its sender should have."""

    sender: PeerId | None
    records: tuple[RecordId, ...]


@dataclass(frozen=True, slots=True)
class GapFound:
    """A delta waits for the positions `first` to `last` of its log."""

    sender: PeerId | None
    header: Header
    first: int
    last: int


@dataclass(frozen=True, slots=True)
class ForkFound:
    """A fork was verified and quarantined. Its proof must be stored and forwarded."""

    proof: ForkProof
    generation: int


@dataclass(frozen=True, slots=True)
class RevocationsMissing:
    """Deltas of two key generations conflict at one position, so a revocation is missing."""

    sender: PeerId | None


@dataclass(frozen=True, slots=True)
class OwnConcluded:
    """The result of a local submission: the runs admitted, and why the others were refused.

    `token` identifies the submission, and `flight` the write that stores the admitted runs.
    """

    token: Token
    flight: Token
    admitted: tuple[Run, ...]
    refused: tuple[Refusal, ...]


Output: TypeAlias = (
    Verify
    | SignReceipt
    | StoreWrites
    | DeltasAdmitted
    | DeltaRefused
    | NotTaken
    | RecordsMissing
    | GapFound
    | ForkFound
    | RevocationsMissing
    | OwnConcluded
)
