"""What hosts and HTTP clients get from a real node that was revoked."""

import json

import httpx2
import pytest

from hive.testbed.loopback import free_addresses
from tests.support.cli.shell import Laptop


@pytest.mark.integration
@pytest.mark.usefixtures("forked_nodes")
def test_a_revoked_node_tells_hooks_and_clients_why_and_still_exports(tmp_path):
    laptop = Laptop(tmp_path / "home")
    (address,) = free_addresses(1)
    laptop.ask("init", "--name", "laptop", "--listen", "127.0.0.1:0")
    laptop.ask("up", "--detach", "--http", address)
    try:
        laptop.ask("remember", "Dora Vogel lives in Linz")
        headers = {"Authorization": f"Bearer {laptop.ask('token', 'create')['token']}"}
        laptop.ask("revoke", "laptop", "--yes")

        with httpx2.Client(base_url=f"http://{address}", headers=headers, trust_env=False) as http:
            assert http.get("/readyz?for=reads", timeout=60).status_code == 503
            for route in ("/v1/list", "/mcp"):
                response = http.post(route, json={}, timeout=60)
                assert response.status_code == 403
                assert "this node was revoked" in response.json()["detail"]
        for event in ({}, {"prompt": "Where does Dora Vogel live?"}):
            done = laptop.type("mcp", "hook", "--project", str(tmp_path), stdin=json.dumps(event))
            assert "retired or revoked" in json.loads(done.stdout)["systemMessage"]
            assert "Linz" not in done.stdout
        assert "Linz" in laptop.type("export", "--format", "jsonl", "-o", "-").stdout
    finally:
        laptop.ask("down")
