"""Task tokens over HTTP: their scope on every route, and the task recorded with each write."""

import json

import pytest

from hive import ConfigError, NotFound, NotPermitted, Unauthenticated, connect
from hive.api.registry import operations
from hive.memory.deltas.tasks import task_markers, task_of
from hive.node.credentials.task_scope import ALWAYS_PERMITTED
from hive.node.placement import CELL
from hive.trust.capability import ACTIONS, RECALL
from tests.support.node.server_world import bearer

EVERY_ACTION = [name for name in ACTIONS if name != "issue_agent"]
RUN = "0b0e7d0c-6f0b-4a52-9f55-3c1f4c7c2d11"


@pytest.fixture(scope="module")
def agent(served):
    with connect(served.url, token=served.token) as client:
        yield client


@pytest.fixture(scope="module")
def ids(agent):
    """A memory inside the tasks' prefix, and one outside that cites, disputes and links it."""
    inside = agent.remember("the ferry leaves at noon", namespace="home/in")["id"]
    outside = agent.remember("SECRET ferry plan", namespace="home/out", parents=[inside])["id"]
    agent.dispute(id=inside, because="SECRET reason", namespace="home/out")
    agent.link(subject="ferry", relation="knows", object="SECRET", namespace="home/out")
    agent.entity_register(name="SECRET", aliases=["ferry"], namespace="home/out")
    return inside, outside


def task(served, agent, *actions, name="t", prefix="home/in"):
    made = agent.task_token(task=name, prefix=prefix, actions=list(actions))
    return connect(served.url, token=made["token"])


def test_every_kind_of_write_records_its_task(served, agent):
    with task(served, agent, *EVERY_ACTION, name=RUN, prefix="home/run") as client:
        memory = client.remember("a result", ttl_s=3_600)
        assert memory["namespace"] == "home/run"
        assert client.remember("a result", ttl_s=3_600, once=True)["id"] == memory["id"]
        assert client.recall("a result")["hits"][0]["task"] == RUN
        written = [
            memory,
            client.update(memory["id"], text="a better result"),
            link := client.link(subject="a", relation="knows", object="b"),
            client.kg_invalidate(id=link["id"]),
            client.entity_register(name="a"),
            *client.forget([memory["id"]])["forgets"],
        ]
    shown = [agent.show(id=each["id"]) for each in written]
    assert [each["task"] for each in shown] == [RUN] * 6
    assert [len(each["parents"]) for each in shown] == [0, 1, 0, 1, 0, 0]
    assert "task" not in agent.get(agent.remember("no task")["id"])


def test_show_gives_the_cluster_and_the_capability_that_covered_a_write(served):
    grants = [{"prefix": f"home/{name}", "actions": ["remember"]} for name in ("a", "b")]
    served.operator.agent_issue(name="two", capabilities=grants)
    id = served.operator.remember("x", namespace="home/b/c", agent="two")["id"]
    shown = served.operator.show(id=id)
    assert [(each["prefix"], each["actions"]) for each in shown["capabilities"]] == [
        ("home/b", ["remember"])
    ]
    assert shown["cluster"] == CELL.partition("/")[0]


def test_no_read_returns_anything_outside_the_prefix(served, agent, ids):
    """Threat (malicious author): A task leaving its scope.
    Defence: Its node narrows every read and write.
    """
    inside, outside = ids
    values = {"text": "ferry", "id": inside, "entity": "ferry", "alias": "ferry"}
    values |= {"source": "ferry", "target": "port", "query": "ferry", "from_start": True}
    values |= {"keys": ["ferry"], "match": ["ferry knows ?other"]}
    reads = [op for op in operations().values() if op.agents and op.read_only and op.needs & RECALL]
    with task(served, agent, "recall") as client:
        for operation in (op for op in reads if not op.name.startswith("aggregate")):
            accepted = operation.request_schema["properties"]
            required = (
                *operation.request_schema["required"],
                "id",
                "entity",
                "from_start",
                "query",
            )
            arguments = {name: values[name] for name in required if name in accepted}
            for reach in [{}, {"reach": "federation"}] if "reach" in accepted else [{}]:
                answer = json.dumps(client.call(operation.name, **arguments, **reach))
                assert "SECRET" not in answer, operation.name
                assert "home/out" not in answer, operation.name
        assert [hit["id"] for hit in client.recall("ferry", prefix="home")["hits"]] == [inside]
        with pytest.raises(NotPermitted, match="home/out"):
            client.recall("ferry", prefix="home/out")
        for read in (lambda: client.get(outside), lambda: client.wait_durable([outside])):
            with pytest.raises(NotFound):
                read()
    assert "SECRET" in json.dumps(agent.recall("ferry", prefix="home/in"))


