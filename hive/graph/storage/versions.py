"""Stores what `hive.memory.life_cycle` has resolved, so that a read need not load a whole history.

A memory that was never updated has a row only while it has a key, which an erasure removes. An
ordinary update or expiry changes a few rows. Any other change resolves its family again, so the
rows never depend on arrival order.

New versions are related in memory, a batch at a time, and each row is written once.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from itertools import chain
from typing import Any, Final, NamedTuple

from hive.batches import batched
from hive.graph.marks import MarkKind
from hive.graph.storage.deltas import Deltas, intact_body, is_intact
from hive.graph.storage.sql import insert_rows, select_in
from hive.memory.deltas.bodies import ForgetBody, content_of, may_have_key
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.version_hints import FIRST_BYTES
from hive.memory.life_cycle import (
    VERSION_KINDS,
    BodyState,
    Version,
    extend,
    late_edits,
    resolve,
    version_of,
)
from hive.memory.reissue import origins_of
from hive.wire.ids import DIGEST_BYTES, DeltaId

MARKED_COUNT_MAX: Final = 256
"""The most earlier versions of a memory whose marks and sources a read uses."""
STANCES_PER_LANE: Final = 64
"""A read also uses the versions with so many disputes, or confirmations, of each organisation."""
_COLUMNS: Final = ", ".join(Version._fields)
_STORED: Final = f"body = {BodyState.STORED:d}"
# The versions that decide a read: those not replaced, and those that a search index would misjudge.
_DECISIVE: Final = (
    f"(NOT replaced_hlc OR ({_STORED} AND (is_forgotten OR NOT has_stored_successor)))"
)
_IRREGULAR: Final = "(follows_gap OR length(origins))"
_OF_SAME_KEY: Final = (
    f"FROM versions INDEXED BY versions_by_key WHERE key_digest = own.key_digest AND {_STORED}"
)
_SHARES_KEY: Final = f"""length(key_digest) AND (
    EXISTS (SELECT 1 {_OF_SAME_KEY} AND family < own.family)
    OR EXISTS (SELECT 1 {_OF_SAME_KEY} AND family > own.family))"""
_MARKED, _INVALIDATED = 1, 2
_TEXT_ID_AT: Final = Version._fields.index("text_id")
"""The column is NULL for a version that has introduced its own text."""

SCHEMA: Final = f"""
CREATE TABLE families (number INTEGER PRIMARY KEY, namespace TEXT, org TEXT, is_flagged INT);
CREATE INDEX flagged_families ON families (namespace) WHERE is_flagged;
CREATE TABLE family_names (name INT, family INT, PRIMARY KEY (name, family)) WITHOUT ROWID;
CREATE INDEX names_by_family ON family_names (family);
CREATE TABLE versions (family INT, row INT, marks INT, has_stance INT, {_COLUMNS}, UNIQUE (id));
CREATE INDEX versions_by_family ON versions (family, hlc);
CREATE INDEX versions_by_blinded_id ON versions (substr(blinded_id, 1, 6));
CREATE INDEX versions_by_row ON versions (row) WHERE {_STORED};
CREATE INDEX versions_by_key ON versions (key_digest, family) WHERE {_STORED};
CREATE INDEX versions_by_author ON versions (family, author, expires_at_ms) WHERE {_STORED};
CREATE INDEX replaced_texts ON versions (family, text_digest, hlc) WHERE {_STORED} AND replaced_hlc;
CREATE INDEX decisive_versions ON versions (family) WHERE {_DECISIVE};
CREATE INDEX irregular_versions ON versions (family, hlc) WHERE {_IRREGULAR};
CREATE INDEX marked_versions ON versions (family, marks, hlc) WHERE marks;
CREATE INDEX versions_with_stances ON versions (family) WHERE has_stance;
CREATE INDEX cut_off_versions ON versions (id) WHERE is_cut_off;
CREATE INDEX forgotten_edits ON versions (id) WHERE {_STORED} AND is_forgotten;
"""


class _Joined(NamedTuple):
    """A version's family. It `is_leaf` if no version had named it before."""

    family: int
    is_leaf: bool


