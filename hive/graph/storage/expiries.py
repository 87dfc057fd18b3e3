"""Finds the stored memories that have ended, for the reads that come before their erasure.

The table `expiries` has a row for each stored body with an expiry. Whether it has passed is decided
for each read from the wall clock and is never stored, so a wrong clock leaves no trace.
"""

from __future__ import annotations

import json
import math
import sqlite3
from bisect import bisect_right
from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from hive.graph.storage.versions import VersionTable
from hive.memory.deltas.expiry import expires_at_ms
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import BodyState, Life, without_uncommitted
from hive.wire.clock import hlc_wall_ms_sql

SCHEMA: Final = """
CREATE TABLE expiries (row INTEGER PRIMARY KEY, at_ms INT, namespace TEXT);
CREATE INDEX expiries_by_time ON expiries (at_ms);
"""

_STORED: Final = f"body = {BodyState.STORED:d}"
_UPDATED_FAMILIES: Final = f"""
    SELECT DISTINCT own.family FROM json_each(:rows)
    CROSS JOIN versions own INDEXED BY versions_by_row ON own.row = value AND own.{_STORED}
    WHERE length(own.replaces)
"""
_EXPIRED_SHARES: Final = f"""
    SELECT family, min(expires_at_ms BETWEEN 1 AND :now) FROM json_each(:families)
    CROSS JOIN versions INDEXED BY versions_by_author ON family = value AND {_STORED}
    GROUP BY family HAVING max(expires_at_ms BETWEEN 1 AND :now)
"""
"""The families with an expired body, and whether all of their bodies have expired."""
_REISSUES: Final = f"""
    SELECT namespace, signed_ms, row FROM versions INDEXED BY irregular_versions
    CROSS JOIN families ON number = family
    WHERE (follows_gap OR length(origins)) AND {_STORED} AND row
    AND signed_ms < {hlc_wall_ms_sql("hlc")} ORDER BY signed_ms
"""


class _EarlierVersion(NamedTuple):
    row: int
    id: bytes
    namespace: str
    ended_ms: int


