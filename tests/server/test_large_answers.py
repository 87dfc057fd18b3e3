"""An answer counts against the node's budget until its client has read it."""

import json
import socket
from contextlib import ExitStack
from http.client import HTTPResponse

import pytest

from hive.node.concurrency import answer_budget
from hive.server.http import connection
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
