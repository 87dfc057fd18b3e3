"""What the machines read and whom they ask; writes are effects made of the values below.

Reads answer at once from what is durable. Writes are applied by a store in the order given, all
or nothing for one `Store` effect, and are durable when the driver says `Stored`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final, NewType, Protocol, TypeAlias, TypeVar

from hive.errors import DamagedMetadata, MalformedFrame
from hive.memory.authority import OrgOf, may_amend, org_in
from hive.memory.delta import Delta, Header, Kind
from hive.memory.log import Head, Held, State
from hive.memory.reissue import origins_of
from hive.memory.run import Run
from hive.trust.archive import IndexedRecords
from hive.wire.clock import Hlc
from hive.wire.ids import DeltaId, Digest, Inception, RecordId

Row = NewType("Row", int)
Note = TypeVar("Note")
Position: TypeAlias = tuple[int, bytes]
"""(hlc, id). In this order a delta follows its parents and its predecessor in the log."""

LINE_BYTES: Final = 8 + 32 + 1
"""One line of a packed time index: stamp (big-endian), id, state."""


@dataclass(frozen=True, slots=True)
class Summary:
    """One line of a namespace's time index."""

    hlc: Hlc
    id: DeltaId
    state: State


@dataclass(frozen=True, slots=True)
class Forget:
    """One target of a forget delta, kept for ever because the target may arrive later.

    It reaches its author's own deltas in `namespace` and, if `is_any`, all of `org`'s there.
    `org` is empty if the forget was applied under protocol 4, where `is_any` reached everybody.
    """

    target: DeltaId
    forgetting: DeltaId
    author: Inception
    is_any: bool
    namespace: str
    org: bytes = b""

    @property
    def reach(self) -> tuple[bool, bool]:
        """Orders the versions of one forget; a store keeps the greatest."""
        return self.is_any, self.is_any and not self.org

    def binds(self, header: Header, org_of: OrgOf = lambda leaf: None) -> bool:
        """Whether it erases the target with this header. A forget cannot be forgotten.

        Without `org_of`, the deltas of the author's colleagues are not recognised.
        """
        if self.namespace != header.namespace or header.kind == Kind.FORGET:
            return False
        if self.author == header.author or (self.is_any and not self.org):
            return True
        return self.is_any and may_amend(
            self.org, self.namespace, org_of(RecordId(header.leaf)), header
        )


@dataclass(frozen=True, slots=True)
class CutOff:
    """A delta that was cut off its log. It is in no digest, answer or export, but is kept (P17).

    If the body was erased after the cut, `row` is the erased row that tracks its bytes; else 0.
    """

    row: Row
    delta: Delta
    cut_at_ms: int

    @property
    def position(self) -> Position:
        """Its place in `StoreReader.cut_offs`."""
        return self.delta.header.hlc, self.delta.id


@dataclass(frozen=True, slots=True)
class Usage:
    """How full the store is, in bytes; `is_full` when nothing new is taken.

    A full store still takes forgets, truncations, records, fork proofs and meta values.
    """

    bytes_used: int
    bytes_max: int

    @property
    def is_full(self) -> bool:
        """Whether the cap is reached."""
        return self.bytes_used >= self.bytes_max

    @property
    def is_warning(self) -> bool:
        """Whether 80 % are used."""
        return self.bytes_used * 10 >= self.bytes_max * 8


@dataclass(frozen=True, slots=True)
class PutDelta:
    """Appends a delta to its chain as the new head; indexes it by id, position, time, author.

    The body is kept beside the header and may be empty (missing, forgotten or void). A store
    holds nothing against a forget it knows: a live delta bound by one is kept as forgotten.
    An id already held stays as it is, but a void becomes live (with the body and receipt given
    here) once any receipt justifies it, and a forget takes the receipt given here. A delta that
    does not continue its chain is a fault of ours: `StateError`, and nothing of the batch is kept.

    With `is_repair` it replaces a damaged entry under a new row, and is ignored if the log no
    longer contains the delta. A body that was erased stays erased.
    """

    delta: Delta
    state: State
    is_repair: bool = False


