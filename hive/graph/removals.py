"""Lists the removed memories, whose earlier versions still have their text."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final

from hive.graph.versions import VersionTable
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


def removed_versions(
    table: VersionTable, namespaces: Sequence[str], org: str
) -> dict[str, list[DeltaId]]:
    """The earlier versions of an organisation's removed memories by namespace, newest first."""
    table.db.execute(_INDEX)
    found: dict[str, list[DeltaId]] = {}
    for namespace, id in table.db.execute(_VERSIONS, (json.dumps(namespaces), org)):
        found.setdefault(namespace, []).append(id)
    return found
