"""Anchors, and their index by author log.

An anchor commits to the head of one author log. It holds hashes in place of the log's id, the
delta's id and the namespace's name. It does show who wrote how much under which owned prefix, and
a namespace's name can be confirmed by guessing it.

The index is derived from the whole governance log and lives on disk. Each row records the frontier
at the time of anchoring: the anchored deltas appear only in as-of answers for later times. The
index covers the prefixes that this node's organisation may hold, and is rebuilt if those grow.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from functools import lru_cache
from typing import Annotated, ClassVar, Final

from hive.errors import DamagedMetadata
from hive.protocol.certified_log.entries import PAYLOAD_BYTES_MAX, Command
from hive.protocol.certified_log.ledger import Ledger
from hive.protocol.certified_log.storage import PREFIX, R, Storage
from hive.protocol.fields import Id, Number
from hive.protocol.limits.bounded import BoundedMap
from hive.trust.capability import NAME_BYTES_MAX, REGION_COUNT_MAX, covers_namespace
from hive.trust.records import OrgRecord
from hive.trust.verification.state import TrustState
from hive.wire.codec import Array, Flag, Integer, Octets, Text
from hive.wire.ids import NAMESPACE_BYTES_MAX, ZERO_DIGEST, RecordId, digest
from hive.wire.schema import Many, Part, Record, part, record

ANCHOR: Final = "anchor"
CLOSE: Final = "close"
ANCHOR_COUNT_MAX: Final = 64
TAG_BYTES: Final = 16
ENTRIES_PER_STEP: Final = 16
ANCHORS_PER_STEP: Final = 1_024
INDEX: Final = "anchor-index"
GROUP_BITS: Final = 32
CACHED_PATH_COUNT: Final = 4_096


def tag_of(federation: bytes, namespace: str) -> bytes:
    """The blinded name of a namespace."""
    return digest("hive/namespace-tag", federation + namespace.encode())[:TAG_BYTES]


@lru_cache(maxsize=1_024)
def path_of(federation: bytes, namespace: str) -> tuple[bytes, ...]:
    """The tags of a namespace's ancestors, and its own last."""
    names = namespace.split("/")
    return tuple(tag_of(federation, "/".join(names[: n + 1])) for n in range(len(names)))


def overlaps(one: str, other: str) -> bool:
    """Whether one of two prefixes covers the other."""
    return covers_namespace(one, other) or covers_namespace(other, one)


def owned_prefixes(trust: TrustState, node_record: bytes) -> tuple[str, ...]:
    """The prefixes that a node's organisation owns."""
    chain = trust.chain_of(RecordId(node_record))
    org = trust.signed(chain.record_ids[1]) if chain else None
    return org.record.namespaces if org and isinstance(org.record, OrgRecord) else ()


def blinded(id: bytes) -> bytes:
    """Commits to the id of a delta or an author log without revealing it."""
    return digest("hive/anchor", id)


@record("governance-author-log", 1, bytes_max=8_192)
class AuthorLog(Record):
    """An author log, with its id and namespace hashed. `scope` is the prefix above that namespace
    that the anchoring node's organisation owns."""

    chain: Id
    scope: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    path: Annotated[tuple[bytes, ...], Array(Octets(TAG_BYTES, TAG_BYTES), 128)]
    residency: Annotated[tuple[str, ...], Array(Text(NAME_BYTES_MAX), REGION_COUNT_MAX)]


@part
class AnchoredHead(Part):
    """A position in an author log, with the records that decide whether it was revoked later."""

    sequence: Number
    commitment: Id
    leaf: Id
    writer_record: Id


@part
class Anchor(Part):
    """The head of one author log."""

    log: AuthorLog
    head: AnchoredHead


@record("governance-anchors", 1, bytes_max=PAYLOAD_BYTES_MAX)
class Anchors(Record):
    """The payload of an `anchor` command. `is_complete`: the node has nothing more to anchor."""

    anchors: Annotated[tuple[Anchor, ...], Many(ANCHOR_COUNT_MAX)]
    is_complete: Annotated[bool, Flag()]


@record("governance-close", 1, bytes_max=64)
class Close(Record):
    """The payload of a `close` command: the time up to which as-of answers become final."""

    at_ms: Number


@record("governance-anchor-row", 1, bytes_max=512)
class Row(Record):
    """One anchor of an author log. Rows are numbered from 1."""

    head: AnchoredHead
    reporter_record: Id
    frontier_ms: Number
    higher: Number
    """The nearest earlier row with a higher sequence, or 0."""


