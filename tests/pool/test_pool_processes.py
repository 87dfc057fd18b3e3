"""Plain HTTP calls that take three real nodes in turn, directly or through HAProxy."""

import itertools
import json
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from node_world import eventually

from hive import connect
from tests.custody.key_stores import require
from tests.forking import forking_hive
from tests.pool.processes import BALANCER, CONFIGURATION, NAMES, PATIENCE_S, RIGHTS, real_pool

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


def test_the_guide_shows_the_configuration_that_runs_here():
    guide = CONFIGURATION.parents[2] / "docs/operate/deployment.md"
    assert CONFIGURATION.read_text().partition("\n")[2] in guide.read_text()


def test_status_shows_the_pool(pool):
    eventually(lambda: "n1 ready, n2 ready, n3 ready" in pool.hive("n3", "status"), "all are ready")


class Agents:
    """Each agent in turn stores a key and reads it back through the balancer, with no retry."""

    def __init__(self, pool, tokens, pause_s):
        self.pool = pool
        self.tokens = tokens
        self.pause_s = pause_s
        self.stored = {}
        self.failures = []
        self.stale = []
        self.numbers = itertools.count()
        self.is_done = threading.Event()

    def work(self):
        while not self.is_done.wait(self.pause_s):
            number = next(self.numbers)
            token = self.tokens[number % len(self.tokens)]
            key = f"{len(self.tokens)}/{number}"
            status, body = self.pool.call(token, "remember", BALANCER, text=f"Step {key}", key=key)
            if status == 200:
                self.stored[key] = body["id"]
                status, body = self.pool.call(token, "get", BALANCER, key=key)
            if status != 200:
                (self.stale if status == 404 else self.failures).append((status, body))

    def await_writes(self, count):
        wanted = len(self.stored) + count
        eventually(lambda: len(self.stored) >= wanted, "writes go on", PATIENCE_S)

    @contextmanager
    def working(self, thread_count):
        with ThreadPoolExecutor(thread_count) as threads:
            workers = [threads.submit(self.work) for _ in range(thread_count)]
            try:
                yield
            finally:
                self.is_done.set()
        for worker in workers:
            worker.result()


def new_tokens(pool, count):
    rights = [{"prefix": "home/app", "actions": ["remember", "recall"]}]
    names = [f"worker-{count}-{number}" for number in range(count)]
    with connect(pool.folder / "n1") as operator:
        for name in names:
            operator.agent_issue(name=name, capabilities=rights)
        return [operator.token_create(agent=name)["token"] for name in names]


@pytest.mark.parametrize(
    ("agent_count", "thread_count"), [(3, 2), pytest.param(1_000, 32, marks=pytest.mark.release)]
)
def test_agents_and_a_watch_outlast_a_rolling_restart_a_freeze_and_a_kill(
    pool, token, call, agent_count, thread_count
):
    agents = Agents(pool, new_tokens(pool, agent_count), pause_s=0.4)
    seen = []

    def follow(changes):
        seen.extend(itertools.takewhile(lambda change: change["text"] != "The end", changes))

    with connect(pool.url, token=token) as client:
        watcher = threading.Thread(target=follow, args=[client.watch()], daemon=True)
        watcher.start()
        with agents.working(thread_count):
            for name in NAMES:
                agents.await_writes(agent_count // 3)
                assert pool.end(name) == 0
                pool.up(name)
            assert agents.failures == []
            frozen = pool.primary()
            other = next(name for name in NAMES if name != frozen)
            pool.send_signal(frozen, signal.SIGSTOP)
            try:
                put = {"text": f"Newer {agent_count}", "key": "frozen"}
                eventually(lambda: pool.call(token, "remember", other, **put)[0] == 200, "a write")
            finally:
                pool.send_signal(frozen, signal.SIGCONT)
            status, body = pool.call(token, "get", frozen, key="frozen")
            assert status == 503 or body["text"] == put["text"]
            pool.await_ready(frozen)
            killed = pool.primary()
            pool.end(killed, signal.SIGKILL)
            agents.await_writes(agent_count)
        stored = set(agents.stored.values())
        assert stored <= {memory["id"] for memory in client.memories()}
        client.remember("The end")
        watcher.join(PATIENCE_S)
    pool.up(killed)
    print(f"{len(stored)} writes; {len(agents.failures)} calls failed in the freeze and the kill")
    assert agents.stale == []
    assert sorted(change["id"] for change in seen if change["id"] in stored) == sorted(stored)
