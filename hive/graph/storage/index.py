"""The graph's SQLite file: one row for each statement in the log, and the lineage edges.

Rows are keyed by the store's row number, so erasing a delta deletes exactly what it said. The
position in the log is committed with the rows: after a crash the rest is indexed again. The table
`ahead` lists the rows beyond that position that a read needed early.

Most keys are random, so a commit writes a page for each new row. The batches of a bulk write
therefore share one long transaction. Queries use the same connection, and see its rows at once.
Every delta has a blinded id, so those are partitioned by row, and a write changes only the newest
partition. The first is the table `blinded`, which is the only one in an unpartitioned index.

The index needs no loading at startup, and queries run in a worker thread, so they do not hold up
replication.
"""

from __future__ import annotations

import hashlib
import json
import sqlite3
from collections import defaultdict
from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from itertools import chain, islice
from operator import itemgetter
from pathlib import Path
from typing import Final, NamedTuple
from weakref import WeakSet, WeakValueDictionary

from hive.batches import batched
from hive.files import followed, sync_directory, sync_file
from hive.graph.marks import (
    LANES_PER_ORG,
    Marking,
    MarkKind,
    derivation_markings,
    link_markings,
    memory_markings,
    stance_of,
)
from hive.graph.model import OPEN_END, Fact, Origin, fact_of
from hive.graph.storage.deltas import Deltas, FetchedDeltas, intact_body, is_later_link
from hive.graph.storage.expiries import SCHEMA as EXPIRIES_SCHEMA
from hive.graph.storage.expiries import Expiries
from hive.graph.storage.hidden import HiddenIds
from hive.graph.storage.sql import ROWS_PER_STATEMENT, insert_rows, placeholders, select_in
from hive.graph.storage.texts import SCHEMA as TEXTS_SCHEMA
from hive.graph.storage.texts import text_rows
from hive.graph.storage.versions import SCHEMA as VERSIONS_SCHEMA
from hive.graph.storage.versions import VersionTable
from hive.graph.words import ID, clear_caches, key_of, name_terms, plain_spelling, split_name
from hive.memory.deltas.authority import org_in
from hive.memory.deltas.bodies import EntityBody, InvalidateBody, LinkBody, LinkBodyV2, content_of
from hive.memory.deltas.delta import Delta, Header, Kind
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import BodyState
from hive.memory.reissue import cited_parents
from hive.protocol.ports import StoreReader, replaced_by, standing_for
from hive.wire.clock import hlc_wall_ms

FILE_NAME: Final = "graph.sqlite3"
VERSION: Final = 8
"""A file of another version is rebuilt. Raise it when the schema or the indexed bodies change."""
VERSION_WITH_GAPS: Final = -VERSION
"""The version while `ahead` has rows, which a release without that table would index twice."""
VERSION_WITH_PARTITIONS: Final = 1_000 + VERSION
"""The version once `later_blinded` has rows, which a release without that table would miss."""
PARTITION_ROW_COUNT: Final = 1 << 17
"""The blinded ids of this many rows take under 4 MB. A lookup searches each partition."""
GRAPH_KINDS: Final = (Kind.LINK, Kind.INVALIDATE, Kind.ENTITY)
CACHE_KIB: Final = 64 * 1_024
WAL_BYTES: Final = 64 << 20
"""The journal is checkpointed at this size. A bulk transaction ends if it spills beyond it."""
BULK_BATCH_COUNT: Final = 64
"""A batch of this many deltas begins or prolongs a bulk transaction."""
UNCOMMITTED_COUNT_MAX: Final = 1 << 17
"""The most deltas that must be indexed again after a crash."""
KNOWN_NAME_COUNT_MAX: Final = 1 << 15
"""The names that a bulk transaction remembers, so that it writes their terms once."""

_ORG_BITS: Final = 20
LANE_NUMBER_SQL: Final = f"(space << {_ORG_BITS} | org)"
"""The lane of a row in a table without that column."""
_AUTOCHECKPOINT: Final = f"PRAGMA wal_autocheckpoint = {WAL_BYTES // 4_096}"
_UPDATE_END: Final = """UPDATE links SET ends_at = min(valid_until, coalesce(
        (SELECT min(i.valid_until) FROM invalidations i
        WHERE i.target = links.id AND i.org = links.org AND i.space = links.space), valid_until))
    WHERE substr(id, 1, 6) = substr({0}, 1, 6)"""

