"""An answer counts against the node's budget until its client has read it."""

import gc
import json
import shutil
import socket
import tracemalloc
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.client import HTTPResponse
from unittest.mock import Mock

import pytest

from hive.node.concurrency import answer_budget
from hive.node.concurrency.byte_budget import ByteBudget
from hive.server import large_answers
from hive.server.http import connection, guard
from tests.support.node.node_world import eventually
from tests.support.node.server_world import bearer, serving

pytestmark = pytest.mark.integration
COUNT = 120
"""A page of 7 MB, which no socket's buffer holds."""


def ask(served, operation, **arguments):
    body = json.dumps(arguments).encode()
    link = socket.socket()
    link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * 1_024)
    link.settimeout(120)
    link.connect(("127.0.0.1", served.http.base_url.port))
    link.sendall(served.head(operation, len(body)) + body)
    return link


def answer_on(link):
    with HTTPResponse(link) as response:
        response.begin()
        return json.loads(response.read())


def test_unread_pages_delay_only_their_agents_large_reads(tmp_path, monkeypatch):
    monkeypatch.setattr(answer_budget, "SHARE_BYTES", 8 * 2**20)
    monkeypatch.setattr(connection, "SEND_S", 600)
    with serving(tmp_path) as served, ExitStack() as links:
        budget = served.living.node.answer_budget
        other = bearer(served.token_of("docs"))
        metadata = {"padding": "x" * 30_000}
        items = [{"text": f"Pump {n} {'-' * 30_000}", "metadata": metadata} for n in range(COUNT)]
        ids = served.operator.remember_many(items, namespace="home/docs")
        first = links.enter_context(ask(served, "list", count=COUNT))
        eventually(lambda: 0 < budget.held_bytes < 8 * 2**20, "the first page is being sent")
        listed = links.enter_context(ask(served, "list", count=COUNT))
        eventually(lambda: budget.waiting_count == 1, "a list waits")
        recalled = links.enter_context(ask(served, "search", text="pump", count=COUNT))
        eventually(lambda: budget.waiting_count == 2, "a search waits")
        with ask(served, "list", count=COUNT):
            eventually(lambda: budget.waiting_count == 3, "a third read waits")
        eventually(lambda: budget.waiting_count == 2, "a read whose client has gone ends")

        def call(operation, headers=None, **arguments):
            response = served.http.post(f"/v1/{operation}", json=arguments, headers=headers)
            return response.raise_for_status().json()

        assert len(call("list", other, count=COUNT)["memories"]) == COUNT
        assert len(call("list")["memories"]) == 20
        call("context", prompt="Which pump ran?")
        call("forget", ids=ids[:1])
        assert budget.waiting_count == 2
        assert len(answer_on(first)["memories"]) == COUNT
        assert len(answer_on(listed)["memories"]) == COUNT - 1
        assert len(answer_on(recalled)["hits"]) == COUNT - 1
        eventually(lambda: budget.held_bytes == 0, "every answer is sent")


def test_an_unread_page_moves_to_disk_when_another_agent_needs_its_bytes(tmp_path, monkeypatch):
    monkeypatch.setattr(answer_budget, "BUDGET_BYTES", 8 * 2**20)
    monkeypatch.setattr(large_answers, "SLOW_S", 0.1)
    monkeypatch.setattr(large_answers, "FREE_BYTES_MIN", 0)
    monkeypatch.setattr(connection, "SEND_S", 600)
    with serving(tmp_path) as served:
        budget = served.living.node.answer_budget
        other = bearer(served.token_of("docs"))
        items = [{"text": f"Pump {n} {'-' * 60_000}", "indexed": False} for n in range(COUNT)]
        served.operator.remember_many(items, namespace="home/docs")
        gc.disable()
        tracemalloc.start()
        try:
            with ask(served, "list", count=COUNT) as slow:
                assert slow.recv(1, socket.MSG_PEEK)
                page = served.http.post("/v1/list", json={"count": COUNT}, headers=other).json()
                eventually(lambda: budget.held_bytes == 0, "the unread page takes no memory")
                only_node = tracemalloc.Filter(True, "*/hive/api/*")
                held = tracemalloc.take_snapshot().filter_traces([only_node]).traces
                assert sum(trace.size for trace in held) < 2**20
                assert answer_on(slow)["memories"] == page["memories"]
        finally:
            tracemalloc.stop()
            gc.enable()
        assert len(served.operator.list(prefix="home/docs", count=COUNT)["memories"]) == COUNT


