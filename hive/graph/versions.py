"""Stores what `hive.memory.life_cycle` has resolved, so that a read need not load a whole history.

A memory that has no key and was never updated has no row. An ordinary update or expiry changes a
few rows. Any other change resolves its family again, so the rows never depend on arrival order.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any, Final

from hive.graph.deltas import Deltas, intact_body, is_intact
from hive.graph.marks import MarkKind
from hive.memory.deltas.bodies import ForgetBody, content_of, may_have_key
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.version_hints import FIRST_BYTES
from hive.memory.life_cycle import VERSION_KINDS, BodyState, Version, extend, resolve, version_of
from hive.memory.reissue import origins_of
from hive.wire.ids import DIGEST_BYTES, DeltaId

MARKED_COUNT_MAX: Final = 256
"""The most earlier versions of a memory whose marks and sources a read uses."""
_COLUMNS: Final = ", ".join(Version._fields)
_STORED: Final = f"body = {BodyState.STORED:d}"
# The versions that decide a read: those not replaced, and those that a search index would misjudge.
_DECISIVE: Final = (
    f"(NOT replaced_hlc OR ({_STORED} AND (is_forgotten OR NOT has_stored_successor)))"
)
_IRREGULAR: Final = "(follows_gap OR length(origins))"
_MARKED, _INVALIDATED = 1, 2

SCHEMA: Final = f"""
CREATE TABLE families (number INTEGER PRIMARY KEY, namespace TEXT, org TEXT, is_flagged INT);
CREATE INDEX flagged_families ON families (namespace) WHERE is_flagged;
CREATE TABLE family_names (name INT, family INT, PRIMARY KEY (name, family)) WITHOUT ROWID;
CREATE INDEX names_by_family ON family_names (family);
CREATE TABLE versions (family INT, row INT, marks INT, {_COLUMNS}, UNIQUE (id));
CREATE INDEX versions_by_family ON versions (family, hlc);
CREATE INDEX versions_by_blinded_id ON versions (blinded_id);
CREATE INDEX versions_by_row ON versions (row) WHERE {_STORED};
CREATE INDEX versions_by_key ON versions (key_digest, family) WHERE {_STORED};
CREATE INDEX versions_by_author ON versions (family, author, expires_at_ms) WHERE {_STORED};
CREATE INDEX decisive_versions ON versions (family) WHERE {_DECISIVE};
CREATE INDEX irregular_versions ON versions (family, hlc) WHERE {_IRREGULAR};
CREATE INDEX marked_versions ON versions (family, marks, hlc) WHERE marks;
CREATE INDEX cut_off_versions ON versions (id) WHERE is_cut_off;
CREATE INDEX forgotten_edits ON versions (id) WHERE {_STORED} AND is_forgotten;
"""


class VersionTable:
    """Part of a `GraphIndex`, whose transactions it shares."""

    def __init__(self, db: sqlite3.Connection, deltas: Deltas) -> None:
        self.db, self._deltas = db, deltas
        self.changed: set[int] = set()
        """The flagged families that changed. A family is flagged if it may need `Corrections`."""
        self.uncommitted: frozenset[bytes] = frozenset()
        """The versions of coordinated keys that their orderer has not committed."""
        self.displaced: frozenset[bytes] = frozenset()
        """Those whose key it has replaced or removed. They need no flag."""
        self.on_change: Callable[[Collection[int]], None] = lambda families: None
        """Gets the families whose versions have changed."""
        self._unresolved: set[int] = set()
        self._touched: set[int] = set()
        self._lost_keys: set[bytes] = set()
        self.changed.update(
            x for (x,) in db.execute("SELECT number FROM families WHERE is_flagged")
        )

    # Reading.

    def get(self, id: bytes) -> Version | None:
        return next(iter(self._select("WHERE id = ?", id)), None)

    def family_of(self, id: bytes) -> int | None:
        family: int | None = self._value("SELECT family FROM versions WHERE id = ?", id)
        return family

    def owner(self, family: int) -> tuple[str, str]:
        """Its namespace and organisation."""
        sql = "SELECT namespace, org FROM families WHERE number = ?"
        found: tuple[str, str] = self.db.execute(sql, (family,)).fetchone()
        return found

    def families_named(self, owner: tuple[str, str], version: Version) -> list[int]:
        """The family that has each of a version's `family_names`; 0 where none has."""
        sql = """SELECT family FROM family_names CROSS JOIN families ON number = family
            WHERE name = ? AND namespace = ? AND org = ?"""
        return [self._value(sql, _name(name), *owner) or 0 for name in version.family_names]

    def is_flagged(self, family: int) -> bool:
        return bool(self._value("SELECT is_flagged FROM families WHERE number = ?", family))

    def with_key(self, key_digest: bytes) -> list[int]:
        """The families that have a key. It is a skip scan, which reads one entry of each."""
        sql = f"SELECT min(family) FROM versions WHERE key_digest = ? AND family > ? AND {_STORED}"
        found = [0]
        while family := self._value(sql, key_digest, found[-1]):
            found.append(family)
        return found[1:]

    def keyed_in(self, family: int) -> DeltaId | None:
        """A version that still has its key."""
        sql = f"SELECT id FROM versions WHERE family = ? AND {_STORED} AND length(key_digest)"
        id: DeltaId | None = self._value(f"{sql} ORDER BY hlc DESC LIMIT 1", family)
        return id

    def after_row(self, row: int, prefix: str, count: int) -> list[tuple[int, DeltaId]]:
        """The rows and ids of the next versions under a prefix. Only coordination needs this."""
        self.db.execute("CREATE INDEX IF NOT EXISTS all_versions_by_row ON versions (row)")
        sql = """SELECT row, id FROM versions CROSS JOIN families ON number = family
            WHERE row > ? AND substr(namespace || '/', 1, length(?2)) = ?2 ORDER BY row LIMIT ?"""
        return self.db.execute(sql, (row, f"{prefix}/", count)).fetchall()

    def latest_keyed(self, prefix: str, row: int = 0) -> list[tuple[int, DeltaId]]:
        """Like `after_row`, for all versions that have a key and are not replaced."""
        sql = f"""SELECT row, id FROM versions CROSS JOIN families ON number = family
            WHERE row > ? AND {_STORED} AND length(key_digest) AND NOT replaced_hlc
            AND substr(namespace || '/', 1, length(?2)) = ?2 ORDER BY row"""
        return self.db.execute(sql, (row, f"{prefix}/")).fetchall()

    def memory_of(self, family: int) -> tuple[list[int], list[Version]]:
        """A family and those that share its key, and their decisive versions."""
        families, versions, keys, known = [family], list[Version](), {b""}, {family}
        for each in families:
            versions += (found := self.decisive(each))
            for key in sorted({version.key_digest for version in found} - keys):
                keys.add(key)
                families += (new := sorted(set(self.with_key(key)) - known))
                known.update(new)
        return families, versions

    def decisive(self, family: int) -> list[Version]:
        return self._select(
            f"INDEXED BY decisive_versions WHERE family = ? AND {_DECISIVE}", family
        )

    def has_one_version(self, family: int) -> bool:
        return not self._value("SELECT 1 FROM versions WHERE family = ? LIMIT 1 OFFSET 1", family)

    def first(self, family: int) -> list[Version]:
        return self._select("WHERE family = ? ORDER BY hlc LIMIT 1", family)

    def marked(self, family: int) -> list[Version]:
        """The versions with marks or sources. No other mark can crowd out an invalidation."""
        order = f"ORDER BY marks DESC, hlc DESC LIMIT {MARKED_COUNT_MAX}"
        return self._select(
            f"INDEXED BY marked_versions WHERE family = ? AND marks {order}", family
        )

    def newest(self, family: int, count: int = -1) -> list[Version]:
        """The last `count` versions; by default all."""
        return self._select("WHERE family = ? ORDER BY hlc DESC LIMIT ?", family, count)

    def outliving(self, family: int, at_ms: int) -> list[tuple[int, DeltaId]]:
        """For each author, the number of stored versions that outlive a time, and one's id."""
        table = f"FROM versions INDEXED BY versions_by_author WHERE {_STORED} AND family = ?"
        found, author = [], b""
        while author := self._value(f"SELECT min(author) {table} AND author > ?", family, author):
            for first, last in ((0, 0), (at_ms + 1, 2**63 - 1)):
                rows = f"{table} AND author = ? AND expires_at_ms BETWEEN ? AND ?"
                values = family, author, first, last
                if id := self._value(f"SELECT id {rows} LIMIT 1", *values):
                    found.append((self._value(f"SELECT count(*) {rows}", *values), id))
        return found

    def forgotten_edits(self, count: int) -> list[DeltaId]:
        """Versions that still store a forgotten text."""
        sql = f"SELECT id FROM versions WHERE {_STORED} AND is_forgotten LIMIT ?"
        return [id for (id,) in self.db.execute(sql, (count,))]

    def _select(self, clause: str, *values: object) -> list[Version]:
        rows = self.db.execute(f"SELECT {_COLUMNS} FROM versions {clause}", values)
        return [Version(x[0], x[1], _split(x[2]), _split(x[3]), *x[4:]) for x in rows]

    def _value(self, sql: str, *values: object) -> Any:
        row = self.db.execute(sql, values).fetchone()
        return row[0] if row else None

    # Following the store.

    def concerned(self, batch: Iterable[Held]) -> list[Held]:
        """Those of the deltas that need a row."""
        memories = [held for held in batch if held.delta.header.kind in VERSION_KINDS]
        sql = "SELECT name FROM family_names WHERE name IN (SELECT value FROM json_each(?))"
        names = json.dumps([_name(held.delta.id) for held in memories])
        named = {name for (name,) in self.db.execute(sql, (names,))}
        return [held for held in memories if _name(held.delta.id) in named or _has_family(held)]

    def add(self, batch: Sequence[Held]) -> None:
        """Takes new rows of the store. Their marks must have been inserted."""
        for held in self.concerned(batch):
            self._put_with_parents(held)
        for held in (each for each in batch if each.delta.header.kind == Kind.FORGET):
            body = intact_body(held.delta)
            self._reload(
                filter(self.family_of, body.targets if isinstance(body, ForgetBody) else ())
            )
        sql = "SELECT target, kind FROM marks WHERE row IN (SELECT value FROM json_each(?))"
        rows = json.dumps([held.row for held in batch])
        for target, kind in self.db.execute(sql, (rows,)).fetchall():
            self._mark(bytes.fromhex(target), kind)
        self._finish()

    def erase(self, rows: Sequence[int], invalidated: Iterable[bytes]) -> int:
        """Takes erased rows and the targets of the invalidations in them. Counts the versions."""
        self._touched.update(filter(None, map(self.family_of, invalidated)))
        sql = f"""SELECT id FROM versions INDEXED BY versions_by_row
            WHERE {_STORED} AND row IN (SELECT value FROM json_each(?)) ORDER BY hlc"""
        ids = [id for (id,) in self.db.execute(sql, (json.dumps(rows),))]
        self._reload(ids)
        self._finish()
        return len(ids)

    def check_cut_offs(self, new: Collection[bytes]) -> None:
        """Takes deltas that were cut off, and drops those that the store no longer keeps."""
        self._reload([id for (id,) in self.db.execute("SELECT id FROM versions WHERE is_cut_off")])
        self.put_all(new)

    def set_uncommitted(self, ids: frozenset[bytes]) -> None:
        self._touched.update(filter(None, map(self.family_of, ids ^ self.uncommitted)))
        self.uncommitted = ids
        self._finish()

    def put_all(self, ids: Iterable[bytes]) -> None:
        """Takes deltas that are in no batch of rows."""
        for id in ids:
            for held in self.concerned(filter(None, [self._deltas.delta(DeltaId(id))])):
                self._put_with_parents(held)
        self._finish()

    def read(self, held: Held) -> Version | None:
        """None for a delta that is no version: another kind, void, dropped or undecodable."""
        delta, is_cut_off = held.delta, held.state is State.VOID and not held.row
        if delta.header.kind not in VERSION_KINDS or not (org := self._deltas.org(delta)):
            return None
        state = self._deltas.cut_off_state(delta) if is_cut_off else held.state
        body = intact_body(delta) if delta.body else None
        if state is State.VOID or (body is None and delta.body and is_intact(delta)):
            return None
        version = version_of(delta, body, org, is_forgotten=state is State.FORGOTTEN)
        return version._replace(is_cut_off=is_cut_off)

    def _reload(self, ids: Iterable[bytes]) -> None:
        for id in ids:
            if held := self._deltas.delta(DeltaId(id)):
                self._put(held, self.read(held))
            else:
                self._remove(id)

    def _put_with_parents(self, held: Held) -> None:
        """A first version gets its row when another version names it."""
        if version := self.read(held):
            first = (
                self._deltas.ids_with_prefix(version.first_hint, 2) if version.first_hint else ()
            )
            for id in dict.fromkeys((*first, *version.replaces, *version.origins)):
                other = None if self.family_of(id) else self._deltas.delta(DeltaId(id))
                if other and self._owner_of(other) == self._owner_of(held):
                    self._put(other, self.read(other))
        self._put(held, version)

    def _put(self, held: Held, version: Version | None) -> None:
        if version is None:
            self._remove(held.delta.id)
        elif (old := self.get(version.id)) is None:
            self._insert(held, version)
        elif old.unresolved() != version:
            self._change(held, old, version)
        elif version.has_body:  # a repair gives it a new row
            self.db.execute("UPDATE versions SET row = ? WHERE id = ?", (held.row, version.id))

    def _insert(self, held: Held, version: Version) -> None:
        family, is_leaf = self._join(self._owner_of(held), version)
        values = family, held.row, _MARKED * version.has_sources, *_row(version)
        self.db.execute(f"INSERT INTO versions VALUES ({','.join('?' * len(values))})", values)
        sql = "SELECT DISTINCT kind FROM marks WHERE target IN (?, ?)"
        for (kind,) in self.db.execute(
            sql, (version.id.hex(), version.blinded_id.hex())
        ).fetchall():
            self._mark(version.id, kind)
        if is_leaf and not (version.replaces or version.origins):
            return
        if is_leaf and (changed := self._extended(family, version)):
            self._update(changed)
        else:
            self._unresolved.add(family)

    def _extended(self, family: int, version: Version) -> list[Version] | None:
        clause = "WHERE id = ? AND +family = ?"
        replaced = [each for id in version.replaces for each in self._select(clause, id, family)]
        if not replaced or len(replaced) < len(version.replaces):
            return None
        sql = f"""SELECT 1 FROM versions INDEXED BY irregular_versions
            WHERE family = ? AND hlc >= ? AND {_IRREGULAR}"""
        # Any copy of an unreplaced version is later than that version.
        since = min(
            [version.hlc, *(x.hlc for x in replaced if x is replaced[0] or not x.replaced_hlc)]
        )
        return None if self._value(sql, family, since) else extend(version, replaced)

    def _change(self, held: Held, old: Version, version: Version) -> None:
        family, _ = self._join(self._owner_of(held), version)
        self.db.execute("UPDATE versions SET row = ? WHERE id = ?", (held.row, version.id))
        parent = self.get(old.replaces[0]) if old.replaces else None
        is_oldest = old.has_body and old.has_stored_successor and not (parent and parent.has_body)
        has_expired = version.body == BodyState.ABSENT and not version.is_cut_off
        is_marked = self._value("SELECT marks FROM versions WHERE id = ?", old.id)
        if is_oldest and has_expired and old.first_hint and not is_marked:
            resolved = Version._fields.index("replaced_hlc")
            version = Version._make((*version[:resolved], *old[resolved:]))
        else:
            self._unresolved.add(family)
            self._lost_keys.add(old.key_digest)
        self._update([version])

    def _remove(self, id: bytes) -> None:
        if (family := self.family_of(id)) and (old := self.get(id)):
            self._lost_keys.add(old.key_digest)
            self.db.execute("DELETE FROM versions WHERE id = ?", (id,))
            self._unresolved.add(family)

    def _owner_of(self, held: Held) -> tuple[str, str]:
        return held.delta.header.namespace, self._deltas.org(held.delta)

    def _join(self, owner: tuple[str, str], version: Version) -> tuple[int, bool]:
        """Merges the families that a version connects. Also says whether none had named it."""
        db, names = self.db, list(map(_name, version.family_names))
        found = self.families_named(owner, version)
        insert = "INSERT INTO families VALUES (NULL, ?, ?, 0)"
        family, *others = sorted(set(found) - {0}) or [db.execute(insert, owner).lastrowid or 0]
        for other in others:
            db.execute("UPDATE versions SET family = ? WHERE family = ?", (family, other))
            db.execute("UPDATE family_names SET family = ? WHERE family = ?", (family, other))
            self._unresolved |= {family, other}
        new = [(name, family) for name, known in zip(names, found, strict=True) if not known]
        db.executemany("INSERT INTO family_names VALUES (?, ?)", new)
        self._touched.add(family)
        return family, not found[0]

    def _mark(self, id: bytes, kind: int) -> None:
        where = "WHERE id = :id OR blinded_id = :id"
        values = {"id": id, "marks": _INVALIDATED if kind == MarkKind.INVALIDATION else _MARKED}
        for (family,) in self.db.execute(f"SELECT family FROM versions {where}", values).fetchall():
            self.db.execute(f"UPDATE versions SET marks = max(marks, :marks) {where}", values)
            self._touched.add(family)

    def _update(self, versions: Iterable[Version]) -> None:
        columns = ", ".join(f"{name} = ?" for name in Version._fields[2:])
        rows = [(*_row(each)[2:], each.id) for each in versions]
        self.db.executemany(f"UPDATE versions SET {columns} WHERE id = ?", rows)

    def _finish(self) -> None:
        for family in sorted(self._unresolved):
            if stored := self.newest(family):
                self._update(sorted(set(resolve(stored)).difference(stored)))
            else:
                self._flag(family, is_flagged=False)
                self.db.execute("DELETE FROM families WHERE number = ?", (family,))
                self.db.execute("DELETE FROM family_names WHERE family = ?", (family,))
        pending = self._touched | self._unresolved
        self.on_change(pending)
        pending.update(x for key in self._lost_keys if key for x in self.with_key(key))
        self._touched, self._unresolved, self._lost_keys = set(), set(), set()
        while pending:
            families, versions = self.memory_of(pending.pop())
            pending.difference_update(families)
            is_flagged = self._needs_corrections(families, versions)
            for family in families:
                self._flag(family, is_flagged=is_flagged)

    def _needs_corrections(self, families: Sequence[int], decisive: Sequence[Version]) -> bool:
        stored = [each for each in decisive if each.has_body]
        if any(each.id in self.uncommitted for each in decisive):
            return True
        if any(each.replaced_hlc or each.is_forgotten for each in stored):
            return True
        keyed = (version for version in stored if version.key_digest)
        if len(stored) > 1 and any(one.expires_at_ms or one.is_relocated for one in keyed):
            return True
        sql = f"""SELECT 1 FROM versions INDEXED BY marked_versions
            WHERE family = ? AND marks AND marks = {_INVALIDATED}"""
        return bool(stored) and any(self._value(sql, family) for family in families)

    def _flag(self, family: int, *, is_flagged: bool) -> None:
        sql = "UPDATE families SET is_flagged = ? WHERE number = ? AND is_flagged != ?"
        if self.db.execute(sql, (is_flagged, family, is_flagged)).rowcount or is_flagged:
            self.changed.add(family)


def _has_family(held: Held) -> bool:
    """Whether a version is an update, is a restored copy or has a key."""
    header = held.delta.header
    if header.kind == Kind.SUPERSEDE or origins_of(header):
        return True
    content = content_of(intact_body(held.delta)) if may_have_key(held.delta.body) else None
    return content is not None and content.key is not None


def _name(id: bytes) -> int:
    return int.from_bytes(id[:FIRST_BYTES], signed=True)


def _row(version: Version) -> tuple[object, ...]:
    return *version[:2], b"".join(version.replaces), b"".join(version.origins), *version[4:]


def _split(ids: bytes) -> tuple[bytes, ...]:
    if len(ids) <= DIGEST_BYTES:
        return (ids,) if ids else ()
    return tuple(ids[at : at + DIGEST_BYTES] for at in range(0, len(ids), DIGEST_BYTES))