def is_mended(held: State, delta: Delta, state: State) -> bool:
    """Whether `PutDelta` replaces what is held of the same delta in this state."""
    if held is State.VOID:
        return state is not State.VOID
    return delta.header.kind == Kind.FORGET and state is State.LIVE and bool(delta.body)


@dataclass(frozen=True, slots=True)
class PutRun:
    """Appends several live deltas of one chain with their bodies: as many `PutDelta` in order."""

    run: Run


@dataclass(frozen=True, slots=True)
class PutBody:
    """Gives a body to a held live delta that misses it; ignored in every other case."""

    delta: DeltaId
    body: bytes


@dataclass(frozen=True, slots=True)
class PutForget:
    """Keeps a forget for ever; where its target is held and bound by it, erases the body."""

    forget: Forget


@dataclass(frozen=True, slots=True)
class DropBody:
    """Takes the body of a live delta for good: it is missing no longer, and none is taken again.

    The delta stays live, in its log and in every digest. A cut-off delta loses its body too.
    """

    delta: DeltaId


@dataclass(frozen=True, slots=True)
class Truncate:
    """Takes every delta of a chain above `last_sequence` out of log and indexes.

    With `keep_at_ms`, the time of the cut, they are kept as `CutOff` until they are
    live in the log again. `WriteQueue` sets it on every cut but a residency handover's.
    """

    chain: Digest
    last_sequence: int
    keep_at_ms: int = 0


@dataclass(frozen=True, slots=True)
class PutCutOff:
    """Keeps a cut-off delta of another store, unless it is in a log here. Forgets apply."""

    delta: Delta
    cut_at_ms: int


@dataclass(frozen=True, slots=True)
class DropCutOff:
    """Erases a cut-off delta with its header."""

    delta: DeltaId


@dataclass(frozen=True, slots=True)
class PutRecord:
    """Keeps a trust record's envelope; `order` is the order of admission."""

    id: RecordId
    envelope: bytes
    is_repair: bool = False
    """Whether it replaces a stored envelope, which is damaged."""


@dataclass(frozen=True, slots=True)
class PutFork:
    """Keeps a verified fork proof."""

    id: Digest
    chain: Digest
    sequence: int
    generation: int
    proof: bytes


@dataclass(frozen=True, slots=True)
class PutMeta:
    """Keeps one small value under a name (boot number, freshness index, import marks)."""

    name: str
    value: bytes


Write = (
    PutDelta
    | PutRun
    | PutBody
    | PutForget
    | DropBody
    | Truncate
    | PutCutOff
    | DropCutOff
    | PutRecord
    | PutFork
    | PutMeta
)


def delta_count(writes: Sequence[Write]) -> int:
    """For how many writes of one delta these count."""
    return sum([write.run.count if isinstance(write, PutRun) else 1 for write in writes])


@dataclass(frozen=True, slots=True)
class KeptFork:
    """A fork proof as the store keeps it."""

    id: Digest
    chain: Digest
    sequence: int
    generation: int
    proof: bytes


