"""Finds the memories that have changed since a listing's snapshot, and the version they had then.

A search index lists the old version of most such memories by itself. It cannot if that version has
expired, lost to a concurrent write of its key, or moved to another namespace.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import cache
from typing import Final, NamedTuple

from hive.graph.life_cycle.lives import LifeReader
from hive.graph.storage.deltas import intact_body
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.bodies import content_of
from hive.memory.life_cycle import BodyState, Version, key_digest
from hive.memory.queries.filters import UNBOUNDED, Snapshot
from hive.wire.ids import DeltaId

_STORED: Final = f"body = {BodyState.STORED:d}"
_IS_EARLY: Final = "row <= :row AND hlc <= :hlc"
_ON_PAGE: Final = f"SELECT 1 FROM versions WHERE {_IS_EARLY} AND hlc BETWEEN :oldest AND :newest"
_FAMILIES: Final = f"""
    WITH late AS (
        SELECT DISTINCT family AS late_family, namespace, key_digest AS late_key,
            length(origins) > 0 AS is_reissue
        FROM versions {{source}} CROSS JOIN families ON number = family
        WHERE {{is_late}} AND {_STORED} AND namespace IN (SELECT value FROM json_each(:names))
        LIMIT -1
    )
    SELECT DISTINCT late_family, namespace FROM late
    WHERE is_reissue OR namespace IN (SELECT value FROM json_each(:coordinated))
        OR EXISTS ({_ON_PAGE} AND family = late_family)
        OR (length(late_key) AND EXISTS ({_ON_PAGE} AND key_digest = late_key AND {_STORED}))
"""
"""The families with a late version whose predecessor may be on the page. It only preselects.

`LIMIT -1` keeps SQLite from moving the outer tests into `late`, which would run them per version.
"""


class ChangedMemory(NamedTuple):
    current: Version
    then: tuple[int, DeltaId] | None
    """The timestamp and id of its newest version in the snapshot."""
    sent: list[Version]
    """Its late versions that came from an outbox."""


def changed_memories(
    index: GraphIndex,
    reader: LifeReader,
    namespaces: Sequence[str],
    coordinated: Sequence[str],
    snapshot: Snapshot,
    period: tuple[int, int],
) -> list[ChangedMemory]:
    """At least those whose timestamp in the snapshot lies in the closed `period`.

    In the `coordinated` namespaces, a key is one memory for all organisations.
    """
    is_by_row = snapshot.last_row != UNBOUNDED
    sql = _FAMILIES.format(
        source="INDEXED BY versions_by_row" if is_by_row else "",
        is_late="row > :row" if is_by_row else "hlc > :hlc",
    )
    values: dict[str, object] = {
        "names": json.dumps(namespaces),
        "oldest": period[0],
        "newest": period[1],
    }
    values |= {"coordinated": json.dumps(coordinated), **_bounds(snapshot)}

    @cache
    def writers(namespace: str) -> list[str]:
        sql = "SELECT DISTINCT org FROM families WHERE namespace = ?"
        return [org for (org,) in index.db.execute(sql, (namespace,))]

    found = []
    for family, namespace in index.db.execute(sql, values).fetchall():
        if current := reader.of_family(family, namespace).current:
            families = index.versions.memory_of(family)[0]
            if namespace in coordinated:
                families += _with_key_of(index, current, namespace, writers(namespace))
            found.append(_changed(index, snapshot, sorted(set(families)), current))
    return found


def _with_key_of(
    index: GraphIndex, version: Version, namespace: str, orgs: Sequence[str]
) -> list[int]:
    """The families of these organisations that have this version's key."""
    held = index.deltas.delta(version.id)
    content = content_of(intact_body(held.delta)) if held else None
    if content is None or content.key is None:
        return []
    digests = (key_digest(namespace, org, content.key) for org in orgs)
    return [family for digest in digests for family in index.versions.with_key(digest)]


def _bounds(snapshot: Snapshot) -> dict[str, int]:
    return {"row": snapshot.last_row, "hlc": snapshot.last_hlc}


def _changed(
    index: GraphIndex, snapshot: Snapshot, families: Sequence[int], current: Version
) -> ChangedMemory:
    table = index.versions
    early: list[tuple[int, DeltaId]] = []
    sent: list[Version] = []
    named: set[bytes] = set()
    for family in families:
        sql = f"SELECT hlc, id, {_IS_EARLY} FROM versions WHERE family = :family ORDER BY hlc DESC"
        for hlc, id, is_early in index.db.execute(sql, {"family": family} | _bounds(snapshot)):
            if id in table.uncommitted:
                continue
            if is_early:
                early.append((hlc, id))
                break
            if version := table.get(id):
                named.update(version.origins)
                sent += [version] if _was_queued(index, version) else []
    # The original of a relocated copy is in another namespace, and so in none of these families.
    for id in sorted(named - table.uncommitted):
        held = index.deltas.delta(DeltaId(id))
        if held and held.row and snapshot.has(held.row, held.delta.header.hlc):
            early.append((held.delta.header.hlc, held.delta.id))
    return ChangedMemory(current, max(early, default=None), sent)


def _was_queued(index: GraphIndex, version: Version) -> bool:
    """A queued write is sent as a reissue of a delta that was never stored."""
    if not version.origins or version.is_relocated:
        return False
    return index.deltas.delta(DeltaId(version.origins[-1])) is None
