"""A node at its limit of connections: who gets in, who is told to retry, and what frees a slot."""

import json
import socket
from collections import Counter
from contextlib import ExitStack, suppress
from http.client import HTTPResponse
from unittest.mock import Mock

import pytest

from cli.operate.status import status_text
from hive import StateError, connect
from hive.node.concurrency import connections
from hive.node.concurrency.connections import ConnectionSlots, Use
from hive.node.concurrency.turns import Overloaded
from hive.server import control
from hive.server.http import connection as http_connection
from hive.server.http import guard
from hive.server.http.admission import Admission, mark_idle
from hive.server.pending import PendingClients
from hive.transport.stream_config import StreamConfig
from tests.support.node.node_world import eventually
from tests.support.node.server_world import bearer, serving, status_on

LIMIT = 16
WAITING_COUNT = 14
PENDING_COUNT = 4


def is_retryable(error):
    return error.is_retryable


def issue(served, count):
    items = [{"name": f"agent-{number}"} for number in range(count)]
    issued = served.operator.call("agent_issue_many", items=items, tokens=True)
    return [agent["token"] for agent in issued["agents"]]


def post(served, token, operation, body=b"{}", length=None):
    head = served.head(operation, len(body) if length is None else length)
    return served.raw(head.replace(served.token.encode(), token.encode()) + body)


def poll(served, token):
    return post(served, token, "changes", b'{"wait_s": 60}')


def session(served, **request):
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(str(served.living.node.home.socket))
    if request:
        connection.sendall(json.dumps(request).encode() + b"\n")
    return connection


def outcome(connection):
    with connection, HTTPResponse(connection) as response:
        response.begin()
        response.read()
        return response.status, response.getheader("Retry-After")


def await_slots(served, count):
    eventually(lambda: served.living.node.connections.count == count, f"{count} slots are taken")


@pytest.fixture(scope="module")
def small_node(tmp_path_factory):
    with ExitStack() as stack:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(connections, "PENDING_COUNT_MAX", PENDING_COUNT)
            path = tmp_path_factory.mktemp("small")
            served = stack.enter_context(serving(path, connections_max=LIMIT, http_idle_s=600))
        served.tokens = issue(served, 20)
        yield served


@pytest.fixture
def small(small_node):
    """Only the operator's client is connected."""
    await_slots(small_node, 1)
    return small_node


@pytest.fixture
def held():
    """Keeps a connection open until the test ends."""
    with ExitStack() as stack:
        yield stack.enter_context


@pytest.fixture
def watched(small, held):
    """Watchers have every slot that they may take."""
    for count in range(2, WAITING_COUNT + 1):
        held(poll(small, small.tokens[count]))
        await_slots(small, count)
    return small


@pytest.fixture
def full(watched, held, monkeypatch):
    """Calls whose bodies have not arrived have the remaining slots."""
    monkeypatch.setattr(guard, "BODY_S", 600)
    for count in range(WAITING_COUNT + 1, LIMIT + 1):
        held(post(watched, watched.tokens[count], "destination", b"", 2))
        await_slots(watched, count)
    return watched


