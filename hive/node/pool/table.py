"""The pool's claims, idempotency keys, cursor secret and staged batches (see `staging`).

Only the primary decides values. It versions them by generation, term and a counter, and on every
node the highest version of a key wins. Each node numbers its changes, so that others can follow.
A node outside any pool keeps only its idempotency keys here.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

import trio

from hive.node import clocks
from hive.node.concurrency.sqlite_file import SqliteFile
from hive.node.storage.pool_state import TABLE_FILE
from hive.protocol.pool.messages import BATCH_COUNT, StagedBatch, TableEntry
from hive.protocol.ports import StoreReader
from hive.wire.ids import DeltaId, Digest, PeerId

FOR_EVER_MS: Final = 2**62
OWNED_COUNT_MAX: Final = 10_000
"""For each agent; the oldest are dropped first."""
STAGED_KEPT_MS: Final = 30 * 86_400_000

_STAGED: Final = b"staged/"
_TAKEOVER: Final = b"takeover"
_VERSION: Final = struct.Struct(">QQQ")
_SCHEMA: Final = """
PRAGMA secure_delete = ON;
CREATE TABLE IF NOT EXISTS entries
    (sequence INTEGER PRIMARY KEY, key UNIQUE, version, kept_until_ms, owner, value);
CREATE INDEX IF NOT EXISTS by_owner ON entries (owner, kept_until_ms);
CREATE INDEX IF NOT EXISTS by_time ON entries (kept_until_ms);
CREATE TABLE IF NOT EXISTS positions (peer PRIMARY KEY, sequence);
"""
_FIELDS: Final = "key, version, kept_until_ms, owner, value"
_TRIM: Final = """DELETE FROM entries WHERE sequence IN
(SELECT sequence FROM entries WHERE owner = ? ORDER BY kept_until_ms DESC LIMIT -1 OFFSET ?)"""
_OWN: Final = PeerId(b"")
_HINT: Final = "stop the node and delete the file; in a pool, the other nodes have its content"


class Term(NamedTuple):
    generation: int
    number: int


NO_TERM: Final = Term(0, 0)


class Remnant(NamedTuple):
    """The file may have the text of a log's deltas from `first_sequence` on."""

    namespace: str
    first_sequence: int


def staged_in(entry: TableEntry) -> StagedBatch | None:
    is_staged = entry.value and entry.key.startswith(_STAGED)
    return StagedBatch.from_body_untrusted(entry.value) if is_staged else None


def without_outdated(entries: Sequence[TableEntry], takeover_term: Term) -> tuple[TableEntry, ...]:
    """Leaves out the batches from before a takeover. Their text may have been erased since."""
    return tuple(
        entry
        for entry in entries
        if not (entry.value and entry.key.startswith(_STAGED) and _term_of(entry) < takeover_term)
    )


