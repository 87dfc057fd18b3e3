"""A minimal OIDC issuer on loopback, whose keys and availability a test controls."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

from hive.node import clocks
from tests.support.node.node_world import free_port

ACTIONS = ["remember", "recall", "forget_own"]


def now_s():
    return clocks.read().wall_us // 10**6


def bound(key, algorithm):
    """PyJWT deprecates raw keys."""
    jwk = jwt.get_algorithm_by_name(algorithm).to_jwk(key, as_dict=True)
    return jwt.PyJWK(jwk, algorithm)


class Issuer:
    def __init__(self, url):
        self.url, self.keys, self.requests = url, {}, 0
        self.is_down, self.redirects = False, {}
        self.is_responsive = threading.Event()
        self.is_responsive.set()
        self.discovery = {"issuer": url, "jwks_uri": f"{url}/keys"}
        self.rotate()

    def rotate(self):
        self.key_id = f"key-{clocks.entropy(4).hex()}"
        self.keys[self.key_id] = ec.generate_private_key(ec.SECP256R1())

    def jwks(self, use="sig"):
        public = jwt.algorithms.ECAlgorithm.to_jwk
        keys = [
            public(key.public_key(), as_dict=True) | {"kid": id, "use": use}
            for id, key in self.keys.items()
        ]
        return {"keys": keys}

    def token(self, subject, key=None, algorithm="ES256", headers=None, **changes):
        claims = {"iss": self.url, "sub": subject, "aud": "hive", "exp": now_s() + 3_600} | changes
        claims = {name: value for name, value in claims.items() if value is not None}
        key = None if algorithm == "none" else bound(key or self.keys[self.key_id], algorithm)
        headers = {"kid": self.key_id} | (headers or {})
        return jwt.api_jws.encode(json.dumps(claims).encode(), key, algorithm, headers)

    def rule(self, name, org="home", **changes):
        """The arguments of `workload_add`."""
        grant = {"prefix": f"{org}/{{agent}}", "actions": ACTIONS}
        rule = {"name": name, "issuer": self.url, "audiences": ["hive"], "subject": "job:*"}
        return rule | {"capabilities": [grant]} | changes


class FileIssuer(Issuer):
    """Publishes its keys in a file, because nodes in virtual time cannot wait for a real server."""

    def __init__(self, folder):
        super().__init__("https://issuer.invalid")
        self.file = folder / "jwks.json"
        self.file.write_text(json.dumps(self.jwks()))

    def rule(self, name, org="home", **changes):
        return super().rule(name, org, keys=str(self.file), **changes)


@contextmanager
def running_issuer():
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            issuer.requests += 1
            issuer.is_responsive.wait()
            if issuer.is_down:
                return
            body = json.dumps(issuer.jwks() if self.path == "/keys" else issuer.discovery).encode()
            self.send_response(307 if self.path in issuer.redirects else 200)
            self.send_header("Location", issuer.redirects.get(self.path, ""))
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *arguments):
            pass

    # Port 0 could repeat the URL of an earlier issuer, whose rules a shared node still has.
    with ThreadingHTTPServer(("127.0.0.1", free_port()), Handler) as server:
        issuer = Issuer(f"http://127.0.0.1:{server.server_port}")
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield issuer
        finally:
            issuer.is_responsive.set()
            server.shutdown()
            thread.join()
