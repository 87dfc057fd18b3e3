"""Lists invalidated links, which still have their text."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hive.graph.storage.index import GraphIndex
from hive.wire.ids import DeltaId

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


def invalidated_like(index: GraphIndex, links: Iterable[DeltaId]) -> list[DeltaId]:
    """The invalidated links with the triple, namespace and organisation of one of these links."""
    statements = dict.fromkeys(row for id in links for row in index.db.execute(_STATEMENT, (id,)))
    return [id for row in statements for (id,) in index.db.execute(_INVALIDATED, row)]
