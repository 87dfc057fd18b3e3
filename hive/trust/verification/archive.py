"""An index of stored trust records, so that a node reads only those that it needs.

A store keeps every record that a delta cites, two per agent and day. A *series* is one identity's
renewals under one key. The index is an ordered map that the store derives from its records:

    A order id             roots, organisations, issuers and revocations
    P revocation number id the range of chains that a page of a seal answers for
    R series start id      node, agent and session records
    K key series           the series of a key
    M name series          the series of a node's or agent's name, and of its inception in hex
    N series               the series of nodes
    E inception            the id of the first stored record of a node
    O org                  the number and size of its leaves, and the number of its series
    H org hour             how many of its node and agent records start in an hour

The index only locates records. `TrustState` verifies them before it holds them again.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from struct import Struct
from typing import Final, NamedTuple, Protocol

from hive.errors import MalformedFrame
from hive.trust import links
from hive.trust.envelope import Signed, parse_untrusted
from hive.trust.records import DAY_MS, HOUR_MS, AgentRecord, NodeRecord, SessionRecord
from hive.trust.seals.paged_seals import PageRange, SealPage
from hive.wire.ids import DIGEST_BYTES, Digest, Inception, RecordId, digest
from hive.wire.schema import Record

_TAG_BYTES: Final = 16
_USAGE: Final = Struct(">3Q")


class OrgUsage(NamedTuple):
    """An organisation's stored node, agent and session records."""

    record_count: int = 0
    bytes_count: int = 0
    member_count: int = 0
    """Nodes and agents; one that rotated counts once per key."""


