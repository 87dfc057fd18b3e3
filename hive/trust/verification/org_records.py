"""Per-organisation limits on the trust records in memory, and eviction of leaf records."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from itertools import islice
from typing import Final, NamedTuple, TypeAlias

from hive.lazy_dataclass import dataclass
from hive.trust import links
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import Signed
from hive.trust.records import (
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    PagedRevocation,
    RevocationRecord,
    SessionRecord,
)
from hive.trust.verification.checks import begins_ms
from hive.wire.ids import Inception, RecordId
from hive.wire.schema import Record

_EVICTION_SCAN_MAX: Final = 64
"""The most eviction candidates examined per admission, which keeps a refusal cheap when full."""
_RENEWAL_SCAN_MAX: Final = 32
"""The most recent records of a key that are scanned: more than an identity gets in a day."""

_Rank: TypeAlias = tuple[int, int, RecordId]
"""A node record's sort key: generation, start time and id."""


@dataclass(slots=True)
class _Node:
    """One node's records in memory, their combined validity period, and the newest of them."""

    not_before_ms: int
    not_after_ms: int
    newest: _Rank
    kept: dict[RecordId, _Rank]


class Allowance(NamedTuple):
    """How many records and seal entries one organisation may have in all."""

    issuers: int
    revocations: int
    seal_entries: int
    paged_entries: int


