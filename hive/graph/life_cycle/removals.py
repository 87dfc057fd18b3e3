"""Lists removed memories and invalidated links, which still have their text."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from typing import Final

from hive.graph.storage.index import GraphIndex
from hive.graph.storage.versions import VersionTable
from hive.memory.life_cycle import BodyState
from hive.wire.ids import DeltaId

_INDEX: Final = "CREATE INDEX IF NOT EXISTS removals ON versions (family) WHERE is_removal"
"""Created on first use, so that an index of an earlier release needs no rebuild."""
_VERSIONS: Final = f"""
    SELECT namespace, id FROM families CROSS JOIN versions ON family = number
    WHERE number IN (
        SELECT family FROM versions INDEXED BY removals WHERE is_removal AND NOT replaced_hlc
    )
    AND namespace IN (SELECT value FROM json_each(?)) AND org = ?
    AND body = {BodyState.STORED:d} AND NOT (is_removal OR is_forgotten)
    ORDER BY hlc DESC
"""
_STATEMENT: Final = """
    SELECT subject, relation, object, space, org FROM links
    WHERE substr(id, 1, 6) = substr(?1, 1, 6) AND id = ?1
"""
_INVALIDATED: Final = """
    SELECT id FROM links INDEXED BY links_by_ends
    WHERE subject = ? AND relation = ? AND object = ? AND space = ? AND org = ?
    AND EXISTS (SELECT 1 FROM invalidations WHERE target = links.id AND org = links.org)
    ORDER BY hlc DESC
"""


def removed_versions(
    table: VersionTable, namespaces: Sequence[str], org: str
) -> dict[str, list[DeltaId]]:
    """The earlier versions of an organisation's removed memories by namespace, newest first."""
    table.db.execute(_INDEX)
    found: dict[str, list[DeltaId]] = {}
    for namespace, id in table.db.execute(_VERSIONS, (json.dumps(namespaces), org)):
        found.setdefault(namespace, []).append(id)
    return found


def invalidated_like(index: GraphIndex, links: Iterable[DeltaId]) -> list[DeltaId]:
    """The invalidated links with the triple, namespace and organisation of one of these links."""
    statements = dict.fromkeys(row for id in links for row in index.db.execute(_STATEMENT, (id,)))
    return [id for row in statements for (id,) in index.db.execute(_INVALIDATED, row)]
