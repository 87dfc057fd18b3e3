"""Load shedding: who is refused, and that an overloaded node keeps working."""

import json
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPConnection

import httpx2
import pytest

from hive import ResourceError, connect
from hive.node.concurrency import connections
from hive.server.http import guard
from simulations.benchmarks.fixtures.program import run
from tests.support.node.node_world import eventually, found
from tests.support.node.server_world import HIVE, bearer, serving, status_on

GREEDY_COUNT = 2
CALLS_EACH = 2 * connections.AGENT_CALL_COUNT_MAX


def test_the_agent_with_most_calls_is_shed_first_and_then_everybody(tmp_path, monkeypatch):
    monkeypatch.setattr(connections, "CALL_COUNT_MAX", 3)
    monkeypatch.setattr(guard, "BODY_S", 600)
    monkeypatch.setattr("hive.client.http.RETRY_S_MAX", 0)
    with serving(tmp_path) as served, ExitStack() as stack:
        second, third = served.token_of("second"), served.token_of("third")

        slots = served.living.node.connections
        lost = []
        monkeypatch.setattr(served.living.node.calls.overload, "note_lost", lambda: lost.append(1))

        def hold(token, total):
            """A call whose body has not arrived stays in progress."""
            head = served.head("destination", 2).replace(served.token.encode(), token.encode())
            connection = stack.enter_context(served.raw(head))
            eventually(lambda: slots.call_count == total, "the call is in progress")
            return connection

        def write(token):
            return served.http.post("/v1/remember", json={"text": "x"}, headers=bearer(token))

        poll = served.head("changes", 15) + b'{"wait_s": 60} '
        stack.enter_context(served.raw(poll))
        eventually(lambda: served.living.node.agents.waiting_count, "the long poll waits")
        assert slots.call_count == 0
        held = [hold(served.token, 1)]
        before, shed = served.rows, write(served.token)
        assert (shed.status_code, shed.headers["retry-after"]) == (429, "1")
        assert (shed.headers["connection"], served.rows) == ("close", before)
        assert write(second).is_success
        eventually(lambda: slots.call_count == 1, "the write has ended")

        held += [hold(second, 2), hold(served.token_of("fourth"), 3)]
        full = write(third)
        assert (full.status_code, full.headers["retry-after"]) == (503, "1")
        with connect(served.url, token=third) as client, pytest.raises(ResourceError, match="load"):
            client.recall("x")
        assert len(lost) == 3
        assert served.http.get("/healthz").is_success

        for connection in held:
            connection.sendall(b"{}")
            assert status_on(connection) == 200
        eventually(lambda: slots.call_count == 0, "all calls have ended")
        assert write(served.token).is_success


def flood(url, tokens, seen, stop):
    """Sends waves of large recalls, each on a connection of its own, and ignores Retry-After."""
    body = json.dumps({"text": "pump", "count": 50}).encode()
    while not stop.is_set():
        with ExitStack() as stack:
            wave = [
                (token, stack.enter_context(closing(HTTPConnection(url.removeprefix("http://")))))
                for token in tokens * CALLS_EACH
            ]
            for token, http in wave:
                http.request("POST", "/v1/recall", body, bearer(token))
            for token, http in wave:
                with http.getresponse() as response:
                    response.read()
                    seen[token, response.status, response.getheader("Retry-After")] += 1


@pytest.mark.slow
def test_an_overloaded_node_serves_a_modest_agent_and_stays_in_the_federation(tmp_path):
    realm = found(tmp_path, ("acme", "bell"))
    homes = [realm.member(org).path for org in ("acme", "bell")]
    with ExitStack() as stack:
        urls = []
        for home in homes:
            started = run(HIVE, home, "up", "--detach", "--http", "127.0.0.1:0", "--json")
            stack.callback(run, HIVE, home, "down")
            urls.append(json.loads(started)["http"])
        loaded, peer = (stack.enter_context(connect(home)) for home in homes)
        for each in (loaded, peer):
            eventually(lambda each=each: each.capabilities()["can_write"], "the node is fresh")
        loaded.remember_many([{"text": f"pump {n} is checked"} for n in range(50)])
        assert loaded.recall("pump")["hits"]  # or loading the model counts as one agent's use
        tokens = []
        for name in (f"agent-{n}" for n in range(1 + GREEDY_COUNT)):
            loaded.agent_issue(name=name)
            tokens.append(loaded.token_create(agent=name)["token"])
        modest = stack.enter_context(httpx2.Client(base_url=urls[0], timeout=120, trust_env=False))
        modest.headers.update(bearer(tokens.pop()))

        seen, stop = Counter(), threading.Event()
        flooding = stack.enter_context(ThreadPoolExecutor()).submit(
            flood, urls[0], tokens, seen, stop
        )
        stack.callback(stop.set)

        def call(operation, **arguments):
            """One call at a time is never more than an agent's share. Its wait depends on load."""
            assert not flooding.done(), flooding.exception()
            headers = {"Connection": "close", "Prefer": "wait=60"}
            response = modest.post(f"/v1/{operation}", json=arguments, headers=headers)
            return response.raise_for_status().json()

        def is_shed():
            assert call("recall", text="pump")["hits"]
            return any(status == 429 for _, status, _ in list(seen))

        eventually(is_shed, "the greedy agents are shed", 300)
        call("remember", text="outbound valve", namespace="commons")
        peer.remember("inbound gauge", namespace="commons")
        eventually(lambda: peer.search("outbound")["hits"], "its write reaches the peer", 300)
        eventually(lambda: call("search", text="inbound")["hits"], "it stores the peer's", 300)
        eventually(
            lambda: [x["state"] for x in peer.call("peers")["peers"]] == ["alive"],
            "the peer counts it as alive",
            300,
        )
        stop.set()
        flooding.result()
    assert {key[1:] for key in seen} == {(200, None), (429, "1")}
    assert all(seen[token, 200, None] for token in tokens)
