"""Finds entries of a store that are damaged or missing, by repeating the checks of ingress.

The time index lists every delta, and each delta names the one before it. So a delta that is
damaged, or gone from all tables, still has a known id and can be asked for. The checks use only the
store, so they can run in any thread.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import field
from functools import lru_cache
from typing import Final, NamedTuple

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Kind, commitment_of
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.receipt import Receipt, parse_receipt_untrusted
from hive.protocol.ports import StoreReader, Summary, binding_forgets, is_dropped
from hive.trust.crypto.keys import PublicKey, verify
from hive.trust.envelope import Signed
from hive.trust.links import named_by
from hive.trust.verdicts import Reason, TrustRefusal
from hive.trust.verification.archive import RecordArchive, parse_stored
from hive.trust.verification.state import Backing, TrustConfig, TrustState
from hive.wire.clock import HLC_MAX, Hlc
from hive.wire.ids import ZERO_DIGEST, DeltaId, Digest, FederationId, RecordId
from hive.wire.schema import Record

DAMAGE_COUNT_MAX: Final = 65_536
"""The most findings of each kind in one scan. The next scan finds the rest."""
PAGE: Final = 64
_CACHE_COUNT: Final = 1_024
_FORGED: Final = (Reason.FORGED_SIGNATURE, Reason.FOREIGN_SIGNATURE, Reason.THRESHOLD_NOT_MET)


class Location(NamedTuple):
    """Where a delta belongs. Its position is given only if the time index does not list it."""

    namespace: str
    chain: Digest = ZERO_DIGEST
    sequence: int = 0


@dataclass(slots=True)
class Damage:
    """What one scan found."""

    entries: dict[DeltaId, Location] = field(default_factory=dict)
    """Damaged or lost deltas, and forgets that are not in effect."""
    bodies: dict[DeltaId, Location] = field(default_factory=dict)
    """Intact headers of live deltas that have no body."""
    records: dict[RecordId, None] = field(default_factory=dict)
    checked_count: int = 0
    has_unlisted: bool = False
    """Whether the time index names a delta that the index of ids lacks."""

    def __len__(self) -> int:
        return len(self.entries) + len(self.bodies) + len(self.records)


class Inspector:
    """The checks of single entries, with caches for one scan."""

    def __init__(self, reader: StoreReader) -> None:
        self._reader = reader
        self._verify = lru_cache(_CACHE_COUNT)(verify)
        self.record = lru_cache(_CACHE_COUNT)(self._record)
        self.absent_records: dict[RecordId, None] = {}

    def _record(self, id: RecordId) -> Signed[Record] | None:
        signed = parse_stored(self._reader.record(id))
        if signed is not None and signed.id == id:
            return signed
        if len(self.absent_records) < DAMAGE_COUNT_MAX:
            self.absent_records[id] = None
        return None

    def is_genuine(self, delta: Delta) -> bool:
        """Whether the header and the signatures are intact. The body is not checked."""
        if not delta.is_its_own:
            return False
        try:
            subject, receipt = delta.signed_subject(), parse_receipt_untrusted(delta.receipt)
            if subject is None or not receipt.covers(delta.id):
                return False
            writer = RecordId(receipt.receipt.node_record)
            if self._reader.record(writer) is None:  # the id itself may be the damage
                return False
            by_author = self._is_signed(delta.header.leaf, *subject, delta.proof.signature)
            claim = Receipt.LABEL, receipt.subject, receipt.signature
            return by_author and self._is_signed(writer, *claim)
        except MalformedFrame, TypeError, ValueError:  # a field of another type or length
            return False

    def _is_signed(self, record: bytes, label: str, subject: bytes, signature: bytes) -> bool:
        """Verifies a signature. If the signer's record is missing, notes that and passes."""
        key = getattr(getattr(self.record(RecordId(record)), "record", None), "key", None)
        return not isinstance(key, PublicKey) or self._verify(key, label, subject, signature)

    def is_intact(self, held: Held | None) -> bool:
        """Whether an entry is unaltered, indexed and, if a forget, applied. It needs no body."""
        if held is None or not self.is_genuine(held.delta):
            return False
        delta = held.delta
        if delta.body and (held.state is not State.LIVE or not has_true_body(delta)):
            return False
        is_placed = self._reader.at(delta.header.chain, delta.header.sequence) == delta.id
        return is_placed and self.has_right_state(held) and self._is_applied(delta)

    def has_right_state(self, held: Held) -> bool:
        """Whether the state of a genuine entry agrees with the time index and the forgets."""
        id, header = held.delta.id, held.delta.header
        listed = self._reader.summaries(header.namespace, header.stamp, header.stamp, 1, id[:-1])
        if Summary(header.stamp, id, held.state) not in listed:
            return False
        return held.state is not State.LIVE or not binding_forgets(self._reader, held.delta)

    def _is_applied(self, delta: Delta) -> bool:
        if delta.header.kind != Kind.FORGET or not delta.body:
            return True
        try:
            targets = ForgetBody.from_body_untrusted(delta.body).targets
        except MalformedFrame:  # the author signed a malformed body
            return True
        kept = (self._reader.forgets_of(DeltaId(target)) for target in targets)
        return all(any(each.forgetting == delta.id for each in forgets) for forgets in kept)


