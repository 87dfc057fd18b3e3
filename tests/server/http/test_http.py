"""The HTTP API's routes, called through the Python clients where possible."""

import json
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import wraps

import anyio
import pytest

from hive import AsyncClient, ConfigError, NotFound, NotPermitted, Refused, Unauthenticated, connect
from hive.api.calls.visibility import await_writes
from hive.api.registry import operations
from hive.api.service import Api
from hive.errors import NotYetReplicated
from hive.node.storage.pool_state import TABLE_FILE
from tests.support.node.server_world import bearer, serving


def test_the_sync_client_stores_updates_and_forgets(served):
    with connect(served.url, token=served.token) as hive:
        id = hive.remember("The otter lives in Köln", tags=["zoo"])["id"]
        assert hive.recall("otter")["hits"][0]["id"] == id
        hive.update(id, text="The otter moved")
        assert hive.get(id) == served.operator.get(id)
        history = hive.history(id)
        operations()["history"].result.check(history)
        assert len(history["memories"]) == 2
        hive.forget([id])
        with pytest.raises(NotFound):
            hive.get(id)


@pytest.mark.parametrize("backend", ["asyncio", "trio"])
def test_the_async_client_runs_calls_concurrently(served, backend):
    async def write_and_read(hive, text):
        assert (await hive.show(id=(await hive.remember(text))["id"]))["body"]["text"] == text

    async def main():
        async with AsyncClient(served.url, token=served.token) as hive:
            with anyio.move_on_after(0.1):
                await hive.changes(wait_s=60)
            async with anyio.create_task_group() as tasks:
                for number in range(40):
                    tasks.start_soon(write_and_read, hive, f"note {number}")

    anyio.run(main, backend=backend)


def test_a_token_has_only_its_agents_rights_until_revoked(served):
    token, secret = served.token_of("narrow"), served.operator.remember("secret")["id"]
    with connect(served.url, token=token) as hive:
        with pytest.raises(NotFound):
            hive.get(secret)
        with pytest.raises(Refused, match="not_covered"):
            hive.remember("x", namespace="home")
        with pytest.raises(ConfigError, match="cursor"):
            hive.changes(cursor=served.operator.changes()["cursor"], wait_s=1)
        for name in (name for name, each in operations().items() if not each.agents):
            with pytest.raises(NotPermitted):
                hive.call(name)
        assert served.http.get("/metrics", headers=bearer(token)).status_code == 403
        served.operator.token_revoke(id=token)
        with pytest.raises(Unauthenticated):
            hive.list()


def test_metrics_readiness_and_health_endpoints_report_the_nodes_state(served, monkeypatch):
    assert "hive_store_namespaces" in served.http.get("/metrics").text
    assert served.http.get("/readyz", headers=bearer("none")).status_code == 200
    for check in ("is_fresh", "is_fresh_within_org"):
        monkeypatch.setattr(type(served.living.node.peer.core.freshness), check, lambda *_: False)
    assert served.http.get("/readyz").status_code == 503
    assert served.http.get("/readyz?for=reads").status_code == 200
    assert served.http.get("/healthz", headers=bearer("none")).status_code == 200


def test_the_api_page_lists_every_agent_operation_and_needs_no_external_file(served):
    paths, page = served.http.get("/openapi.json").json()["paths"], served.http.get("/docs").text
    for name, each in operations().items():
        assert (f"/v1/{name}" in paths) == (f"/v1/{name}<" in page) == each.agents
    assert not re.search("<script|<link|src=|@import", page)


def next_event(lines):
    fields = dict(line.split(": ", 1) for line in iter(lines.__next__, ""))
    return fields | json.loads(fields["data"])


def test_the_stream_filters_resumes_and_ends_on_revocation(served):
    token, path = served.token_of("feed"), "/v1/changes/stream"
    with served.http.stream("GET", path, headers=bearer(token)) as response:
        lines = response.iter_lines()
        assert next_event(lines)["event"] == "checkpoint"
        served.operator.remember("hidden")
        served.operator.remember("one\n\ndata: two", namespace="home/feed")
        assert next_event(lines)["text"] == "one\n\ndata: two"
        resume = {"Last-Event-ID": next_event(lines)["id"]}
    served.operator.remember("missed", namespace="home/feed")
    assert served.http.get(path, headers=resume).status_code == 400
    assert "prefx" in served.http.get(path + "?prefx=a").json()["detail"]
    with served.http.stream("GET", path, headers=bearer(token) | resume) as response:
        lines = response.iter_lines()
        assert next_event(lines)["text"] == "missed"
        next_event(lines)
        served.operator.token_revoke(id=token)
        assert next_event(lines)["code"] == "Unauthenticated"
        assert not list(lines)


def test_the_stream_takes_where_as_json(served):
    path, asked = "/v1/changes/stream", {"where": '{"row": {"$gt": 1}}', "key_prefix": "task/"}
    with served.http.stream("GET", path, params=asked) as response:
        lines = response.iter_lines()
        next_event(lines)
        for row in (1, 2):
            served.operator.remember("open", key=f"task/{row}", metadata={"row": row})
        assert next_event(lines)["key"] == "task/2"
    for wrong in ("{", "[1]"):
        assert served.http.get(path, params={"where": wrong}).status_code == 400


