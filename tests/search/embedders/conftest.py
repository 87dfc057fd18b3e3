import huggingface_hub
import pytest

from hive.node.runtime.followers import vectoriser
from tests.support.search.embeddings_server import KEY, embeddings_server


@pytest.fixture
def offline(monkeypatch):
    def refuse(*args, **kwargs):
        raise ConnectionError("no network")

    return lambda: monkeypatch.setattr(huggingface_hub, "hf_hub_download", refuse)


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setenv("HIVE_EMBEDDER_KEY", KEY)
    monkeypatch.setattr(vectoriser, "PAUSE_S_MAX", 0.05)
    monkeypatch.setattr(vectoriser, "PAUSE_S_MIN", 0.05)
    with embeddings_server() as made:
        made.flags = {"embedder": "endpoint", "embedder_url": made.url, "embedder_model": "test"}
        yield made