def has_true_body(delta: Delta) -> bool:
    return commitment_of(delta.body) == delta.header.commitment


def is_in_log(reader: StoreReader, id: DeltaId, at: Location) -> bool:
    """Whether a delta is still in its log: it is indexed, or a head or successor refers to it."""
    if reader.has(id):
        return True
    head, following = reader.head(at.chain), reader.chain_slice(at.chain, at.sequence + 1, 1)
    return id in (head and head.delta, *(held.delta.header.previous for held in following))


def lacks_body(reader: StoreReader, held: Held) -> bool:
    """Whether a live delta is missing a body that was not deliberately dropped."""
    return held.state is State.LIVE and not held.delta.body and not is_dropped(reader, held)


def find_damage(
    reader: StoreReader, federation: FederationId, pause: Callable[[], None] = lambda: None
) -> Damage:
    """Reads the whole store in short transactions. `pause` runs between them, and may raise.

    Deltas that are appended during the scan have just passed ingress, and are left to the next
    scan. Otherwise a scan would last as long as a bulk write.
    """
    found, inspector = Damage(), Inspector(reader)
    last_row = reader.last_row()

    def note(table: dict[DeltaId, Location], id: DeltaId, at: Location) -> None:
        if len(table) < DAMAGE_COUNT_MAX and is_in_log(reader, id, at):
            table[id] = at

    for namespace in reader.namespaces():
        newest = Hlc(0)
        for head in reader.heads(namespace):
            newest = max(newest, head.hlc)
            if reader.at(head.chain, head.sequence) != head.delta:
                note(found.entries, head.delta, Location(namespace, head.chain, head.sequence))
        last_ids: dict[Digest, bytes] = {}
        for id in _ids_in(reader, namespace, pause):
            held = reader.delta(id)
            header = held.delta.header if held and held.delta.is_its_own else None
            if held and header and held.row > last_row and header.hlc > newest:
                break
            found.checked_count += 1
            if held is None or not inspector.is_intact(held):
                found.has_unlisted |= not reader.has(id)
                note(found.entries, id, Location(namespace))
            elif lacks_body(reader, held):
                note(found.bodies, id, Location(namespace))
            if header is None:
                continue
            previous, at = DeltaId(header.previous), (header.chain, header.sequence - 1)
            is_checked = (
                previous == last_ids.get(header.chain, ZERO_DIGEST) or previous in found.entries
            )
            if not is_checked and reader.at(*at) != previous:
                note(found.entries, previous, Location(namespace, *at))
            last_ids[header.chain] = id
    found.records = inspector.absent_records | damaged_records(reader, federation, pause)
    return found


def _ids_in(reader: StoreReader, namespace: str, pause: Callable[[], None]) -> Iterator[DeltaId]:
    first, behind = Hlc(0), b""
    while page := reader.summaries(namespace, first, Hlc(HLC_MAX), PAGE, behind):
        yield from (each.id for each in page)
        first, behind = page[-1].hlc, page[-1].id
        pause()


def damaged_records(
    reader: StoreReader, federation: FederationId, pause: Callable[[], None] = lambda: None
) -> dict[RecordId, None]:
    """The stored records that are missing or fail verification in a scratch trust state."""
    backing = Backing(RecordArchive(reader))
    trust = TrustState(federation, TrustConfig(), reader.record, backing=backing)
    forged: dict[RecordId, None] = {}
    inspector = Inspector(reader)
    for prefix in (b"A", b"P", b"R"):
        for key, _ in reader.record_index(prefix):
            pause()
            if (signed := inspector.record(RecordId(key[-32:]))) is None:
                continue
            for named in named_by(signed.record):
                inspector.record(named)
            verdict = trust.readmit(signed.to_bytes(), 0)
            if isinstance(verdict, TrustRefusal) and verdict.reason in _FORGED:
                forged[signed.id] = None
    return inspector.absent_records | forged
