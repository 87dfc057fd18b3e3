"""Keys, scopes and metadata filters over HTTP, MCP, the async client and the CLI."""

import json
from datetime import UTC, datetime

import anyio
import pytest
from click.testing import CliRunner

from cli.main import main as cli
from hive import AsyncClient, Conflict
from tests.server.mcp.test_mcp import error_of, over_stdio, use


def test_a_keyed_memory_is_the_same_through_every_interface(served):
    at = {"namespace": "home/users", "scope_id": "Ann@example.org"}

    def post(operation, **arguments):
        return served.http.post(f"/v1/{operation}", json={**at, **arguments})

    def run(*words):
        place = ["--home", served.home, "-n", "home/users", "--scope-id", at["scope_id"], "--json"]
        done = CliRunner().invoke(cli, [*words, *place])
        assert done.exit_code == 0, done.output
        return json.loads(done.stdout)

    first = post("remember", text="tea", key="K", valid_from_ms="2020-05-17").json()
    taken = post("remember", text="water", key="K", if_absent=True)
    assert (taken.status_code, taken.json()["code"]) == (409, "Conflict")
    run("remember", "milk", "--key", "K", "--if-version", first["id"], "--metadata", '{"n": 2}')
    assert run("list", "--where", '{"n": {"$gt": 1}}')["memories"][0]["text"] == "milk"
    assert post("recall", text="milk", where={"n": 3}).json()["hits"] == []

    async def main():
        async with AsyncClient(served.home) as hive:
            end = datetime(2999, 1, 1, tzinfo=UTC)
            await hive.remember("juice", key="K", expires_at_ms=end, metadata={"n": 3}, **at)
            with pytest.raises(Conflict):
                await hive.forget(key="K", if_version=first["id"], **at)
        async with over_stdio("--home", served.home) as client:
            assert (await use(client, "get", key="K", **at))["text"] == "juice"
            assert (await use(client, "list", where={"n": 3}, **at))["memories"]
            assert "already" in await error_of(
                client, "store", content="x", key="K", if_absent=True, **at
            )
            await use(client, "store", content="other", key="L", **at)
            assert (await use(client, "delete", key="L", **at))["memory"]["text"] == "other"

    anyio.run(main)
    assert len(run("history", "--key", "K")["memories"]) == 3
    assert run("forget", "--key", "K")["memory"]["expires_at_ms"] == 32_472_144_000_000
    assert post("get", key="K").status_code == 404


def test_stored_responses_keep_neither_key_nor_text(served):
    for operation, more in (("remember", {"text": "private text"}), ("forget", {})):
        arguments, headers = {"key": "private key", **more}, {"Idempotency-Key": f"k-{operation}"}
        first = served.http.post(f"/v1/{operation}", json=arguments, headers=headers)
        again = served.http.post(f"/v1/{operation}", json=arguments, headers=headers)
        assert "private" in first.text
        assert (again.status_code, "private" in again.text) == (200, False)


def test_a_claim_is_the_same_through_every_interface(served):
    def run(*words):
        return CliRunner().invoke(cli, ["claim", "task", *map(str, words), "--home", served.home])

    fence = int(run().stdout)
    assert served.http.post("/v1/claim", json={"name": "task"}).status_code == 409
    assert served.http.post("/v1/claim", json={"name": "x", "ttl_s": 0}).status_code == 400
    assert run("--release", fence + 1).exit_code != 0

    async def main():
        async with AsyncClient(served.home) as hive:
            assert (await hive.claim_renew("task", fence, ttl_s=600))["fence"] == fence
        async with over_stdio("--home", served.home, "--profile", "full") as client:
            assert "claimed" in await error_of(client, "claim", name="task")
            await use(client, "claim_release", name="task", fence=fence)

    anyio.run(main)
    assert served.http.post("/v1/claim", json={"name": "task"}).json()["fence"] > fence
