"""Decides which trust records are stored, and when.

Roots, organisations, issuers and revocations are bounded and stored on arrival. Node, agent and
session records are not bounded, so foreign ones stay in memory until a delta, fork proof or
revocation depends on them. They are then stored with it and charged to their organisation.

The same holds for a long-expired record from a peer, so that record sync does not undo a collection
(`hive.protocol.gc.collection`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from hive.memory.deltas.delta import Delta
from hive.memory.deltas.receipt import ReceiptProof, stored_receipt
from hive.memory.own_authority import co_ownership_records
from hive.memory.proofs.fork import parse_fork_untrusted
from hive.protocol.core import Core
from hive.protocol.gc.garbage import cited_in, ids_in
from hive.protocol.limits.bounded import BoundedMap, SharedMap
from hive.protocol.ports import (
    DropRecords,
    PutCutOff,
    PutDelta,
    PutFork,
    PutMeta,
    PutRecord,
    PutRun,
    Write,
)
from hive.trust.envelope import Signed, parse_untrusted
from hive.trust.identity.clones import sources_of
from hive.trust.links import keys_of, named_by, org_of
from hive.trust.records import (
    DAY_MS,
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    SessionRecord,
)
from hive.trust.seals.paged_seals import SealPage
from hive.trust.verification.archive import RecordArchive, parse_stored
from hive.wire.ids import Inception, RecordId
from hive.wire.schema import Record

EXPIRED_KEEP_MS: Final = 30 * DAY_MS
KEPT_COUNT_MAX: Final = 16_384
"""Ids of stored records that are cached. For any other id, the store is read."""
LATE_COUNT_MAX: Final = 4_096
LATE_BYTES_MAX: Final = 8 * 1024 * 1024
"""Limit on the recent records kept in case the trust state evicts one that a delta needs."""


class RecordRetention:
    """Stores node, agent and session records when a stored delta or record depends on them."""

    def __init__(self, core: Core, keep_ms: int) -> None:
        self._core, self.keep_ms = core, keep_ms
        self.cited: dict[RecordId, None] | None = None
        """During a collection, the ids that new writes cite."""
        self._dropping: dict[RecordId, Signed[Record]] = {}
        """Records whose deletion is being committed. The store may still return them."""
        self._kept: BoundedMap[RecordId, None] = BoundedMap(KEPT_COUNT_MAX)
        self._committing: dict[RecordId, None] = {}
        """Records being committed, so that each is charged only once."""
        self._recent: SharedMap[RecordId, Signed[Record]] = SharedMap(
            LATE_COUNT_MAX, LATE_BYTES_MAX
        )

    def dropped(self, org: bytes, signed: Signed[Record]) -> None:
        """Caches a record that the trust state evicted, because a delta in ingress may cite it."""
        if signed.id not in self._kept:
            self._recent.pop(signed.id)
            self._recent.put(org, signed.id, signed, len(signed.body))

    def recover(self, stored: RecordArchive) -> None:
        """Charges other organisations for their stored records."""
        core = self._core
        for org in dict.fromkeys(map(org_of, core.trust.records_of(OrgRecord))):
            if org and org != core.own.org:
                usage = stored.usage(org)
                core.quotas.charge_record(Inception(org), usage.bytes_count, usage.record_count)

    def admitted(self, signed: Signed[Record], *, is_from_peer: bool = False) -> list[Write]:
        """The writes for a newly admitted record. Empty if it is stored only when needed."""
        envelope = signed.to_bytes()
        if self._is_kept_at_once(signed) and not (is_from_peer and self.is_obsolete(signed)):
            is_page = isinstance(signed.record, SealPage)  # fetched again if it was damaged
            return [PutRecord(signed.id, envelope, is_repair=is_page)]
        self._recent.put(
            self._core.trust.org_of(signed.id) or b"", signed.id, signed, len(envelope)
        )
        return []

    def is_obsolete(self, signed: Signed[Record]) -> bool:
        """Whether a record expired so long ago that it is worth storing only if it is cited."""
        core, record, now = self._core, signed.record, self._core.now
        if now is None or not _has_expired(record, core.clock.confirmed_ms(now) - self.keep_ms):
            return False
        if not core.freshness.is_fresh(now) or core.freshness.is_clock_ahead(now):
            return False
        if isinstance(record, OrgRecord | IssuerRecord):
            return self._is_renewed(record) and signed.id not in co_ownership_records(core.trust)
        is_leaf = isinstance(record, NodeRecord | AgentRecord | SessionRecord)
        return is_leaf and not core.custody.holds(keys_of(record)[0].digest)

    def _is_renewed(self, record: OrgRecord | IssuerRecord) -> bool:
        trust, series = self._core.trust, (record.inception, record.generation)
        return any(
            (each.record.inception, each.record.generation) == series
            and each.record.not_before_ms > record.not_before_ms
            and trust.chain_of(each.id)
            for each in trust.records_of(type(record))
            if isinstance(each.record, OrgRecord | IssuerRecord)
        )

    def is_departed(self, record: NodeRecord, horizon_ms: int) -> bool:
        """Whether a node record is too old to be worth its memory and its verification at start.

        An unrevoked clone of a node stays, because revoking its source must find it.
        """
        core = self._core
        if record.not_after_ms >= horizon_ms or record.inception == core.own.inception:
            return False
        is_copy = record.org == core.own.org and sources_of(record)
        return not is_copy or core.trust.is_ever_revoked(record.org, record.inception)

    def unload(self, horizon_ms: int) -> None:
        """Frees the memory of departed nodes and of other records that expired before a time."""
        core = self._core

        def is_unused(signed: Signed[Record]) -> bool:
            record = signed.record
            if not _has_expired(record, horizon_ms) or signed.id == core.own.record:
                return False
            if isinstance(record, NodeRecord) and record.inception != core.own.inception:
                return self.is_departed(record, horizon_ms)
            if isinstance(record, OrgRecord | IssuerRecord):
                return core.reader.record(signed.id) is None and self._is_renewed(record)
            if not isinstance(record, NodeRecord | AgentRecord | SessionRecord):
                return False
            is_held = core.custody.holds(record.key.digest)
            return not is_held or core.reader.record(signed.id) is None

        if core.trust.stored is not None:
            core.trust.unload(is_unused)

    def begin_drop(self, ids: Sequence[RecordId]) -> DropRecords:
        """The write that deletes records. Call `end_drop` when it has succeeded or failed."""
        found = (parse_stored(self._core.reader.record(id)) for id in ids)
        self._dropping = {signed.id: signed for signed in found if signed}
        return DropRecords(tuple(self._dropping))

    def end_drop(self, *, is_durable: bool) -> None:
        """Refunds the deleted records, and makes ingress look up their chains again."""
        dropped, self._dropping = self._dropping, {}
        core = self._core
        for signed in dropped.values():
            self._kept.pop(signed.id)
            parent = dropped.get(named_by(signed.record)[0])
            org = org_of(parent or signed) or core.trust.org_of(named_by(signed.record)[0]) or b""
            self.dropped(org, signed)
            is_leaf = isinstance(signed.record, NodeRecord | AgentRecord | SessionRecord)
            if is_durable and is_leaf and org and org != core.own.org:
                core.quotas.charge_record(Inception(org), -len(signed.to_bytes()), -1)
        if dropped:
            core.trust.invalidate(dropped)

    def _is_kept_at_once(self, signed: Signed[Record]) -> bool:
        """False only for other organisations' node, agent and session records (unbounded kinds)."""
        core, record = self._core, signed.record
        if not isinstance(record, NodeRecord | AgentRecord | SessionRecord):
            return True
        org = org_of(signed) or core.trust.org_of(signed.id)
        return org == core.own.org or core.custody.holds(record.key.digest)

    def charge(self, signed: Signed[Record]) -> None:
        """Charges a newly stored record to its organisation's quota."""
        org = self._core.trust.org_of(signed.id)
        if org is not None and not self._is_kept_at_once(signed):
            self._core.quotas.charge_record(org, len(signed.to_bytes()))

    def stored(self, brought: Iterable[PutRecord]) -> None:
        """Marks records as durable. Marking earlier could leave a delta without its records."""
        for write in brought:
            if write.id in self._committing:
                del self._committing[write.id]
                self._kept.put(write.id, None)
                self.charge(parse_untrusted(write.envelope))

    def refused(self, brought: Iterable[PutRecord]) -> None:
        """Stops tracking records whose write failed, so that they can be added again."""
        for write in brought:
            self._committing.pop(write.id, None)

    def dependencies_of(self, writes: Sequence[Write]) -> tuple[PutRecord, ...]:
        """The records that these writes depend on and that the store lacks."""
        found: dict[RecordId, PutRecord] = {}
        for write in writes:
            for cited in _cited_by(write):
                if cited in self._dropping or cited not in self._kept:
                    self._add_with_dependencies(cited, found)
        self._committing |= dict.fromkeys(found)
        if self.cited is not None:
            for write in (*found.values(), *writes):
                self.cited |= dict.fromkeys((*_cited_by(write), *_mentioned_by(write)))
        return tuple(found.values())

    def _add_with_dependencies(self, cited: RecordId, found: dict[RecordId, PutRecord]) -> None:
        """Adds a record after its dependencies, the order in which a restart verifies them."""
        path = [cited]
        while path:
            signed = None if path[-1] in found else self._lacking(path[-1])
            named = named_by(signed.record) if signed else ()
            above = [each for each in named if each not in found and self._lacking(each)]
            if above:
                path += above
                continue
            path.pop()
            if signed is not None:
                found[signed.id] = PutRecord(signed.id, signed.to_bytes())

    def _lacking(self, id: RecordId) -> Signed[Record] | None:
        """The record, or None if the store already has it."""
        if id in self._dropping:
            return self._dropping[id]
        if id in self._kept:
            return None
        if self._core.reader.record(id) is not None:
            self._kept.put(id, None)
            return None
        return self._core.trust.signed(id) or self._recent.get(id)