class VersionTable:
    """Part of a `GraphIndex`, whose transactions it shares."""

    def __init__(
        self, db: sqlite3.Connection, deltas: Deltas, on_change: Callable[[Collection[int]], None]
    ) -> None:
        self.db, self._deltas = db, deltas
        self.changed: set[int] = set()
        """The flagged families that changed. A family is flagged if it may need `Corrections`."""
        self.uncommitted: frozenset[bytes] = frozenset()
        """The versions of coordinated keys that their orderer has not committed."""
        self.displaced: frozenset[bytes] = frozenset()
        """Those whose key it has replaced or removed. They need no flag."""
        self.on_change = on_change
        """Gets the families whose versions have changed."""
        self._with_forgets: set[int] | None = None
        """The families for `take_late_edits` to examine; None before its first call."""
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

    def families_of(self, ids: Iterable[bytes]) -> list[tuple[bytes, int]]:
        """Each of the ids that has a family, with its number."""
        return select_in(self.db, "SELECT id, family FROM versions WHERE id IN {}", set(ids))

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

    def with_relatives(self, ids: Iterable[bytes]) -> set[bytes]:
        """Those of the versions that share their family or their key with another."""
        sql = f"""SELECT id FROM versions own WHERE id IN {{}} AND ({_SHARES_KEY}
            OR EXISTS (SELECT 1 FROM versions WHERE family = own.family AND id != own.id))"""
        return {id for (id,) in select_in(self.db, sql, ids)}

    def unsettled(self, ids: Iterable[bytes]) -> set[bytes]:
        """Those of the versions whose state or marks depend on other deltas.

        Any other is the one current version of a memory on which nothing is said, and which cites
        nothing.
        """
        sql = f"""SELECT id FROM versions own WHERE id IN {{}} AND (replaced_hlc OR is_removal
            OR EXISTS (SELECT 1 FROM versions INDEXED BY marked_versions
                WHERE family = own.family AND marks)
            OR EXISTS (SELECT 1 FROM versions INDEXED BY decisive_versions
                WHERE family = own.family AND {_DECISIVE} AND id != own.id)
            OR {_SHARES_KEY})"""
        return {id for (id,) in select_in(self.db, sql, ids)}

    def has_one_version(self, family: int) -> bool:
        return not self._value("SELECT 1 FROM versions WHERE family = ? LIMIT 1 OFFSET 1", family)

    def first(self, family: int) -> list[Version]:
        return self._select("WHERE family = ? ORDER BY hlc LIMIT 1", family)

    def replaced_with_text(self, id: bytes, text_digest: bytes) -> list[Version]:
        """The oldest replaced version with this text in a version's family, if there is one."""
        clause = f"""INDEXED BY replaced_texts WHERE {_STORED} AND replaced_hlc
            AND family = (SELECT family FROM versions WHERE id = ?) AND text_digest = ?
            ORDER BY hlc LIMIT 1"""
        return self._select(clause, id, text_digest)

    def marked(self, family: int) -> list[Version]:
        """The versions with marks or sources. No other mark can crowd out an invalidation, and
        nobody can crowd out another organisation's dispute.
        """
        order = f"ORDER BY marks DESC, hlc DESC LIMIT {MARKED_COUNT_MAX}"
        found = self._select(
            f"INDEXED BY marked_versions WHERE family = ? AND marks {order}", family
        )
        if len(found) < MARKED_COUNT_MAX:
            return found
        ranked = f"""SELECT v.id, row_number() OVER (
                PARTITION BY m.lane, m.space ORDER BY m.hlc DESC, m.id DESC) AS place
            FROM versions v INDEXED BY versions_with_stances CROSS JOIN marks m
            WHERE v.family = ? AND v.has_stance AND m.kind <= {MarkKind.CONFIRMATION:d}
            AND m.target IN (lower(hex(v.id)), lower(hex(v.blinded_id)))"""
        newest = f"SELECT id FROM ({ranked}) WHERE place <= {STANCES_PER_LANE}"
        return list(dict.fromkeys((*found, *self._select(f"WHERE id IN ({newest})", family))))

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

    def take_late_edits(self) -> list[DeltaId]:
        """The updates of forgotten versions: first all, then those of families that changed."""
        families, self._with_forgets = self._with_forgets, set()
        if families is None:
            sql = f"""SELECT DISTINCT family FROM versions forgotten
                WHERE body = {BodyState.FORGOTTEN:d} AND EXISTS (SELECT 1 FROM versions
                    INDEXED BY versions_by_author WHERE {_STORED} AND family = forgotten.family)"""
            families = {family for (family,) in self.db.execute(sql)}
        histories = map(self.newest, sorted(families))
        return [id for each in histories for id in late_edits(each, _is_possible, _is_possible)]

    def _select(self, clause: str, *values: object) -> list[Version]:
        rows = self.db.execute(f"SELECT {_COLUMNS} FROM versions {clause}", values)
        return list(map(_version, rows))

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
        self._put_with_parents(self.concerned(batch))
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
            self._put_with_parents(self.concerned(filter(None, [self._deltas.delta(DeltaId(id))])))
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

    def _put_with_parents(self, batch: Sequence[Held]) -> None:
        """A first version gets its row when another version names it."""
        if not batch:
            return
        children = [(held, self.read(held)) for held in batch]
        named = [self._named_by(version) if version else () for _, version in children]
        ids = {*(held.delta.id for held in batch), *chain.from_iterable(named)}
        stored = {id for (id,) in select_in(self.db, "SELECT id FROM versions WHERE id IN {}", ids)}
        found: dict[bytes, tuple[Held, Version | None]] = {}
        for (held, version), parents in zip(children, named, strict=True):
            for id in parents:
                other = None if id in stored or id in found else self._deltas.delta(DeltaId(id))
                if other and self._owner_of(other) == self._owner_of(held):
                    found[id] = other, self.read(other)
            found[held.delta.id] = held, version
        new = []
        for id, (held, version) in found.items():
            if id in stored:
                self._put(held, version)
            elif version:
                new.append((held, version))
        if new:
            self._insert(new)

    def _named_by(self, version: Version) -> tuple[bytes, ...]:
        first = self._deltas.ids_with_prefix(version.first_hint, 2) if version.first_hint else ()
        return *first, *version.replaces, *version.origins

    def _put(self, held: Held, version: Version | None) -> None:
        if version is None:
            self._remove(held.delta.id)
        elif (old := self.get(version.id)) is None:
            self._insert([(held, version)])
        elif old.unresolved() != version:
            self._change(held, old, version)
        elif version.has_body:  # a repair gives it a new row
            self.db.execute("UPDATE versions SET row = ? WHERE id = ?", (held.row, version.id))

    def _insert(self, new: Sequence[tuple[Held, Version]]) -> None:
        """Adds the rows of versions that have none, and applies the marks that came before them."""
        joined = self._join(new)
        changed = self._extend([version for _, version in new], joined)
        rows = []
        for (held, version), (family, _) in zip(new, joined, strict=True):
            resolved = changed.pop(version.id, version)
            rows.append((family, held.row, _MARKED * version.has_sources, False, *_row(resolved)))
        insert_rows(self.db, "INSERT INTO versions VALUES {}", rows)
        self._update(changed.values())
        targets = [id.hex() for _, version in new for id in (version.id, version.blinded_id)]
        sql = "SELECT DISTINCT target, kind FROM marks WHERE target IN {}"
        for target, kind in select_in(self.db, sql, targets):
            self._mark(bytes.fromhex(target), kind)

    def _extend(self, new: Sequence[Version], joined: Sequence[_Joined]) -> dict[bytes, Version]:
        """The versions that ordinary updates change. Other new ones leave a family unresolved."""
        sql = f"SELECT family, {_COLUMNS} FROM versions WHERE id IN {{}}"
        stored = select_in(self.db, sql, {id for version in new for id in version.replaces})
        known = {(family, bytes(row[1])): _version(row) for family, *row in stored}
        sql = f"""SELECT value, (
            SELECT coalesce(max(hlc), -1) FROM versions INDEXED BY irregular_versions
            WHERE family = value AND {_IRREGULAR}) FROM json_each(?)"""
        irregular_hlcs = dict(self.db.execute(sql, (json.dumps([each.family for each in joined]),)))
        changed: dict[bytes, Version] = {}
        for version, (family, is_leaf) in zip(new, joined, strict=True):
            replaced = [known.get((family, id)) for id in version.replaces]
            extended = _extended(version, replaced, irregular_hlcs[family]) if is_leaf else None
            if extended is None:
                self._unresolved.add(family)
            for each in extended or ():
                known[family, each.id] = changed[each.id] = each
        return changed

    def _change(self, held: Held, old: Version, version: Version) -> None:
        ((family, _),) = self._join([(held, version)])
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
        if old.has_body and not version.has_body:  # a forget can get here before `erase` does
            self.db.execute("UPDATE progress SET needs_scrub = 1")

    def _remove(self, id: bytes) -> None:
        if (family := self.family_of(id)) and (old := self.get(id)):
            self._lost_keys.add(old.key_digest)
            self.db.execute("DELETE FROM versions WHERE id = ?", (id,))
            self._unresolved.add(family)

    def _owner_of(self, held: Held) -> tuple[str, str]:
        return held.delta.header.namespace, self._deltas.org(held.delta)

    def _join(self, versions: Sequence[tuple[Held, Version]]) -> list[_Joined]:
        """Finds or creates each version's family, and merges the families that one connects."""
        names = [list(map(_name, version.family_names)) for _, version in versions]
        sql = """SELECT namespace, org, name, family
            FROM family_names CROSS JOIN families ON number = family WHERE name IN {}"""
        rows = select_in(self.db, sql, set(chain.from_iterable(names)))
        families = {((namespace, org), name): family for namespace, org, name, family in rows}
        last = self._value("SELECT coalesce(max(number), 0) FROM families")
        new_families: list[tuple[object, ...]] = []
        new_names: list[tuple[object, ...]] = []
        merged: dict[int, int] = {}
        joined = []
        for (held, _), own_names in zip(versions, names, strict=True):
            owner = self._owner_of(held)
            found = [_root(merged, families.get((owner, name), 0)) for name in own_names]
            if not any(found):
                last += 1
                new_families.append((last, *owner, False))
            family, *others = sorted(set(found) - {0}) or [last]
            merged.update(dict.fromkeys(others, family))
            for name in (name for name, known in zip(own_names, found, strict=True) if not known):
                families[owner, name] = family
                new_names.append((name, family))
            joined.append(_Joined(family, is_leaf=not found[0]))
        insert_rows(self.db, "INSERT INTO families VALUES {}", new_families)
        insert_rows(self.db, "INSERT INTO family_names VALUES {}", new_names)
        for other in merged:
            self._merge(other, _root(merged, other))
        joined = [_Joined(_root(merged, family), is_leaf) for family, is_leaf in joined]
        self._touched.update(each.family for each in joined)
        return joined

    def _merge(self, other: int, family: int) -> None:
        self.db.execute("UPDATE versions SET family = ? WHERE family = ?", (family, other))
        self.db.execute("UPDATE family_names SET family = ? WHERE family = ?", (family, other))
        self._unresolved |= {family, other}

    def _mark(self, id: bytes, kind: int) -> None:
        where = """WHERE id = :id
            OR (substr(blinded_id, 1, 6) = substr(:id, 1, 6) AND blinded_id = :id)"""
        values = {
            "id": id,
            "marks": _INVALIDATED if kind == MarkKind.INVALIDATION else _MARKED,
            "is_stance": kind <= MarkKind.CONFIRMATION,
        }
        changes = "marks = max(marks, :marks), has_stance = max(has_stance, :is_stance)"
        for (family,) in self.db.execute(f"SELECT family FROM versions {where}", values).fetchall():
            self.db.execute(f"UPDATE versions SET {changes} {where}", values)
            self._touched.add(family)

    def _update(self, versions: Iterable[Version]) -> None:
        columns = ", ".join(f"{name} = ?" for name in Version._fields[2:])
        rows = [(*_row(each)[2:], each.id) for each in versions]
        self.db.executemany(f"UPDATE versions SET {columns} WHERE id = ?", rows)

    def _finish(self) -> None:
        for family in sorted(self._unresolved):
            stored = self.newest(family)
            if stored and not _has_ended_alone(stored):
                self._update(sorted(set(resolve(stored)).difference(stored)))
                if self._with_forgets is not None and _outlives_forget(stored):
                    self._with_forgets.add(family)
            else:
                self._flag(family, is_flagged=False)
                self.db.execute("DELETE FROM versions WHERE family = ?", (family,))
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


