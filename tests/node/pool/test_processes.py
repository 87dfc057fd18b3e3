"""Plain HTTP calls that take three real nodes in turn, directly or through HAProxy."""

import itertools
import json
import os
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

import pytest

from hive import connect
from tests.support.custody.key_stores import require
from tests.support.forking import forking_hive
from tests.support.node.node_world import eventually
from tests.support.pool.processes import (
    NAMES,
    PATIENCE_S,
    RIGHTS,
    real_pool,
    small_volumes,
)
from tests.support.pool.working_agents import Agents, new_tokens

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def pool(tmp_path_factory, pytestconfig):
    require(pytestconfig, "haproxy")
    with real_pool(tmp_path_factory.mktemp("pool")) as started:
        yield started


@pytest.fixture(scope="module")
def token(pool):
    return pool.workload("web")


@pytest.fixture
def call(pool, token):
    def succeed(operation, at=None, **arguments):
        status, body = pool.call(token, operation, at, **arguments)
        assert status == 200, body
        return body

    return succeed


def test_the_next_call_sees_a_write_and_a_forget(pool, token, call):
    for number in range(6):
        stored = call("remember", text=f"Note zq{number}")["id"]
        assert call("get", id=stored)["id"] == stored
        assert call("recall", text=f"zq{number}")["hits"][0]["id"] == stored
        call("update", id=call("remember", text=f"Draft {number}")["id"], text=f"Final {number}")
        call("remember", text=f"Tea {number}", key="drink")
        assert call("get", key="drink")["text"] == f"Tea {number}"
        call("remember", text=f"Diagnosis {number}", key=f"patient/{number}")
        call("forget", key=f"patient/{number}")
        assert pool.call(token, "get", key=f"patient/{number}")[0] == 404


def test_a_counter_counts_every_increment_and_a_claim_has_one_winner(pool, token, call):
    call("remember", text="0", key="visits")

    def count(name):
        done = 0
        while done < 10:
            seen = call("get", name, key="visits")
            put = {"text": str(int(seen["text"]) + 1), "key": "visits", "if_version": seen["id"]}
            status, body = pool.call(token, "remember", name, **put)
            assert status in (200, 409), body
            done += status == 200
        return pool.call(token, "claim", name, name="task-17")[1].get("code", "won")

    with ThreadPoolExecutor(3) as threads:
        assert sorted(threads.map(count, NAMES)) == ["Conflict", "Conflict", "won"]
    assert call("get", key="visits")["text"] == "30"


def test_tokens_and_new_workloads_work_at_every_node(pool, call):
    def statuses(token):
        return {pool.call(token, "remember", name, text="A note")[0] for name in NAMES[::-1]}

    pool.hive("n2", f"agent issue scribe --allow {RIGHTS}")
    scribe = pool.hive("n2", "token create --agent scribe")
    task = call("task_token", "n2", task="run-1")["token"]
    assert statuses(scribe) == statuses(task) == statuses(pool.workload("new")) == {200}
    pool.hive("n2", f"token revoke {scribe}")
    assert statuses(scribe) == {401}


def test_idempotency_keys_and_cursors_work_at_every_node(pool, token, call):
    key = {"Idempotency-Key": "order-7"}
    cursor = call("changes")["cursor"]
    (stored,) = {call("remember", headers=key, text="Order 7 has shipped")["id"] for _ in NAMES}
    assert {pool.call(token, "remember", headers=key, text="Other")[0] for _ in NAMES} == {422}
    call("remember", text="Order 8 is late")
    page = call("list", count=1)["cursor"]
    for name in NAMES:
        assert stored in [event["id"] for event in call("changes", name, cursor=cursor)["changes"]]
        assert call("list", name, count=1, cursor=page)["memories"][0]["id"] == stored


def test_an_agent_with_its_own_key_writes_through_the_balancer(pool):
    key = pool.folder / "notary.key"
    command = [forking_hive(), "agent", "keygen", key]
    public_key = subprocess.check_output(command, text=True).strip()
    pool.hive("n2", f"agent issue notary --allow {RIGHTS} --public-key '{public_key}'")
    with connect(pool.url, token=pool.hive("n2", "token create --agent notary"), key=key) as client:
        for name in NAMES:
            assert client.get(client.remember(f"Deed {name}")["id"])["text"] == f"Deed {name}"


