"""Anchors, and their index by author log.

An anchor commits to the head of one author log. It holds hashes in place of the log's id, the
delta's id and the namespace's name. It does show who wrote how much under which owned prefix, and
a namespace's name can be confirmed by guessing it.

The index is derived from the whole governance log and lives on disk. Each row notes the frontier
at the time of anchoring; the anchored deltas belong only to as-of answers for later times.
"""

from __future__ import annotations

from bisect import bisect_left
from dataclasses import dataclass, replace
from typing import Annotated, Final

from hive.errors import StoreError
from hive.protocol.consensus.entries import PAYLOAD_BYTES_MAX, Command, Id, Number
from hive.protocol.consensus.ledger import Ledger
from hive.protocol.consensus.storage import R, Storage
from hive.trust.capability import NAME_BYTES_MAX, NAMESPACE_BYTES_MAX, REGION_COUNT_MAX
from hive.wire.codec import Array, Flag, Octets, Text
from hive.wire.ids import digest
from hive.wire.schema import Many, Part, Record, part, record

ANCHOR: Final = "anchor"
CLOSE: Final = "close"
ANCHOR_COUNT_MAX: Final = 64
TAG_BYTES: Final = 16
ENTRIES_PER_STEP: Final = 16


def tag_of(federation: bytes, namespace: str) -> bytes:
    """The blinded name of a namespace."""
    return digest("hive/namespace-tag", federation + namespace.encode())[:TAG_BYTES]


def path_of(federation: bytes, namespace: str) -> tuple[bytes, ...]:
    """The tags of a namespace's ancestors, and its own last."""
    names = namespace.split("/")
    return tuple(tag_of(federation, "/".join(names[: n + 1])) for n in range(len(names)))


def blinded(id: bytes) -> bytes:
    """Commits to the id of a delta or an author log without revealing it."""
    return digest("hive/anchor", id)


@record("governance-author-log", 1, bytes_max=8_192)
@dataclass(frozen=True, slots=True)
class AuthorLog(Record):
    """The blinded description of an author log. `scope` is the prefix that the reporter owns."""

    chain: Id
    scope: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    path: Annotated[tuple[bytes, ...], Array(Octets(TAG_BYTES, TAG_BYTES), 128)]
    residency: Annotated[tuple[str, ...], Array(Text(NAME_BYTES_MAX), REGION_COUNT_MAX)]


@part
@dataclass(frozen=True, slots=True)
class AnchoredHead(Part):
    """A position in an author log, with the records that decide whether it was revoked later."""

    sequence: Number
    commitment: Id
    leaf: Id
    writer_record: Id


@part
@dataclass(frozen=True, slots=True)
class Anchor(Part):
    """The head of one author log."""

    log: AuthorLog
    head: AnchoredHead


@record("governance-anchors", 1, bytes_max=PAYLOAD_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class Anchors(Record):
    """The payload of an `anchor` command. `is_complete`: the node has nothing more to anchor."""

    anchors: Annotated[tuple[Anchor, ...], Many(ANCHOR_COUNT_MAX)]
    is_complete: Annotated[bool, Flag()]


@record("governance-close", 1, bytes_max=64)
@dataclass(frozen=True, slots=True)
class Close(Record):
    """The payload of a `close` command: the new frontier."""

    at_ms: Number


@record("governance-anchor-row", 1, bytes_max=512)
@dataclass(frozen=True, slots=True)
class Row(Record):
    """One anchor of an author log. Rows are numbered from 1."""

    head: AnchoredHead
    reporter_record: Id
    frontier_ms: Number
    higher: Number
    """The nearest earlier row with a higher sequence, or 0."""


@record("governance-anchor-log", 1, bytes_max=8_192)
@dataclass(frozen=True, slots=True)
class Listing(Record):
    """An author log's number in the index, and how many rows it has."""

    log: AuthorLog
    number: Number
    count: Number


@record("governance-anchor-cursor", 1, bytes_max=128)
@dataclass(frozen=True, slots=True)
class Cursor(Record):
    """How far the governance log is indexed."""

    rollbacks: Number = 0
    index: Number = 0
    frontier_ms: Number = 0
    log_count: Number = 0


class AnchorIndex:
    """Every anchor in the log. Memory holds one listing per author log."""

    def __init__(self, storage: Storage, ledger: Ledger) -> None:
        self._storage, self._ledger = storage, ledger
        self.cursor = Cursor()
        self.chains: dict[bytes, dict[AuthorLog, Listing]] = {}

    def recover(self) -> None:
        """Loads the listings."""
        self.cursor = self._storage.get("anchors", Cursor) or Cursor()
        for number in range(self.cursor.log_count):
            listing = self._load(f"anchors/{number}", Listing)
            self.chains.setdefault(listing.log.chain, {})[listing.log] = listing

    def _load(self, name: str, cls: type[R]) -> R:
        value = self._storage.get(name, cls)
        if value is None:
            hint = "restore a backup into a new directory with `hive restore`"
            raise StoreError("the index of anchors is damaged", hint=hint)
        return value

    def row(self, listing: Listing, number: int) -> Row:
        """One row of an author log."""
        return self._load(f"anchors/{listing.number}/{number}", Row)

    def count_before(self, listing: Listing, at_ms: int) -> int:
        """How many of an author log's rows were added before this time was closed."""
        if self.row(listing, listing.count).frontier_ms < at_ms:
            return listing.count
        numbers = range(1, listing.count + 1)
        return bisect_left(numbers, at_ms, key=lambda each: self.row(listing, each).frontier_ms)

    def advance(self) -> bool:
        """Indexes some more entries. Returns whether further ones are ready."""
        position = self._ledger.position
        if self.cursor.rollbacks != position.rollbacks:
            self.cursor, self.chains = Cursor(position.rollbacks), {}
        for _ in range(ENTRIES_PER_STEP):
            certified = self._ledger.entry(self.cursor.index + 1)
            if certified is None:
                return False
            for command in certified.entry.commands:
                self._index(command)
            self.cursor = replace(self.cursor, index=certified.entry.index)
            self._storage.put("anchors", self.cursor)
        return True

    def _index(self, command: Command) -> None:
        if command.kind == CLOSE:
            at_ms = max(self.cursor.frontier_ms, Close.from_body_untrusted(command.payload).at_ms)
            self.cursor = replace(self.cursor, frontier_ms=at_ms)
        elif command.kind == ANCHOR:
            for anchor in Anchors.from_body_untrusted(command.payload).anchors:
                self._add(anchor, command.record)

    def _add(self, anchor: Anchor, reporter_record: bytes) -> None:
        listings = self.chains.setdefault(anchor.log.chain, {})
        listing = listings.get(anchor.log)
        if listing is None:
            listing = Listing(anchor.log, self.cursor.log_count, 0)
            self.cursor = replace(self.cursor, log_count=listing.number + 1)
        higher = listing.count
        while higher and (row := self.row(listing, higher)).head.sequence <= anchor.head.sequence:
            higher = row.higher
        listings[anchor.log] = listing = replace(listing, count=listing.count + 1)
        row = Row(anchor.head, reporter_record, self.cursor.frontier_ms, higher)
        self._storage.put(f"anchors/{listing.number}", listing)
        self._storage.put(f"anchors/{listing.number}/{listing.count}", row)