class StoreReader(IndexedRecords, Protocol):
    """The reading side of a store.

    What a disk changed so that it does not decode any more is passed over, as if it were not held:
    one entry keeps nobody from the others.
    """

    def delta(self, id: DeltaId) -> Held | None:
        """The held delta of this id, with its body where there is one."""

    def has(self, id: DeltaId) -> bool:
        """Whether the id is held, in whatever state; about 1 µs."""

    def row_of(self, id: DeltaId) -> Row | None:
        """The row of a held id, even if its entry is damaged."""

    def ids_with_prefix(self, prefix: bytes, count_max: int) -> tuple[DeltaId, ...]:
        """Held ids that begin with these bytes, at most `count_max`, in order."""

    def head(self, chain: Digest) -> Head | None:
        """The end of a chain."""

    def at(self, chain: Digest, sequence: int) -> DeltaId | None:
        """The id held at a position."""

    def chain_slice(self, chain: Digest, first: int, count_max: int) -> tuple[Held, ...]:
        """Deltas of a chain from a sequence on, in order."""

    def chain_rows(self, chain: Digest, first: int) -> list[Row]:
        """The rows of all deltas of a chain from a sequence on; reads none of them."""

    def heads(self, namespace: str, count_max: int | None = None) -> tuple[Head, ...]:
        """The heads of all chains of one namespace, or the first so many, by chain digest."""

    def heads_of(self, author: Inception) -> tuple[Head, ...]:
        """The heads of all chains of one author, by chain digest."""

    def namespaces(
        self, prefix: str = "", after: str = "", count_max: int | None = None
    ) -> tuple[str, ...]:
        """The namespaces with a log at or below a prefix and after a name, sorted.

        The cost depends on the result, not on the number of other namespaces.
        """

    def summaries(
        self, namespace: str, first: Hlc, last: Hlc, count_max: int, behind: bytes = b""
    ) -> tuple[Summary, ...]:
        """The time index of a namespace between two stamps (both included), by (hlc, id); of the
        first stamp what stands behind an id."""

    def lines(self, namespace: str, first: Hlc, last: Hlc, count_max: int) -> bytes:
        """The same as one run of `LINE_BYTES` each: what digests hash, without an object a line."""

    def missing_bodies(self, count_max: int, behind: DeltaId | None = None) -> tuple[DeltaId, ...]:
        """Live deltas whose body is absent, in order of arrival: the first, or those that arrived
        behind a held one."""

    def newest_hlc(self) -> Hlc:
        """The highest stamp held, truncated deltas excepted; 0 in an empty store."""

    def forgets_of(self, target: DeltaId) -> tuple[Forget, ...]:
        """Every forget that names this id, by forgetting id, whether or not the id is held."""

    def named_by_forgets(self, ids: Sequence[DeltaId]) -> tuple[DeltaId, ...]:
        """Those of these ids that some forget names, in their order; about 1 µs each."""

    def cut_off(self, id: DeltaId) -> CutOff | None:
        """The cut-off delta of this id; its body is empty if it was erased since."""

    def cut_offs(self, count_max: int, after: Position | None = None) -> tuple[CutOff, ...]:
        """Cut-off deltas in order of (hlc, id)."""

    def cut_off_ids(self, prefix: bytes, count_max: int) -> tuple[DeltaId, ...]:
        """The ids of cut-off deltas that begin with these bytes, in order."""

    def cut_off_bytes(self) -> dict[bytes, int]:
        """How many bytes the cut-off deltas of each organisation take."""

    def copies_of(self, origin: DeltaId) -> tuple[DeltaId, ...]:
        """The deltas in logs that claim to restore this one; `restored_copies` checks them."""

    def restored_pairs(
        self, count_max: int, after: tuple[DeltaId, DeltaId] | None = None
    ) -> tuple[tuple[DeltaId, DeltaId], ...]:
        """Every (origin, copy) of `copies_of`, in order."""

    def forks(self) -> tuple[KeptFork, ...]:
        """Every kept fork proof, by id."""

    def records(self) -> Iterator[bytes]:
        """Every kept trust record, in order of admission."""

    def rows_after(self, row: Row, count_max: int) -> Sequence[Held]:
        """Held deltas in order of arrival, from behind a row: what projections replay.

        A row that was truncated is skipped; one that was forgotten appears with an empty body.
        A delta keeps its row while it has a body. It moves to a new row when a missing body
        arrives or a void becomes live, so that who replays from its last row misses neither.
        """

    def erased_rows(self, row: Row, count_max: int) -> tuple[Row, ...]:
        """Rows behind `row`, ascending, whose live delta was forgotten, truncated or lost its body
        for good.

        What projections must no longer hold, also where they were not told in time.
        """

    def last_row(self) -> Row:
        """The highest row ever given, also where it was truncated since; 0 before the first."""

    def meta(self, name: str) -> bytes | None:
        """A small named value."""

    def usage(self) -> Usage:
        """How full the store is."""