def test_mcp_needs_no_session(pool, token):
    headers = {
        "Authorization": f"Bearer {token}",
        "Content-Type": "application/json",
        "Accept": "application/json, text/event-stream",
    }

    def use(name, tool, **arguments):
        request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call"}
        request["params"] = {"name": tool, "arguments": arguments}
        return str(pool.request(name, "POST", "/mcp?profile=full", json.dumps(request), headers))

    use("n2", "memory_store", content="Gate three is shut", key="gate")
    assert "Gate three is shut" in use("n3", "memory_get", key="gate")


def test_status_shows_the_pool(pool):
    eventually(lambda: "n1 ready, n2 ready, n3 ready" in pool.hive("n3", "status"), "all are ready")


@contextmanager
def working_agents(pool, agent_count, thread_count):
    """At the end, the pool has each acknowledged write, and a watch has reported it once."""
    agents = Agents(pool, new_tokens(pool, agent_count), pause_s=0.4)
    seen = []

    def follow(changes):
        seen.extend(itertools.takewhile(lambda change: change["text"] != "The end", changes))

    with connect(pool.url, token=pool.workload("web")) as client:
        watcher = threading.Thread(target=follow, args=[client.watch()], daemon=True)
        watcher.start()
        with agents.working(thread_count):
            yield agents
        stored = set(agents.stored.values())
        assert stored <= {memory["id"] for memory in client.memories()}
        client.remember("The end")
        watcher.join(PATIENCE_S)
    assert agents.stale == []
    assert sorted(change["id"] for change in seen if change["id"] in stored) == sorted(stored)


def write_elsewhere(pool, sick, text):
    other = next(name for name in NAMES if name != sick)
    put = partial(pool.call, pool.workload("web"), "remember", other, text=text, key="latest")
    eventually(lambda: put()[0] == 200, "a write", PATIENCE_S)


def roll_out_a_setting(pool, agents):
    with agents.phase("rolling restart"):
        pool.environment["HIVE_RETENTION"] = "home/chat=30"
        for name in NAMES:
            agents.await_writes(len(agents.tokens) // 3)
            assert pool.end(name) == 0
            pool.up(name)


def freeze_the_primary(pool, agents):
    frozen = pool.primary()
    with agents.phase("freeze", may_fail=True):
        pool.send_signal(frozen, signal.SIGSTOP)
        try:
            write_elsewhere(pool, frozen, "After the freeze")
        finally:
            pool.send_signal(frozen, signal.SIGCONT)
        status, body = pool.call(pool.workload("web"), "get", frozen, key="latest")
        assert status == 503 or body["text"] == "After the freeze"
    pool.await_ready(frozen)


def fill_the_primarys_disk(pool, agents):
    full = pool.primary()
    with pool.full_disk(full), agents.phase("full disk", may_fail=True):
        probe = partial(pool.request, full, "GET", "/readyz?for=reads")
        eventually(lambda: "pool_disk_failing" in str(probe()), "its probe fails", PATIENCE_S)
        write_elsewhere(pool, full, "After the full disk")
    pool.await_ready(full)


def kill_the_primary(pool, agents):
    killed = pool.primary()
    with agents.phase("kill", may_fail=True):
        pool.end(killed, signal.SIGKILL)
    pool.up(killed)


def test_agents_and_a_watch_outlast_a_rolling_restart_a_freeze_and_a_kill(pool):
    with working_agents(pool, agent_count=3, thread_count=2) as agents:
        roll_out_a_setting(pool, agents)
        freeze_the_primary(pool, agents)
        kill_the_primary(pool, agents)


@pytest.mark.release
@pytest.mark.skipif(os.geteuid() != 0, reason="mounting the nodes' volumes needs root")
@pytest.mark.parametrize(("agent_count", "thread_count"), [(20, 3), (1_000, 32)])
def test_many_agents_outlast_every_change_and_fault(
    tmp_path, pytestconfig, agent_count, thread_count
):
    require(pytestconfig, "haproxy")
    with (
        small_volumes(tmp_path),
        real_pool(tmp_path) as pool,
        working_agents(pool, agent_count, thread_count) as agents,
    ):
        roll_out_a_setting(pool, agents)
        with agents.phase("issuer rotation"):
            pool.hive("n1", "org rotate issuer")
        freeze_the_primary(pool, agents)
        fill_the_primarys_disk(pool, agents)
        kill_the_primary(pool, agents)
