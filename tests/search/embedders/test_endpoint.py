"""The client of an embeddings endpoint: its URL, its rate limits and its responses."""

import pytest

from hive.errors import ConfigError
from hive.node.config import NodeConfig
from hive.search.embedders.endpoint import Endpoint, parse_vectors
from hive.search.embedders.errors import ModelUnavailable
from tests.support.search.embeddings_server import KEY


def test_a_rate_limit_names_its_pause(server):
    server.fault, server.retry_after = 429, "17"
    with pytest.raises(ModelUnavailable) as caught:
        Endpoint(server.url, "test", KEY, lambda: 0).encode(["text"])
    assert caught.value.retry_after_s == 17


@pytest.mark.parametrize(
    "vector",
    ["[]", "[0]", "[NaN]", "[null]", "[1e99]", '"AAAA"', "[[1]]", "{}", "[1", '[1],"index":4'],
)
def test_a_malformed_vector_is_refused(vector):
    with pytest.raises(ModelUnavailable):
        parse_vectors(f'{{"data":[{{"embedding":{vector}}}]}}'.encode(), 1)


@pytest.mark.parametrize("url", ["", "localhost:1", "http://[", f"http://me:{KEY}@localhost"])
def test_a_bad_url_is_refused_without_being_quoted(url):
    with pytest.raises(ConfigError) as caught:
        NodeConfig(embedder="endpoint", embedder_model="test", embedder_url=url)
    assert KEY not in str(caught.value)
