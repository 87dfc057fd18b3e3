"""Finds one source's blocks in the import history, and the sources that have a digest.

Nearly all of a history is its *rows*: the `events` and `ids` entries. The other entries are its
*outline*. An import reads the outline, and then only the rows of the sources that concern it.

Whether an agent's entry counts depends on that agent's other entries. So a namespace is indexed
only up to the first block that an agent has added, and an import then reads all of it.

The index is a temporary SQLite database, so the sources that are gone take no memory beyond its
cache. Its file has no name, and holds no text. Offsets are those of `ImportLog`.
"""

from __future__ import annotations

import json
import sqlite3
import tempfile
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final
from zlib import crc32

from hive.store.erased_passages import is_erasure_block
from hive.store.import_log import EVENTS, IDS, ImportLog, ImportLogEntry, entries_in

_SCHEMA: Final = """
PRAGMA journal_mode = OFF;
CREATE TABLE outline (space INT, offset INT, PRIMARY KEY (space, offset)) WITHOUT ROWID;
CREATE TABLE sources (number INTEGER PRIMARY KEY, space INT, id TEXT, UNIQUE (space, id));
CREATE TABLE batches (source INT, id TEXT, PRIMARY KEY (source, id)) WITHOUT ROWID;
CREATE TABLE blocks (
    space INT, batch TEXT, offset INT, PRIMARY KEY (space, batch, offset)) WITHOUT ROWID;
CREATE TABLE checksums (checksum INT, source INT, PRIMARY KEY (checksum, source)) WITHOUT ROWID;
"""


class NamespaceIndex:
    def __init__(self, db: sqlite3.Connection, space: int) -> None:
        """`space` is the namespace's number in the database."""
        self.agents_from: int | None = None
        """The offset of the first block that an agent has added."""
        self._db = db
        self._space = space
        self._incomplete: dict[str, dict[str, int]] = defaultdict(dict)
        """By entry, its blocks so far with their offsets."""

    def add(self, content: str, offset: int) -> None:
        if self.agents_from is not None:
            return
        if content.startswith("@"):
            self.agents_from = offset
            return
        with suppress(ValueError):  # the operator can add any content
            _, id, _, count, _ = content.split(" ", 4)
            blocks = self._incomplete[id]
            blocks.setdefault(content, offset)
            for entry in entries_in(blocks) if len(blocks) >= int(count) else ():
                self._add_entry(entry, list(self._incomplete.pop(id).values()))

    def _add_entry(self, entry: ImportLogEntry, offsets: Sequence[int]) -> None:
        with suppress(ValueError, TypeError, LookupError, RecursionError):
            kind, *values = json.loads(entry.json_text)
            if kind == EVENTS:
                source, _, lines = values
                self._add_blocks(entry.id, offsets)
                self._add_batch(str(source), entry.id, lines)
            elif kind == IDS:
                self._add_blocks(str(values[0]), offsets)
            else:
                rows = [(self._space, offset) for offset in offsets]
                self._db.executemany("INSERT OR IGNORE INTO outline VALUES (?, ?)", rows)

    def _add_blocks(self, batch: str, offsets: Sequence[int]) -> None:
        rows = [(self._space, batch, offset) for offset in offsets]
        self._db.executemany("INSERT OR IGNORE INTO blocks VALUES (?, ?, ?)", rows)

    def _add_batch(self, source: str, batch: str, lines: Iterable[object]) -> None:
        execute, key = self._db.execute, (self._space, source)
        execute("INSERT OR IGNORE INTO sources (space, id) VALUES (?, ?)", key)
        (number,) = execute("SELECT number FROM sources WHERE space = ? AND id = ?", key).fetchone()
        execute("INSERT OR IGNORE INTO batches VALUES (?, ?)", (number, batch))
        digests = {digest for line in lines for digest in event_digests(str(line))}
        sql = "INSERT OR IGNORE INTO checksums SELECT value, ? FROM json_each(?)"
        execute(sql, (number, _checksums(digests)))

    def outline(self, start: int) -> list[int]:
        """The ascending offsets from `start` on."""
        sql = "SELECT offset FROM outline WHERE space = ? AND offset >= ? ORDER BY offset"
        return [offset for (offset,) in self._db.execute(sql, (self._space, start))]

    def rows(self, sources: Iterable[str], start: int, end: int) -> list[int]:
        """The ascending offsets from `start` until before `end`."""
        sql = """SELECT DISTINCT blocks.offset FROM json_each(?) wanted
            CROSS JOIN sources ON sources.space = ? AND sources.id = wanted.value
            CROSS JOIN batches ON batches.source = sources.number
            CROSS JOIN blocks ON blocks.space = sources.space AND blocks.batch = batches.id
            WHERE blocks.offset >= ? AND blocks.offset < ?"""
        found = self._db.execute(sql, (json.dumps(list(sources)), self._space, start, end))
        return sorted(offset for (offset,) in found)

    def sources_with(self, digests: Iterable[str]) -> list[str]:
        """Those with an event that has one of these `event_digests`, and rarely a few more."""
        sql = """SELECT DISTINCT sources.number, sources.id FROM json_each(?) wanted
            CROSS JOIN checksums ON checksums.checksum = wanted.value
            CROSS JOIN sources ON sources.number = checksums.source
            WHERE sources.space = ?"""
        found = self._db.execute(sql, (_checksums(digests), self._space))
        return [source for _, source in sorted(found)]


