"""Settings and limits that need no server."""

import pytest

from hive.client.client import connect
from hive.errors import StoreError
from hive.node.home import initialise


def test_a_full_embedded_index_points_to_postgres_and_loses_nothing(tmp_path, monkeypatch):
    home = initialise(tmp_path / "home", listen="127.0.0.1:0").path
    monkeypatch.setenv("HIVE_SEARCH_MEMORY_MIB_MAX", "1")
    with connect(home) as client:
        first = client.call("remember", text="first version")["id"]
        client.call("remember_many", items=[{"text": f"{n} " + "a " * 3_000} for n in range(40)])
        with pytest.raises(StoreError, match="memory limit of 1 MiB") as caught:
            client.call("recall", text="version")
        assert "postgres_url" in caught.value.hint
        client.call("update", id=first, text="second version")
        client.call("forget", ids=[first])
    monkeypatch.delenv("HIVE_SEARCH_MEMORY_MIB_MAX")
    with connect(home) as client:
        assert len(client.call("list", count=100)["memories"]) == 40
