"""Decides which trust records are stored, and when.

Roots, organisations, issuers and revocations are bounded and stored on arrival. Node, agent and
session records are not bounded, so foreign ones stay in memory until a delta, fork proof or
revocation depends on them. They are then stored with it and charged to their organisation.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from hive.memory.delta import Delta
from hive.memory.fork import parse_fork_untrusted
from hive.memory.receipt import ReceiptProof, parse_receipt_untrusted
from hive.protocol.core import Core
from hive.protocol.limits.bounded import BoundedMap, SharedMap
from hive.protocol.ports import PutDelta, PutFork, PutRecord, PutRun, Write
from hive.trust.archive import RecordArchive
from hive.trust.envelope import Signed, parse_untrusted
from hive.trust.links import named_by, org_of
from hive.trust.records import AgentRecord, NodeRecord, OrgRecord, SessionRecord
from hive.wire.ids import Inception, RecordId
from hive.wire.schema import Record

KEPT_COUNT_MAX: Final = 16_384
"""Ids of stored records that are cached. For any other id, the store is read."""
LATE_COUNT_MAX: Final = 4_096
LATE_BYTES_MAX: Final = 8 * 1024 * 1024
"""Limit on the recent records kept in case the trust state evicts one that a delta needs."""


class RecordRetention:
    """Stores node, agent and session records when a stored delta or record depends on them."""

    def __init__(self, core: Core) -> None:
        self._core = core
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

    def admitted(self, signed: Signed[Record]) -> list[Write]:
        """The writes for a newly admitted record. Empty if it is stored only when needed."""
        envelope = signed.to_bytes()
        if self._is_kept_at_once(signed):
            return [PutRecord(signed.id, envelope)]
        self._recent.put(
            self._core.trust.org_of(signed.id) or b"", signed.id, signed, len(envelope)
        )
        return []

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
                self._add_with_dependencies(cited, found)
        self._committing |= dict.fromkeys(found)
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


def _cited_in(delta: Delta) -> Iterator[RecordId]:
    receipt = parse_receipt_untrusted(delta.receipt) if delta.receipt else None
    return _cited(delta.header.leaf, receipt)


def _cited(leaf: bytes, proof: ReceiptProof | None) -> Iterator[RecordId]:
    yield RecordId(leaf)
    if proof is not None:
        yield RecordId(proof.receipt.node_record)
