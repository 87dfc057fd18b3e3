from contextlib import closing

import pytest

from hive.graph.storage.index import GraphIndex


@pytest.fixture
def index():
    with closing(GraphIndex(None)) as opened:
        yield opened
