"""`hive dashboard` against a real node: how it starts, and who may read what."""

import hashlib
import socket
from urllib.parse import urlsplit

import httpx2
import pytest

from hive import NotPermitted, StateError, connect
from hive.api.registry import operations
from hive.errors import Unauthenticated
from hive.server import dashboard
from hive.server.dashboard.app import OPERATIONS
from hive.testbed.loopback import free_addresses
from tests.server.dashboard.helpers import reserved_port
from tests.support.cli.shell import Laptop


@pytest.fixture(scope="module")
def laptop(tmp_path_factory):
    """A node that `hive dashboard` had to start."""
    laptop = Laptop(tmp_path_factory.mktemp("dashboard") / "home")
    laptop.ask("init", "--listen", free_addresses(1)[0])
    with connect(laptop.home) as embedded, pytest.raises(StateError, match="running node"):
        embedded.call("dashboard_open")
    assert laptop.ask("dashboard", "--close") == {"closed": False}
    try:
        assert laptop.ask("dashboard")["started_node"]
        yield laptop
    finally:
        laptop.ask("down")


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def client_for(link):
    url = link["url"].partition("#")[0]
    return httpx2.Client(base_url=url, headers=bearer(link["token"]), trust_env=False, timeout=60)


@pytest.fixture
def http(laptop):
    with client_for(laptop.ask("dashboard")) as client:
        yield client


def test_search_finds_a_memory_until_it_is_forgotten(laptop, http):
    def search(**arguments):
        return http.post("/api/dashboard_search", json={"text": "pump", **arguments}).json()

    id = laptop.ask("remember", "Pump seven was replaced")["id"]
    assert [(each["id"], each["author_name"]) for each in search()["memories"]] == [(id, "me")]
    elsewhere = search(prefix="elsewhere")
    assert elsewhere["memories"] == []
    assert "Did you mean" in elsewhere["warnings"][0]
    assert search(count=0)["status"] == 400
    laptop.ask("forget", id, "--yes")
    assert search() == {"memories": []}


def test_only_a_dashboard_token_reads(laptop, http):
    """Threat (unauthenticated sender): Reading the dashboard.
    Defence: A loopback port with its own tokens.
    """
    agent_token = laptop.ask("token", "create")["token"]
    del http.headers["Authorization"]
    for headers in ({}, bearer("wrong"), bearer(agent_token)):
        for path in ("/session", *(f"/api/{name}" for name in OPERATIONS)):
            assert http.post(path, headers=headers).status_code == 401
    assert http.post("/v1/list", headers=bearer(agent_token)).status_code == 404
    with connect(laptop.home, token=agent_token) as agent:
        for name in (each for each in operations() if each.startswith("dashboard_")):
            with pytest.raises(NotPermitted):
                agent.call(name)


def test_a_dashboard_token_calls_only_its_read_only_operations(laptop, http):
    assert all(operations()[name].read_only for name in OPERATIONS)
    for name in operations().keys() - OPERATIONS:
        assert http.post(f"/api/{name}").status_code == 403, name
    for more in ({"agent": "me"}, {"reach": "federation"}):
        assert http.post("/api/kg_query", json={"entity": "a", **more}).status_code == 403
    token = laptop.ask("dashboard")["token"]
    with pytest.raises(Unauthenticated), connect(laptop.home, token=token) as client:
        client.call("list")
    assert token not in (laptop.home / "node.log").read_text()


def test_other_sites_are_refused(http):
    assert http.base_url.host == "127.0.0.1"
    assert http.post("/api/peers", headers={"Host": "localhost:9000"}).status_code == 200
    assert http.post("/api/peers", headers={"Host": "site.invalid"}).status_code == 421
    assert http.post("/api/peers", headers={"Origin": "http://site.invalid"}).status_code == 403


def test_static_files_have_a_strict_policy_and_stay_in_their_folder(http):
    policy = http.get("/").headers["content-security-policy"]
    assert policy.startswith("default-src 'none'; script-src 'self';")
    assert "unsafe" not in policy
    assert http.get("/static/%2e%2e/app.py").status_code == 404


def test_the_graph_library_is_the_documented_release(http):
    digest = hashlib.sha256(http.get("/static/vendor/cytoscape.js").content).hexdigest()
    assert digest in dashboard.__doc__
    assert "Cytoscape Consortium" in http.get("/static/vendor/cytoscape.LICENSE").text


def test_the_browser_gets_a_code_that_works_once(laptop, http, monkeypatch):
    opened = []
    monkeypatch.setenv("DISPLAY", "unused")
    monkeypatch.setattr("webbrowser.open", opened.append)
    token = laptop.type("dashboard").stdout.strip().partition("#token=")[2]
    assert laptop.type("dashboard", "--no-browser").exit_code == 0
    (url,) = opened
    assert token not in url
    code = bearer(url.partition("#code=")[2])
    assert http.post("/api/peers", headers=code).status_code == 401
    assert http.post("/session", headers=code).json() == {"token": token}
    assert http.post("/session", headers=code).status_code == 401


def test_the_next_link_has_the_last_port_unless_it_is_taken(laptop):
    def next_port():
        laptop.ask("dashboard", "--close")
        return urlsplit(laptop.ask("dashboard")["url"]).port

    laptop.ask("dashboard", "--close")
    port = reserved_port()
    laptop.ask("dashboard", "--port", str(port))
    assert next_port() == port
    laptop.ask("dashboard", "--close")
    with socket.create_server(("127.0.0.1", port)):
        assert next_port() != port
    (laptop.home / "dashboard.port").write_text("damaged")
    assert next_port()


def test_a_poll_reports_arrivals_and_entries_are_current(laptop, http):
    def call(name, **arguments):
        return http.post(f"/api/dashboard_{name}", json=arguments).json()

    row = call("poll")["row"]
    id = laptop.ask("remember", "Valve " * 50)["id"]
    added = call("poll", after_row=row)
    assert (added["has_changed"], added["may_have_erased"]) == (True, False)
    (entry,) = call("entries", ids=[id, "0" * 64])["entries"]
    assert (entry["state"], entry["is_cut"]) == ("live", True)
    laptop.ask("forget", id, "--yes")
    assert call("poll", after_row=added["row"])["may_have_erased"]
    (entry,) = call("entries", ids=[id])["entries"]
    assert (entry["state"], entry["text"]) == ("forgotten", "")
    assert call("entries", ids=[id[:13]])["status"] == 400


def test_close_frees_the_port_and_revokes_tokens(laptop):
    old = laptop.ask("dashboard")
    port = urlsplit(old["url"]).port
    assert "already served" in laptop.type("dashboard", "--port", str(port - 1)).stderr
    assert laptop.ask("dashboard", "--close") == {"closed": True}
    with socket.create_server(("127.0.0.1", port)):
        assert "choose another --port" in laptop.type("dashboard", "--port", str(port)).stderr
    with client_for(laptop.ask("dashboard", "--port", str(port))) as http:
        assert http.post("/api/peers").status_code == 200
        assert http.post("/api/peers", headers=bearer(old["token"])).status_code == 401
