"""Storage quotas per organisation (ingress step 13).

Each delta is charged to its author's organisation. Three limits apply: bytes, logs and entities per
namespace; the number of namespaces; and, when the store is nearly full, a guaranteed share.
`reserved_permille` of the store is divided equally between organisations and the rest is first
come, first served.

Usage is checkpointed with the last row counted, and later rows are recounted at start. Removals
below the checkpoint are recorded in the transaction that makes them. Forgets have a separate
allowance of the same size, so an organisation at its quota can still forget.
"""

from __future__ import annotations

from dataclasses import astuple, dataclass
from typing import Any, Final, Protocol, TypeAlias

from hive.errors import ConfigError, MalformedFrame
from hive.memory.delta import Delta, Kind
from hive.memory.log import Held
from hive.memory.run import Alone, Run
from hive.protocol.ports import PutMeta, Row, StoreReader, Usage
from hive.wire.codec import Array, Fields, Integer, Octets, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Inception, RecordId

META: Final = "shares"
GIVEN_META: Final = "shares-given"
NOTHING_COUNTED: Final = (PutMeta(META, b""), PutMeta(GIVEN_META, b""))
"""Has the whole store counted anew at its next start."""
ROW_BYTES: Final = 200
"""What an entry takes beside header and body, in indexes and proofs; an estimate."""
FULL: Final = 1_000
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
_Counts: TypeAlias = dict[Inception, dict[str, "Count"]]


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaConfig:
    """How much one organisation may take of this node's store."""

    namespace_bytes_max: int = 1 << 40
    """Bytes of one organisation in one namespace. Less bounds one topic. Sane: 1 MiB–1 TiB."""
    namespace_logs_max: int = 65_536
    """Logs (author and node) of one organisation in one namespace. Sane: 16–2^20."""
    namespace_entities_max: int = 1 << 20
    """Entities that one organisation names in one namespace. Sane: 1,024–2^24."""
    org_namespaces_max: int = 4_096
    """Namespaces that one organisation writes to; each costs some 200 B of memory."""
    reserved_permille: int = 250
    """The part of the store that is kept for equal shares of all organisations. More guarantees
    more to each, less leaves more to whoever comes first. Sane: 100–750."""
    snapshot_every_count: int = 1_024
    """Deltas between two notes of the counts; more costs a longer start. Sane: 256–65,536."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if getattr(self, name) < 1:
                raise ConfigError(f"{name} must be positive")
        if self.reserved_permille >= FULL:
            raise ConfigError("reserved_permille must be between 1 and 999")


@dataclass(slots=True)
class Count:
    """What an organisation has in a namespace, or altogether; `forget_bytes` are of the bytes."""

    bytes_count: int = 0
    forget_bytes: int = 0
    logs: int = 0
    entities: int = 0

    def add(self, other: Count, sign: int) -> None:
        """More, or less where `sign` is -1; never under nothing."""
        self.bytes_count = max(0, self.bytes_count + sign * other.bytes_count)
        self.forget_bytes = max(0, self.forget_bytes + sign * other.forget_bytes)
        self.logs = max(0, self.logs + sign * other.logs)
        self.entities = max(0, self.entities + sign * other.entities)

    def taken_by(self, *, is_forget: bool) -> int:
        """The bytes in forgets, or in all else."""
        return self.forget_bytes if is_forget else self.bytes_count - self.forget_bytes


class _OrgOf(Protocol):
    def __call__(self, leaf: RecordId, /) -> Inception | None: ...


class StorageQuotas:
    """Who takes how much of one store."""

    def __init__(self, config: QuotaConfig, org_of: _OrgOf) -> None:
        self._config = config
        self._org_of = org_of
        self._counts: _Counts = {}
        self._noted_row = 0
        self._given: _Counts = {}
        """What left rows up to the noted one since they were counted there."""
        self._is_given_new = False
        self._totals: dict[Inception, Count] = {}
        self._record_bytes: dict[Inception, int] = {}
        self.cut_off_bytes: dict[bytes, int] = {}
        """What each organisation's cut-off deltas take. Forking must not free its share."""
        self._usage = Usage(0, 1)
        self._org_count = 1
        self._since_usage = 0
        self._unsaved_count = 0

    # What is asked.

    def lack(self, org: Inception, run: Run) -> str:
        """What this run would exceed, "" where there is room."""
        header, size = run.first, size_of_run(run)
        is_forget = header.kind == Kind.FORGET  # these are never joined
        config, times = self._config, 1 + is_forget
        spaces = self._counts.get(org, {})
        count = spaces.get(header.namespace)
        if count is None:
            if len(spaces) >= times * config.org_namespaces_max:
                return f"{times * config.org_namespaces_max} namespaces"
            count = Count()
        if lack := self._lacks_bytes(count, header.namespace, size, is_forget=is_forget):
            return lack
        if header.sequence == 1 and count.logs >= times * config.namespace_logs_max:
            return f"{times * config.namespace_logs_max} logs in {header.namespace}"
        entities = run.kinds.count(Kind.ENTITY)
        if entities and count.entities + entities > config.namespace_entities_max:
            return f"{config.namespace_entities_max} entities in {header.namespace}"
        return self._lacks_share(org, size, is_forget=is_forget)

    def lack_of_body(self, delta: Delta, size: int) -> str:
        """What the body of a delta that is held without it would exceed, "" where there is room.

        Else headers alone would pass, and bodies of any size after them.
        """
        org, header = self._org_of(RecordId(delta.header.leaf)), delta.header
        size = size_of_body(header.kind, size)
        if org is None:
            return ""
        count = self._counts.get(org, {}).get(header.namespace, Count())
        is_forget = header.kind == Kind.FORGET
        return self._lacks_bytes(
            count, header.namespace, size, is_forget=is_forget
        ) or self._lacks_share(org, size, is_forget=is_forget)

    def _lacks_bytes(self, count: Count, namespace: str, size: int, *, is_forget: bool) -> str:
        most = self._config.namespace_bytes_max
        if count.taken_by(is_forget=is_forget) + size <= most:
            return ""
        return f"{most} bytes {'of forgets ' if is_forget else ''}in {namespace}"

    def _lacks_share(self, org: Inception, size: int, *, is_forget: bool) -> str:
        """Fairness: where the open part is taken, only who is within its share goes on."""
        if self._org_count < 2 or self._usage.is_full:  # alone; or full: the store says so itself
            return ""
        most = self._usage.bytes_max
        used = self._usage.bytes_used + self._since_usage
        if used * FULL <= most * (FULL - self._config.reserved_permille):
            return ""
        taken = self._totals.get(org, Count()).taken_by(is_forget=is_forget)
        taken += 0 if is_forget else self.cut_off_bytes.get(org, 0)
        share = self.guaranteed_bytes
        if taken + self._record_bytes.get(org, 0) + size <= share:
            return ""
        return f"the limit of {share} bytes per organisation that applies as the store fills up"

    @property
    def guaranteed_bytes(self) -> int:
        """What every organisation may take whatever the others took, and again for forgets."""
        if self._org_count < 2:
            return self._usage.bytes_max
        reserved = self._usage.bytes_max * self._config.reserved_permille // FULL
        return reserved // self._org_count // 2

    def totals(self) -> list[tuple[Inception, Count]]:
        """What each organisation takes altogether, sorted by its name."""
        return sorted(self._totals.items())

    def by_namespace(self, org: Inception) -> list[tuple[str, Count]]:
        """What an organisation takes in each namespace, sorted."""
        return sorted(self._counts.get(org, {}).items())

    # What happened.

    def observe(self, usage: Usage, org_count: int) -> None:
        """How full the store is now, and how many organisations share it."""
        self._usage, self._org_count, self._since_usage = usage, max(1, org_count), 0

    def charge(self, org: Inception, run: Run) -> None:
        """A run was admitted."""
        self._count(org, run, 1)
        self._since_usage += size_of_run(run)

    def charge_record(self, org: Inception, bytes_count: int, count: int = 1) -> None:
        """Charges for `count` stored trust records with `bytes_count` bytes in total."""
        size = bytes_count + count * ROW_BYTES
        self._record_bytes[org] = self._record_bytes.get(org, 0) + size
        self._since_usage += size

    def refund(self, org: Inception, run: Run) -> None:
        """A run that was charged for will not be stored."""
        self._count(org, run, -1)

    def _count(self, org: Inception, run: Run, sign: int) -> None:
        header, size = run.first, size_of_run(run)
        logs, entities = int(header.sequence == 1), run.kinds.count(Kind.ENTITY)
        counted = Count(size, size if header.kind == Kind.FORGET else 0, logs, entities)
        self._add(org, header.namespace, counted, sign)
        self._unsaved_count += run.count

    def release(
        self, delta: Delta, bytes_count: int, *, is_cut: bool, row: int | None = None
    ) -> None:
        """A body was erased, or with `is_cut` the whole delta was taken out of its log; `row` is
        where it lay, None where it was not stored yet."""
        org = self._org_of(RecordId(delta.header.leaf))
        if org is None:
            return
        released = _counted(delta, bytes_count, is_whole=is_cut)
        self._add(org, delta.header.namespace, released, -1)
        self._unsaved_count += 1
        self._give(org, delta.header.namespace, row, released)

    def move(self, held: Held) -> None:
        """A delta gets a new row, and is counted there when a peer starts."""
        org = self._org_of(RecordId(held.delta.header.leaf))
        if org is not None:
            moved = _counted(held.delta, size_of(held.delta), is_whole=True)
            self._give(org, held.delta.header.namespace, held.row, moved)

    def _give(self, org: Inception, namespace: str, row: int | None, count: Count) -> None:
        if row is not None and row <= self._noted_row:
            self._given.setdefault(org, {}).setdefault(namespace, Count()).add(count, 1)
            self._is_given_new = True

    def _add(self, org: Inception, namespace: str, counted: Count, sign: int) -> None:
        spaces = self._counts.setdefault(org, {})
        count = spaces.setdefault(namespace, Count())
        count.add(counted, sign)
        if count == Count():  # nothing is left there, and the organisation may begin another
            del spaces[namespace]
        self._totals.setdefault(org, Count()).add(counted, sign)

    # What is kept.

    def recover(self, reader: StoreReader) -> None:
        """Counts as kept, and what arrived since; so too after a write failed."""
        self._counts, self._totals, self._given = {}, {}, {}
        row, counts = _parse_kept(reader.meta(META))
        for org, namespace, *numbers in counts:
            self._add(Inception(org), namespace, Count(*numbers), 1)
        self._noted_row = row
        for org, namespace, *numbers in _parse_kept(reader.meta(GIVEN_META))[1]:
            self._add(Inception(org), namespace, Count(*numbers), -1)
            self._given.setdefault(Inception(org), {})[namespace] = Count(*numbers)
        while page := reader.rows_after(Row(row), _PAGE):
            for held in page:
                org = self._org_of(RecordId(held.delta.header.leaf))
                if org is not None:
                    self.charge(org, Alone(held.delta, None))
                row = held.row
        self._since_usage = 0

    def snapshot(self, reader: StoreReader) -> tuple[PutMeta, ...]:
        """The counts to be kept, where enough happened since the last time.

        Only what is durable may be counted up to the row that is named: the caller asks when
        nothing is on its way to the disk.
        """
        if self._unsaved_count < self._config.snapshot_every_count:
            return ()
        self._unsaved_count, self._noted_row = 0, int(reader.last_row())
        self._given, self._is_given_new = {}, False
        return (self._note(META, self._counts), self._note(GIVEN_META, self._given))

    def given(self) -> tuple[PutMeta, ...]:
        """What is to be kept with writes that take something out of noted rows."""
        if not self._is_given_new:
            return ()
        self._is_given_new = False
        return (self._note(GIVEN_META, self._given),)

    def _note(self, name: str, noted: _Counts) -> PutMeta:
        counts: tuple[tuple[Any, ...], ...] = tuple(
            (bytes(org), namespace, *astuple(count))
            for org, spaces in sorted(noted.items())
            for namespace, count in sorted(spaces.items())
        )
        return PutMeta(name, encode((self._noted_row, counts)))


