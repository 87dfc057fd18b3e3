from contextlib import closing

import pytest

from hive.search.index import SearchIndex, SearchIndexConfig
from tests.search.helpers import ON_POSTGRES, Memories
from tests.search.ranking.helpers import Store


@pytest.fixture(params=["embedded", pytest.param("postgres", marks=pytest.mark.slow)])
def make_index(request):
    if request.param == "embedded":
        yield lambda embedder: SearchIndex(None, embedder)
        return
    url = request.getfixturevalue("postgres_url")
    from hive.search.postgres.index import PostgresIndex
    from hive.store.postgres.database import Database

    with closing(Database(url, b"org", b"node")) as database:
        yield lambda embedder: PostgresIndex(database, embedder, SearchIndexConfig())


@pytest.fixture
def store():
    return Store()


@pytest.fixture(params=["embedded", *ON_POSTGRES])
def backend(request, monkeypatch):
    """`shortlisted` is Postgres on the path of large namespaces, with a sketch of many segments."""
    if request.param == "embedded":
        yield request.param
        return
    url = request.getfixturevalue("postgres_url")
    from hive.search.postgres import index, sketch
    from hive.store.postgres.database import Database

    if request.param == "shortlisted":
        monkeypatch.setattr(index, "LOADED_ROWS_MAX", 0)
        monkeypatch.setattr(sketch, "SEGMENT_TERMS", 200)
    with closing(Database(url, b"org", b"node")) as database:
        monkeypatch.setattr(
            Memories,
            "open_index",
            lambda _, embedder, config=None: index.PostgresIndex(
                database, embedder, config or SearchIndexConfig()
            ),
        )
        yield request.param
