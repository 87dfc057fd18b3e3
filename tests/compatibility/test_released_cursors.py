"""Cursors are bound to the same texts as in release 0.5, which took them from Python's names."""

from hive.graph.model import Scope
from hive.graph.query.paging import Query, cursor_name


def test_a_graph_query_has_its_released_name():
    query = Query(lambda graph: (), ("Bo", "out"), label="timeline")
    assert cursor_name(query, Scope((("home", 0),), relation="likes", follow=True)) == (
        b"('timeline', ('Bo', 'out'), Scope(namespaces=(), as_of_ms=None, valid_at_ms=None, "
        b"relation='likes', include_invalidated=False, hidden=frozenset()))+"
    )
