"""Finds the few memories of a batch that need an `EvidenceReader`.

Most memories are current, cite nothing, and nothing is said about them. Their state then follows
from their own validity interval. The test may select too many memories, but never too few.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.delta import Header
from hive.memory.deltas.expiry import replaced_by
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import VERSION_KINDS
from hive.memory.reissue import cited_parents, origins_of


def with_evidence(index: GraphIndex, deltas: Sequence[Held]) -> set[bytes]:
    """The ids of those that the graph may know something about."""
    ids = [held.delta.id for held in deltas]
    found = index.versions.unsettled(ids)
    found.update(held.delta.id for held in deltas if _refers_to_others(held.delta.header))
    if uncommitted := index.versions.uncommitted:
        found.update(uncommitted.intersection(ids))
    if index.db.execute("SELECT 1 FROM marks LIMIT 1").fetchone():
        names = {id.hex(): id for id in ids}
        names.update((held.delta.blinded_id.hex(), held.delta.id) for held in deltas)
        sql = """SELECT value FROM json_each(?)
            WHERE EXISTS (SELECT 1 FROM marks WHERE target = value)"""
        found.update(names[name] for (name,) in index.db.execute(sql, (json.dumps([*names]),)))
    return found


def _refers_to_others(header: Header) -> bool:
    """Whether a delta is more than a memory or an update that has no sources."""
    if header.kind not in VERSION_KINDS:
        return True
    if not header.parents:
        return False
    return bool(origins_of(header) or set(cited_parents(header)).difference(replaced_by(header)))
