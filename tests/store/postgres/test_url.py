import traceback

import pytest

from hive.errors import ConfigError
from hive.node.config import NodeConfig


@pytest.mark.parametrize(
    "url",
    [
        "mysql://u:hunter2@127.0.0.1/d",
        "password=hunter2",
        "postgresql://u:a@hunter2@127.0.0.1/d",
        "postgresql://u:hunter2/a@127.0.0.1/d",
        "postgresql://u:hunter2%zz@127.0.0.1/d",
        "postgresql://u:hunter2@[::1/d",
    ],
)
def test_a_malformed_url_is_refused_without_quoting_it(url):
    database = pytest.importorskip("hive.store.postgres.database")
    with pytest.raises(ConfigError) as caught:
        database.Database(url)
    said = [*traceback.format_exception(caught.value), repr(NodeConfig(postgres_url=url))]
    assert "hunter2" not in "".join(said)