def _cited_by(write: Write) -> Iterator[RecordId]:
    """The trust records that a write refers to."""
    match write:
        case PutRecord():
            yield from named_by(parse_untrusted(write.envelope).record)
        case PutRun():
            yield from _cited(write.run.first.leaf, write.run.receipt)
        case PutDelta():
            yield from _cited_in(write.delta)
        case PutFork():
            proof = parse_fork_untrusted(write.proof)
            yield from _cited_in(proof.first)
            yield from _cited_in(proof.second)
        case _:
            pass


def _mentioned_by(write: Write) -> list[RecordId]:
    """The records that a write keeps from being collected, although it does not store them."""
    match write:
        case PutRecord():
            return [write.id]
        case PutCutOff():
            return cited_in(write.delta)
        case PutMeta():
            return ids_in(write.value)
        case _:
            return []


def _has_expired(record: Record, at_ms: int) -> bool:
    return getattr(record, "not_after_ms", at_ms) < at_ms


def _cited_in(delta: Delta) -> Iterator[RecordId]:
    yield RecordId(delta.header.leaf)
    if delta.receipt:
        yield RecordId(stored_receipt(delta.receipt).node_record)


def _cited(leaf: bytes, proof: ReceiptProof | None) -> Iterator[RecordId]:
    yield RecordId(leaf)
    if proof is not None:
        yield RecordId(proof.receipt.node_record)
