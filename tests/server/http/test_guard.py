"""Bad requests, slow clients and limits."""

from contextlib import ExitStack

import pytest

from hive import DeltaTooLarge, connect
from hive.node.concurrency import connections
from hive.server.http import connection, guard, listener
from tests.support.node.node_world import eventually
from tests.support.node.server_world import bearer, serving, status_on

GOOD = b'{"text": "x"}'
BAD = {
    "truncated": (GOOD[:-1], {}, 400, "JSON"),
    "array": (b"[]", {}, 400, "object"),
    "empty": (b"", {}, 400, "text"),
    "type": (b'{"text": 1}', {}, 400, "text"),
    "unknown": (b'{"text": "x", "\\ud800tgs": 1}', {}, 400, "tgs"),
    "repeated": (b'{"text": "x", "text": "y"}', {}, 400, "repeated"),
    "latin-1": (b'{"text": "\xe4"}', {}, 400, "utf-8"),
    "surrogate": (b'{"text": "\\ud800"}', {}, 400, "text"),
    "nan": (b'{"text": "x", "confidence": NaN}', {}, 400, "confidence"),
    "nested": (b"[" * 100_000, {}, 400, "nested"),
    "large": (b" " * 5 * 2**20 + GOOD, {}, 413, "exceeds"),
    "large-chunked": ([b" " * 2**20] * 6 + [GOOD], {}, 413, "exceeds"),
    "form": (GOOD, {"Content-Type": "text/plain"}, 415, "Content-Type"),
    "no-token": (GOOD, {"Authorization": ""}, 401, "token"),
    "wrong-token": (b" " * 2**21 + GOOD, bearer("hive_0"), 401, "token"),
    "host": (GOOD, {"Host": "localhost.other.test"}, 421, "Host"),
    "origin": (GOOD, {"Origin": "http://127.0.0.1:1"}, 403, "Origin"),
    "null-origin": (GOOD, {"Origin": "null"}, 403, "Origin"),
}


@pytest.fixture
def patient(monkeypatch):
    """Raises the node's time limits, which a busy machine may exceed for a large body."""
    monkeypatch.setattr(guard, "BODY_S", 60)
    monkeypatch.setattr(guard, "LINGER_S", 60)


@pytest.mark.parametrize("case", BAD)
def test_a_bad_request_gets_a_problem_json_response_and_writes_nothing(served, patient, case):
    """Threat (unauthenticated sender): A web page calling the HTTP API, or DNS rebinding.
    Defence: Bearer tokens; Host and Origin checks.
    """
    (body, headers, status, word), before = BAD[case], served.rows
    for path in ["/v1/remember"] + ["/mcp"] * (status not in (400, 415)):
        response = served.http.post(path, content=body, headers=headers)
        assert response.headers["content-type"] == "application/problem+json"
        assert response.status_code == response.json()["status"] == status
        assert word in response.json()["detail"]
    assert served.rows == before


def test_a_dry_run_in_the_query_string_is_rejected_and_not_ignored(served):
    id = served.operator.remember("kept")["id"]
    assert served.http.post("/v1/forget?dry_run=true", json={"ids": [id]}).status_code == 400
    assert served.operator.show(id=id)["state"] == "live"


def test_ordinary_variations_are_accepted(served):
    for headers in (
        {"Host": "HIVE.test:443", "Origin": "https://hive.test"},
        {"Origin": served.url, "Content-Type": "Application/JSON; charset=utf-8"},
    ):
        assert served.http.post(
            "/v1/remember", content=b"\xef\xbb\xbf" + GOOD, headers=headers
        ).is_success


def test_the_client_gets_a_typed_error_for_an_oversized_batch(served, patient):
    with connect(served.url, token=served.token) as hive:
        with pytest.raises(DeltaTooLarge):
            hive.remember_many([{"text": "x" * 60_000}] * 200)
        assert hive.capabilities()["can_write"]


def test_a_slow_or_broken_upload_writes_nothing(served, monkeypatch):
    monkeypatch.setattr(guard, "BODY_S", 0.2)
    before, partial = served.rows, served.head("remember", 100) + GOOD
    served.raw(partial).close()
    with served.raw(partial) as slow:
        assert status_on(slow) == 408
    assert served.rows == before


@pytest.mark.parametrize(
    "data",
    [
        b"\x16\x03\x01 not HTTP\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: upgrade\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: h2c\r\nHTTP2-Settings: \xff\r\n\r\n",
    ],
    ids=["tls", "websocket", "h2c"],
)
def test_other_protocols_leave_the_server_running(served, data):
    with served.raw(data) as other:
        assert other.recv(12) in (b"HTTP/1.1 400", b"HTTP/1.1 101")
    assert served.http.get("/healthz").is_success


def test_abandoned_and_unread_requests_free_their_slot(tmp_path, monkeypatch):
    monkeypatch.setattr(connections, "AGENT_CALL_COUNT_MAX", 1)
    monkeypatch.setattr(connections, "AGENT_WATCH_COUNT_MAX", 1)
    monkeypatch.setattr(connection, "SEND_S", 1)
    with serving(tmp_path) as served:

        def status(operation="destination"):
            return served.http.post(f"/v1/{operation}").status_code

        with served.raw(served.head("changes", 14) + b'{"wait_s": 60}'):
            assert served.http.get("/healthz").is_success
            eventually(lambda: status("changes") == 429, "the poll holds the slot")
        eventually(lambda: status("changes") == 200, "the poll is cancelled")
        served.operator.remember_many([{"text": "x", "metadata": {"a": "x" * 30_000}}] * 400)
        with served.raw(served.head("list", 14) + b'{"count": 400}') as unread:
            assert unread.recv(12) == b"HTTP/1.1 200"
            eventually(lambda: status() == 200, "the response is dropped")


def test_idle_connections_time_out_and_do_not_block_new_clients(tmp_path, monkeypatch):
    """Threat (unauthenticated sender): Holding HTTP connections.
    Defence: Deadlines; connections without a token are evicted first.
    """
    monkeypatch.setattr(connections, "PENDING_COUNT_MAX", 4)
    monkeypatch.setattr(connection, "SILENT_S", 0.2)
    monkeypatch.setattr(listener, "IDLE_S", 600)  # only the setting can end the connection in time
    with serving(tmp_path, http_idle_s=1) as served, ExitStack() as stack:
        idle = [stack.enter_context(served.raw(b"GET /")) for _ in range(12)]
        assert served.http.post("/v1/destination").is_success
        assert served.living.logged("http_connection_limit")
        assert idle[-1].recv(1) == b""


def test_the_rate_limit_is_per_agent(tmp_path):
    with serving(tmp_path, http_requests_per_s=1) as served:
        other = bearer(served.token_of("other"))
        responses = [served.http.post("/v1/destination") for _ in range(5)]
        assert next(r for r in responses if r.status_code == 429).headers["retry-after"] == "1"
        assert served.http.post("/v1/destination", headers=other).is_success


def test_invalid_tokens_are_limited_without_locking_out_valid_ones(tmp_path, monkeypatch):
    monkeypatch.setattr(guard, "FAILURE_BURST_COUNT", 2)
    monkeypatch.setattr(guard, "FAILURE_REFILL_US", 10**9)
    with serving(tmp_path) as served:
        responses = [served.http.post("/v1/list", headers=bearer(n)) for n in range(3)]
        assert [each.status_code for each in responses] == [401, 401, 429]
        assert responses[-1].json()["code"] == "Unauthenticated"
        assert served.http.post("/v1/destination").is_success
        assert served.http.get("/healthz").is_success
