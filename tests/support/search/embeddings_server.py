"""An OpenAI-compatible embeddings endpoint on loopback, with a real model and optional faults."""

import json
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from hive.search.embedders.static import StaticEmbedder

KEY = "sk-test-7f3a9c"
CHARACTERS_MAX = 1_000


def shifted_wordllama(texts):
    """As in many models, unrelated texts have a cosine near 0.8."""
    return StaticEmbedder().embed(texts) + 64.0


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        server = self.server
        texts = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["input"]
        server.texts += texts
        fault, status = server.fault, 200
        server.request_count += 1
        if server.is_limited and server.request_count % 2:
            fault = 429
        elif any("gives crash" in text for text in texts):
            fault = "down"
        if fault == "slow":
            server.released.wait()
        if fault in ("slow", "down"):
            return
        if isinstance(fault, int):
            status = fault
        elif (self.path, self.headers["Authorization"]) != ("/v1/embeddings", f"Bearer {KEY}"):
            status = 401
        elif any(not 0 < len(text) <= CHARACTERS_MAX or "poison" in text for text in texts):
            status = 400
        answer = {"error": f"bad key {self.headers['Authorization']}"}
        if status == 200:
            vectors = server.model(texts)[fault == "count" :, fault == "size" :].tolist()
            for text, vector in zip(texts, vectors, strict=False):
                vector[:] = [None] * len(vector) if "gives nulls" in text else vector
            answer = {"data": [{"index": n, "embedding": x} for n, x in enumerate(vectors)][::-1]}
        with suppress(ConnectionError):  # the node has stopped
            self.send_response(status)
            self.send_header("Retry-After", server.retry_after)
            self.end_headers()
            self.wfile.write(json.dumps(answer).encode())

    def log_message(self, *arguments):
        pass


@contextmanager
def embeddings_server(model=shifted_wordllama):
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.model, server.fault, server.texts, server.retry_after = model, None, [], "0"
        server.is_limited, server.request_count = False, 0
        server.url, server.released = f"http://127.0.0.1:{server.server_port}/v1", threading.Event()
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield server
        finally:
            server.released.set()
            server.shutdown()