def _root(merged: Mapping[int, int], family: int) -> int:
    while family in merged:
        family = merged[family]
    return family


def _extended(
    version: Version, named: Sequence[Version | None], irregular_hlc: int
) -> list[Version] | None:
    """A new leaf and the versions that it changes; None if its family must be resolved.

    `irregular_hlc` is the latest stamp of a copy, or of a version after a gap, in that family.
    """
    if not (version.replaces or version.origins):
        return [version]
    replaced = list(filter(None, named))
    if not replaced or len(replaced) < len(named):
        return None
    # Any copy of an unreplaced version is later than that version.
    unreplaced = (other.hlc for other in replaced[1:] if not other.replaced_hlc)
    since_hlc = min(version.hlc, replaced[0].hlc, *unreplaced)
    return None if irregular_hlc >= since_hlc else extend(version, replaced)


def _has_ended_alone(family: Sequence[Version]) -> bool:
    """Whether it is one erased first version. Its key went with its body, so it needs no row."""
    first, *others = family
    return not (others or first.has_body or first.replaces or first.origins or first.is_cut_off)


def _is_possible(version: Version) -> bool:
    """The index has no marks, so it reports every candidate for a late edit."""
    return True


def _outlives_forget(family: Sequence[Version]) -> bool:
    return {BodyState.FORGOTTEN, BodyState.STORED} <= {each.body for each in family}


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
    row: list[object] = list(version)
    row[2:4] = b"".join(version.replaces), b"".join(version.origins)
    if version.text_id == version.id:
        row[_TEXT_ID_AT] = None
    return tuple(row)


def _version(row: Sequence[Any]) -> Version:
    values = list(row)
    values[2:4] = _split(row[2]), _split(row[3])
    values[_TEXT_ID_AT] = row[_TEXT_ID_AT] or row[1]
    return Version._make(values)


def _split(ids: bytes) -> tuple[bytes, ...]:
    if len(ids) <= DIGEST_BYTES:
        return (ids,) if ids else ()
    return tuple(batched(ids, DIGEST_BYTES))
