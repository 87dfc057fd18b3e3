"""Storage quotas per organisation (ingress step 13).

Each delta is charged to its author's organisation. Three limits apply: bytes, logs and entities per
namespace; the number of namespaces; and a guaranteed share of each resource that runs short. The
resources are the store's size limit, the disk and the search index. `reserved_permille` of each is
divided equally between organisations, and the rest is first come, first served.

The node's own organisation may also use the reserved part: all of it on the disk and in the index,
and in the store whatever the others are not guaranteed.

Usage is checkpointed with the last row counted, and later rows are recounted at start. Removals
below the checkpoint are recorded in the transaction that makes them. Forgets have a separate
allowance of the same size, so an organisation at its quota can still forget.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import groupby
from operator import itemgetter
from typing import Any, Final, Protocol, TypeAlias

from hive.errors import ConfigError, MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Held
from hive.memory.deltas.run import Alone, Run
from hive.protocol.limits.space import (
    GRAPH_BYTES_PER_BYTE,
    INDEX_BYTES_PER_BYTE,
    UNLIMITED,
    Forecast,
    Resource,
    Space,
)
from hive.protocol.ports import PutMeta, Row, StoreReader, Usage
from hive.wire.codec import Array, Fields, Integer, Octets, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Inception, RecordId

META: Final = "shares"
GIVEN_META: Final = "shares-given"
NOTHING_COUNTED: Final = (PutMeta(META, b""), PutMeta(GIVEN_META, b""))
"""The writes that make the next start recount the whole store."""
ROW_BYTES: Final = 200
"""An estimate of the bytes per entry in indexes and proofs, besides header and body."""
FULL: Final = 1_000
_COUNTS_PER_DELTA: Final = 32
"""A checkpoint writes every count, so it becomes rarer as namespaces grow in number. Writing a
count takes about a hundredth of the time that a start needs to recount one later delta."""
_OBSERVE_DIVISOR: Final = 32
"""Charges are estimates, so the store is measured again after this fraction of its capacity."""
_PAGE: Final = 256
_NUMBER: Final = Integer(0, 2**63)
_KEPT: Final = Fields(
    (
        _NUMBER,
        Array(
            Fields((Octets(DIGEST_BYTES, DIGEST_BYTES), Text(255), *4 * (_NUMBER,))),
            2**20,
        ),
    )
)
_KEPT_BYTES_MAX: Final = 256 * 1024 * 1024
_INDEXED_KINDS: Final = (Kind.MEMORY, Kind.SUPERSEDE, Kind.INVALIDATE)
_SHORTAGES: Final = {
    Resource.STORE: "the store fills up (map_mib_max)",
    Resource.DISK: "the disk fills up",
    Resource.INDEX: "the search index fills up (search_memory_mib_max)",
}
_Counts: TypeAlias = dict[Inception, dict[str, "Count"]]


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaConfig:
    """How much of this node's store one organisation may use."""

    namespace_bytes_max: int = 1 << 40
    """Bytes per organisation and namespace. 1 MiB–1 TiB."""
    namespace_logs_max: int = 65_536
    """Logs (one per author and node) per organisation and namespace. 16–2^20."""
    namespace_entities_max: int = 1 << 20
    """Entities per organisation and namespace. 1,024–2^24."""
    org_namespaces_max: int = 131_072
    """Namespaces that one organisation may write to. Each costs about 200 B of memory."""
    reserved_permille: int = 250
    """The part of the store reserved for equal shares of all organisations. The rest is first come,
    first served. 100–750.
    """
    snapshot_every_count: int = 1_024
    """Deltas between checkpoints of the usage. Higher values make a start slower. 256–65,536."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if getattr(self, name) < 1:
                raise ConfigError(f"{name} must be positive")
        if self.reserved_permille >= FULL:
            raise ConfigError("reserved_permille must be between 1 and 999")


@dataclass(slots=True)
class Count:
    """An organisation's usage in a namespace or in total. `bytes_count` includes `forget_bytes`."""

    bytes_count: int = 0
    forget_bytes: int = 0
    logs: int = 0
    entities: int = 0

    def add(self, other: Count, sign: int) -> None:
        """Adds `other`, or subtracts it if `sign` is -1. No field goes below zero."""
        self.bytes_count = max(0, self.bytes_count + sign * other.bytes_count)
        self.forget_bytes = max(0, self.forget_bytes + sign * other.forget_bytes)
        self.logs = max(0, self.logs + sign * other.logs)
        self.entities = max(0, self.entities + sign * other.entities)

    def taken_by(self, *, is_forget: bool) -> int:
        """The bytes used by forgets, or by all other deltas."""
        return self.forget_bytes if is_forget else self.bytes_count - self.forget_bytes