@pytest.mark.parametrize("given", [{"text": "ok \ud83d"}, {"metadata": {"a": [{"b": "\ud83d"}]}}])
def test_the_refusal_of_a_cut_emoji_names_the_surrogate(served, given):
    body, headers = json.dumps({"text": "ok"} | given), {"Content-Type": "application/json"}
    refusal = served.http.post("/v1/remember", content=body, headers=headers).json()
    assert "lone surrogate U+D83D" in refusal["hint"]


def keyed(served, key, name="remember", token=None, **arguments):
    headers = {"Idempotency-Key": key} | bearer(token or served.token)
    return served.http.post(f"/v1/{name}", json=arguments, headers=headers)


def test_concurrent_retries_write_once(served):
    before = served.rows
    with ThreadPoolExecutor(6) as pool:
        (id,) = set(pool.map(lambda _: keyed(served, "a", text="once").json()["id"], range(6)))
    assert keyed(served, "a", text="other").status_code == 422
    assert keyed(served, "a" * 256, "forget", ids=[], dry_run=True).status_code == 400
    assert served.rows == before + 1
    assert keyed(served, "a", token=served.token_of("other"), text="once").json()["id"] != id


def test_an_idempotency_key_can_be_reused_after_a_refusal_or_eviction(served, monkeypatch):
    monkeypatch.setattr("hive.node.pool.table.OWNED_COUNT_MAX", 1)
    monkeypatch.setattr("hive.api.idempotency_keys.TRIM_S", 0)
    assert keyed(served, "b", text="x", namespace="elsewhere").status_code == 403
    for key, text in ("bx", "cy", "bz"):
        assert keyed(served, key, text=text).status_code == 200


def test_idempotency_keys_survive_a_restart_and_store_no_text(tmp_path, monkeypatch):
    with serving(tmp_path) as served:
        made = keyed(served, "a", text="zebrafish").json()
        assert "zebrafish" in keyed(served, "b", "forget", ids=[made["id"]]).text
        with monkeypatch.context() as patch:
            patch.setattr(Api, "call", lambda *_, **__: 1 / 0)
            assert keyed(served, "c", text="interrupted").status_code == 500
    assert b"zebrafish" not in (tmp_path / TABLE_FILE).read_bytes()
    with serving(tmp_path) as served:
        again = keyed(served, "a", text="zebrafish")
        assert (again.json(), again.headers["idempotent-replayed"]) == (made, "true")
        assert keyed(served, "c", text="interrupted").status_code == 200


@pytest.mark.parametrize("name", [TABLE_FILE, "idempotency.sqlite"])
def test_a_damaged_idempotency_file_refuses_writes_with_a_key_until_it_is_deleted(tmp_path, name):
    with serving(tmp_path):
        pass
    (tmp_path / name).write_text("damaged" * 100)
    with serving(tmp_path) as served:
        assert (keyed(served, "a", text="x").status_code, served.rows) == (503, 0)
        (tmp_path / name).unlink()
        assert keyed(served, "a", text="x").status_code == 200


@pytest.mark.slow
@pytest.mark.release
def test_schemathesis_finds_no_failure(served, tmp_path, monkeypatch):
    changes = operations()["changes"]
    poll = changes.handler

    @wraps(poll)
    def without_waiting(call, **arguments):
        return poll(call, **arguments | {"wait_s": 0})

    async def as_if_replicated(call, ids, prefix, timeout_s):
        with suppress(NotYetReplicated):  # random ids never arrive, and it counts a 503 as a fault
            await await_writes(call, ids, prefix, 0)

    monkeypatch.setitem(vars(changes), "handler", without_waiting)
    monkeypatch.setattr("hive.api.service.await_writes", as_if_replicated)
    # Its authentication checks send hundreds of bad tokens and expect 401 for each.
    monkeypatch.setattr("hive.server.http.guard.TokenBuckets.take", lambda *_: True)
    served.operator.remember("something to list")
    served.operator.link("a", "knows", "b")
    command = [sys.executable, "-m", "schemathesis.cli", "run", f"{served.url}/openapi.json"]
    command += ["-H", f"Authorization: Bearer {served.token}", "--seed=1", "--max-examples=10"]
    # A schema cannot say which cursors, dates or policies are valid, and the stream never ends.
    command += ["--checks=all", "--exclude-checks=positive_data_acceptance", "--no-shrink"]
    command += ["--exclude-operation-id=changes_stream", "--phases=coverage,fuzzing"]
    command += ["--request-timeout=60", "--suppress-health-check=all"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    print(done.stdout, done.stderr)
    assert done.returncode == 0


def test_the_openapi_tags_stay_as_released(served):
    paths = served.http.get("/openapi.json").json()["paths"]
    names = ("remember", "recall", "update", "forget", "show", "link")
    tags = [paths[f"/v1/{name}"]["post"]["tags"][0] for name in names]
    assert tags == ["writing", "reading", "versions", "forgetting", "log", "graph"]