_SCHEMA: Final = f"""
BEGIN;
CREATE TABLE progress (last_row INT, last_id BLOB, needs_scrub INT);
INSERT INTO progress VALUES (0, x'', 0);
CREATE TABLE origins (number INTEGER PRIMARY KEY, {", ".join(Origin._fields)});
-- `lane` numbers the pair of `space` and `org`. `ends_at` is the end after all invalidations.
CREATE TABLE links (
    row INTEGER PRIMARY KEY, id BLOB, hlc INT, origin INT, space INT, org INT,
    subject TEXT, relation TEXT, object TEXT, valid_from INT, valid_until INT, observed_by TEXT,
    fingerprint INT, lane INT, ends_at INT);
-- Walks and counts read only these two indexes.
CREATE INDEX links_by_subject ON links (subject, hlc, id, space, org, origin, relation, object);
CREATE INDEX links_by_object ON links (object, hlc, id, space, org, origin, relation, subject);
CREATE INDEX links_by_time ON links (hlc);
CREATE INDEX links_by_space ON links (space, hlc);
CREATE INDEX links_by_origin ON links (origin);
CREATE INDEX links_by_fingerprint ON links (fingerprint);
CREATE INDEX links_by_id ON links (substr(id, 1, 6));
CREATE INDEX links_by_ends ON links (subject, object, lane, hlc);
CREATE INDEX groups_by_subject ON links (subject, lane, relation, ends_at, hlc, fingerprint);
CREATE INDEX groups_by_object ON links (object, lane, relation, ends_at, hlc, fingerprint);
-- Pattern queries read only these two. They are partial, so that no other statement chooses them.
CREATE INDEX relations_by_subject
    ON links (relation, subject, object, org, space, hlc, origin, ends_at) WHERE origin >= 0;
CREATE INDEX relations_by_object
    ON links (relation, object, subject, org, space, hlc, origin, ends_at) WHERE origin >= 0;
-- The links whose body has a later version than this release reads.
CREATE TABLE unknown_links (
    row INTEGER PRIMARY KEY, id BLOB, hlc INT, origin INT, space INT, org INT);
CREATE INDEX unknown_links_by_origin ON unknown_links (origin, hlc);
CREATE TABLE invalidations (
    row INTEGER PRIMARY KEY, id BLOB, hlc INT, origin INT, space INT, org INT,
    target BLOB, valid_until INT);
CREATE INDEX invalidations_by_space ON invalidations (space, hlc);
CREATE INDEX invalidations_by_target ON invalidations (target, org, space, valid_until, hlc, id);
CREATE TRIGGER link_added AFTER INSERT ON links
    WHEN EXISTS (SELECT 1 FROM invalidations WHERE target = new.id)
    BEGIN {_UPDATE_END.format("new.id")}; END;
CREATE TRIGGER invalidation_added AFTER INSERT ON invalidations
    BEGIN {_UPDATE_END.format("new.target")}; END;
CREATE TRIGGER invalidation_erased AFTER DELETE ON invalidations
    BEGIN {_UPDATE_END.format("old.target")}; END;
CREATE TRIGGER invalidation_redirected AFTER UPDATE ON invalidations
    BEGIN {_UPDATE_END.format("old.target")}; {_UPDATE_END.format("new.target")}; END;
-- `name` refers to `entity`. NULL is a split; `name` itself is a registration.
CREATE TABLE names (
    row INT, id BLOB, hlc INT, origin INT, space INT, org INT, name TEXT, entity TEXT);
CREATE INDEX names_by_row ON names (row);
CREATE INDEX names_by_space ON names (space, hlc);
CREATE INDEX names_by_name ON names (name, org, hlc);
CREATE INDEX names_by_entity ON names (entity, org);
-- What a delta says about another; see `marks`. A lane is read in descending order of `rank`.
CREATE TABLE marks (
    row INT, id BLOB, hlc INT, origin INT, space INT, org INT, lane INT, rank INT,
    target TEXT, kind INT, text TEXT, other TEXT, valid_from INT, valid_until INT);
CREATE INDEX marks_by_row ON marks (row);
CREATE INDEX marks_by_target ON marks (target, lane, rank);
-- The terms of each name, and each organisation's names by their spelling; see `words`.
CREATE TABLE terms (
    key INT, lane INT, word_count INT, name TEXT, first_hlc INT,
    PRIMARY KEY (key, lane, word_count, name)) WITHOUT ROWID;
CREATE TABLE spellings (key INT, org INT, name TEXT, PRIMARY KEY (key, org, name)) WITHOUT ROWID;
-- Lineage, by the first 8 bytes of ids. These are candidates, which readers check in the store.
CREATE TABLE children (
    key INT, org INT, id INT, space INT, PRIMARY KEY (key, org, id)) WITHOUT ROWID;
CREATE TABLE blinded (key INT, id INT, PRIMARY KEY (key, id)) WITHOUT ROWID;
{VERSIONS_SCHEMA}
{TEXTS_SCHEMA}
{EXPIRIES_SCHEMA}
PRAGMA user_version = {VERSION};
COMMIT;
"""

_STATEMENT_TABLES: Final = ("links", "unknown_links", "invalidations", "names", "marks")
_ON_CONFLICT: Final = {
    "terms": """ON CONFLICT (key, lane, word_count, name)
        DO UPDATE SET first_hlc = excluded.first_hlc WHERE excluded.first_hlc < first_hlc"""
}