@pytest.mark.parametrize("file_count", [1_024, 4_096, 10_240, 65_536])
def test_clients_leave_descriptors_that_the_transport_gives_to_peers(file_count):
    slots = ConnectionSlots(file_count, count_max=10**6)
    used = slots.limit + 2 * slots.pending_limit + connections.OWN_FILE_COUNT
    assert file_count - used - min(StreamConfig().descriptor_reserve_count, file_count // 2) >= 32


@pytest.mark.parametrize("file_count", [256, 512])
def test_with_few_files_clients_take_only_descriptors_that_peers_cannot(file_count):
    slots = ConnectionSlots(file_count, count_max=0)
    assert slots.limit * Use.WAIT.value >= file_count // 4
    assert slots.descriptor_min > file_count // 2
    assert slots.descriptor_min + slots.limit + 2 * slots.pending_limit <= file_count


def test_an_accepted_connection_moves_to_a_high_descriptor():
    accepted, client = socket.socketpair()
    descriptor_min = client.fileno() + 20
    with client, PendingClients(1, Mock(), "http", descriptor_min)._moved(accepted) as moved:
        client.sendall(b"hello")
        assert moved.recv(5) == b"hello"
        assert moved.fileno() >= descriptor_min
        assert accepted.fileno() == -1


def test_the_limit_of_macos_allows_five_thousand_watchers():
    assert (
        ConnectionSlots(connections.MACOS_FILE_COUNT_MAX, count_max=0).limit * Use.WAIT.value
        >= 5_000
    )


@pytest.mark.parametrize(("file_count", "expected"), [(256, 65), (1_024, 256), (10_240, 2_562)])
def test_one_agent_gets_over_half_of_few_slots_but_never_all(file_count, expected):
    slots = ConnectionSlots(file_count, count_max=0)
    while slots.has_room(slots.count, "greedy", Use.WAIT):
        slots.take(slots.count, "greedy")
    assert slots.count == expected
    assert slots.has_room("new", "other", Use.WAIT)


def new_scope():
    return {"path": "/mcp", "state": {"connection": Mock(is_authenticated=False)}}


def test_busy_agents_leave_room_for_the_call_of_another():
    slots = ConnectionSlots(65_536, count_max=0)
    for agent in list(range(40)) * connections.AGENT_CALL_COUNT_MAX:
        with suppress(Overloaded):
            slots.begin_request(agent, is_watch=False)
    slots.begin_request("other", is_watch=False)
    assert slots.call_count == connections.CALL_COUNT_MAX // 2 + 1


def test_a_call_that_starts_to_wait_counts_as_a_watch_until_it_ends(monkeypatch):
    monkeypatch.setattr(connections, "AGENT_CALL_COUNT_MAX", 1)
    monkeypatch.setattr(connections, "AGENT_WATCH_COUNT_MAX", 1)
    node = Mock(connections=ConnectionSlots(1_024, count_max=0))
    first = new_scope()
    second = new_scope()
    with Admission(node, "agent", first):
        with pytest.raises(Overloaded, match="requests"), Admission(node, "agent", second):
            pass
        mark_idle(first)
        with Admission(node, "agent", second), pytest.raises(Overloaded, match="watches"):
            mark_idle(second)
    for scope in (first, second):
        mark_idle(scope)
        node.connections.release(scope["state"]["connection"])
    assert (node.connections.call_count, node.connections._usage) == (0, {})


def test_a_pool_of_32_callers_is_admitted_with_256_open_files(held):
    slots = ConnectionSlots(256, count_max=0)
    for _ in range(32):
        held(Admission(Mock(connections=slots), "pool", new_scope()))
    assert slots.count == 32


def test_watchers_leave_slots_for_calls(watched):
    assert outcome(poll(watched, watched.tokens[0])) == (503, "1")
    stream = watched.http.get("/v1/changes/stream")
    assert (stream.status_code, stream.headers["retry-after"]) == (503, "1")
    await_slots(watched, WAITING_COUNT)
    assert outcome(post(watched, watched.tokens[0], "destination")) == (200, None)


def test_a_full_node_tells_an_event_source_to_return(watched):
    accept = {"Accept": "text/event-stream"}
    stream = watched.http.get("/v1/changes/stream", headers=accept)
    assert stream.status_code == 200
    assert stream.headers["content-type"].startswith("text/event-stream")
    fields = dict(line.split(": ", 1) for line in stream.text.strip().splitlines())
    assert json.loads(fields["data"])["retryable"]
    assert int(fields["retry"]) >= 1_000
    listed = {"Accept": "application/json, Text/Event-Stream;q=0.9"}
    assert watched.http.get("/v1/changes/stream", headers=listed).status_code == 200
    wrong_token = accept | {"Authorization": "Bearer wrong"}
    assert watched.http.get("/v1/changes/stream", headers=wrong_token).status_code == 401


def test_watchers_leave_slots_for_their_own_calls_on_the_control_socket(watched, held):
    for token in watched.tokens[2 : 2 + 2 * PENDING_COUNT]:
        client = held(connect(watched.home, token=token))
        assert client.call("destination")
        await_slots(watched, WAITING_COUNT)
    with pytest.raises(StateError, match="connected clients", check=is_retryable):
        client.call("changes", wait_s=1)


@pytest.mark.parametrize("is_stalled", [False, True])
def test_a_client_that_returns_its_slot_displaces_only_a_stalled_one(is_stalled):
    pending = PendingClients(1, Mock(), "control", descriptor_min=0)
    first = Mock(is_stalled=lambda: is_stalled)
    second = Mock()
    assert pending.readmit(first)
    assert pending.readmit(second) == is_stalled
    assert (second in pending) == first.evict.called == is_stalled


def test_every_caller_of_a_full_node_is_told_to_retry(full):
    before = full.rows
    callers = [post(full, full.tokens[0], "remember", b'{"text": "x"}') for _ in range(40)]
    assert Counter(map(outcome, callers)) == {(503, "1"): 40}
    client = connect(full.home, token=full.tokens[0])
    with client, pytest.raises(StateError, match="connected clients", check=is_retryable):
        client.remember("x")
    assert full.rows == before


def test_probes_metrics_and_the_operator_reach_a_full_node(full, held, monkeypatch):
    monkeypatch.setattr(http_connection, "PENDING_S", 600)
    for _ in range(2 * PENDING_COUNT):
        held(full.raw(b"GET /"))
        held(session(full))
    for path in ("/healthz", "/readyz", "/metrics"):
        assert full.http.get(path, headers={"Connection": "close"}).status_code == 200
    with connect(full.home) as operator:
        assert operator.status()["node"]
        assert operator.call("revoke", name="agent-19", reason="retired")


def test_status_doctor_and_metrics_show_the_connections_against_the_limit(watched):
    before = watched.operator.status()["connections"]["refused"]
    assert outcome(poll(watched, watched.tokens[0])) == (503, "1")
    await_slots(watched, WAITING_COUNT)
    assert f"14 of 16 connections; {before + 1} refused" in status_text(watched.operator.status())
    metrics = watched.operator.call("exposition")["text"].splitlines()
    assert {"hive_connections_open 14", "hive_connections_limit 16"} <= set(metrics)
    findings = {found["code"]: found for found in watched.operator.call("doctor")["findings"]}
    assert "connections_max" in findings["connections_near_limit"]["remedy"]


def test_the_operators_programs_leave_room_for_its_commands(full, held, monkeypatch):
    monkeypatch.setattr(control, "LATE_PATIENCE_S", 600)
    programs = [held(connect(full.home)) for _ in range(PENDING_COUNT)]
    assert all(program.call("destination") for program in programs)
    with pytest.raises(StateError, match="connected clients", check=is_retryable):
        programs[0].call("changes", wait_s=1)
    monkeypatch.setattr(control, "LATE_PATIENCE_S", 0)
    assert programs[1].status()
    with pytest.raises(StateError, match="connected clients", check=is_retryable):
        programs[1].call("destination")


def test_one_agent_cannot_take_the_slots_of_others(small, held):
    greedy, other = small.tokens[:2]
    for count in range(2, 9):
        held(poll(small, greedy))
        await_slots(small, count)
    assert outcome(poll(small, greedy)) == (503, "1")
    with pytest.raises(StateError, match="connected clients", check=is_retryable):
        held(connect(small.home, token=greedy)).call("changes", wait_s=1)
    assert held(connect(small.home, token=other)).call("destination")


def test_idle_connections_leave_room_for_new_clients(small, held):
    for number, token in enumerate(small.tokens[:18]):
        connection = held(post(small, token, "destination"))
        assert status_on(connection) == 200
        if number >= 11:
            assert connection.recv(1) == b""
    await_slots(small, 12)


def test_a_watcher_that_has_gone_frees_its_slot(small):
    polls = small.living.node.metrics.calls["changes"]
    before = polls.count
    request = {"operation": "changes", "arguments": {"wait_s": 60}, "token": small.tokens[0]}
    with session(small, **request), poll(small, small.tokens[1]):
        await_slots(small, 3)
    await_slots(small, 1)
    assert polls.count == before


@pytest.mark.integration
def test_an_mcp_host_that_has_gone_frees_its_slot(small):
    node = small.living.node
    before = node.metrics.calls["changes"].count
    parameters = {"name": "memory_changes", "arguments": {"wait_s": 25}}
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": parameters})
    head = small.head("", len(body)).replace(b"/v1/", b"/mcp?profile=full").removesuffix(b"\r\n")
    head += b"Content-Type: application/json\r\nAccept: application/json\r\n\r\n"
    with small.raw(head + body.encode()):
        eventually(lambda: node.agents.waiting_count, "the call waits")
    await_slots(small, 1)
    assert node.metrics.calls["changes"].count == before


def test_a_local_client_that_does_not_read_frees_a_scarce_slot(small, held, monkeypatch):
    monkeypatch.setattr(control, "SEND_S", 0.05)
    small.operator.remember_many([{"text": "x", "metadata": {"a": "x" * 30_000}}] * 60)
    unread = held(session(small, operation="list", arguments={"count": 60}, token=small.token))
    assert unread.recv(5) == b'{"ok"'
    for token in small.tokens[:10]:
        held(connect(small.home, token=token)).call("destination")
    await_slots(small, 11)


@pytest.mark.integration
def test_hundreds_of_watchers_and_idle_clients_lock_nobody_out(tmp_path, held):
    connections.raise_file_limit()
    if connections.file_limit() < 4_096:
        pytest.skip("the hard limit of open files is too low")
    with serving(tmp_path) as served:
        *tokens, other = issue(served, 31)
        for token in tokens * 10:
            held(connect(tmp_path, token=token)).call("destination")
        for token in tokens * 10:
            held(poll(served, token))
        await_slots(served, 601)
        assert served.http.post("/v1/list", headers=bearer(other)).is_success
        assert served.http.get("/healthz").is_success
        assert held(connect(tmp_path)).call("revoke", name="agent-30", reason="retired")
        assert served.living.node.connections.refused_count == 0
