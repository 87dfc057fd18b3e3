"""Makes and signs deltas, alone or up to 64 of one chain under one signature."""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import Body, parse_body_untrusted
from hive.memory.deltas.delta import BATCH_COUNT_MAX, PERMANENT_KINDS, Delta, Kind
from hive.memory.deltas.joined import RUN_BYTES_MAX, Columns, Common, Joined, join
from hive.memory.deltas.log import Head
from hive.memory.deltas.run import Run, alone
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.wire.clock import Hlc, next_hlc
from hive.wire.ids import ZERO_DIGEST, DeltaId, Digest, FederationId, Inception, RecordId

_RECEIPT_ROOM: Final = 512
"""Bytes that a receipt will add to a run."""

NO_ITEM: Final = -1


@dataclass(frozen=True, slots=True, kw_only=True)
class Pen:
    """The header fields of a write: its author, node, namespace and governing policy."""

    federation: FederationId
    namespace: str
    author: Inception
    writer: Inception
    leaf: RecordId
    epochs: tuple[int, ...]
    lease: int
    residency: tuple[str, ...]


class OnConflict(IntEnum):
    """What becomes of a draft if its memory changes while it waits for approval."""

    DEFAULT = 0
    """An update fails. A forget is written, and the newer versions get a follow-up forget."""
    FAIL = 1
    """The whole action that contains the draft is dropped."""
    OVERWRITE = 2
    OMIT = 3
    """The rest of its action is written without it."""


@dataclass(frozen=True, slots=True)
class Draft:
    """A delta to be written: its kind, its body and the deltas that it derives from."""

    kind: Kind
    body: Body
    parents: tuple[DeltaId, ...] = ()
    on_conflict: OnConflict = OnConflict.DEFAULT
    item: int = NO_ITEM
    """The position of the request's item that it stores. It is not signed."""


@dataclass(frozen=True, slots=True)
class Unsigned:
    """Deltas in chain order, and the one digest to sign under `label`."""

    run: Joined
    label: str
    subject: Digest

    @property
    def ids(self) -> tuple[DeltaId, ...]:
        """The delta ids, in order."""
        return self.run.ids

    @property
    def head(self) -> Head:
        """The log's head after these deltas are appended."""
        first, stamps = self.run.first, self.run.columns.stamps
        log = first.chain, first.namespace, Inception(first.author), Inception(first.writer)
        return Head(*log, first.sequence + len(stamps) - 1, self.ids[-1], Hlc(stamps[-1]))


def compose(
    pen: Pen, drafts: Sequence[Draft], head: Head | None, newest: Hlc, wall_us: int
) -> Unsigned:
    """Chains 1 to 64 drafts after `head`. `newest` is the HLC to exceed, parents included."""
    if not 1 <= len(drafts) <= BATCH_COUNT_MAX:
        raise ValueError(f"1 to {BATCH_COUNT_MAX} drafts can share a signature")
    stamp: Hlc = max(newest, head.hlc) if head else newest
    stamps = []
    for _ in drafts:
        stamp = next_hlc(stamp, wall_us)
        stamps.append(stamp)
    parents = tuple(draft.parents for draft in drafts)
    columns = Columns(
        tuple(stamps),
        tuple(int(draft.kind) for draft in drafts),
        parents if any(parents) else (),
        tuple(draft.body.to_body() for draft in drafts),
    )
    common = Common(
        pen.federation,
        pen.namespace,
        pen.author,
        pen.writer,
        pen.leaf,
        pen.epochs,
        pen.lease,
        pen.residency,
    )
    previous: bytes = head.delta if head else ZERO_DIGEST
    run = join(None, (), common, head.sequence + 1 if head else 1, previous, columns)
    return Unsigned(run, *run.subject_of_all)


def recompose(deltas: Sequence[Delta]) -> Unsigned | None:
    """Rebuilds the result of `compose`; None unless these are 1 to 64 consecutive log entries.

    Equal ids prove that the headers link up and that each commits to its body.
    """
    if not 1 <= len(deltas) <= BATCH_COUNT_MAX:
        return None
    first, parents = deltas[0].header, tuple(each.header.parents for each in deltas)
    columns = Columns(
        tuple(each.header.hlc for each in deltas),
        tuple(each.header.kind for each in deltas),
        parents if any(parents) else (),
        tuple(each.body for each in deltas),
    )
    common = Common(*(getattr(first, name) for name in Common._fields))
    run = join(None, (), common, first.sequence, first.previous, columns)
    is_same = run.ids == tuple(each.id for each in deltas)
    return Unsigned(run, *run.subject_of_all) if is_same else None


def drafts_of(unsigned: Unsigned) -> tuple[Draft, ...]:
    """Decodes the deltas back into drafts; raises `MalformedFrame`."""
    return tuple(
        Draft(kind, parse_body_untrusted(kind, each.body), tuple(map(DeltaId, each.header.parents)))
        for each in attach(unsigned, bytes(SIGNATURE_BYTES))
        for kind in [Kind(each.header.kind)]
    )


def attach(unsigned: Unsigned, signature: bytes) -> tuple[Delta, ...]:
    """The deltas with their shared signature attached."""
    return unsigned.run.signed(signature).deltas


def sign_off(unsigned: Unsigned, signature: bytes) -> tuple[Run, ...]:
    """Attaches the signature. Returns one joined run if possible, and otherwise one per delta."""
    run = unsigned.run.signed(signature)
    may_join = run.count > 1 and not any(kind in run.kinds for kind in PERMANENT_KINDS)
    if may_join and len(run.envelope) + _RECEIPT_ROOM <= RUN_BYTES_MAX:
        return (run,)
    return tuple(alone(delta) for delta in run.deltas)