@record("governance-anchor-log", 1, bytes_max=8_192)
class Listing(Record):
    """An author log's number in the index, and how many rows it has."""

    log: AuthorLog
    number: Number
    count: Number


@record("governance-anchor-cursor", 1, bytes_max=128)
class Cursor(Record):
    """How far the governance log is indexed."""

    rollbacks: Number = 0
    index: Number = 0
    frontier_ms: Number = 0
    log_count: Number = 0


@record("governance-anchor-slot", 1, bytes_max=64)
class Slot(Record):
    """An author log's position in its group."""

    position: Number


@record("governance-anchor-prefixes", 1, bytes_max=2**24)
class Prefixes(Record):
    """The namespaces whose anchors are indexed."""

    prefixes: Annotated[tuple[str, ...], Array(Text(NAMESPACE_BYTES_MAX), 2**16)] = ()


@record("governance-anchor-path", 1, bytes_max=2**24)
class _GroupNumbers(Record):
    """The groups of one blinded path. After a rebuild, a number may belong to another path."""

    numbers: Annotated[tuple[int, ...], Array(Integer(), 2**20)] = ()


@record("governance-anchor-paths", 1, bytes_max=128)
class _PathCursor(Record):
    """How many groups can be found by path. A store may have groups without that entry, and
    renumbers the groups when one of the other two fields changes."""

    count: Number = 0
    rollbacks: Number = 0
    prefix_count: Number = 0


