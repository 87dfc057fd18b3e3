import pytest

from hive import connect
from hive.node.outdated import RELEASE, OutdatedNode


def test_a_client_of_a_later_release_is_refused_before_any_effect(served, monkeypatch):
    with connect(served.home) as client:
        monkeypatch.setattr("hive.client.requests.RELEASE", [RELEASE[0], RELEASE[1] + 1])
        with pytest.raises(OutdatedNode):
            client.remember("later", namespace="home/releases")
        monkeypatch.setattr("hive.client.requests.RELEASE", [RELEASE[0], RELEASE[1] - 1])
        client.remember("earlier", namespace="home/releases")
        assert [memory["text"] for memory in client.memories(prefix="home/releases")] == ["earlier"]
