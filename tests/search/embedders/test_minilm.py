"""The `[minilm]` extra. Slow tests download the models from the Hugging Face hub."""

import subprocess
import sys

import huggingface_hub
import numpy as np
import pytest

from hive.errors import ConfigError, StoreError
from hive.search import models
from hive.search.embedders import minilm_onnx
from hive.search.embedders.hub import ENGLISH_MODEL, TOKENIZER, WEIGHTS
from hive.search.embedders.minilm import MiniLmEmbedder


@pytest.fixture(scope="module")
def cache(tmp_path_factory):
    pytest.importorskip("onnxruntime")
    return tmp_path_factory.mktemp("cache")


@pytest.fixture
def offline(monkeypatch):
    def refuse(*args, **kwargs):
        raise ConnectionError("no network")

    return lambda: monkeypatch.setattr(huggingface_hub, "hf_hub_download", refuse)


def test_a_missing_extra_is_named(monkeypatch):
    monkeypatch.setattr(models, "MINILM_PACKAGES", ("no_such_wheel",))
    models.require_installed("wordllama")
    for name, reranks in (("minilm", False), ("multilingual", False), ("wordllama", True)):
        with pytest.raises(ConfigError, match="no_such_wheel"):
            models.require_installed(name, reranks=reranks)


def test_reading_settings_imports_nothing_heavy():
    code = (
        "import sys; from hive.search.models import require_installed;"
        "require_installed('wordllama');"
        "assert not {'numpy', 'onnx', 'onnxruntime', 'huggingface_hub'} & set(sys.modules)"
    )
    subprocess.run([sys.executable, "-c", code], check=True)


def test_the_cache_follows_xdg(tmp_path):
    assert models.cache_directory({"XDG_CACHE_HOME": str(tmp_path)}) == tmp_path / "hive"
    assert models.cache_directory({}) == models.cache_directory({"XDG_CACHE_HOME": "relative"})


def test_missing_and_wrong_files_are_refused(tmp_path, offline):
    offline()
    with pytest.raises(ConfigError, match="cannot download"):
        MiniLmEmbedder(None, tmp_path).embed(["x"])
    with pytest.raises(ConfigError, match="is not in"):
        MiniLmEmbedder(tmp_path, tmp_path).embed(["x"])
    for name in (WEIGHTS, TOKENIZER):
        (tmp_path / name).write_text("{}")
    with pytest.raises(ConfigError, match="not the published"):
        MiniLmEmbedder(tmp_path, tmp_path).embed(["x"])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "similar"),
    [("minilm", "physicians cure sick people"), ("multilingual", "医生给病人治病")],
)
def test_similar_meanings_are_close(cache, name, similar):
    embedder, _ = models.make_embedder(name, cache)
    texts = ["the doctor treated the patient", similar, "compile the kernel", "?!", "é😀 " * 9_000]
    one, near, far, empty, long = embedder.embed(texts).astype(np.int64)
    assert one @ near > max(3 * (one @ far), 0.4 * 512**2)
    assert abs(np.sqrt(long @ long) - 512) < 8
    assert not empty.any()


@pytest.mark.slow
def test_the_cross_encoder_prefers_the_answer(cache):
    model, query = models.make_reranker(10, cache), "How many people live in Oslo?"
    answer = model.relevance(query, "Oslo has a population of about 700,000.")
    assert answer > 0 > model.relevance(query, "Many people enjoy live music.")


@pytest.mark.slow
def test_a_folder_needs_no_network_and_a_damaged_graph_is_rebuilt(
    cache, tmp_path, offline, monkeypatch
):
    expected = MiniLmEmbedder(None, cache).embed(["otters"])
    (tmp_path / ENGLISH_MODEL.name).symlink_to(models.model_directory())
    offline()
    (graph,) = cache.glob(f"{ENGLISH_MODEL.name}*")
    with pytest.raises(StoreError):
        MiniLmEmbedder(tmp_path, graph / "not a directory").embed(["x"])
    graph.write_bytes(graph.read_bytes()[:-1])
    assert (MiniLmEmbedder(tmp_path, cache).embed(["otters"]) == expected).all()
    monkeypatch.setattr(minilm_onnx, "build", lambda path: pytest.fail("built again"))
    assert (MiniLmEmbedder(tmp_path, cache).embed(["otters"]) == expected).all()