class LogCatalogue(ABC):
    """The author logs of an on-disk index of anchors. Groups are loaded on demand, by path.

    Author logs that differ only in their `chain` (the blinded log id) form a group. A group is
    stored as a `Listing` whose `chain` is zero and whose `count` is the number of its logs.
    `Cursor.log_count` is the number of groups.
    """

    NAME: ClassVar[str]

    def __init__(self, storage: Storage) -> None:
        self._storage = storage
        self.cursor = Cursor()
        self._cached = BoundedMap[tuple[bytes, ...], dict[AuthorLog, Listing]](CACHED_PATH_COUNT)
        self._unlisted: dict[str, list[int]] = {}
        """The groups beyond the `_PathCursor`, by the name of their path's entry."""
        self.prefixes: tuple[str, ...] = ()
        self.retired: dict[bytes, None] = {}
        """The tags of the retired prefixes, whose anchors are not indexed."""
        self._to_purge: list[tuple[bytes, ...]] = []

    def recover(self) -> None:
        """Loads the cursor, and the groups that cannot be found by path yet."""
        self.cursor = self._storage.get(self.NAME, Cursor) or Cursor()
        self.prefixes = (
            self._storage.get(f"{self.NAME}/prefixes", Prefixes) or Prefixes()
        ).prefixes
        listed = self._storage.get(f"{self.NAME}/paths", _PathCursor) or _PathCursor()
        is_valid = listed == replace(self._path_cursor(), count=listed.count)
        self._cached.clear()
        for group in self.all_groups(first=listed.count if is_valid else 0):
            self._unlisted.setdefault(self._path_entry(group.log.path), []).append(group.number)

    def _reset(self, rollbacks: int) -> None:
        self.cursor, self._unlisted = Cursor(rollbacks), {}
        self._cached.clear()

    def all_groups(self, tag: bytes = b"", first: int = 0) -> Iterator[Listing]:
        """Reads the groups from disk. With `tag`, only those at or below its namespace."""
        for number in range(first, self.cursor.log_count):
            name = f"{self.NAME}/group/{number}"
            if not tag or self._storage.may_contain(name, tag):
                group = self._load(name, Listing)
                if tag in group.log.path if tag else group.log.path:
                    yield group

    @property
    def groups(self) -> dict[tuple[bytes, ...], dict[AuthorLog, Listing]]:
        """Every group, by the blinded path of its namespace. Reads all of them."""
        return {each.log.path: self.groups_at(each.log.path) for each in self.all_groups()}

    def groups_at(self, path: tuple[bytes, ...]) -> dict[AuthorLog, Listing]:
        """The groups of one blinded namespace."""
        groups = self._cached.get(path)
        if groups is None:
            numbers = (
                x for x in self._numbers(self._path_entry(path)) if x < self.cursor.log_count
            )
            found = (self._load(f"{self.NAME}/group/{number}", Listing) for number in numbers)
            groups = {each.log: each for each in found if each.log.path == path and each.count}
            self._cached.put(path, groups)
        return groups

    def _path_entry(self, path: tuple[bytes, ...]) -> str:
        return f"{self.NAME}/path/{digest('hive/anchor-path', b''.join(path))[:TAG_BYTES].hex()}"

    def _numbers(self, entry: str) -> tuple[int, ...]:
        stored = self._storage.get(entry, _GroupNumbers) or _GroupNumbers()
        return tuple(sorted({*stored.numbers, *self._unlisted.get(entry, ())}))

    def _path_cursor(self) -> _PathCursor:
        return _PathCursor(self.cursor.log_count, self.cursor.rollbacks, len(self.prefixes))

    def _save_paths(self) -> None:
        if self._unlisted:
            for entry in self._unlisted:
                self._storage.put(entry, _GroupNumbers(self._numbers(entry)))
            self._unlisted = {}
            self._storage.put(f"{self.NAME}/paths", self._path_cursor())

    def is_retired(self, path: tuple[bytes, ...]) -> bool:
        """Whether a blinded namespace is at or below a retired prefix."""
        return bool(self.retired) and any(tag in self.retired for tag in path)

    def purge(self, federation: bytes, retired: Collection[str]) -> bool:
        """Deletes some of the author logs under retired prefixes. Returns whether more remain."""
        if len(retired) != len(self.retired):
            self.retired = {tag_of(federation, each): None for each in retired}
            paths = (each.log.path for each in self.all_groups())
            self._to_purge = list(filter(self.is_retired, paths))
        count = 0
        while self._to_purge and count < ANCHORS_PER_STEP:
            groups = self.groups_at(self._to_purge[-1])
            if not groups:
                entry = self._path_entry(self._to_purge.pop())
                self._unlisted.pop(entry, None)
                self._storage.drop(entry)
                continue
            shared, group = groups.popitem()
            name = f"{self.NAME}/group/{group.number}"
            last = self._listing(group, group.count - 1)
            count += self._drop_anchors(last)
            self._storage.drop(f"{self.NAME}/{last.number}")
            self._storage.drop(f"{name}/{last.log.chain.hex()}")
            if group.count > 1:
                groups[shared] = replace(group, count=group.count - 1)
            # Groups are numbered without gaps, so an empty one stays, without its path.
            emptied = Listing(AuthorLog(ZERO_DIGEST, "", (), ()), group.number, 0)
            self._storage.put(name, groups.get(shared, emptied))
        return bool(self._to_purge)

    @abstractmethod
    def _drop_anchors(self, listing: Listing) -> int:
        """Deletes the anchors of an author log. Returns their number."""

    def covers(self, namespace: str) -> bool:
        """Whether the anchors of a namespace are indexed."""
        return any(covers_namespace(each, namespace) for each in self.prefixes)

    def concerns(self, scope: str) -> bool:
        """Whether anchors under this prefix may belong to an indexed namespace."""
        return any(overlaps(each, scope) for each in self.prefixes)

    def extend(self, prefixes: tuple[str, ...]) -> tuple[str, ...]:
        """Adds prefixes to the index, and returns the new ones."""
        if new := tuple(each for each in dict.fromkeys(prefixes) if not self.covers(each)):
            self.prefixes += new
            self._storage.put(f"{self.NAME}/prefixes", Prefixes(self.prefixes))
        return new

    @abstractmethod
    def rows(
        self, listing: Listing, at_ms: int, is_void: Callable[[Row], bool]
    ) -> list[Row] | None:
        """The anchors that decide how much of a log counts as of a time; None if unknown."""

    def listings(self, group: Listing) -> Iterator[Listing]:
        """The author logs of a group."""
        return (self._listing(group, position) for position in range(group.count))

    def find(self, group: Listing, chain: bytes) -> Listing | None:
        """One author log of a group, by its blinded id."""
        slot = self._storage.get(f"{self.NAME}/group/{group.number}/{chain.hex()}", Slot)
        if slot is None or slot.position >= group.count:
            return None
        listing = self._listing(group, slot.position)
        return listing if listing.log.chain == chain else None  # else the slot is stale

    def _listing(self, group: Listing, position: int) -> Listing:
        return self._load(f"{self.NAME}/{group.number << GROUP_BITS | position}", Listing)

    def _load(self, name: str, cls: type[R]) -> R:
        value = self._storage.get(name, cls)
        if value is None:
            raise DamagedMetadata("the index of anchors is damaged", name=PREFIX)
        return value

    def _listing_for(self, log: AuthorLog) -> Listing:
        groups = self.groups_at(log.path)
        shared = AuthorLog(ZERO_DIGEST, log.scope, log.path, log.residency)
        group = groups.get(shared)
        if group is None:
            group = Listing(shared, self.cursor.log_count, 0)
            self.cursor = replace(self.cursor, log_count=group.number + 1)
            self._unlisted.setdefault(self._path_entry(log.path), []).append(group.number)
        self._save_paths()
        if group.count and (listing := self.find(group, log.chain)):
            return listing
        groups[shared] = Listing(shared, group.number, group.count + 1)
        self._storage.put(f"{self.NAME}/group/{group.number}", groups[shared])
        self._storage.put(f"{self.NAME}/group/{group.number}/{log.chain.hex()}", Slot(group.count))
        return Listing(log, group.number << GROUP_BITS | group.count, 0)


