"""When a query that is kept between its pages continues, and when it starts again."""

from dataclasses import replace

import pytest

from hive.graph.model import Scope
from hive.graph.query import results
from hive.graph.query.paging import Pager, Query
from tests.graph.graph_oracle import feed
from tests.graph.helpers import COMMONS, alias, ended, fact

SHOPS = [fact(f"depot|serves|shop {number}", at_ms=10 + number) for number in range(6)]


@pytest.mark.parametrize(
    ("depth", "added", "scope", "start_count"),
    [
        (1, [fact("depot|serves|late", at_ms=30), ended(SHOPS[4])], COMMONS, 1),
        (2, [fact("depot|serves|x", namespace="other")], COMMONS, 1),
        (2, [fact("shop 0|sells|tea", at_ms=30)], COMMONS, 2),
        (1, [alias("depot", "store", "acme")], COMMONS, 2),
        (1, [], Scope((("commons", 4), ("memories", 0))), 1),
        (1, [], Scope((("commons", 5),)), 2),
        (1, [], Scope((("commons", 0), ("secret", 0))), 2),
        (1, [], replace(COMMONS, hidden=frozenset([SHOPS[3].id])), 2),
    ],
    ids=["hub", "elsewhere", "deep", "alias", "retention", "expiry", "rights", "hidden"],
)
def test_a_kept_query_gives_what_a_new_one_would(index, depth, added, scope, start_count):
    starts = []

    def run(graph, *arguments):
        starts.append(graph)
        return results.neighbourhood(graph, *arguments)

    feed(index, [*SHOPS, fact("old|r|link", at_ms=5), fact("depot|r|x", "acme", 20, "secret")])
    query = Query(run, ("depot", depth, "out"), reads_new_links=depth == 1)
    pager = Pager()
    cursor = pager.page(index, COMMONS, query, 2, None).cursor
    if added:
        pager.note_added({(new.namespace, new.delta.header.kind) for new in added})
        feed(index, added)
    index.db.execute("PRAGMA wal_checkpoint")  # it fails while a statement is open
    rest = pager.page(index, scope, query, 100, cursor)
    assert len(starts) == start_count
    assert rest == Pager().page(index, scope, query, 100, cursor)