def test_an_unread_page_stays_in_memory_if_the_disk_is_nearly_full(tmp_path, monkeypatch):
    monkeypatch.setattr(answer_budget, "BUDGET_BYTES", 8 * 2**20)
    monkeypatch.setattr(large_answers, "SLOW_S", 0.1)
    monkeypatch.setattr(connection, "SEND_S", 600)
    usage = shutil.disk_usage(tmp_path)._replace(free=large_answers.FREE_BYTES_MIN)
    disk = Mock(**{"disk_usage.return_value": usage})
    files = Mock()
    monkeypatch.setattr(large_answers, "shutil", disk)
    monkeypatch.setattr(large_answers, "tempfile", files)
    with serving(tmp_path) as served, ThreadPoolExecutor() as threads:
        other = bearer(served.token_of("docs"))
        items = [{"text": f"Pump {n} {'-' * 60_000}", "indexed": False} for n in range(COUNT)]
        served.operator.remember_many(items, namespace="home/docs")
        with ask(served, "list", count=COUNT) as slow:
            assert slow.recv(1, socket.MSG_PEEK)
            request = {"json": {"count": COUNT}, "headers": other, "timeout": 120}
            waiting = threads.submit(served.http.post, "/v1/list", **request)
            eventually(lambda: disk.disk_usage.called, "another agent needs the page's bytes")
            assert answer_on(slow)["memories"] == waiting.result().json()["memories"]
    assert not files.TemporaryFile.called


def test_large_requests_wait_for_their_agents_share(tmp_path, monkeypatch):
    monkeypatch.setattr(guard, "BODIES_SHARE_BYTES", 2**19)
    monkeypatch.setattr(guard, "BODY_S", 600)
    reservations = []
    reserve = ByteBudget.reserve

    async def note_reservation(budget, *arguments):
        reservations.append(budget)
        await reserve(budget, *arguments)

    monkeypatch.setattr(ByteBudget, "reserve", note_reservation)
    items = [{"text": f"Pump {n} {'-' * 50_000}", "indexed": False} for n in range(6)]
    arguments = {"items": items, "namespace": "home/docs"}
    with serving(tmp_path) as served, ThreadPoolExecutor() as threads:

        def post(operation, headers=None, **arguments):
            response = served.http.post(f"/v1/{operation}", json=arguments, headers=headers)
            return response.raise_for_status().json()

        with socket.create_connection(("127.0.0.1", served.http.base_url.port)) as stalled:
            stalled.sendall(served.head("remember_many", 2**19))
            eventually(lambda: reservations, "an upload has begun")
            chunks = iter([json.dumps(arguments).encode()])
            headers = {"content-type": "application/json"}
            waiting = [
                threads.submit(served.http.post, "/v1/remember_many", json=arguments),
                threads.submit(
                    served.http.post, "/v1/remember_many", content=chunks, headers=headers
                ),
            ]
            eventually(lambda: reservations[0].waiting_count, "a large request waits")
            id = post("remember", text="Small", namespace="home/docs")["id"]
            post("forget", ids=[id])
            other = bearer(served.token_of("docs"))
            assert len(post("remember_many", other, **arguments)["ids"]) == 6
            assert not waiting[0].done()
        assert [len(x.result().json()["ids"]) for x in waiting] == [6, 6]
        eventually(lambda: reservations[0].held_bytes == 0, "every request has ended")
