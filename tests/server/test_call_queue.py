"""Every interface takes turns in one queue. The tests hold the turn, and count what is run."""

import json
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import httpx2
import pytest
import trio

from hive import ResourceError, TransportError, connect
from hive.api import service
from hive.client import http
from hive.node.concurrency import turns
from hive.node.concurrency.overload import CallLoad
from hive.server.http import operations
from tests.support.node.node_world import eventually
from tests.support.node.server_world import bearer, serving, status_on


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("queue")) as served:
        yield served


@contextmanager
def blocked(node, monkeypatch):
    """Keeps one recall running, and lets no call start beside it. Yields the texts that started."""
    release = threading.Event()
    started = []
    queue = node.living.node.calls
    validate = service.validate

    async def record(operation, arguments):
        if "text" in arguments:
            started.append(arguments["text"])
            await trio.to_thread.run_sync(release.wait)
        await validate(operation, arguments)

    monkeypatch.setattr(service, "validate", record)
    monkeypatch.setattr(turns, "BLOCK_S_MAX", 600)
    monkeypatch.setattr(queue, "_cost_s", lambda turn: 600)
    with post(node, "recall", "first") as first:
        try:
            eventually(lambda: started, "the first call runs")
            yield started
        finally:
            release.set()
        assert status_on(first) == 200


def post(node, operation, text):
    body = json.dumps({"text": text}).encode()
    return node.raw(node.head(operation, len(body)) + body)


def control(node, text, token):
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(str(node.living.node.home.socket))
    request = {"operation": "recall", "arguments": {"text": text}, "token": token}
    connection.sendall(json.dumps(request).encode() + b"\n")
    return connection


def await_queued(node, count):
    eventually(lambda: node.living.node.calls.queued_count == count, f"{count} calls wait")


def test_a_quiet_agent_overtakes_a_busy_one_on_another_interface(node, monkeypatch):
    quiet = node.token_of("quiet")
    with ExitStack() as stack:
        with blocked(node, monkeypatch) as started:
            busy = [stack.enter_context(post(node, "recall", "busy")) for _ in range(5)]
            await_queued(node, 5)
            stack.enter_context(control(node, "quiet", quiet))
            await_queued(node, 6)
            assert "hive_calls_queued 6" in node.operator.call("exposition")["text"]
        assert list(map(status_on, busy)) == [200] * 5
    assert started == ["first", "quiet", *["busy"] * 5]


def test_a_waiting_read_is_dropped_when_its_client_has_gone(node, monkeypatch):
    with ExitStack() as stack:
        with blocked(node, monkeypatch) as started:
            half_closed = stack.enter_context(control(node, "half-closed", node.token))
            half_closed.shutdown(socket.SHUT_WR)
            with (
                post(node, "recall", "gone"),
                control(node, "gone", node.token),
                post(node, "remember", "write"),
            ):
                await_queued(node, 4)
            await_queued(node, 2)
        eventually(lambda: len(started) == 3, "the other calls run")
    assert sorted(started) == ["first", "half-closed", "write"]


def test_a_shed_write_can_be_repeated_and_the_python_client_waits(node, monkeypatch):
    monkeypatch.setattr(turns, "FEW_COUNT", 0)
    monkeypatch.setattr(http, "READ_S", 10**6)
    token = node.token_of("writer")

    def write():
        headers = {**bearer(token), "Idempotency-Key": "once"}
        response = node.http.post("/v1/remember", json={"text": "shed"}, headers=headers)
        return response.status_code, response.headers.get("retry-after")

    with connect(node.url, token=token) as client, ThreadPoolExecutor() as pool:
        with blocked(node, monkeypatch) as started, monkeypatch.context() as patch:
            patch.setattr(node.living.node.calls.overload, "state", lambda now: CallLoad.OVERLOADED)
            patch.setattr(operations, "WAIT_S_MAX", -1)
            assert write() == (503, "1")
            burst = [pool.submit(client.remember, "burst") for _ in range(3)]
            await_queued(node, 3)
            assert write() == (429, "1")
        assert len({call.result()["id"] for call in burst}) == 3
    assert write() == (200, None)
    assert started.count("shed") == 1
    assert node.living.node.metrics.calls["remember"].errors["overload"] == 2


@pytest.mark.parametrize(
    ("body", "error", "attempt_count"),
    [({"code": "ResourceError", "detail": "load"}, ResourceError, 3), ("proxy", TransportError, 1)],
)
def test_the_client_repeats_only_what_the_node_shed(monkeypatch, body, error, attempt_count):
    requests = []

    def respond(request):
        requests.append(request)
        return httpx2.Response(503, json=body, headers={"Retry-After": "1"})

    monkeypatch.setattr(http.time, "sleep", lambda seconds: None)
    options = http.http_options("http://localhost", "token", 3, None)
    link = http.HttpLink(options | {"transport": httpx2.MockTransport(respond)})
    with pytest.raises(error):
        link.call("remember", {"text": "pump"})
    assert len(requests) == attempt_count
