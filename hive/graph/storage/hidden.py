"""Keeps the targets of early forgets out of the graph's answers, without changing its file.

The ids are in a temporary table, which SQLite holds in memory. So hiding works on a full disk, and
ends with the process.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Collection, Mapping

from hive.graph.storage.versions import VersionTable
from hive.memory.life_cycle import edits_of_forgotten


class HiddenIds:
    """Part of a `GraphIndex`."""

    def __init__(self, db: sqlite3.Connection, versions: VersionTable) -> None:
        self._db = db
        self._versions = versions
        self._is_stale = False
        self._families: frozenset[int] = frozenset()
        """Those in which a later version repeats the text of a target."""
        self.targets: frozenset[bytes] = frozenset()
        """The ids in the table `hidden_ids`."""
        self.edits: frozenset[bytes] = frozenset()
        """The versions that repeat the text of a target."""
        self.ids: frozenset[bytes] = frozenset()
        """The targets and the edits."""
        self.withheld: Mapping[tuple[str, bytes], int] = {}
        """`HiddenDeltas.withheld`. Queries leave those entries out; the life cycle ignores it."""
        db.execute("CREATE TEMP TABLE hidden_ids (id BLOB PRIMARY KEY) WITHOUT ROWID")

    def note_change(self, families: Collection[int]) -> None:
        """Only a change to a target's family can change the edits, so other writes cost little."""
        if self.targets and families and not self._is_stale:
            sql = """SELECT 1 FROM json_each(?) CROSS JOIN versions ON family = value
                WHERE +versions.id IN hidden_ids"""
            has_target = self._db.execute(sql, (json.dumps(list(families)),)).fetchone()
            self._is_stale = bool(has_target) or not self._families.isdisjoint(families)

    def is_current(self, targets: frozenset[bytes]) -> bool:
        """Whether `update` would change nothing."""
        if not (targets or self.targets):
            return True
        return targets is self.targets and not self._is_stale

    def update(self, targets: frozenset[bytes]) -> bool:
        """Sets the targets, and finds their edits again. Returns whether `ids` has changed."""
        db = self._db
        db.execute("SAVEPOINT hide")  # it leaves an open bulk transaction as it is
        db.executemany("DELETE FROM hidden_ids WHERE id = ?", zip(self.targets - targets))
        db.executemany("INSERT OR IGNORE INTO hidden_ids VALUES (?)", zip(targets - self.targets))
        db.execute("RELEASE hide")
        sql = """SELECT DISTINCT target.family FROM hidden_ids CROSS JOIN versions target USING (id)
            WHERE EXISTS (SELECT 1 FROM versions edit WHERE edit.family = target.family
                AND edit.hlc > target.hlc
                AND coalesce(edit.text_id, edit.id) = coalesce(target.text_id, target.id))"""
        self._families = frozenset(family for (family,) in db.execute(sql))
        families = map(self._versions.newest, sorted(self._families))
        edits = frozenset(id for family in families for id in edits_of_forgotten(family, targets))
        has_changed = targets != self.targets or edits != self.edits
        if has_changed:
            self.edits = edits
            self.ids = targets | edits
            flagged = db.execute("SELECT number FROM families WHERE is_flagged")
            self._versions.changed.update(family for (family,) in flagged)
        self.targets = targets
        self._is_stale = False
        return has_changed