class _OrgOf(Protocol):
    def __call__(self, leaf: RecordId, /) -> Inception | None: ...


class StorageQuotas:
    """Tracks each organisation's usage of one store, and checks it against the quotas."""

    def __init__(self, config: QuotaConfig, org_of: _OrgOf, own_org: bytes) -> None:
        self._own_org = own_org
        self._config = config
        self._org_of = org_of
        self._counts: _Counts = {}
        self._checkpoint_row = 0
        self._removed: _Counts = {}
        """Usage removed from checkpointed rows since the checkpoint."""
        self._is_removed_unsaved = False
        self._totals: dict[Inception, Count] = {}
        self._record_bytes: dict[Inception, int] = {}
        self.cut_off_bytes: dict[bytes, int] = {}
        """What each organisation's cut-off deltas take. They still count against its share."""
        self._usage = Usage(0, 1)
        self._org_count = 1
        self._space = UNLIMITED
        self._index_forecast = Forecast(INDEX_BYTES_PER_BYTE)
        self._graph_forecast = Forecast(GRAPH_BYTES_PER_BYTE)
        self.charged_bytes = 0
        """The sum of all charges since the start. Refunds do not lower it."""
        self._observed_charged_bytes = 0
        self._unsaved_count = 0

    # Queries.

    def exceeded_limit(self, org: Inception, run: Run) -> str:
        """The limit that this run would exceed, or an empty string if it fits."""
        header, size = run.first, size_of_run(run)
        is_forget = header.kind == Kind.FORGET  # a forget is always a run of one
        config, times = self._config, 1 + is_forget
        spaces = self._counts.get(org, {})
        count = spaces.get(header.namespace)
        if count is None:
            if len(spaces) >= times * config.org_namespaces_max:
                return f"{times * config.org_namespaces_max} namespaces (quota_org_namespaces_max)"
            count = Count()
        if header.sequence == 1 and count.logs >= times * config.namespace_logs_max:
            most = times * config.namespace_logs_max
            return f"{most} logs in {header.namespace} (quota_namespace_logs_max)"
        return self.limit_exceeded_by_size(org, header.namespace, run.kinds, size)

    def limit_exceeded_by_size(
        self, org: Inception, namespace: str, kinds: Sequence[int], size: int
    ) -> str:
        """The limit of bytes or entities that some deltas would exceed, or an empty string."""
        count = self._counts.get(org, {}).get(namespace) or Count()
        is_forget = kinds[0] == Kind.FORGET
        if lack := self._lacks_bytes(count, namespace, size, is_forget=is_forget):
            return lack
        entities, most = kinds.count(Kind.ENTITY), self._config.namespace_entities_max
        if entities and count.entities + entities > most:
            return f"{most} entities in {namespace} (quota_namespace_entities_max)"
        return self._lacks_share(org, kinds, size)

    def limit_exceeded_by_body(self, delta: Delta, size: int) -> str:
        """The limit that adding a body to a stored header would exceed, or an empty string.

        Otherwise a sender could evade the quota by sending headers first.
        """
        org, header = self._org_of(RecordId(delta.header.leaf)), delta.header
        size = size_of_body(header.kind, size)
        if org is None:
            return ""
        count = self._counts.get(org, {}).get(header.namespace, Count())
        is_forget = header.kind == Kind.FORGET
        return self._lacks_bytes(
            count, header.namespace, size, is_forget=is_forget
        ) or self._lacks_share(org, (header.kind,), size)

    def _lacks_bytes(self, count: Count, namespace: str, size: int, *, is_forget: bool) -> str:
        most = self._config.namespace_bytes_max
        if count.taken_by(is_forget=is_forget) + size <= most:
            return ""
        what = "bytes of forgets" if is_forget else "bytes"
        return f"{most} {what} in {namespace} (quota_namespace_mib_max)"

    def _lacks_share(self, org: Inception, kinds: Sequence[int], size: int) -> str:
        resource = self.short_resource(org, kinds, size)
        if resource is None:
            return ""
        share = self.guaranteed_index_bytes if resource is Resource.INDEX else self.guaranteed_bytes
        return f"the limit of {share} bytes per organisation as {_SHORTAGES[resource]}"

    def short_resource(self, org: Inception, kinds: Sequence[int], size: int) -> Resource | None:
        """The resource that is short, and of which some deltas would exceed the share."""
        if self._org_count < 2 or self._usage.is_full:  # a full store refuses by itself
            return None
        is_own = org == self._own_org
        capacity = self._usage.bytes_max if is_own else self.capacity_bytes
        used = self._usage.bytes_used + self.unobserved_bytes
        # A run is checked as a whole, so all but its last delta count as used.
        if used + size - size // len(kinds) > self._unreserved(capacity):
            share = self._share_of(capacity)
            is_above = self._taken(org, is_forget=kinds[0] == Kind.FORGET) + size > share
            if is_above and (not is_own or used + size + self._owed_to_others(share) > capacity):
                return Resource.STORE if capacity == self._usage.bytes_max else Resource.DISK
        if not is_own and self._exceeds_index_share(org, size) and _is_indexed(kinds):
            return Resource.INDEX
        return None

    def _exceeds_index_share(self, org: Inception, size: int) -> bool:
        if (index := self._space.index) is None:
            return False
        needed = INDEX_BYTES_PER_BYTE * size
        used = sum(index.org_bytes.values()) + self._index_forecast.total_bytes
        taken = index.org_bytes.get(org, 0) + self._index_forecast.bytes_of(org)
        is_short = used + needed > self._unreserved(index.bytes_max)
        return is_short and taken + needed > self.guaranteed_index_bytes

    def _taken(self, org: Inception, *, is_forget: bool) -> int:
        taken = self._totals.get(org, Count()).taken_by(is_forget=is_forget)
        taken += 0 if is_forget else self.cut_off_bytes.get(org, 0)
        return taken + self._record_bytes.get(org, 0)

    def _owed_to_others(self, share: int) -> int:
        """The unused part of the other organisations' shares."""
        used = sum(
            min(share, self._taken(org, is_forget=is_forget))
            for org in self._totals
            if org != self._own_org
            for is_forget in (False, True)
        )
        return 2 * share * (self._org_count - 1) - used

    def _unreserved(self, capacity: int) -> int:
        return capacity * (FULL - self._config.reserved_permille) // FULL

    def reserved_per_org(self, capacity: int) -> int:
        """What is reserved for one organisation, of a resource of this size."""
        return capacity * self._config.reserved_permille // FULL // self._org_count

    def _share_of(self, capacity: int) -> int:
        return capacity if self._org_count < 2 else self.reserved_per_org(capacity) // 2

    @property
    def capacity_bytes(self) -> int:
        """The size that the store can reach, within its limit and on its volume."""
        # The volume holds the graph twice, and four bytes for each byte of capacity.
        on_disk = self._space.disk_capacity_bytes - self._graph_forecast.total_bytes // 2
        return min(self._usage.bytes_max, max(0, on_disk))

    @property
    def guaranteed_bytes(self) -> int:
        """The bytes that every organisation can always use. Forgets get the same amount again."""
        return self._share_of(self.capacity_bytes)

    @property
    def guaranteed_index_bytes(self) -> int:
        """The index memory that every organisation can always use; 0 without an embedded index."""
        return self.reserved_per_org(self._space.index.bytes_max) if self._space.index else 0

    @property
    def unobserved_bytes(self) -> int:
        """The charges that the last measurement of the store does not include."""
        return self.charged_bytes - self._observed_charged_bytes

    def is_outdated(self, org_count: int) -> bool:
        """Whether `observe` should not wait for its next regular call."""
        has_grown = self.unobserved_bytes * _OBSERVE_DIVISOR > self.capacity_bytes
        return has_grown or org_count > self._org_count

    def totals(self) -> list[tuple[Inception, Count]]:
        """Each organisation's total usage, sorted by its inception."""
        return sorted(self._totals.items())

    # Updates.

    def observe(
        self,
        usage: Usage,
        org_count: int,
        space: Space = UNLIMITED,
        last_row: int = 0,
        in_flight_bytes: int = 0,
    ) -> None:
        """Records how full the resources are, and how many organisations share them.

        `in_flight_bytes` of the charges are not committed yet, so `usage` lacks them.
        """
        if space.index is not None:
            if self._space.index is None:
                self._start_forecast()
            self._index_forecast.observe(space.index.row, last_row, is_writing=in_flight_bytes > 0)
        self._graph_forecast.observe(space.graph_row, last_row, is_writing=in_flight_bytes > 0)
        self._usage = usage
        self._space = space
        self._org_count = max(1, org_count)
        self._observed_charged_bytes = self.charged_bytes - in_flight_bytes

    def _start_forecast(self) -> None:
        """After a start, the whole store counts as unindexed until the index has caught up.

        Most of it usually is indexed, so it counts at the rate for prose, a third of the highest.
        """
        self._index_forecast = Forecast(INDEX_BYTES_PER_BYTE)
        for org, count in self._totals.items():
            self._index_forecast.charge(org, count.taken_by(is_forget=False) // 3)

    def charge(self, org: Inception, run: Run) -> None:
        """Charges for an admitted run."""
        self._note_growth(org, run.kinds, self._count(org, run, 1))

    def _note_growth(self, org: Inception, kinds: Sequence[int], size: int) -> None:
        self.charged_bytes += size
        if _is_indexed(kinds):
            self._index_forecast.charge(org, size)
        if Kind.LINK in kinds or Kind.ENTITY in kinds:
            self._graph_forecast.charge(org, size)

    def charge_record(self, org: Inception, bytes_count: int, count: int = 1) -> None:
        """Charges for `count` stored trust records with `bytes_count` bytes in total."""
        size = bytes_count + count * ROW_BYTES
        self._record_bytes[org] = self._record_bytes.get(org, 0) + size
        self.charged_bytes += max(0, size)

    def refund(self, org: Inception, run: Run) -> None:
        """Reverses `charge` for a run that will not be stored."""
        self._count(org, run, -1)

    def _count(self, org: Inception, run: Run, sign: int) -> int:
        """Adds a run to the usage, or with a `sign` of -1 removes it. Returns its size."""
        header, size = run.first, size_of_run(run)
        logs, entities = int(header.sequence == 1), run.kinds.count(Kind.ENTITY)
        counted = Count(size, size if header.kind == Kind.FORGET else 0, logs, entities)
        self._add(org, header.namespace, counted, sign)
        self._unsaved_count += run.count
        return size

    def release(
        self, delta: Delta, bytes_count: int, *, is_cut: bool, row: int | None = None
    ) -> None:
        """Refunds an erased body or, with `is_cut`, a whole delta that was cut off from its log.

        `row` is its row in the store, or None if it was not stored yet.
        """
        org = self._org_of(RecordId(delta.header.leaf))
        if org is None:
            return
        if bytes_count < 0:  # a body that arrives after its header
            self._note_growth(org, (delta.header.kind,), -bytes_count)
        released = _counted(delta, bytes_count, is_whole=is_cut)
        self._add(org, delta.header.namespace, released, -1)
        self._unsaved_count += 1
        self._record_removal(org, delta.header.namespace, row, released)

    def move(self, held: Held) -> None:
        """Removes a delta from the checkpoint, because `recover` will count its new row."""
        org = self._org_of(RecordId(held.delta.header.leaf))
        if org is not None:
            moved = _counted(held.delta, size_of(held.delta), is_whole=True)
            self._record_removal(org, held.delta.header.namespace, held.row, moved)

    def _record_removal(
        self, org: Inception, namespace: str, row: int | None, count: Count
    ) -> None:
        if row is not None and row <= self._checkpoint_row:
            self._removed.setdefault(org, {}).setdefault(namespace, Count()).add(count, 1)
            self._is_removed_unsaved = True

    def _add(self, org: Inception, namespace: str, counted: Count, sign: int) -> None:
        spaces = self._counts.setdefault(org, {})
        count = spaces[namespace] = spaces.get(namespace) or Count()
        count.add(counted, sign)
        if not count.bytes_count and count == Count():  # frees a namespace slot
            del spaces[namespace]
        total = self._totals[org] = self._totals.get(org) or Count()
        total.add(counted, sign)

    # Checkpoints.

    def recover(self, reader: StoreReader) -> None:
        """Loads the checkpoint and counts the later rows. Also used after a failed write."""
        self._counts, self._totals, self._removed = {}, {}, {}
        row, counts = _parse_kept(reader.meta(META))
        for org, kept in groupby(counts, key=itemgetter(0)):
            spaces = self._counts.setdefault(Inception(org), {})
            spaces.update((each[1], Count(*each[2:])) for each in kept)
        self._totals = {org: _sum(spaces.values()) for org, spaces in self._counts.items()}
        self._checkpoint_row = row
        for org, namespace, *numbers in _parse_kept(reader.meta(GIVEN_META))[1]:
            self._add(Inception(org), namespace, Count(*numbers), -1)
            self._removed.setdefault(Inception(org), {})[namespace] = Count(*numbers)
        while page := reader.rows_after(Row(row), _PAGE):
            for held in page:
                org = self._org_of(RecordId(held.delta.header.leaf))
                if org is not None:
                    self._count(org, Alone(held.delta, None), 1)
                row = held.row
        self._observed_charged_bytes = self.charged_bytes

    def load(self, reader: StoreReader) -> None:
        """`recover` at a start. A long recount, as after a restore, makes a checkpoint due."""
        self.recover(reader)
        self._unsaved_count = max(0, reader.last_row() - self._checkpoint_row)

    def snapshot(self, reader: StoreReader) -> tuple[PutMeta, ...]:
        """The writes for a new checkpoint, if `snapshot_every_count` changes have accumulated.

        A checkpoint may count only durable rows, so call this when no write is in flight.
        """
        size = sum(map(len, self._counts.values()))
        if self._unsaved_count < max(self._config.snapshot_every_count, size // _COUNTS_PER_DELTA):
            return ()
        self._unsaved_count, self._checkpoint_row = 0, int(reader.last_row())
        self._removed, self._is_removed_unsaved = {}, False
        return (self._note(META, self._counts), self._note(GIVEN_META, self._removed))

    def removal_writes(self) -> tuple[PutMeta, ...]:
        """The write that records removals from checkpointed rows. Commit it with the removals."""
        if not self._is_removed_unsaved:
            return ()
        self._is_removed_unsaved = False
        return (self._note(GIVEN_META, self._removed),)

    def _note(self, name: str, noted: _Counts) -> PutMeta:
        counts: tuple[tuple[Any, ...], ...] = tuple(
            (
                bytes(org),
                namespace,
                count.bytes_count,
                count.forget_bytes,
                count.logs,
                count.entities,
            )
            for org, spaces in sorted(noted.items())
            for namespace, count in spaces.items()
        )
        return PutMeta(name, encode((self._checkpoint_row, counts)))


def _is_indexed(kinds: Sequence[int]) -> bool:
    return any(kind in _INDEXED_KINDS for kind in kinds)


def _parse_kept(kept: bytes | None) -> tuple[int, tuple[tuple[Any, ...], ...]]:
    """A checkpoint's row and counts, or (0, ()) if it is absent or damaged."""
    try:
        row, counts = decode_untrusted(kept or b"", _KEPT, bytes_max=_KEPT_BYTES_MAX)
    except MalformedFrame:
        return 0, ()
    return int(row), counts


def _sum(counts: Collection[Count]) -> Count:
    return Count(
        sum(each.bytes_count for each in counts),
        sum(each.forget_bytes for each in counts),
        sum(each.logs for each in counts),
        sum(each.entities for each in counts),
    )


def _counted(delta: Delta, bytes_count: int, *, is_whole: bool) -> Count:
    """The usage of `bytes_count` bytes of a delta; with `is_whole`, its log and entity too."""
    header = delta.header
    return Count(
        bytes_count,
        bytes_count if header.kind == Kind.FORGET else 0,
        int(is_whole and header.sequence == 1),
        int(is_whole and header.kind == Kind.ENTITY),
    )


def size_of(delta: Delta) -> int:
    """The bytes charged for a delta."""
    return size_of_run(Alone(delta, None))


def size_of_run(run: Run) -> int:
    """The bytes charged for a run."""
    size = run.bytes_count + ROW_BYTES * run.count
    if run.first.kind != Kind.FORGET:
        return size
    body = len(run.opening.body)
    return size - body + size_of_body(Kind.FORGET, body)


def size_of_draft(draft: Draft, body_bytes: int) -> int:
    """The bytes charged for a draft, apart from a header without parents."""
    parent_bytes = (DIGEST_BYTES + 2) * len(draft.parents)
    return size_of_body(draft.kind, body_bytes) + parent_bytes + ROW_BYTES


def size_of_body(kind: int, bytes_count: int) -> int:
    """The bytes charged for a body. A forget also pays for one entry per target."""
    entries = bytes_count // DIGEST_BYTES if kind == Kind.FORGET else 0
    return bytes_count + ROW_BYTES * entries