class IndexedRecords(Protocol):
    """The part of a store that holds trust records."""

    def record(self, id: RecordId) -> bytes | None:
        """The envelope of one stored trust record."""

    def record_index(
        self, prefix: bytes, *, descending: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        """The index entries under a prefix, in key order and without the prefix; read lazily."""


def parse_stored(envelope: bytes | None) -> Signed[Record] | None:
    """None for a missing or damaged entry, which is skipped as in every read of a store."""
    try:
        return parse_untrusted(envelope) if envelope else None
    except MalformedFrame:
        return None


def index_entries(
    order: int,
    envelope: bytes,
    get: Callable[[bytes], bytes | None],
    org_of: Callable[[RecordId], bytes | None],
) -> dict[bytes, bytes]:
    """The entries that a newly stored record adds or replaces. `get` reads the index."""
    signed = parse_stored(envelope)
    if signed is None:
        return {}
    record = signed.record
    if isinstance(record, SealPage):
        place = b"P" + record.revocation + record.page.number.to_bytes(4) + signed.id
        low, high = record.page.chain_range()
        return {place: low.ljust(DIGEST_BYTES, b"\0") + high}
    if not isinstance(record, NodeRecord | AgentRecord | SessionRecord):
        return {b"A" + order.to_bytes(8) + signed.id: b""}
    member = None if isinstance(record, SessionRecord) else record
    key, org = record.key.digest, links.org_of(signed) or org_of(signed.id) or b""
    series = series_of_record(record)
    entries = {b"R" + series + record.not_before_ms.to_bytes(8) + signed.id: b""}
    if is_new := get(b"K" + key + series) is None:
        entries[b"K" + key + series] = b""
        for name in (member.name, member.inception.hex()) if member else ():
            entries[b"M" + _tag(name.encode()) + series] = b""
        if isinstance(record, NodeRecord):
            entries[b"N" + series] = b""
            entries[b"E" + record.inception] = get(b"E" + record.inception) or signed.id
    if member:
        hour = b"H" + org + (record.not_before_ms // HOUR_MS).to_bytes(8)
        entries[hour] = (int.from_bytes(get(hour) or b"") + 1).to_bytes(8)
    count, size, members = _usage(get(b"O" + org))
    members += is_new and member is not None
    entries[b"O" + org] = _USAGE.pack(count + 1, size + len(envelope), members)
    return entries


def series_of_record(record: NodeRecord | AgentRecord | SessionRecord) -> bytes:
    """The id of a record's series. It covers the identity too, as any org can attest any key."""
    member = None if isinstance(record, SessionRecord) else record
    who = member.inception + f"{member.generation} {member.name}".encode() if member else b""
    return _tag(record.key.digest + who)


def removed_entries(
    order: int,
    envelope: bytes,
    under: Callable[[bytes], Iterator[tuple[bytes, bytes]]],
    org_of: Callable[[RecordId], bytes | None],
) -> dict[bytes, bytes | None]:
    """The entries that deleting a record replaces, or deletes (None). `under` reads the index."""
    signed = parse_stored(envelope)
    if signed is None:
        return {}
    record = signed.record
    if not isinstance(record, NodeRecord | AgentRecord | SessionRecord):
        return {b"A" + order.to_bytes(8) + signed.id: None}

    def get(key: bytes) -> bytes:
        return dict(under(key)).get(b"", b"")

    def others(series: bytes) -> Iterator[bytes]:
        return (key for key, _ in under(b"R" + series) if not key.endswith(signed.id))

    member = None if isinstance(record, SessionRecord) else record
    series, org = series_of_record(record), links.org_of(signed) or org_of(signed.id) or b""
    gone = [b"R" + series + record.not_before_ms.to_bytes(8) + signed.id]
    if is_last := next(others(series), None) is None:
        names = (member.name, member.inception.hex()) if member else ()
        gone += [b"K" + record.key.digest + series, b"N" + series]
        gone += [b"M" + _tag(name.encode()) + series for name in names]
    entries: dict[bytes, bytes | None] = dict.fromkeys(gone)
    if isinstance(record, NodeRecord) and get(b"E" + record.inception) == signed.id:
        own = [each for each, _ in under(b"M" + _tag(record.inception.hex().encode()))]
        first = min((key for each in own if (key := next(others(each), None))), default=None)
        entries[b"E" + record.inception] = first and first[-DIGEST_BYTES:]
    if member:
        hour = b"H" + org + (record.not_before_ms // HOUR_MS).to_bytes(8)
        left = int.from_bytes(get(hour)) - 1
        entries[hour] = left.to_bytes(8) if left > 0 else None
    count, size, members = _usage(get(b"O" + org))
    usage = count - 1, size - len(envelope), members - (is_last and member is not None)
    entries[b"O" + org] = _USAGE.pack(*(max(0, each) for each in usage))
    return entries


def name_tag(name: str) -> bytes:
    """What the index has in place of a name, or of an inception in hex."""
    return _tag(name.encode(errors="replace"))


def _tag(value: bytes) -> bytes:
    return digest("hive/record-index", value)[:_TAG_BYTES]


def _usage(value: bytes | None) -> OrgUsage:
    return OrgUsage(*_USAGE.unpack(value)) if value and len(value) == _USAGE.size else OrgUsage()


class RecordArchive:
    """Queries on the index of one store."""

    def __init__(self, store: IndexedRecords) -> None:
        self._store = store

    def _keys(self, prefix: bytes, *, descending: bool = False) -> Iterator[bytes]:
        return (key for key, _ in self._store.record_index(prefix, descending=descending))

    def _records(self, prefix: bytes, *, descending: bool = False) -> Iterator[Signed[Record]]:
        for key in self._keys(prefix, descending=descending):
            if signed := parse_stored(self._store.record(RecordId(key[-DIGEST_BYTES:]))):
                yield signed

    def authorities(self) -> Iterator[Signed[Record]]:
        """Roots, organisations, issuers and revocations, in order of admission."""
        return self._records(b"A")

    def seal_pages(self, revocation: RecordId) -> Iterator[PageRange]:
        """The stored pages of a paged revocation. Reads no record."""
        for key, chains in self._store.record_index(b"P" + revocation):
            low, high = chains[:DIGEST_BYTES], chains[DIGEST_BYTES:]
            yield PageRange(low, high, int.from_bytes(key[:4]), RecordId(key[4:]))

    def node_series(self) -> Iterator[bytes]:
        return self._keys(b"N")

    def series_of(self, key: Digest) -> Iterator[bytes]:
        return self._keys(b"K" + key)

    def series_named(self, name: str) -> Iterator[bytes]:
        """The series of every node and agent with this name, or this inception in hex."""
        return self._keys(b"M" + name_tag(name))

    def named_series(self) -> Iterator[tuple[bytes, bytes]]:
        """Each `name_tag` of a node or agent, with its series."""
        return ((key[:_TAG_BYTES], key[_TAG_BYTES:]) for key in self._keys(b"M"))

    def has_series(self, series: bytes) -> bool:
        return next(self._keys(b"R" + series), None) is not None

    def series_held(self, holds: Callable[[Digest], bool]) -> Iterator[bytes]:
        """The series whose key passes a test. Reads one short entry per key, and no record."""
        keys = self._keys(b"K")
        return (key[DIGEST_BYTES:] for key in keys if holds(Digest(key[:DIGEST_BYTES])))

    def oldest(self, series: bytes) -> Signed[Record] | None:
        return next(self._records(b"R" + series), None)

    def newest(
        self, series: bytes, counts: Callable[[RecordId], object] = lambda id: True
    ) -> list[Signed[Record]]:
        """A series' latest record, then the latest that passes `counts` if that is another one."""
        found: list[Signed[Record]] = []
        for signed in self._records(b"R" + series, descending=True):
            found[1:] = [signed]
            if counts(signed.id):
                break
        return found

    def current(
        self, series: bytes, now_ms: int, counts: Callable[[RecordId], object] = lambda id: True
    ) -> list[Signed[Record]]:
        """The records that may be valid now or later, oldest first.

        The last older record that passes `counts` comes first, so an offline member stays known.
        """
        found = []
        for signed in self._records(b"R" + series, descending=True):
            found.append(signed)
            if getattr(signed.record, "not_before_ms", 0) < now_ms - DAY_MS and counts(signed.id):
                break
        return found[::-1]

    def first_of_node(self, node: Inception) -> Signed[Record] | None:
        """The record with which a node first entered this store."""
        for _, id in self._store.record_index(b"E" + node):
            return parse_stored(self._store.record(RecordId(id)))
        return None

    def usage(self, org: bytes) -> OrgUsage:
        return _usage(dict(self._store.record_index(b"O" + org)).get(b""))

    def member_record_count(self) -> int:
        """How many node, agent and session records are stored."""
        return sum(_usage(value).record_count for _, value in self._store.record_index(b"O"))

    def issued_since(self, org: bytes, since_ms: int) -> int:
        """How many node and agent records start after the hour that contains `since_ms`."""
        total = 0
        for hour, count in self._store.record_index(b"H" + org, descending=True):
            if int.from_bytes(hour) <= since_ms // HOUR_MS:
                break
            total += int.from_bytes(count)
        return total
