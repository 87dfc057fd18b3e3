"""Runs the example's HAProxy in front of a scripted node. `tests/pool` has real nodes behind it."""

import http.client
import json
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from hive import connect
from hive.client.http import READ_S
from hive.errors import TransportError
from hive.node.reporting.findings import Code
from hive.testbed.loopback import free_addresses
from tests.support.deploy.deploy_world import DEPLOY, PATIENCE_S, tool
from tests.support.node.node_world import eventually

CONFIGURATION = (DEPLOY / "haproxy.cfg").read_text()


class ScriptedNode(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.obstacle = None
        self.is_frozen = False
        self.probe_count = 0
        self.call_count = 0
        self.may_answer = threading.Event()

    def await_probes(self, count):
        wanted = self.probe_count + count
        eventually(lambda: self.probe_count >= wanted, "HAProxy probes the node", PATIENCE_S)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        node = self.server
        node.probe_count += 1
        if node.is_frozen:
            node.may_answer.wait()
        elif node.obstacle:
            code = node.obstacle.finding("", "")["code"]
            self.answer(503, {"detail": f"the node is not ready. {code}: A cause."})
        else:
            self.answer(200, {})

    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.server.call_count += 1
        self.server.may_answer.wait()
        self.answer(200, {"id": "stored"})

    def answer(self, status, fields):
        body = json.dumps(fields).encode()
        with suppress(ConnectionError):  # HAProxy has cut the call
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)


@pytest.fixture
def node(tmp_path):
    command = [tool("haproxy"), "-db", "-f", tmp_path / "haproxy.cfg"]
    with ScriptedNode() as node, ThreadPoolExecutor() as node.threads:
        (node.balancer,) = free_addresses(1)
        text = CONFIGURATION.partition("    server ")[0].replace("127.0.0.1:7480", node.balancer)
        command[-1].write_text(f"{text}    server only 127.0.0.1:{node.server_port}\n")
        node.threads.submit(node.serve_forever)
        with subprocess.Popen(command) as balancer:
            try:
                node.await_probes(2)
                yield node
            finally:
                balancer.kill()
                node.may_answer.set()
                node.shutdown()


def remember(node):
    with connect(f"http://{node.balancer}", token="token") as client:
        return client.call("remember", text="A note")["id"]


def call_in_progress(node):
    call = node.threads.submit(remember, node)
    eventually(lambda: node.call_count, "the call arrives", PATIENCE_S)
    return call


def assert_refuses_new_calls(node):
    with closing(http.client.HTTPConnection(node.balancer, timeout=PATIENCE_S)) as connection:
        connection.request("POST", "/v1/remember", "{}")
        response = connection.getresponse()
        assert (response.status, response.getheader("Retry-After")) == (503, "1")
        assert json.load(response)["retryable"]


def test_the_balancer_waits_as_long_as_the_client_asks_to_queue():
    assert f"timeout server {READ_S}s" in CONFIGURATION


@pytest.mark.slow
def test_a_call_to_a_frozen_node_is_cut_and_not_repeated(node):
    call = call_in_progress(node)
    node.is_frozen = True
    assert isinstance(call.exception(60), TransportError)
    assert node.call_count == 1


@pytest.mark.slow
def test_a_stopping_node_finishes_its_calls_and_gets_no_more(node):
    call = call_in_progress(node)
    node.obstacle = Code.STOPPING
    node.await_probes(4)
    assert_refuses_new_calls(node)
    node.may_answer.set()
    assert call.result(PATIENCE_S) == "stored"


@pytest.mark.slow
def test_the_client_repeats_a_call_that_found_no_ready_node(node):
    node.may_answer.set()
    node.obstacle = Code.POOL_NO_MAJORITY
    node.await_probes(4)
    assert_refuses_new_calls(node)
    call = node.threads.submit(remember, node)
    node.await_probes(2)
    node.obstacle = None
    assert (call.result(PATIENCE_S), node.call_count) == ("stored", 1)