def test_a_task_calls_only_the_operations_of_its_actions(served, agent):
    with task(served, agent, "remember") as client:
        permitted = client.capabilities()["operations"]
        assert set(permitted) == {
            "remember",
            "remember_many",
            "import_history_add",
            "claim",
            "claim_renew",
            "claim_release",
            "claim_end",
            "claim_list",
            *ALWAYS_PERMITTED,
        }
        for name in operations().keys() - set(permitted):
            with pytest.raises(NotPermitted):
                client.call(name)


def test_writes_outside_the_scope_are_refused(served, agent, ids):
    """Threat (malicious author): A task leaving its scope."""
    served.operator.agent_issue(name="other")
    foreign = served.operator.remember("theirs", namespace="home/in", agent="other")["id"]
    agent.remember("first", namespace="home/in", key="k")
    rows = served.rows
    with task(served, agent, "remember", "recall", "forget_own") as client:
        for write in (
            lambda: client.remember("x", namespace="home/out"),
            lambda: client.remember("x", namespace="home/inner"),
            lambda: client.remember("second", key="k"),
            lambda: client.forget([foreign]),
        ):
            with pytest.raises(NotPermitted, match="task t"):
                write()
        with pytest.raises(ConfigError, match="no filter"):
            client.forget_matching()
    with task(served, agent, "recall", "supersede") as client, pytest.raises(NotPermitted):
        client.update(ids[0], ttl_s=1)  # the expiry would erase the first version
    assert served.rows == rows


def test_metrics_streams_mcp_and_idempotent_retries_apply_the_task_scope(served, agent, ids):
    headers = bearer(agent.task_token(task="t", prefix="home/in")["token"])
    assert served.http.get("/metrics").status_code == 200
    assert served.http.get("/metrics", headers=headers).status_code == 403
    stream = served.http.get("/v1/changes/stream?prefix=home/out", headers=headers)
    assert stream.status_code == 403
    call = {"name": "memory_recall", "arguments": {"context": "ferry"}}
    request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
    accept = {"Accept": "application/json, text/event-stream"}
    answer = served.http.post("/mcp", json=request, headers=headers | accept).text
    assert "noon" in answer
    assert "SECRET" not in answer
    write, key = {"text": "x", "namespace": "home/out"}, {"Idempotency-Key": "same"}
    assert served.http.post("/v1/remember", json=write, headers=key).status_code == 200
    assert served.http.post("/v1/remember", json=write, headers=key | headers).status_code == 403


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ({"task": "a b"}, ConfigError),
        ({"task": "x" * 65}, ConfigError),
        ({"task": "t", "actions": ["fly"]}, ConfigError),
        ({"task": "t", "expires_in_s": 86_401}, ConfigError),
        ({"task": "t", "prefix": "elsewhere"}, NotPermitted),
    ],
)
def test_a_bad_request_for_a_token_is_refused(agent, arguments, error):
    with pytest.raises(error):
        agent.task_token(**arguments)


def test_a_tampered_token_is_refused(served, agent):
    token = agent.task_token(task="t")["token"]
    flipped = token[:60] + ("b" if token[60] == "a" else "a") + token[61:]
    for bad in (flipped, token[:-8], "hive_task_", token + "a" * 5_000):
        with connect(served.url, token=bad) as client, pytest.raises(Unauthenticated):
            client.list()


def test_an_invalid_task_name_in_a_marker_is_ignored():
    assert task_of(task_markers("x" * 64)) == "x" * 64
    assert task_of(task_markers("\x1b[2J")) == ""
