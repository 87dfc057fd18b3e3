from contextlib import closing

import pytest
from hive.memory.filters import NO_FILTER
from hive.search.analysis import analyse_query


@pytest.mark.slow
def test_a_shortlist_selects_and_loads_rows(postgres_url):
    from hive.search.postgres.conditions import visible
    from hive.search.postgres.index import PostgresIndex
    from hive.search.postgres.shortlist import Shortlist
    from tests.search.postgres.test_postgres import EMBEDDER, Database, fill

    with closing(Database(postgres_url, b"org", b"node")) as database:
        index = PostgresIndex(database, EMBEDDER)
        fill(index, [(f"line {n}", {"source": f"book:{n}"}) for n in range(1, 6)])
        with index._transaction() as connection:
            shortlist = Shortlist(connection, visible(["n"], NO_FILTER))
            assert (shortlist.everything(4), sorted(shortlist.everything(5))) == (
                None,
                [1, 2, 3, 4, 5],
            )
            assert (pairs := shortlist.neighbours([3])) == {(2, 3), (3, 4)}
            assert shortlist.load([3], pairs, EMBEDDER.dimensions).count == 3
            assert shortlist.load([], None, EMBEDDER.dimensions).count == 0

            terms = analyse_query("line 3", 8).terms
            rows, statistics = shortlist.best(terms, None, 2, scans=False)
            assert (rows, statistics.count, sorted(statistics.frequencies)) == ([3], 5, [1, 5])
            rows, _ = shortlist.best(terms, EMBEDDER.embed(["line 5"])[0], 1, scans=True)
            assert rows == [3, 5]