class Shelf:
    """Counts an org's issuers and revocations, and holds its leaves (nodes, agents, sessions)."""

    def __init__(self) -> None:
        self._issuer_count = 0
        self._revocation_count = 0
        self.seal_entry_count = 0
        self._paged_entry_count = 0
        self._leaves: OrderedDict[RecordId, Signed[Record]] = OrderedDict()
        self._cached: OrderedDict[RecordId, None] = OrderedDict()
        """The leaves that `evict` may drop, oldest first."""
        self._references: dict[RecordId, int] = {}
        self._nodes: dict[bytes, _Node] = {}
        self._members: dict[PublicKey, dict[RecordId, None]] = {}

    def take_bounded(
        self,
        record: Record,
        issuers_max: int,
        revocations_max: int,
        seal_entries_max: int,
        paged_entries_max: int = 0,
    ) -> str | None:
        """Counts an issuer or a revocation. Returns the name of the bound that it would exceed."""
        if isinstance(record, IssuerRecord):
            if self._issuer_count >= issuers_max:
                return "issuer_count_max"
            self._issuer_count += 1
        if isinstance(record, RevocationRecord):
            paged_count = record.seal_count if isinstance(record, PagedRevocation) else 0
            if self._revocation_count >= revocations_max:
                return "revocation_count_max"
            if record.seal and self.seal_entry_count + len(record.seal) > seal_entries_max:
                return "seal_entry_count_max"
            if paged_count and self._paged_entry_count + paged_count > paged_entries_max:
                return "paged_entry_count_max"
            self._revocation_count += 1
            self.seal_entry_count += len(record.seal)
            self._paged_entry_count += paged_count
            self._refer(record)
        return None

    def put_leaf(
        self, signed: Signed[Record], now_ms: int, leaf_count_max: int
    ) -> tuple[RecordId, ...] | None:
        """Adds a leaf and returns the ids evicted for it; None if there is no room."""
        dropped: tuple[RecordId, ...] = ()
        if len(self._leaves) >= leaf_count_max:
            found = self._droppable(now_ms)
            if found is None:
                return None
            self._drop(found)
            dropped = (found,)
        self._leaves[signed.id] = signed
        self._refer(signed.record)
        if isinstance(signed.record, NodeRecord):
            self._count_node(signed.id, signed.record)
        if isinstance(signed.record, NodeRecord | AgentRecord):
            self._members.setdefault(signed.record.key, {})[signed.id] = None
        return dropped

    def cache(self, signed: Signed[Record], now_ms: int, *, is_pinned: bool) -> None:
        """Makes a new leaf evictable or, if it is pinned, the expired records of its identity."""
        record = signed.record
        if not is_pinned:
            self._cached[signed.id] = None
        elif isinstance(record, NodeRecord | AgentRecord):
            for id in islice(reversed(self._members[record.key]), _RENEWAL_SCAN_MAX):
                if self._is_superseded(id, now_ms):
                    self._cached[id] = None

    def remove(self, signed: Signed[Record]) -> None:
        """Removes a leaf, or stops counting an issuer record."""
        if signed.id in self._leaves:
            self._drop(signed.id)
        elif isinstance(signed.record, IssuerRecord):
            self._issuer_count -= 1

    def __contains__(self, leaf: RecordId) -> bool:
        return leaf in self._leaves

    def unpin(self, key: PublicKey) -> None:
        """Makes the records of a key evictable."""
        self._cached.update(self._members.get(key, {}))

    def _is_superseded(self, record_id: RecordId, now_ms: int) -> bool:
        record = self._leaves[record_id].record
        if isinstance(record, NodeRecord):
            return (
                record.not_after_ms < now_ms
                and self._nodes[record.inception].newest[2] != record_id
            )
        return getattr(record, "not_after_ms", 0) < now_ms and self._is_renewed(record)

    def evict(
        self, count_max: int, now_ms: int, is_pinned: Callable[[Record], bool]
    ) -> tuple[RecordId, ...]:
        """Drops the oldest evictable leaves beyond a count, except those that others depend on."""
        dropped = []
        for _ in range(_EVICTION_SCAN_MAX):
            if len(self._cached) <= count_max:
                break
            id, _ = self._cached.popitem(last=False)
            if self._references.get(id):
                self._cached[id] = None
            elif not is_pinned(self._leaves[id].record) or self._is_superseded(id, now_ms):
                self._drop(id)
                dropped.append(id)
        return tuple(dropped)

    def _refer(self, record: Record) -> None:
        """Protects a record's dependencies from eviction, as new peers need them to verify it."""
        for named in links.named_by(record):
            self._references[named] = self._references.get(named, 0) + 1

    def _droppable(self, now_ms: int) -> RecordId | None:
        """The first expired leaf that no other leaf or revocation depends on.

        Prefers a renewed record to an identity's last one, so that a member that is offline for a
        long time can still be renewed or revoked.
        """
        unrenewed: RecordId | None = None
        for _ in range(min(_EVICTION_SCAN_MAX, len(self._leaves))):
            record_id, signed = next(iter(self._leaves.items()))
            record = signed.record
            is_expired = (
                isinstance(record, NodeRecord | AgentRecord | SessionRecord)
                and record.not_after_ms < now_ms
            )
            if is_expired and not self._references.get(record_id):
                if self._is_renewed(record):
                    return record_id
                unrenewed = unrenewed or record_id
            self._leaves.move_to_end(record_id)
        return unrenewed

    def _is_renewed(self, record: Record) -> bool:
        """Whether the last record added for the same key starts later. Always true for a
        session."""
        if not isinstance(record, NodeRecord | AgentRecord):
            return True
        last = self._leaves[next(reversed(self._members[record.key]))].record
        return begins_ms(last) > record.not_before_ms

    def _drop(self, record_id: RecordId) -> None:
        record = self._leaves.pop(record_id).record
        self._cached.pop(record_id, None)
        for named in links.named_by(record):
            self._references[named] -= 1
            if not self._references[named]:
                del self._references[named]
        if isinstance(record, NodeRecord | AgentRecord):
            del self._members[record.key][record_id]
            if not self._members[record.key]:
                del self._members[record.key]
        if isinstance(record, NodeRecord):
            node = self._nodes[record.inception]
            del node.kept[record_id]
            if not node.kept:
                del self._nodes[record.inception]
            elif node.newest[2] == record_id:
                node.newest = max(node.kept.values())

    def _count_node(self, record_id: RecordId, record: NodeRecord) -> None:
        rank = (record.generation, record.not_before_ms, record_id)
        node = self._nodes.get(record.inception)
        if node is None:
            life = record.not_before_ms, record.not_after_ms
            self._nodes[record.inception] = _Node(*life, rank, {record_id: rank})
            return
        node.not_before_ms = min(node.not_before_ms, record.not_before_ms)
        node.not_after_ms = max(node.not_after_ms, record.not_after_ms)
        node.newest = max(node.newest, rank)
        node.kept[record_id] = rank

    def node_count(self, apart_from: NodeRecord, enough: int) -> int:
        """How many other nodes are valid during the record's validity period.

        A result below `enough` may be inexact: periods are not compared if this node is already
        counted or the org has fewer than `enough` nodes.
        """
        node = self._nodes.get(apart_from.inception)
        if node is not None and _overlap(node, apart_from):
            return 0
        if len(self._nodes) < enough:
            return len(self._nodes)
        return sum(
            _overlap(other, apart_from)
            for inception, other in self._nodes.items()
            if inception != apart_from.inception
        )

    def members_of(self, key: PublicKey) -> tuple[RecordId, ...]:
        """The node and agent records of a key."""
        return tuple(self._members.get(key, ()))

    def newest_node(self, inception: Inception, by_ms: int = 2**64) -> RecordId | None:
        """The node's latest record of its highest generation, preferably begun by `by_ms`."""
        node = self._nodes.get(inception)
        if node and node.newest[1] > by_ms:
            return max(node.kept.values(), key=lambda rank: (rank[0], rank[1] <= by_ms, rank))[2]
        return node.newest[2] if node else None


def _overlap(node: _Node, record: NodeRecord) -> bool:
    return node.not_before_ms <= record.not_after_ms and record.not_before_ms <= node.not_after_ms
