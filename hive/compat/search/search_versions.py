"""The search indexes' own lists of versions. The node uses `hive.node.memories.lives` instead."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, cast

from hive.errors import StoreError
from hive.search.backend import Role
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.node.runtime.followers.indexer import Indexer
    from hive.search.index import SearchIndex
    from hive.search.postgres.index import PostgresIndex
    from hive.search.storage.catalogue import Catalogue, Mask

_VERSIONS: Final = f"""
    WITH RECURSIVE family AS (
        SELECT id, target, namespace, org, hlc FROM entries
        WHERE row_id = %s AND role <> {Role.INVALIDATE.value}
        UNION
        SELECT e.id, e.target, e.namespace, e.org, e.hlc FROM family f, LATERAL (
            SELECT * FROM entries WHERE id = f.target OR target IN (f.id, f.target) OFFSET 0) e
        WHERE e.namespace = f.namespace AND e.org = f.org AND e.org <> ''
            AND e.role <> {Role.INVALIDATE.value})
    SELECT id FROM family f
    ORDER BY NOT EXISTS (SELECT FROM family newer WHERE newer.target = f.id), hlc, id
"""
_KEYED: Final = "SELECT id FROM entries WHERE key_hash = {} ORDER BY hlc, id"


def catalogue_versions(self: Catalogue, live: Mask, slot: int) -> list[int]:
    """The live slots connected to this one by updates, oldest first and current last."""
    import numpy as np

    from hive.search.storage.catalogue import HLC, ID, NONE, ROLE, TARGET

    if keyed := self._keys.versions_at(slot):
        return list(keyed)
    targets, roles = self._column(TARGET), self._column(ROLE)
    is_current: dict[int, bool] = {}
    reached = [slot] if roles[slot] != Role.INVALIDATE else []
    for each in reached:
        if each != NONE and each not in is_current:
            newer = np.flatnonzero(targets == each)
            newer = newer[live[newer] & (roles[newer] != Role.INVALIDATE.value)]
            is_current[each] = not len(newer)
            reached += [*newer.tolist(), int(targets[each]) if live[each] else NONE]
    return sorted(
        (each for each in is_current if live[each]),
        key=lambda each: (is_current[each], *self._table[[HLC, ID], each].tolist()),
    )


def index_versions(self: SearchIndex, row_id: int) -> list[bytes]:
    with self._lock:
        if (place := self._vectors.locate(row_id)) is None:
            return []
        columns, slot = place
        return list(
            map(columns.delta_id, catalogue_versions(columns.catalogue, columns.live, slot))
        )


def postgres_versions(self: PostgresIndex, row_id: int) -> list[bytes]:
    with self._transaction() as connection:
        of_row = _KEYED.format("(SELECT key_hash FROM entries WHERE row_id = %s)")
        keyed = connection.execute(of_row, [row_id]).fetchall()
        return [id for (id,) in keyed or connection.execute(_VERSIONS, [row_id])]


async def indexer_versions(self: Indexer, id: DeltaId) -> list[DeltaId]:
    """The versions of a memory that are not erased, oldest first and current last."""
    from hive.compat.search.version_scan import VersionScan

    if (held := self._reader.delta(id)) is None:
        return []
    try:
        ids = await self._read(lambda index: cast("Any", index).versions(held.row))
    except StoreError:  # the background loop logs it
        ids = await self._in_thread(VersionScan(self._reader, self._org_of).versions, id)
    return list(map(DeltaId, ids))