class AnchorIndex(LogCatalogue):
    """The per-log anchors of the governance log, which end when anchor roots start."""

    NAME = INDEX

    def __init__(self, storage: Storage, ledger: Ledger, federation: bytes) -> None:
        super().__init__(storage)
        self._ledger, self._federation = ledger, federation

    def cover(self, prefixes: tuple[str, ...]) -> None:
        """Extends the index to these prefixes. A new one starts a rebuild."""
        if self.extend(prefixes):
            self._reset(self.cursor.rollbacks)
            self._storage.put(INDEX, self.cursor)

    @property
    def is_stalled(self) -> bool:
        """Whether the next entry to index is one that this node has pruned or never fetched."""
        return self.cursor.index + 1 < self._ledger.position.first

    def rows(self, listing: Listing, at_ms: int, is_void: Callable[[Row], bool]) -> list[Row]:
        rows, number = [], self.count_before(listing, at_ms)
        while number:
            row = self.row(listing, number)
            if is_void(row):
                number -= 1
            else:
                rows.append(row)
                number = row.higher
        return rows

    def row(self, listing: Listing, number: int) -> Row:
        """One row of an author log."""
        return self._load(f"{INDEX}/{listing.number}/{number}", Row)

    def _drop_anchors(self, listing: Listing) -> int:
        for number in range(1, listing.count + 1):
            self._storage.drop(f"{INDEX}/{listing.number}/{number}")
        return listing.count

    def count_before(self, listing: Listing, at_ms: int) -> int:
        """How many of an author log's rows were added before the frontier reached `at_ms`."""
        if self.row(listing, listing.count).frontier_ms < at_ms:
            return listing.count
        numbers = range(1, listing.count + 1)
        return bisect_left(numbers, at_ms, key=lambda each: self.row(listing, each).frontier_ms)

    def advance(self) -> bool:
        """Indexes some more entries. Returns whether further ones are ready."""
        position = self._ledger.position
        if self.cursor.rollbacks != position.rollbacks:
            self._reset(position.rollbacks)
        count = 0
        for _ in range(ENTRIES_PER_STEP):
            certified = self._ledger.entry(self.cursor.index + 1)
            if certified is None:
                return False
            count += sum(map(self._index, certified.entry.commands))
            self.cursor = replace(self.cursor, index=certified.entry.index)
            self._storage.put(INDEX, self.cursor)
            if count >= ANCHORS_PER_STEP:
                break
        return True

    def _index(self, command: Command) -> int:
        """Indexes one command. Returns the number of anchors decoded, as a measure of work."""
        if command.kind == CLOSE:
            at_ms = max(self.cursor.frontier_ms, Close.from_body_untrusted(command.payload).at_ms)
            self.cursor = replace(self.cursor, frontier_ms=at_ms)
        if command.kind != ANCHOR or not self._may_concern(command.payload):
            return 0
        anchors = Anchors.from_body_untrusted(command.payload).anchors
        for anchor in anchors:
            if self.concerns(anchor.log.scope) and not self.is_retired(anchor.log.path):
                self._add(anchor, command.record)
        return len(anchors)

    def _may_concern(self, payload: bytes) -> bool:
        """False if the payload cannot hold an anchor for an indexed prefix. Searching the raw bytes
        for the tags of the top-level namespaces avoids decoding most commands."""
        tops = dict.fromkeys(each.partition("/")[0] for each in self.prefixes)
        return "" in tops or any(tag_of(self._federation, top) in payload for top in tops)

    def _add(self, anchor: Anchor, reporter_record: bytes) -> None:
        listing = self._listing_for(anchor.log)
        higher = listing.count
        while higher and (row := self.row(listing, higher)).head.sequence <= anchor.head.sequence:
            higher = row.higher
        listing = Listing(listing.log, listing.number, listing.count + 1)
        row = Row(anchor.head, reporter_record, self.cursor.frontier_ms, higher)
        self._storage.put(f"{INDEX}/{listing.number}", listing)
        self._storage.put(f"{INDEX}/{listing.number}/{listing.count}", row)