class PoolTable:
    """A change is visible here at once, and to other nodes after `save`. Raises `StoreError`."""

    def __init__(self, home: Path) -> None:
        self.file = SqliteFile(home / TABLE_FILE, _SCHEMA, _HINT)
        self._positions: dict[PeerId, int] = dict(self.file.query("SELECT * FROM positions"))
        self.sequence = self._positions.get(_OWN, 0)
        """The number of the last saved change."""
        self._unsaved: dict[bytes, TableEntry] = {}
        self._grown_owners: dict[bytes, None] = {}
        self._saving = trio.Lock()
        self._assigned = self.sequence
        """The number of the last change that is saved or being saved."""
        self.staged: dict[Digest, tuple[Term, StagedBatch]] = {}
        self.remnants: dict[Digest, Remnant] = {}
        takeover = self._entry(_TAKEOVER)
        self.takeover_term = _term_of(takeover) if takeover else NO_TERM
        """Of the last takeover that this node knows."""
        query = f"SELECT {_FIELDS} FROM entries WHERE substr(key, 1, ?) = ? AND length(value)"
        for row in self.file.query(query, len(_STAGED), _STAGED):
            self._note_staged(TableEntry(*row))

    def close(self) -> None:
        self.file.close()

    def get(self, key: bytes) -> bytes:
        entry = self._entry(key)
        return entry.value if entry and entry.kept_until_ms > clocks.now_ms() else b""

    def entries_under(self, prefix: bytes) -> list[TableEntry]:
        """The saved entries whose keys start with the prefix."""
        query = f"SELECT {_FIELDS} FROM entries WHERE substr(key, 1, ?) = ? AND kept_until_ms > ?"
        return [
            TableEntry(*row) for row in self.file.query(query, len(prefix), prefix, clocks.now_ms())
        ]

    def put(self, term: Term, key: bytes, value: bytes, until_ms: int, owner: bytes = b"") -> None:
        """An entry is kept at least as long as the one that it replaces, or that could return."""
        counter = clocks.read().wall_us
        if old := self._entry(key):
            counter = max(counter, _VERSION.unpack(old.version)[-1] + 2)  # see `_clear_stored`
            until_ms = max(until_ms, old.kept_until_ms)
        self._merge(TableEntry(key, _VERSION.pack(*term, counter), until_ms, owner, value))

    def term_of(self, key: bytes) -> Term:
        """The term in which a node that is not the primary can replace this entry."""
        entry = self._entry(key)
        return _term_of(entry) if entry else NO_TERM

    def has_issued(self, sequence: int) -> bool:
        """False for a position from before this file was reverted or deleted."""
        return sequence <= self._assigned

    def position_of(self, peer: PeerId) -> int:
        """The last change of that node that was merged here."""
        return self._positions.get(peer, 0)

    async def merge(self, peer: PeerId, entries: Sequence[TableEntry], sequence: int) -> None:
        """Takes no outdated batch. A new takeover among the entries outdates those held here."""
        takeovers = [_term_of(entry) for entry in entries if entry.key == _TAKEOVER]
        for entry in without_outdated(entries, max([self.takeover_term, *takeovers])):
            self._merge(entry)
        if takeovers:
            self._discard_outdated()
        if entries:
            await self.save()
        self._positions[peer] = sequence

    def changes_after(self, sequence: int) -> tuple[tuple[TableEntry, ...], int]:
        """A batch of saved entries, and the position after it."""
        if sequence == self.sequence:
            return (), sequence
        rows = self.file.query(
            f"SELECT sequence, {_FIELDS} FROM entries WHERE sequence > ? ORDER BY sequence LIMIT ?",
            sequence,
            BATCH_COUNT,
        )
        entries = tuple(TableEntry(*row[1:]) for row in rows)
        end = rows[-1][0] if rows else sequence
        return entries, end if len(rows) == BATCH_COUNT else max(end, self.sequence)

    async def save(self) -> None:
        """Makes all changes so far durable. Concurrent callers share a transaction."""
        if not self._unsaved:
            return
        earlier = self._assigned
        async with self._saving:
            if self.sequence <= earlier and self._unsaved:
                await self._write(list(self._unsaved.values()))

    async def _write(self, entries: Sequence[TableEntry]) -> None:
        # At least the time, so that a reverted or deleted file does not reuse numbers.
        first = max(self._assigned + 1, clocks.read().wall_us)
        rows = [(sequence, *entry.to_plain()) for sequence, entry in enumerate(entries, first)]
        last = first + len(rows) - 1
        self._assigned = last
        await self.file.write(
            ("REPLACE INTO entries VALUES (?, ?, ?, ?, ?, ?)", rows),
            ("REPLACE INTO positions VALUES (?, ?)", (self._positions | {_OWN: last}).items()),
        )
        self.sequence = last
        for entry in entries:
            if self._unsaved[entry.key] is entry:
                del self._unsaved[entry.key]

    async def drop_old(self, confirmed_ms: int) -> None:
        """Takes the confirmed time, so that a clock that has jumped ahead deletes nothing."""
        owners = [(owner, OWNED_COUNT_MAX) for owner in self._grown_owners if owner]
        self._grown_owners = {}
        expired = "DELETE FROM entries WHERE kept_until_ms <= ?", [(confirmed_ms,)]
        await self.file.write(expired, (_TRIM, owners))

    def stage(self, term: Term, chain: Digest, batch: StagedBatch) -> None:
        self.put(term, _STAGED + chain, batch.to_body(), clocks.now_ms() + STAGED_KEPT_MS)

    def unstage(self, term: Term, chain: Digest) -> None:
        """Has no effect on a batch that was staged in a later term."""
        if chain in self.staged:
            self.put(term, _STAGED + chain, b"", clocks.now_ms() + STAGED_KEPT_MS)

    def adopt_staged(self, term: Term) -> dict[Digest, StagedBatch]:
        """Moves the batches since the last takeover to this term, and outdates all others."""
        self._discard_outdated()
        adopted = {chain: batch for chain, (_, batch) in self.staged.items()}
        for chain, batch in adopted.items():
            self.stage(term, chain, batch)
        self.put(term, _TAKEOVER, b"", FOR_EVER_MS)  # last, so that no node gets it before them
        return adopted

    async def scrub(self, store: StoreReader) -> bool:
        """Removes the text of all batches that are stored or no longer staged from the files.

        Returns False if some of it may remain.
        """
        if self.file.is_read_only:
            return False
        async with self._saving:
            self._discard_outdated()
            self._clear_stored(store)
            kept = _remnants_of(self.staged)
            if self._unsaved:
                await self._write(list(self._unsaved.values()))
            if is_scrubbed := await self.file.truncate_log():
                self.remnants = _remnants_of(self.staged) | kept
        return is_scrubbed

    def _clear_stored(self, store: StoreReader) -> None:
        """Any node may do this, because `put` skips the version that follows each entry."""
        for chain, (term, batch) in list(self.staged.items()):
            if store.has(DeltaId(batch.last_id)) and (entry := self._entry(_STAGED + chain)):
                version = _VERSION.pack(*term, _VERSION.unpack(entry.version)[-1] + 1)
                self._merge(replace(entry, version=version, value=b""))

    def _discard_outdated(self) -> None:
        for chain, (term, _) in list(self.staged.items()):
            if term < self.takeover_term:
                self.unstage(term, chain)

    def _note_staged(self, entry: TableEntry) -> None:
        chain = Digest(entry.key.removeprefix(_STAGED))
        if batch := staged_in(entry):
            self.staged[chain] = _term_of(entry), batch
            self.remnants.setdefault(chain, Remnant(batch.namespace, batch.first_sequence))
        else:
            self.staged.pop(chain, None)

    def _entry(self, key: bytes) -> TableEntry | None:
        if unsaved := self._unsaved.get(key):
            return unsaved
        rows = self.file.query(f"SELECT {_FIELDS} FROM entries WHERE key = ?", key)
        return TableEntry(*rows[0]) if rows else None

    def _merge(self, entry: TableEntry) -> None:
        old = self._entry(entry.key)
        if entry.version > old.version if old else entry.kept_until_ms > clocks.now_ms():
            self._unsaved.pop(entry.key, None)  # changes are saved in their order
            self._unsaved[entry.key] = entry
            self._grown_owners[entry.owner] = None
            if entry.key.startswith(_STAGED):
                self._note_staged(entry)
            elif entry.key == _TAKEOVER:
                self.takeover_term = _term_of(entry)


def _remnants_of(staged: dict[Digest, tuple[Term, StagedBatch]]) -> dict[Digest, Remnant]:
    return {
        chain: Remnant(batch.namespace, batch.first_sequence)
        for chain, (_, batch) in staged.items()
    }


def _term_of(entry: TableEntry) -> Term:
    return Term(*_VERSION.unpack(entry.version)[:2])


def has_staged(home: Path) -> bool:
    """For a node that runs without its pool."""
    with closing(PoolTable(home)) as table:
        return bool(table.staged)


async def scrub_unused(home: Path, store: StoreReader, *, has_left: bool) -> None:
    """For a node that runs without its pool. A member keeps the batches that it lacks."""
    with closing(PoolTable(home)) as table:
        if has_left:
            for chain, (term, _) in list(table.staged.items()):
                table.unstage(term, chain)
        await table.scrub(store)
