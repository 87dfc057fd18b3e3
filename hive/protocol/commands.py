"""The base classes of commands and answers, and the commands of the basic components."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeAlias

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authoring import Draft, Unsigned
from hive.memory.deltas.log import Held
from hive.memory.deltas.run import Run
from hive.memory.queries.filters import NO_FILTER, RecallFilter
from hive.protocol.machine import Token
from hive.protocol.refusals import Refusal
from hive.wire.ids import DeltaId, Inception, PeerId

Stage: TypeAlias = Callable[[Token, Sequence[Run]], None]
"""Takes a log's batch with its receipt. Ingress holds the batch until `ReleaseBatch`."""


class Command:
    """A request from this node to the component that lists its class in `commands`."""

    __slots__ = ()


class BackgroundCommand(Command):
    """A command that writes nothing and may wait for peers, so it must not delay their frames."""

    __slots__ = ()


class Answer:
    """The result of a command, carried by a `Reply`."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class Author(Command):
    """Writes an agent's drafts to one namespace; answered by `Authored` or `Declined`."""

    agent: Inception
    namespace: str
    drafts: tuple[Draft, ...]
    presigned: tuple[Unsigned, bytes] | None = None
    """The drafts as `Authoring.prepare` composed them, and the signature of the agent's client."""
    fence: Callable[[int], bool] | None = None
    """Must hold at the monotonic time at which each batch is dated. A pool's primary that wakes
    from a freeze would otherwise date an old write after those of its successor."""
    stage: Stage | None = None
    on_composed: Callable[[Draft, DeltaId], None] | None = None
    """Gets each draft's id before `stage` gets its batch. A retried draft has several ids."""
    is_allowed: bool = False
    """The caller has just found that the policy allows every draft without approval, so `Authoring`
    need not look for the request to refuse. Ingress checks every delta either way."""
    joins_group: bool = False
    """Once signed, the write waits for `AdmitGroup`, so that others can share its batch."""


@dataclass(frozen=True, slots=True)
class AdmitGroup(Command):
    """Passes the signed writes that have joined a group to ingress; answered by `Done`."""


@dataclass(frozen=True, slots=True)
class ReleaseBatch(Command):
    """Lets ingress store or refuse a batch that it gave to a `Stage`; answered by `Done`."""

    token: Token
    refusal: Refusal | None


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
    """Return the duplicates of a statement as one hit."""
    now_ms: int = 0
    """The time from which dates such as "yesterday" are counted; 0 for the node's clock."""
    is_for_prompt: bool = False
    """`context` set the filter. Unlike a caller's filter, it does not ask for an exact answer."""


@dataclass(frozen=True, slots=True)
class ReadsRecorded(Answer):
    """The entries of a `RecordReads` command are on disk."""


@dataclass(frozen=True, slots=True)
class Subscribe(Command):
    """Starts to replicate a prefix that an agent asked about and may read; answered by `Done`."""

    agent: Inception
    prefix: str


@dataclass(frozen=True, slots=True)
class AdmitRecords(Command):
    """Admits trust records that were signed or supplied locally; answered by `RecordsTaken`."""

    envelopes: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Join(Command):
    """Starts handshakes with bootstrap addresses `(host, udp port)`; answered at once by `Done`."""

    addresses: tuple[tuple[str, int], ...]


@dataclass(frozen=True, slots=True)
class Import(Command):
    """Runs delta envelopes from a file through ingress; answered by `Imported` or `Declined`."""

    envelopes: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class KeepSealed(Command):
    """Keeps those deltas from a file that only a seal of this organisation excludes, as cut off.

    `Imported` counts those that are now kept or have no text to keep.
    """

    envelopes: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Refetch(Command):
    """Compares replicas now, also the logs whose fetch has failed; answered by `Done` at once."""


@dataclass(frozen=True, slots=True)
class Greet(BackgroundCommand):
    """Repeats the handshake with contacts, to see which still run; answered at once by `Done`."""

    peers: tuple[PeerId, ...]


@dataclass(frozen=True, slots=True)
class Announce(Command):
    """Publishes this node's new peer record after an address change; answered by `Done`."""

    body: bytes
    signature: bytes


@dataclass(frozen=True, slots=True)
class Leave(Command):
    """Tells the cell that this node is leaving; answered by `Done` at once."""


@dataclass(frozen=True, slots=True)
class Authored(Answer):
    """The ids of the deltas, in the order of the drafts. They are durable and being pushed."""

    ids: tuple[DeltaId, ...]


@dataclass(frozen=True, slots=True)
class Declined(Answer):
    """The command was refused. `already` lists its deltas that had become durable before that."""

    refusal: Refusal
    already: tuple[DeltaId, ...] = ()


@dataclass(frozen=True, slots=True)
class Hit:
    """One recalled delta with its fused score, as a scaled integer."""

    held: Held
    score: int
    is_strong: bool = False
    copies: tuple[Held, ...] = ()
    """Other memories that state the same fact, up to `DUPLICATE_COUNT_MAX`."""
    copy_count: int = 0
    place: int = 0
    """Its position in the order from which pages are cut. See `ranking.cut`."""


@dataclass(frozen=True, slots=True)
class Recalled(Answer):
    """The hits. If `is_exact`, every peer with the same deltas returns the same ones."""

    hits: tuple[Hit, ...]
    namespaces: tuple[str, ...]
    is_exact: bool
    warning: str = ""
    """Why vectors were missing from the ranking."""
    rivals: tuple[Hit, ...] = ()
    """If one or two organisations fill the page: the others' best hits, in `hits` or not."""


@dataclass(frozen=True, slots=True)
class RecordsTaken(Answer):
    """One outcome for each envelope: "admitted", "waiting" or the reason of its refusal."""

    outcomes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Imported(Answer):
    """How many envelopes ingress checked. Those that passed are durable."""

    count: int


@dataclass(frozen=True, slots=True)
class Done(Answer):
    """The command was accepted."""