class Expiries:
    """Part of a `GraphIndex`, whose transactions it shares."""

    def __init__(self, db: sqlite3.Connection, versions: VersionTable) -> None:
        self._db = db
        self._versions = versions
        self._rows: set[int] = set()
        self._by_namespace: dict[str, frozenset[int]] = {}
        self.earlier_versions_ms: Mapping[bytes, int] = {}
        """The versions that ended with a later version's expiry, each with the time of that."""
        self._reissues: dict[str, list[tuple[int, int]]] | None = None
        """The signing times and rows of the reissues by namespace, oldest first, once loaded."""
        self._old_reissues: dict[str, frozenset[int]] = {}
        self._reset()
        db.create_function("has_expired", 1, self._rows.__contains__)

    def _reset(self) -> None:
        self._since_ms = 0
        (first_ms,) = self._db.execute("SELECT min(at_ms) FROM expiries").fetchone()
        self._until_ms: float = first_ms or math.inf
        """What was found holds from `_since_ms` until before this time."""
        self._own: dict[int, str] = {}
        """The namespace of each row whose own expiry has passed."""
        self._earlier: dict[int, list[_EarlierVersion]] = {}
        """The versions that end with those, by family."""
        self._changed: set[int] = set()
        self._is_stale = bool(self._rows)

    def __bool__(self) -> bool:
        """Whether any row has expired. The SQL function `has_expired(row)` tests one."""
        return bool(self._rows)

    # Following the store.

    def add(self, batch: Iterable[Held]) -> None:
        rows = [
            (held.row, min(at_ms, 2**63 - 1), held.delta.header.namespace)
            for held in batch
            if (at_ms := expires_at_ms(held.delta.header)) and held.delta.body
        ]
        self._db.executemany("INSERT OR REPLACE INTO expiries VALUES (?, ?, ?)", rows)
        first_ms = min((at_ms for _, at_ms, _ in rows), default=math.inf)
        if first_ms <= self._since_ms:
            self._reset()
        self._until_ms = min(self._until_ms, first_ms)

    def erase(self, rows: Sequence[int]) -> None:
        sql = "DELETE FROM expiries WHERE row IN (SELECT value FROM json_each(?))"
        self._db.execute(sql, (json.dumps(rows),))
        for row in rows:
            if self._own.pop(row, None) is not None:
                self._is_stale = True

    def note_change(self, families: Collection[int]) -> None:
        """Takes the families whose versions have changed."""
        self._changed.update(filter(self._earlier.__contains__, families))
        if families and self._reissues is not None:
            sql = """SELECT 1 FROM json_each(?) CROSS JOIN versions INDEXED BY irregular_versions
                WHERE family = value AND (follows_gap OR length(origins))"""
            if self._db.execute(sql, (json.dumps(list(families)),)).fetchone():
                self._reissues = None

    # Reading.

    def is_current(self, now_ms: int) -> bool:
        """Whether `update` would change nothing."""
        return self._since_ms <= now_ms < self._until_ms and not (self._is_stale or self._changed)

    def update(self, now_ms: int) -> None:
        """Finds the rows that have expired by this time. Only the changes are read."""
        if now_ms < self._since_ms:
            self._reset()
        sql = "SELECT row, at_ms, namespace FROM expiries WHERE at_ms > ? AND at_ms <= ?"
        due = self._db.execute(sql, (self._since_ms, now_ms)).fetchall()
        self._own.update((row, namespace) for row, _, namespace in due)
        self._find_earlier_versions([row for row, _, _ in due], now_ms)
        sql = "SELECT min(at_ms) FROM expiries WHERE at_ms > ?"
        self._until_ms = self._db.execute(sql, (now_ms,)).fetchone()[0] or math.inf
        self._since_ms = max((at_ms for _, at_ms, _ in due), default=self._since_ms)
        earlier = [version for family in self._earlier.values() for version in family]
        self.earlier_versions_ms = {version.id: version.ended_ms for version in earlier}
        expired = self._own | {version.row: version.namespace for version in earlier}
        self._rows.clear()
        self._rows.update(expired)
        by_namespace: dict[str, list[int]] = {}
        for row, namespace in expired.items():
            by_namespace.setdefault(namespace, []).append(row)
        self._by_namespace = {name: frozenset(rows) for name, rows in by_namespace.items()}
        self._is_stale = False

    def _find_earlier_versions(self, due: Sequence[int], now_ms: int) -> None:
        db = self._db
        families = self._changed.union(
            family for (family,) in db.execute(_UPDATED_FAMILIES, {"rows": json.dumps(due)})
        )
        for family in families:
            self._earlier.pop(family, None)
        values = {"families": json.dumps(sorted(families)), "now": now_ms}
        for family, have_all_expired in db.execute(_EXPIRED_SHARES, values).fetchall():
            # An empty list keeps the family, because an earlier version may still arrive.
            self._earlier[family] = [] if have_all_expired else self._earlier_in(family, now_ms)
        self._changed = set()

    def _earlier_in(self, family: int, now_ms: int) -> list[_EarlierVersion]:
        table = self._versions
        versions = without_uncommitted(table.newest(family), table.get, table.uncommitted)
        ids = Life(versions, now_ms).expired_ids()
        ended_ms = max(each.expires_at_ms for each in versions if each.expires_at_ms <= now_ms)
        namespace, _ = table.owner(family)
        sql = f"SELECT row, id FROM versions WHERE family = ? AND {_STORED}"
        stored = self._db.execute(sql, (family,))
        return [_EarlierVersion(row, id, namespace, ended_ms) for row, id in stored if id in ids]

    def is_ready(self, now_ms: int, expired_up_to_ms: Mapping[str, int]) -> bool:
        """Whether `rows_in` would be right without reading the index."""
        return self.is_current(now_ms) and not (expired_up_to_ms and self._reissues is None)

    def rows_in(
        self, namespaces: Sequence[str], expired_up_to_ms: Mapping[str, int]
    ) -> list[frozenset[int]]:
        """Sets of rows that have expired, as of the last `update`.

        They include the reissues that are past their retention period. That counts from the
        original's date, which a search index does not know.
        """
        expired = self._by_namespace
        found = [expired[name] for name in namespaces if name in expired] if expired else []
        return [*found, *filter(None, map(self._past_retention, expired_up_to_ms.items()))]

    def _past_retention(self, cutoff: tuple[str, int]) -> frozenset[int]:
        if self._reissues is None:
            reissues: dict[str, list[tuple[int, int]]] = {}
            for name, signed_ms, row in self._db.execute(_REISSUES):
                reissues.setdefault(name, []).append((signed_ms, row))
            self._reissues = reissues
            self._old_reissues = {}
        namespace, up_to_ms = cutoff
        own = self._reissues.get(namespace, [])
        count = bisect_right(own, (up_to_ms, math.inf))
        if count != len(self._old_reissues.get(namespace, ())):
            self._old_reissues[namespace] = frozenset(row for _, row in own[:count])
        return self._old_reissues.get(namespace, frozenset())


@lru_cache(maxsize=8)
def joined_rows(parts: tuple[frozenset[int], ...]) -> frozenset[int]:
    """The same object for each read, so that a search index recognises it without comparing."""
    return parts[0] if len(parts) == 1 else frozenset().union(*parts)