def noted(
    reader: StoreReader, name: str, parse: Callable[[bytes], Note], group: str = ""
) -> Note | None:
    """A small named value as it was meant; None where there is none.

    Raises `StoreError` where the disk changed it so that it does not parse. `group` is the name
    prefix of the values that are useless without it.
    """
    kept = reader.meta(name)
    if kept is None:
        return None
    try:
        return parse(kept)
    except (MalformedFrame, ValueError) as error:
        raise DamagedMetadata(
            f"the store's metadata entry {name!r} is damaged: {error}", name=group or name
        ) from None


def all_cut_offs(reader: StoreReader, after: Position | None = None) -> Iterator[CutOff]:
    """Every cut-off delta in order of (hlc, id), read a page at a time."""
    while page := reader.cut_offs(256, after):
        yield from page
        after = page[-1].position


def standing_for(reader: StoreReader, id: DeltaId, naming: Header) -> DeltaId:
    """The delta that an update or an invalidation means by `id`: if that was cut off, its copy in
    the same namespace and by the same organisation."""
    copies = () if reader.has(id) else reader.copies_of(id)
    org = org_in(reader.record, naming.leaf) if copies else None
    for copy in (held.delta for held in map(reader.delta, copies) if held):
        if may_amend(org, naming.namespace, org_in(reader.record, copy.header.leaf), copy.header):
            return copy.id
    return id


def replaced_by(reader: StoreReader, copy: Header) -> tuple[DeltaId, ...]:
    """The cut-off deltas that a copy stands for; none for an ordinary delta."""
    return tuple([each.id for each in origins_of(copy) if not reader.has(each.id)])


def binding_forgets(reader: StoreReader, target: Delta) -> list[Forget]:
    """The stored forgets that have authority over a stored delta."""
    kept = reader.forgets_of(target.id)
    return [
        each for each in kept if each.binds(target.header, lambda id: org_in(reader.record, id))
    ]


def is_dropped(reader: StoreReader, held: Held) -> bool:
    """Whether the body of a live delta left because its life was over."""
    if held.delta.body or held.state is not State.LIVE:
        return False
    return reader.erased_rows(Row(held.row - 1), 1) == (held.row,)


class EpochPort(Protocol):
    """Step 7: which policy epochs are in force, and whose lease runs. The rail's face later."""

    name: str
    """How `hive status` names this implementation, e.g. "one epoch, no rail"."""

    def epochs(self) -> tuple[int, ...]:
        """The epochs in force at this node now."""

    def root(self) -> Digest:
        """The digest of the epoch table."""

    def permits(self, epochs: tuple[int, ...], lease: int) -> bool:
        """Whether a delta judged under these epochs and lease stands; deterministic in both."""


class LawPort(Protocol):
    """The node's settings for `RuleTable`. Only the extra holders may change while it runs."""

    name: str

    def regions(self, namespace: str) -> tuple[str, ...]:
        """The regions whose nodes may hold the namespace or hear its name, sorted; empty: all."""

    def admissible_sets(self, prefix: str) -> tuple[tuple[str, ...], ...]:
        """Every answer of `regions` for the prefix or anything below it, once, sorted."""

    def extra_holders(self, namespace: str) -> tuple[Inception, ...]:
        """The organisations that may hold the namespace beside its owners (P15).

        Called for every delta and neighbour, so it must be cheap. The answer may change.
        """

    def region_prefixes(self) -> tuple[str, ...]:
        """Every prefix at which the answer of `regions` changes."""

    def holder_prefixes(self) -> tuple[str, ...]:
        """Every prefix at which the answer of `extra_holders` changes."""

    def life_ms(self, namespace: str) -> int:
        """How long after its signed time a delta ends, in milliseconds; 0: never."""


class DurabilityPort(Protocol):
    """Step 13: what an acknowledgement promises."""

    name: str

    def classes(self) -> tuple[str, ...]:
        """The durability classes on offer."""

    def is_met(self, namespace: str, receipts: int) -> bool:
        """Whether this many durable copies satisfy the namespace's class."""
