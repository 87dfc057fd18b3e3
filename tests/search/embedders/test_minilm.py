"""The `[minilm]` extra. Slow tests download the models from the Hugging Face hub."""

import numpy as np
import pytest

from hive.errors import StoreError
from hive.search import models
from hive.search.embedders import minilm_onnx
from hive.search.embedders.hub import ENGLISH_MODEL
from hive.search.embedders.minilm import MiniLmEmbedder


@pytest.fixture(scope="module")
def cache(tmp_path_factory):
    pytest.importorskip("onnxruntime")
    return tmp_path_factory.mktemp("cache")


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
    expected = MiniLmEmbedder(None, cache, variant=ENGLISH_MODEL).embed(["otters"])
    (tmp_path / ENGLISH_MODEL.name).symlink_to(ENGLISH_MODEL.locate(None))
    offline()
    (graph,) = cache.glob(f"{ENGLISH_MODEL.name}*")
    with pytest.raises(StoreError):
        MiniLmEmbedder(tmp_path, graph / "not a directory", variant=ENGLISH_MODEL).embed(["x"])
    graph.write_bytes(graph.read_bytes()[:-1])
    assert (
        MiniLmEmbedder(tmp_path, cache, variant=ENGLISH_MODEL).embed(["otters"]) == expected
    ).all()
    monkeypatch.setattr(minilm_onnx, "build", lambda path: pytest.fail("built again"))
    assert (
        MiniLmEmbedder(tmp_path, cache, variant=ENGLISH_MODEL).embed(["otters"]) == expected
    ).all()