def _parse_kept(kept: bytes | None) -> tuple[int, tuple[tuple[Any, ...], ...]]:
    """The row and the counts of a note; none where there is none."""
    try:
        row, counts = decode_untrusted(kept or b"", _KEPT, bytes_max=_KEPT_BYTES_MAX)
    except MalformedFrame:
        return 0, ()
    return int(row), counts


def _counted(delta: Delta, bytes_count: int, *, is_whole: bool) -> Count:
    """What so many bytes of a delta are counted for; with `is_whole` the log and entity too."""
    header = delta.header
    return Count(
        bytes_count,
        bytes_count if header.kind == Kind.FORGET else 0,
        int(is_whole and header.sequence == 1),
        int(is_whole and header.kind == Kind.ENTITY),
    )


def size_of(delta: Delta) -> int:
    """What a delta is counted for, in bytes."""
    return size_of_run(Alone(delta, None))


def size_of_run(run: Run) -> int:
    """What a run is counted for, in bytes."""
    size = run.bytes_count + ROW_BYTES * run.count
    if run.first.kind != Kind.FORGET:
        return size
    body = len(run.opening.body)
    return size - body + size_of_body(Kind.FORGET, body)


def size_of_body(kind: int, bytes_count: int) -> int:
    """What a body of so many bytes is counted for: every target of a forget has an entry."""
    entries = bytes_count // DIGEST_BYTES if kind == Kind.FORGET else 0
    return bytes_count + ROW_BYTES * entries
