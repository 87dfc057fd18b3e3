"""The client of an embeddings endpoint: its URL, its rate limits and its responses."""

import json
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from hive.errors import ConfigError
from hive.node.config import NodeConfig
from hive.search.embedders.endpoint import Endpoint, parse_vectors
from hive.search.embedders.errors import ModelUnavailable
from tests.support.search.embeddings_server import KEY


@pytest.mark.parametrize(
    ("header", "pause_s"), [("17", 17), ("Fri, 01 Jan 2100 00:00:00 GMT", 300)]
)
def test_a_rate_limit_names_its_pause(server, header, pause_s):
    server.fault, server.retry_after = 429, header
    with pytest.raises(ModelUnavailable) as caught:
        Endpoint(server.url, "test", KEY, lambda: 0).encode(["text"])
    assert caught.value.retry_after_s == pause_s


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


@pytest.mark.parametrize(
    ("status", "body", "advice"),
    [
        (501, {"error": {"message": KEY}}, "--embeddings"),
        (400, {"error": {"message": KEY}}, "--pooling"),
        (200, [{"index": 0, "embedding": [[0.5, 0.5]]}], "/v1"),
        (200, {"embedding": []}, "/v1"),
        (405, KEY, "/v1"),
        (308, KEY, "embedder_url"),
    ],
    ids=["no embeddings", "no pooling", "llama.cpp's format", "Ollama's format", "page", "moved"],
)
def test_a_wrong_set_up_names_what_to_change_and_quotes_no_response(status, body, advice):
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        endpoint = Endpoint(f"http://127.0.0.1:{server.server_port}", "model", "", lambda: 0)
        with closing(endpoint), pytest.raises(ModelUnavailable) as raised:
            endpoint.encode(["a text"])
    assert advice in str(raised.value)
    assert KEY not in str(raised.value)
