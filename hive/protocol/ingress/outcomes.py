"""The outputs of the ingress pipeline: requests to the driver and results per arrival."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

from hive.memory.delta import Header
from hive.memory.fork import ForkProof
from hive.memory.run import Run
from hive.protocol.machine import Token, Verify
from hive.protocol.ports import Write
from hive.protocol.refusals import Refusal
from hive.wire.ids import Digest, PeerId, RecordId


@dataclass(frozen=True, slots=True)
class SignReceipt:
    """Asks for the node's signature over a receipt."""

    token: Token
    label: str
    digest: Digest


@dataclass(frozen=True, slots=True)
class StoreWrites:
    """Asks for these writes to become durable, all or none."""

    token: Token
    writes: tuple[Write, ...]


@dataclass(frozen=True, slots=True)
class DeltasAdmitted:
    """These passed and are stored; `sender` brought them (None: admitted here)."""

    runs: tuple[Run, ...]
    sender: PeerId | None


@dataclass(frozen=True, slots=True)
class DeltaRefused:
    """Arrivals were refused, kept void or set aside; `delta` is empty where undecoded or many."""

    refusal: Refusal
    sender: PeerId | None
    delta: bytes
    count: int = 1


@dataclass(frozen=True, slots=True)
class NotTaken:
    """What a peer brought as the run of this name did not make it held: others may still."""

    name: bytes


@dataclass(frozen=True, slots=True)
class RecordsMissing:
    """A delta waits for trust records that its sender should have."""

    sender: PeerId | None
    records: tuple[RecordId, ...]


@dataclass(frozen=True, slots=True)
class GapFound:
    """A delta waits for earlier ones of its chain: `first..last` are missing."""

    sender: PeerId | None
    header: Header
    first: int
    last: int


@dataclass(frozen=True, slots=True)
class ForkFound:
    """Two signed deltas at one position; verified and quarantined, to be kept and told."""

    proof: ForkProof
    generation: int


@dataclass(frozen=True, slots=True)
class RevocationsMissing:
    """A delta of a newer generation stands where an older one is held: a seal is missing."""

    sender: PeerId | None


@dataclass(frozen=True, slots=True)
class OwnConcluded:
    """Own runs were decided: those admitted, and why the others were not.

    `token` names who wrote them, `flight` the write that brings those admitted to the disk.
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