class ImportIndex:
    """For one thread at a time. Its methods wait for the disk."""

    def __init__(self, log: ImportLog) -> None:
        self._log = log
        self._db: sqlite3.Connection | None = None
        self._namespaces: dict[str, NamespaceIndex] = {}
        self.end = 0
        """The offset after the last block that it has read."""

    def of(self, namespace: str, gaps: Mapping[int, int] | None = None) -> NamespaceIndex:
        """It first reads what was appended to the file, without the runs of erasures in `gaps`."""
        if self.end > self._log.size_bytes():  # the file was replaced
            self.discard()
        db = self._db = self._db or _temporary_database()
        try:
            with db:
                self._read_new_blocks(db, gaps or {})
        except sqlite3.Error as error:
            self.discard()
            raise OSError(f"the temporary index of the import history: {error}") from None
        except OSError:
            self.discard()
            raise
        return self._namespaces.get(namespace) or NamespaceIndex(db, -1)

    def _read_new_blocks(self, db: sqlite3.Connection, gaps: Mapping[int, int]) -> None:
        for block, end in self._log.read(self.end, gaps=gaps):
            if not is_erasure_block(block.content):
                if block.namespace not in self._namespaces:
                    self._namespaces[block.namespace] = NamespaceIndex(db, len(self._namespaces))
                self._namespaces[block.namespace].add(block.content, gaps.get(self.end, self.end))
            self.end = end

    def discard(self) -> None:
        """The next use builds the index again."""
        if self._db:
            self._db.close()
        self._db = None
        self._namespaces.clear()
        self.end = 0


class _Connection(sqlite3.Connection):
    """Closes when its last user has gone. It has nothing to save."""

    def __del__(self) -> None:
        self.close()


def _temporary_database() -> sqlite3.Connection:
    """SQLite creates its file only when the cache is full."""
    try:
        tempfile.gettempdir()
        name = ""
    except FileNotFoundError:  # as in a container with a read-only root
        name = ":memory:"
    db = sqlite3.connect(name, check_same_thread=False, factory=_Connection)
    db.executescript(_SCHEMA)
    return db


def event_digests(line: str) -> list[str]:
    """What finds an event: its id, content and erasure mark, and a paragraph's text and items."""
    _action, _record, identity, content, erasure_mark, *rest = line.split(" ", 5)
    return [identity.partition("/")[0], content, erasure_mark, *paragraph_digests("".join(rest))]


def paragraph_digests(sketch: str) -> list[str]:
    """Its main parts and list items; see `rows.withholding.sketches`. Empty for other rows."""
    if not sketch.startswith("p"):
        return []
    parts, *items = sketch[1:].split(",-")
    return [*parts.partition(";")[0].split(","), *items]


def _checksums(digests: Iterable[str]) -> str:
    """As a sorted JSON array."""
    return json.dumps(sorted(crc32(digest.encode("utf-8", "replace")) for digest in digests))
