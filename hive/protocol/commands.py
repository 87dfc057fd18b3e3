"""What users ask of a peer, and the answers. They enter by the same door as everything else."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

from hive.memory.authoring import Draft, Unsigned
from hive.memory.filters import NO_FILTER, RecallFilter
from hive.memory.log import Held
from hive.protocol.refusals import Refusal
from hive.wire.ids import DeltaId, Inception


@dataclass(frozen=True, slots=True)
class Author:
    """An agent of this node says things in one namespace; answered by `Authored` or `Declined`."""

    agent: Inception
    namespace: str
    drafts: tuple[Draft, ...]
    presigned: tuple[Unsigned, bytes] | None = None
    """The drafts as `Authoring.prepare` composed them, and the signature of the agent's client."""


@dataclass(frozen=True, slots=True)
class Recall:
    """A local recall. It is not a `Command`: see `hive.protocol.recall`.

    `prefix` narrows the namespaces ("" for all that the agent may read), `count` is the most hits,
    and `is_exact` asks for an answer that is the same on every peer.
    """

    agent: Inception
    text: str
    prefix: str
    count: int
    is_exact: bool = False
    filter: RecallFilter = NO_FILTER
    is_keyword: bool = False
    """Match only memories that contain every word of `text`."""
    folds: bool = False
    """Return the copies of a statement as one hit."""
    now_ms: int = 0
    """The time from which dates such as "yesterday" are counted; 0 for the node's clock."""


@dataclass(frozen=True, slots=True)
class Subscribe:
    """Starts to replicate a prefix that an agent asked about and may read; answered by `Done`."""

    agent: Inception
    prefix: str


@dataclass(frozen=True, slots=True)
class AdmitRecords:
    """Trust records from this node's custody or operator; answered by `RecordsTaken`."""

    envelopes: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Join:
    """Greets bootstrap addresses `(host, udp port)`; answered at once by `Done`."""

    addresses: tuple[tuple[str, int], ...]


@dataclass(frozen=True, slots=True)
class Import:
    """Delta envelopes from a file: judged like a peer's; answered by `Imported`, or declined where
    the disk does not take them."""

    envelopes: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Announce:
    """This node listens elsewhere from now on: its new peer record; answered by `Done`."""

    body: bytes
    signature: bytes


@dataclass(frozen=True, slots=True)
class Leave:
    """Says goodbye to the cell; answered by `Done` at once."""


class ExtensionCommand:
    """Base class of the commands that an `Extension` handles."""

    __slots__ = ()


class BackgroundCommand(ExtensionCommand):
    """A command that writes nothing and may wait for peers, so it must not delay their frames."""

    __slots__ = ()


Command: TypeAlias = (
    ExtensionCommand | Author | Subscribe | AdmitRecords | Join | Import | Leave | Announce
)


@dataclass(frozen=True, slots=True)
class Authored:
    """Durable, indexed and on its way to the others; in the order in which they were said."""

    ids: tuple[DeltaId, ...]


@dataclass(frozen=True, slots=True)
class Declined:
    """Refused; nothing of it was written. `already` are deltas of the command written before."""

    refusal: Refusal
    already: tuple[DeltaId, ...] = ()


@dataclass(frozen=True, slots=True)
class Hit:
    """One thing recalled, with its fused score (scaled integer)."""

    held: Held
    score: int
    is_strong: bool = False
    copies: tuple[Held, ...] = ()
    """Other memories that state the same, up to `COPY_COUNT_MAX`."""
    copy_count: int = 0


@dataclass(frozen=True, slots=True)
class Recalled:
    """What was found; `is_exact` says whether every peer holding the same gives the same."""

    hits: tuple[Hit, ...]
    namespaces: tuple[str, ...]
    is_exact: bool


@dataclass(frozen=True, slots=True)
class RecordsTaken:
    """One outcome for each envelope: "admitted", "waiting" or the reason of its refusal."""

    outcomes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Imported:
    """How many envelopes were judged; what passed is durable."""

    count: int


@dataclass(frozen=True, slots=True)
class Done:
    """Taken."""


class ExtensionAnswer:
    """Base class of the answers that an `Extension` gives."""

    __slots__ = ()


Answer: TypeAlias = (
    ExtensionAnswer | Authored | Declined | Recalled | RecordsTaken | Imported | Done
)
