"""The stored form of the outbox: held writes that wait for a connection instead of an approval.

A queued write is unsigned and never leaves its node. Its provisional id is that of a delta with an
empty signature. The real delta names that id as its origin (`hive.memory.reissue`), so the id stays
usable, and a crash between the write and the removal from the outbox cannot repeat the write.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authoring import Draft, OnConflict, Pen, attach, compose
from hive.memory.deltas.bodies import Body, Content, content_of, parse_body_untrusted
from hive.memory.deltas.delta import BODY_BYTES_MAX, PARENT_COUNT_MAX, Kind
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import Version, version_of
from hive.protocol.commands import Command
from hive.protocol.policy.held_outcomes import NOTE_BYTES_MAX, Drops
from hive.protocol.ports import DropMeta, PutMeta, Row, StoreReader, Write, noted
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.wire.clock import Hlc, hlc_wall_ms
from hive.wire.codec import Array, Integer, Octets, Text
from hive.wire.ids import (
    DIGEST_BYTES,
    NAMESPACE_BYTES_MAX,
    DeltaId,
    FederationId,
    Inception,
    RecordId,
)
from hive.wire.schema import Record, record

_PREFIX: Final = "queued-write/"
_ID: Final = Octets(DIGEST_BYTES, DIGEST_BYTES)


@record("queued-write", 1, bytes_max=BODY_BYTES_MAX + 8 * NOTE_BYTES_MAX, kw_only=True)
class QueuedWrite(Record):
    """One draft in the outbox."""

    after_hlc: Annotated[int, Integer()]
    """Its timestamp is the next one. It is unique, and orders the outbox."""
    batch: Annotated[int, Integer()]
    """Equal for the drafts of one call, which are sent or refused together."""
    namespace: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    author: Annotated[Inception, _ID]
    writer: Annotated[Inception, _ID]
    leaf: Annotated[RecordId, _ID]
    kind: Annotated[int, Integer(1, 6)]
    body: Annotated[bytes, Octets(1, BODY_BYTES_MAX)]
    parents: Annotated[tuple[DeltaId, ...], Array(_ID, PARENT_COUNT_MAX)]
    on_conflict: Annotated[int, Integer(0, len(OnConflict) - 1)]
    overwrites_until_ms: Annotated[int, Integer()] = 0
    """It may replace a version that was written up to this time."""
    action: Annotated[bytes, Octets(0, DIGEST_BYTES)] = b""
    """The approval that it waits for."""
    refusal: Annotated[str, Text(NOTE_BYTES_MAX)] = ""

    @property
    def slot(self) -> str:
        return f"{_PREFIX}{self.after_hlc:016x}"


@dataclass(frozen=True, slots=True)
class Queued:
    """A decoded `QueuedWrite`."""

    write: QueuedWrite
    held: Held
    body: Body
    content: Content | None
    version: Version
    """Only that of a memory has a body. An invalidation's "replaces" its target."""

    @classmethod
    def of(cls, federation: FederationId, org: bytes, write: QueuedWrite) -> Queued:
        """Raises `MalformedFrame`."""
        pen = Pen(
            federation=federation,
            namespace=write.namespace,
            author=write.author,
            writer=write.writer,
            leaf=write.leaf,
            epochs=(0,),
            lease=0,
            residency=(),
        )
        body = parse_body_untrusted(write.kind, write.body)
        draft = Draft(Kind(write.kind), body, write.parents)
        batch = compose(
            pen, [draft], None, Hlc(write.after_hlc), hlc_wall_ms(write.after_hlc) * 1_000
        )
        (delta,) = attach(batch, bytes(SIGNATURE_BYTES))
        version = version_of(delta, body, org.hex())
        if write.kind == Kind.INVALIDATE:
            version = version._replace(replaces=write.parents[:1])
        return cls(write, Held(0, delta, State.LIVE), body, content_of(body), version)

    @property
    def id(self) -> DeltaId:
        return self.held.delta.id

    @property
    def at_ms(self) -> int:
        return hlc_wall_ms(self.held.delta.header.hlc)

    @property
    def state(self) -> str:
        """`queued`, `awaiting_approval` or `refused`."""
        if self.write.refusal:
            return "refused"
        return "awaiting_approval" if self.write.action else "queued"

    @property
    def is_forget(self) -> bool:
        return self.write.kind == Kind.FORGET

    @property
    def base(self) -> DeltaId | None:
        """What it replaces or invalidates."""
        has_base = self.write.kind in (Kind.SUPERSEDE, Kind.INVALIDATE)
        return self.write.parents[0] if has_base else None


@dataclass(frozen=True, slots=True)
class ChangeOutbox(Command):
    """Stores and removes queued writes in one transaction."""

    put: tuple[Queued, ...] = ()
    removed: tuple[Queued, ...] = ()
    is_erasing: bool = False
    """The removed text must leave the store's file."""
    is_certified: bool = False
    """Each removed write leaves a `HeldOutcome`, so that the node can sign a receipt for it."""

    def to_writes(self) -> list[Write]:
        puts = (PutMeta(each.write.slot, each.write.to_body()) for each in self.put)
        return [*(DropMeta(each.write.slot) for each in self.removed), *puts]


def load_queued(reader: StoreReader, federation: FederationId, org: bytes) -> Iterator[Queued]:
    """Oldest first. Raises `DamagedMetadata`."""
    return (Queued.of(federation, org, each) for each in _stored(reader))


def _stored(reader: StoreReader) -> Iterator[QueuedWrite]:
    def parse(kept: bytes) -> QueuedWrite:
        write = QueuedWrite.from_body_untrusted(kept)
        parse_body_untrusted(write.kind, write.body)
        return write

    name = _PREFIX
    while (found := reader.meta_after(name)) and (name := found[0]).startswith(_PREFIX):
        if write := noted(reader, name, parse):
            yield write


def outbox_as_in(newer: StoreReader, restored: StoreReader) -> Iterator[Write]:
    """Gives a restored store the outbox of the store that it replaces. No peer has those writes.

    A write that only the backup has is dropped if it was erased since. One that was sent since
    stays, because it may have reached no other node, and it is never sent twice.
    """
    kept, drops = {each.slot: each for each in _stored(newer)}, Drops.load(restored)
    federations = [FederationId(x.delta.header.federation) for x in newer.rows_after(Row(0), 1)]
    has_erased = Drops.load(newer).last > drops.last
    for old in [each for each in _stored(restored) if kept.get(each.slot) != each]:
        ids = (Queued.of(each, b"", old).id for each in federations)
        sent = [x for id in ids for x in map(newer.delta, newer.reissues_of(id)) if x]
        if not any(each.delta.body for each in sent) if sent else has_erased:
            yield DropMeta(old.slot)
            yield Drops(drops.last + 1, drops.last + 1).to_write()
    yield from (PutMeta(slot, each.to_body()) for slot, each in kept.items())


def queued_slots(reader: StoreReader) -> list[str]:
    """The names of the queued writes in the store's `meta`."""
    return [write.slot for write in _stored(reader)]


def has_queued_writes(reader: StoreReader) -> bool:
    following = reader.meta_after(_PREFIX)
    return following is not None and following[0].startswith(_PREFIX)