_Rows = dict[str, list[tuple[object, ...]]]
_FirstUses = dict[tuple[int, str], int]
"""By lane and name, the stamp of its earliest use."""


class Lane(NamedTuple):
    """The statements of one organisation in one namespace."""

    org: str
    namespace: str


class GraphIndex:
    """The index in one folder, for one thread at a time. Reopen it after a `sqlite3.Error`."""

    def __init__(
        self, folder: Path | None, deltas: Deltas | None = None, shown: Deltas | None = None
    ) -> None:
        """Without a folder the index lives in memory. Queries read `shown` in place of `deltas`."""
        deltas = FetchedDeltas() if deltas is None else deltas
        self.deltas = deltas if shown is None else shown
        self._path = folder / FILE_NAME if folder else None
        self.origins: list[Origin] = []
        self.spaces: dict[str, int] = {}
        """The number of each namespace in the column `space`."""
        self.space_names: list[str] = []
        self._cutoffs = WeakValueDictionary[int, Mapping[int, int]]()
        self.orgs: dict[str, int] = {}
        self.lanes: dict[str, dict[Lane, int]] = {}
        """For each namespace, the numbers of its lanes in `links` and `terms`."""
        self.origins_of: dict[tuple[str, str], list[int]] = {}
        """By namespace and author, the numbers in the column `origin`."""
        self._origin_numbers: dict[Origin, int] = {}
        self._is_empty = False
        self._counted_at: tuple[sqlite3.Connection, int] | None = None
        """The state of the database in which `_is_empty` was found."""
        self.cursors = WeakSet[sqlite3.Cursor]()
        """Those of unfinished queries."""
        self.interruption_count = 0
        self.uncommitted_count = 0
        """The deltas in the bulk transaction, if one is open. The owner ends it with `commit`."""
        self._known_names: _FirstUses = {}
        """Those whose terms and spelling the open transaction has written."""
        self._is_frozen = False
        self._connect()
        self.versions = VersionTable(self.db, deltas, self._note_change)
        self.hidden = HiddenIds(self.db, self.versions)
        self.expiries = Expiries(self.db, self.versions)
        for _, *fields in self.db.execute("SELECT * FROM origins ORDER BY number"):
            self._register(Origin(*fields))
        position = self.db.execute("SELECT last_row, last_id FROM progress").fetchone()
        self.last_row: int = position[0]
        self.last_id: bytes = position[1]
        self._has_gaps = self.newest_ahead() is not None

    def _note_change(self, families: Collection[int]) -> None:
        self.hidden.note_change(families)
        self.expiries.note_change(families)

    def newest_ahead(self) -> tuple[int, bytes] | None:
        """The row and id of the newest delta that was indexed beyond `last_row`."""
        sql = "SELECT row, id FROM ahead ORDER BY row DESC LIMIT 1"
        found: tuple[int, bytes] | None = self.db.execute(sql).fetchone()
        return found

    def _connect(self) -> None:
        if self._path:
            followed(self._path.parent).mkdir(mode=0o700, exist_ok=True)
            self._path.touch(mode=0o600)
        self.db = sqlite3.connect(self._path or ":memory:", check_same_thread=False)
        self.is_committing = False
        self.hidden_rows: set[int] = set()
        """Erased rows that await deletion. The temporary table of this name has them too."""
        try:
            self.db.executescript(
                "PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL;"
                "PRAGMA synchronous = NORMAL; PRAGMA fullfsync = ON; PRAGMA secure_delete = ON;"
                f"{_AUTOCHECKPOINT}; PRAGMA journal_size_limit = {WAL_BYTES};"
                "PRAGMA temp_store = MEMORY;"
                f"PRAGMA cache_size = -{CACHE_KIB};"
            )
            (version,) = self.db.execute("PRAGMA user_version").fetchone()
            if not version:
                self.db.executescript(_SCHEMA)
            elif version not in (VERSION, VERSION_WITH_GAPS, VERSION_WITH_PARTITIONS):
                raise sqlite3.DatabaseError(f"the graph index has version {version}")
            self.db.execute("CREATE TABLE IF NOT EXISTS ahead (row INTEGER PRIMARY KEY, id BLOB)")
            self.db.execute(
                """CREATE TABLE IF NOT EXISTS later_blinded (
                part INT, key INT, id INT, PRIMARY KEY (part, key, id)) WITHOUT ROWID"""
            )
            self.db.execute("CREATE TEMP TABLE hidden_rows (row INTEGER PRIMARY KEY)")
            cutoffs = self._cutoffs
            self.db.create_function("cutoff_ms", 2, lambda key, space: cutoffs[key][space])
        except sqlite3.Error:
            self.db.close()
            raise

    def share_cutoffs(self, by_space: Mapping[int, int]) -> int:
        """Returns the key for the SQL function `cutoff_ms(key, space)`. The caller keeps the map.

        SQLite cannot define a function while a statement runs, and other queries may be paused.
        """
        self._cutoffs[id(by_space)] = by_space
        return id(by_space)

    def namespace_of(self, lane_number: int) -> str:
        return self.space_names[lane_number >> _ORG_BITS]

    def _interrupt_queries(self) -> None:
        """Ends the paused queries, which may have read erased rows and would block a checkpoint."""
        self.interruption_count += 1
        for cursor in list(self.cursors):
            cursor.close()
        self.cursors.clear()

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Makes changes atomic, and commits them unless a bulk transaction is open."""
        if not self.db.in_transaction:
            self.db.execute("BEGIN")
        self.db.execute("SAVEPOINT step")
        try:
            yield
        except BaseException:
            if self.db.in_transaction:  # SQLite itself rolls back after a disk error
                self.db.execute("ROLLBACK TO step")
            raise
        self.db.execute("RELEASE step")
        if not self.uncommitted_count:
            self.commit()

    def commit(self) -> None:
        """Ends the bulk transaction."""
        self.is_committing = True
        try:
            self.db.commit()
        finally:
            self.is_committing = False
        self.uncommitted_count = 0
        self._known_names.clear()

    def close(self) -> None:
        """Discards what is not committed."""
        self._interrupt_queries()
        self.db.close()

    def add(
        self,
        batch: Sequence[tuple[Held, Origin | None]],
        reader: StoreReader | None = None,
        *,
        is_ahead: bool = False,
    ) -> None:
        """Indexes deltas in the order of the store. Only some need an origin: `needs_origin`.

        With the store's `reader`, what amends a delta that was cut off applies to its copy. If
        the batch `is_ahead`, earlier rows may still come, and `last_row` stays.
        """
        last = batch[-1][0]
        if self._has_gaps:
            sql = "SELECT row FROM ahead WHERE row BETWEEN ? AND ?"
            known = {row for (row,) in self.db.execute(sql, (batch[0][0].row, last.row))}
            batch = [(held, origin) for held, origin in batch if held.row not in known]
        rows: _Rows = defaultdict(list)
        names: _FirstUses = {}
        if is_ahead:
            rows["ahead"] = [(held.row, held.delta.id) for held, _ in batch]
        for held, origin in batch:
            key = _key(held.delta.id)
            blinded_key = _key(held.delta.blinded_id)
            if partition := held.row // PARTITION_ROW_COUNT:
                rows["later_blinded"].append((partition, blinded_key, key))
            else:
                rows["blinded"].append((blinded_key, key))
            space = org = -1
            if origin is not None:
                if origin not in self._origin_numbers:
                    rows["origins"].append((len(self.origins), *origin))
                    self._register(origin)
                space, org = self.spaces[origin.namespace], self.orgs[origin.org]
                if held.state is State.LIVE:
                    self._add_statements(rows, names, held, origin)
            if held.delta.header.parents:
                parents = cited_parents(held.delta.header)
                rows["children"] += [(_key(id), org, key, space) for id in parents]
        if reader is not None:
            rows["texts"] = list(text_rows((held for held, _ in batch), self.deltas))
        rows["terms"] = _terms(names)
        rows["spellings"] = _spellings(names)
        position = (self.last_row, self.last_id) if is_ahead else (last.row, last.delta.id)
        if self._path and (self.uncommitted_count or len(batch) >= BULK_BATCH_COUNT):
            self.uncommitted_count += len(batch)
        with self.transaction():
            for table, values in rows.items():
                self._insert(table, values)
            if reader is not None and reader.restored_pairs(1):
                for held, _ in batch:
                    self._follow_reissues(reader, held.delta)
            self.versions.add([held for held, _ in batch])
            self.expiries.add(held for held, _ in batch)
            self.db.execute("UPDATE progress SET last_row = ?, last_id = ?", position)
            if is_ahead or self._has_gaps:
                self.db.execute("DELETE FROM ahead WHERE row <= ?", position[:1])
                self._has_gaps = self.newest_ahead() is not None
                self._update_version()
            elif "later_blinded" in rows:
                self._update_version()
        self.last_row, self.last_id = position
        if self.uncommitted_count:
            if len(self._known_names) >= KNOWN_NAME_COUNT_MAX:
                self._known_names.clear()
            self._known_names |= names
            has_spilled = Path(f"{self._path}-wal").stat().st_size > WAL_BYTES
            if has_spilled or self.uncommitted_count >= UNCOMMITTED_COUNT_MAX:
                self.commit()

    def _update_version(self) -> None:
        version = VERSION_WITH_GAPS if self._has_gaps else VERSION
        if self._last_partition():
            version = VERSION_WITH_PARTITIONS
        if self.db.execute("PRAGMA user_version").fetchone()[0] != version:
            self.db.execute(f"PRAGMA user_version = {version}")

    def _last_partition(self) -> int:
        return self.db.execute("SELECT max(part) FROM later_blinded").fetchone()[0] or 0

    def _follow_reissues(self, reader: StoreReader, delta: Delta) -> None:
        """Redirects invalidations, whether they or the copy came first."""
        header = delta.header
        moves = [(original, delta.id) for original in replaced_by(reader, header)]
        is_amending = header.kind == Kind.INVALIDATE
        if is_amending and (target := getattr(intact_body(delta), "target", None)):
            moves.append((target, standing_for(reader, target, header)))
        org = self.orgs.get((org_in(reader.record, header.leaf) or b"").hex()) if moves else None
        for old, new in (each for each in moves if each[0] != each[1]):
            scope = self.spaces.get(header.namespace), org
            where = "SET target = ? WHERE target = ? AND space = ? AND org = ?"
            self.db.execute(f"UPDATE invalidations {where}", (new, old, *scope))
            kinds = f"kind = {MarkKind.INVALIDATION:d}"
            self.db.execute(f"UPDATE marks {where} AND {kinds}", (new.hex(), old.hex(), *scope))

    def _add_statements(self, rows: _Rows, names: _FirstUses, held: Held, origin: Origin) -> None:
        delta, header, org = held.delta, held.delta.header, self.orgs[origin.org]
        numbers = self._origin_numbers[origin], self.spaces[origin.namespace], org
        common = (held.row, delta.id, header.hlc, *numbers)
        lane = _lane_number(self.spaces[origin.namespace], org)
        markings: Iterable[Marking] = ()
        match body := intact_body(delta):
            case LinkBody() | LinkBodyV2() if fact := fact_of(body):
                fingerprint = _fingerprint(origin.namespace, origin.author, fact)
                rows["links"].append((*common, *fact, fingerprint, lane, fact.valid_until_ms))
                markings = chain(link_markings(fact), derivation_markings(delta))
                if stance_of(fact.relation, fact.object) is None:
                    self._note_uses(names, lane, header.hlc, (fact.subject, fact.object))
            case InvalidateBody():
                end = min(body.valid_until_ms or hlc_wall_ms(header.hlc), OPEN_END)
                rows["invalidations"].append((*common, body.target, end))
                marking = Marking(body.target.hex(), MarkKind.INVALIDATION, body.reason)
                markings = [marking._replace(valid_until_ms=end)]
            case EntityBody(operation="define" | "merge" | "split") if body.name:
                entity = None if body.operation == "split" else body.name
                aliases = sorted(set(body.aliases) - {"", body.name})
                rows["names"] += [(*common, alias, entity) for alias in aliases]
                if entity:
                    rows["names"].append((*common, entity, entity))
                    self._note_uses(names, lane, header.hlc, (entity, *aliases))
            case None if is_later_link(delta):
                rows["unknown_links"].append(common)
            case _ if content := content_of(body):
                markings = memory_markings(delta, content)
        for each in markings:
            # The earliest end is the one that counts.
            rank = -each.valid_until_ms if each.kind is MarkKind.INVALIDATION else header.hlc
            rows["marks"].append((*common, org * LANES_PER_ORG + each.kind, rank, *each))

    def _note_uses(self, first: _FirstUses, lane: int, hlc: int, names: Iterable[str]) -> None:
        """Adds the names of which no earlier use is known."""
        for name in names:
            earliest_hlc = first.get((lane, name), self._known_names.get((lane, name)))
            if earliest_hlc is None or hlc < earliest_hlc:
                first[lane, name] = hlc

    def _register(self, origin: Origin) -> None:
        self._origin_numbers[origin] = len(self.origins)
        self.origins_of.setdefault((origin.namespace, origin.author), []).append(len(self.origins))
        self.origins.append(origin)
        space = self.spaces.setdefault(origin.namespace, len(self.spaces))
        if space == len(self.space_names):
            self.space_names.append(origin.namespace)
        org = self.orgs.setdefault(origin.org, len(self.orgs))
        lanes = self.lanes.setdefault(origin.namespace, {})
        lanes[Lane(origin.org, origin.namespace)] = _lane_number(space, org)

    def _insert(self, table: str, rows: list[tuple[object, ...]]) -> None:
        sql = f"INSERT OR IGNORE INTO {table} VALUES {{}} {_ON_CONFLICT.get(table, '')}"
        insert_rows(self.db, sql, rows)

    def hide(self, rows: Sequence[int]) -> list[int]:
        """Hides erased rows from every `View`, which is much faster than `erase`.

        Returns those that it cannot hide, because they affect the state of other deltas.
        """
        if new := set(rows) - self.hidden_rows:
            sql = f"""SELECT json_group_array(value) FROM json_each(?)
                WHERE NOT EXISTS (SELECT 1 FROM marks WHERE row = value) AND NOT EXISTS (
                    SELECT 1 FROM versions WHERE body = {BodyState.STORED:d} AND row = value)"""
            (found,) = self.db.execute(sql, (json.dumps(sorted(new)),)).fetchone()
            with self.transaction():
                sql = "INSERT OR IGNORE INTO hidden_rows SELECT value FROM json_each(?)"
                self.db.execute(sql, (found,))
            self.hidden_rows.update(json.loads(found))
            self._interrupt_queries()
        return [row for row in rows if row not in self.hidden_rows]

    def set_hidden(self, targets: frozenset[bytes]) -> bool:
        """Hides the targets of early forgets from all queries. Returns whether that changed any."""
        if targets != self.hidden.targets:
            self._interrupt_queries()
        return self.hidden.update(targets)

    def with_statements(self, rows: Sequence[int]) -> list[int]:
        """Those of the store's rows for which `erase` would delete anything."""
        tables = *_STATEMENT_TABLES, "expiries", "texts"
        tests = [f"EXISTS (SELECT 1 FROM {table} WHERE row = value)" for table in tables]
        sql = f"""SELECT value FROM json_each(?) WHERE {" OR ".join(tests)}
            OR EXISTS (SELECT 1 FROM versions WHERE body = {BodyState.STORED:d} AND row = value)"""
        return [row for (row,) in self.db.execute(sql, (json.dumps(rows),))]

    def erase(self, rows: Sequence[int]) -> None:
        """Deletes the statements of these store rows, overwrites them and empties the journal."""
        deleted = 0
        with self.transaction():
            for some in batched(rows, ROWS_PER_STATEMENT):
                deleted += self._delete(some)
            self.expiries.erase(rows)  # these hold no text, so they need no scrub
            if deleted:
                self.db.execute("UPDATE progress SET needs_scrub = 1")
        self.hidden_rows.difference_update(rows)
        if deleted:
            clear_caches()
            self._checkpoint()

    def _checkpoint(self) -> None:
        self._interrupt_queries()
        self.commit()
        if not self._is_frozen:
            self.db.execute("PRAGMA wal_checkpoint(TRUNCATE)")

    def _delete(self, rows: Sequence[int]) -> int:
        db, where = self.db, f"WHERE row IN {placeholders(rows)}"
        db.execute(f"DELETE FROM hidden_rows {where}", rows)
        db.execute(f"DELETE FROM texts {where}", rows)
        uses = set(db.execute(f"SELECT space, org, name FROM names {where}", rows))
        for end in ("subject", "object"):
            uses.update(db.execute(f"SELECT space, org, {end} FROM links {where}", rows))
        names = {(org, name) for _, org, name in uses}
        ended = [id for (id,) in db.execute(f"SELECT target FROM invalidations {where}", rows)]
        count = sum(
            db.execute(f"DELETE FROM {table} {where}", rows).rowcount for table in _STATEMENT_TABLES
        )
        db.executemany(
            """DELETE FROM spellings WHERE key = :key AND org = :org AND name = :name
            AND NOT EXISTS (SELECT 1 FROM links WHERE subject = :name AND org = :org)
            AND NOT EXISTS (SELECT 1 FROM links WHERE object = :name AND org = :org)
            AND NOT EXISTS (SELECT 1 FROM names WHERE name = :name AND org = :org)""",
            [
                {"key": key_of(plain_spelling(name)), "org": org, "name": name}
                for org, name in names
            ],
        )
        for space, org, name in uses:
            self._delete_terms_if_unused(space, org, name)
        return count + self.versions.erase(rows, ended)

    def _delete_terms_if_unused(self, space: int, org: int, name: str) -> None:
        lane = _lane_number(space, org)
        uses = """SELECT 1 FROM links WHERE subject = :name AND lane = :lane
            UNION ALL SELECT 1 FROM links WHERE object = :name AND lane = :lane
            UNION ALL SELECT 1 FROM names WHERE name = :name AND org = :org AND space = :space
            LIMIT 1"""
        values = {"name": name, "lane": lane, "org": org, "space": space}
        if not self.db.execute(uses, values).fetchone():
            sql = "DELETE FROM terms WHERE (key, lane, word_count, name) = (?, ?, ?, ?)"
            self.db.executemany(sql, [term[:-1] for term in _terms({(lane, name): 0})])

    def freeze(self) -> bool:
        """Begins a scrub, if anything was erased: page splits leave stale copies of rows.

        A scrub also returns the file's free pages to the disk. Until `thaw`, changes stay in the
        journal, so that `copy_frozen` can read the main file.
        """
        is_due = "SELECT needs_scrub OR freelist_count FROM progress, pragma_freelist_count"
        if self._path and self.db.execute(is_due).fetchone()[0]:
            self._checkpoint()
            self.db.execute("PRAGMA wal_autocheckpoint = 0")
            self._is_frozen = True
        return self._is_frozen

    def copy_frozen(self) -> None:
        """Writes a clean copy. Another thread may use the index meanwhile, but not close it."""
        assert self._path is not None
        copy = self._path.with_suffix(".new")
        copy.unlink(missing_ok=True)
        copy.touch(mode=0o600)
        uri = f"{self._path.absolute().as_uri()}?immutable=1"
        with closing(sqlite3.connect(uri, uri=True)) as source:
            source.execute("VACUUM INTO ?", (str(copy),))
        with closing(sqlite3.connect(copy)) as db:
            db.executescript("PRAGMA journal_mode = OFF; UPDATE progress SET needs_scrub = 0;")
            # Otherwise `_connect` would switch the mode, and reads would wait for its syncs.
            db.executescript("PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL;")
        sync_file(copy)

    def thaw(self) -> None:
        """Abandons a scrub."""
        self._is_frozen = False
        self.db.execute(_AUTOCHECKPOINT)

    def replace_with_copy(self) -> None:
        """Ends a scrub and closes the index. The new file lacks the changes since `freeze`."""
        assert self._path is not None
        self.thaw()
        self._checkpoint()  # the journal must never be applied to the new file
        self.close()
        self._path.with_suffix(".new").replace(self._path)
        sync_directory(self._path.parent)

    def remove_copy(self) -> None:
        if self._path:
            self._path.with_suffix(".new").unlink(missing_ok=True)

    def scrub(self) -> None:
        """All steps of a scrub at once. The index stays open."""
        if not self.freeze():
            return
        try:
            self.copy_frozen()
            self.replace_with_copy()
        finally:
            self.remove_copy()
        self._connect()
        self.versions.db = self.db
        targets = self.hidden.targets
        self.hidden = HiddenIds(self.db, self.versions)
        self.set_hidden(targets)
        self.expiries = Expiries(self.db, self.versions)

    def written(self, namespace: str, author: str, facts: Sequence[Fact]) -> dict[Fact, bytes]:
        """The ids of those facts that this author has already written in this namespace."""
        sql = """SELECT id, origin, subject, relation, object, valid_from, valid_until, observed_by
            FROM links WHERE fingerprint IN {}"""
        fingerprints = {_fingerprint(namespace, author, fact) for fact in facts}
        found: dict[Fact, bytes] = {}
        for id, number, *fields in select_in(self.db, sql, fingerprints):
            origin = self.origins[number]
            if (origin.namespace, origin.author) == (namespace, author):
                found[Fact(*fields)] = id
        return found

    def has_statements_between(self, namespace: str, after_ms: int, up_to_ms: int) -> bool:
        """Whether a link, invalidation or entity statement was written there in this time."""
        tests = (
            f"EXISTS (SELECT 1 FROM {table} WHERE space = :space AND hlc >= :first AND hlc < :end)"
            for table in ("links", "invalidations", "names")
        )
        values = {
            "space": self.spaces[namespace],
            "first": (after_ms + 1) << 16,
            "end": (up_to_ms + 1) << 16,
        }
        return bool(self.db.execute(f"SELECT {' OR '.join(tests)}", values).fetchone()[0])

    def has_links_or_marks(self, ids: Iterable[str], terms: Iterable[int] | None) -> bool:
        """Whether there is a link (with one of the `terms`), or a mark or version of a hex id."""
        if self._counted_at != (version := (self.db, self.db.total_changes)):
            sql = """SELECT EXISTS (SELECT 1 FROM links) OR EXISTS (SELECT 1 FROM marks)
                OR EXISTS (SELECT 1 FROM versions WHERE is_cut_off)"""
            self._is_empty, self._counted_at = not self.db.execute(sql).fetchone()[0], version
        if self._is_empty:
            return False
        targets = list(ids)
        links = "links" if terms is None else "terms WHERE key IN (SELECT value FROM json_each(?))"
        sql = f"""SELECT EXISTS (SELECT 1 FROM {links})
            OR EXISTS (SELECT 1 FROM marks WHERE target IN {placeholders(targets)})
            OR EXISTS (SELECT 1 FROM versions WHERE id IN {placeholders(targets)})"""
        keys = () if terms is None else (json.dumps(list(terms)),)
        values = [*keys, *targets, *map(bytes.fromhex, targets)]
        return bool(self.db.execute(sql, values).fetchone()[0])

    def links_with_marks(self, ids: Sequence[str]) -> set[str]:
        """Those of up to a page of hex ids whose link has a mark or parents, or may restate one."""
        if not self.db.execute("SELECT 1 FROM marks LIMIT 1").fetchone():
            return set()
        marked = """SELECT value FROM json_each(?)
            WHERE EXISTS (SELECT 1 FROM marks WHERE target = value)"""
        derived = f"""SELECT id FROM links l WHERE substr(id, 1, 6) IN {placeholders(ids)}
            AND (EXISTS (SELECT 1 FROM marks m WHERE m.row = l.row) OR EXISTS (
                SELECT 1 FROM links old INDEXED BY links_by_ends
                WHERE old.subject = l.subject AND old.object = l.object AND old.lane = l.lane
                    AND old.hlc < l.hlc AND old.relation = l.relation
                    AND EXISTS (SELECT 1 FROM marks WHERE target = lower(hex(old.id)))))"""
        prefixes = [bytes.fromhex(id)[:6] for id in ids]
        found = {id for (id,) in self.db.execute(marked, (json.dumps(ids),))}
        return found | {id.hex() for (id,) in self.db.execute(derived, prefixes)}

    def possibly_invalidated(self, ids: Sequence[bytes]) -> set[bytes]:
        """Those of up to a page of ids that an invalidation of any version may have ended."""
        if not self.db.execute("SELECT 1 FROM invalidations LIMIT 1").fetchone():
            return set()
        sql = f"""SELECT target FROM invalidations WHERE target IN {placeholders(ids)}
            UNION SELECT id FROM versions WHERE id IN {placeholders(ids)}"""
        return {id for (id,) in self.db.execute(sql, [*ids, *ids])}

    def referring(
        self, ids: Sequence[bytes], namespaces: Iterable[str] | None, count: int
    ) -> list[bytes]:
        """Up to `count` links, invalidations and citing memories that name one of these ids."""
        spaces = ",".join(str(self.spaces[x]) for x in namespaces or () if x in self.spaces)
        within = "" if namespaces is None else f"AND space IN ({spaces})"
        found: dict[bytes, None] = {}
        for batch in batched(ids, ROWS_PER_STATEMENT):
            targets = [id.hex() for id in batch]
            sql = f"""SELECT DISTINCT id FROM marks WHERE target IN {placeholders(targets)}
                {within} LIMIT ?"""
            found |= {id: None for (id,) in self.db.execute(sql, (*targets, count))}
        return list(found)[:count]

    def children(self, id: bytes) -> list[bytes]:
        """Id prefixes of the deltas that may name this id as a parent."""
        return self._candidates("SELECT id FROM children WHERE key = :key", id)

    def children_by_org(
        self, id: bytes, namespaces: Container[str], count: int
    ) -> list[list[bytes]]:
        """Like `children` in some namespaces: the first `count` of each organisation."""
        sql = "SELECT id, space FROM children WHERE key = ? AND org = ? ORDER BY id"
        following = "SELECT min(org) FROM children WHERE key = ? AND org > ?"
        found, key, org = [], _key(id), -2
        while (org := self.db.execute(following, (key, org)).fetchone()[0]) is not None:
            with closing(self.db.execute(sql, (key, org))) as rows:
                ids = (
                    child
                    for child, space in rows
                    if space < 0 or self.space_names[space] in namespaces
                )
                found.append([child.to_bytes(8, signed=True) for child in islice(ids, count)])
        return sorted(filter(None, found))

    def unblinded(self, id: bytes) -> list[bytes]:
        """Id prefixes of the deltas whose blinded id this may be."""
        partitions = ",".join(map(str, range(1, self._last_partition() + 1)))
        sql = f"""SELECT id FROM blinded WHERE key = :key
            UNION SELECT id FROM later_blinded WHERE part IN ({partitions}) AND key = :key"""
        return self._candidates(sql, id)

    def _candidates(self, sql: str, id: bytes) -> list[bytes]:
        found = self.db.execute(f"{sql} ORDER BY id", {"key": _key(id)})
        return [key.to_bytes(8, signed=True) for (key,) in found]


def needs_origin(header: Header) -> bool:
    """Whether the index stores anything that the delta says."""
    return header.kind in GRAPH_KINDS or header.kind == Kind.SUPERSEDE or bool(header.parents)


def _lane_number(space: int, org: int) -> int:
    return space << _ORG_BITS | org


def _terms(first_hlcs: _FirstUses) -> list[tuple[object, ...]]:
    """The rows are in the order of their keys, which touches each page once."""
    rows = (
        (key, lane, len(split_name(name)), name, hlc)
        for (lane, name), hlc in first_hlcs.items()
        for key in name_terms(name)
    )
    return sorted(rows, key=itemgetter(0))


def _spellings(uses: Iterable[tuple[int, str]]) -> list[tuple[object, ...]]:
    return [
        (key_of(plain_spelling(name)), lane % (1 << _ORG_BITS), name)
        for lane, name in uses
        if not ID.fullmatch(name)
    ]


def _key(id: bytes) -> int:
    return int.from_bytes(id[:8], signed=True)


def _fingerprint(namespace: str, author: str, fact: Fact) -> int:
    return _key(hashlib.sha256(ascii((namespace, author, *fact)).encode()).digest())
