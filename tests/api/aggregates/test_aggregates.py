"""Aggregates between real nodes, through every interface."""

import sys

import anyio
import mcp
import pytest

from hive import (
    AsyncClient,
    BudgetSpent,
    ConfigError,
    NotPermitted,
    StateError,
    connect,
)
from hive.federation.governance_files import CharterFile
from hive.node import clocks
from hive.node.first_node import open_founder
from hive.testbed.loopback import free_addresses
from simulations.benchmarks.fixtures.homes import found_homes
from tests.compatibility.release import eventually
from tests.support.cli.shell import done, typed
from tests.support.node.node_world import found, living, run, settled
from tests.support.privacy.privacy_world import grant

# A query costs rho 50 by default. Its noise is then 0, except once in 10^21.
POLICY = 'namespace = "acme/x"\n' + grant(1000, tags=["a", "b", "c"], delta=1e-6)
ITEMS = [
    {"text": text, "tags": [tag], "created_at_ms": 1_704_067_200_000 + day * 86_400_000}
    for text, tag, day in [("otter", "b", 0)] * 5 + [("heron", "a", 31), ("otter", "rare", 70)]
]


def figures(answer):
    return [(each["label"], each["count"]) for each in answer["figures"]]


def test_queries_and_their_refusals(tmp_path, monkeypatch):
    async def main():
        realm = found(tmp_path, ("acme", "bell"), threshold=1)
        async with (
            living(realm.member("acme")) as acme,
            living(realm.member("bell"), interest=("bell",)) as bell,
        ):

            async def ask(**more):
                return figures(await bell.call("aggregate", **{"namespace": "acme/x", **more}))

            await settled([acme, bell])
            ids = (await acme.call("remember_many", items=ITEMS, namespace="acme/x/y"))["ids"]
            await acme.call("remember", text="otter", namespace="acme/x/hive.projects")  # uncounted
            await acme.call(
                "link", subject="otter", relation="eats", object="eel", namespace="acme/x"
            )
            with pytest.raises(NotPermitted, match="no aggregate grant"):
                await ask()
            draft = await acme.call("governance_draft", action="enable")
            file = CharterFile.read(draft["charter"].encode())
            file = file.signed_by(
                open_founder(realm.founder("acme"), None), clocks.read().wall_us // 1000
            )
            await acme.call("governance_apply", charter=file.to_text().decode())
            await acme.call("policy_propose", source=POLICY, approve=True)

            with monkeypatch.context() as patch:
                patch.setitem(sys.modules, "opendp", None)
                with pytest.raises(StateError, match="lacks OpenDP; nothing was charged"):
                    await ask()
            for wrong in (
                {"top": 1},
                {"labels": ["a"]},
                {"by": "tag", "labels": [""]},
                {"interval": "day"},
                {"by": "time"},
                {"by": "time", "since": "1900"},
                {"by": "relation", "tags": ["a"]},
                {"text": "?!"},
                {"text": "x" * 2000},
                {"text": "\ud800"},
                {"text": " ".join(map(str, range(40)))},
                {"rho": 0},
                {"rho": float("nan")},
                {"namespace": "acme//x"},
            ):
                with pytest.raises(ConfigError):
                    await ask(**wrong)
            assert (await acme.call("aggregate_budget"))["budgets"][0]["spent"]["rho"] == 0

            assert await ask(text="otters") == [(None, 6)]
            assert await ask(by="tag") == [("a", 1), ("b", 5), ("c", 0)]
            assert await ask(by="tag", top=1) == await ask(by="tag", discover=True) == [("b", 5)]
            assert await ask(by="relation", labels=["eats"], text="eel") == [("eats", 1)]
            months = await ask(by="time", interval="month", since="2024", until="2024-03")
            assert months == [("2024-01-01T00:00:00Z", 5), ("2024-02-01T00:00:00Z", 1)]
            await acme.call("update", id=ids[0], text="badger")
            await acme.call("forget", ids=ids[1:2])
            assert await ask(text="otter") == [(None, 4)]
            with pytest.raises(BudgetSpent, match=r"rho 650\.0 left"):
                await ask(rho=651)
            budgets = await acme.call("aggregate_budget")
            assert budgets == await bell.call("aggregate_budget")
            assert budgets["budgets"][0]["spent"]["threshold_delta"] == 5e-8
            assert not bell.node.peer.replication.disseminator.wants("acme/x")
            assert not bell.node.store.namespaces()
            own = 'namespace = "acme/own"\n' + grant(org="acme")
            await acme.call("policy_propose", source=own, approve=True)
            with pytest.raises(StateError, match="no other holder"):
                await acme.call("aggregate", namespace="acme/own", timeout_s=1)

    run(main)


@pytest.mark.slow
def test_every_interface_spends_one_budget_that_a_restore_does_not_refund(
    tmp_path, monkeypatch, request
):
    def call(org, operation, **arguments):
        with connect(org, opens_store=False) as client:
            return client.call(operation, **arguments)

    def enact(source):
        assert call("acme", "policy_propose", source=source, approve=True)["state"] == "active"

    async def asynchronous():
        async with AsyncClient("bell") as client:
            assert figures(await client.aggregate("acme/x", "heron")) == [(None, 1)]
        line = ["-m", "hive.cli", "mcp", "--profile", "full", "--home", "bell"]
        async with mcp.Client(mcp.StdioServerParameters(command=sys.executable, args=line)) as host:
            tool = await host.call_tool(
                "memory_aggregate", {"namespace": "acme/x", "query": "otter"}
            )
            assert figures(tool.structured_content) == [(None, 6)]
            assert tool.structured_content["untrusted"]

    monkeypatch.chdir(tmp_path)
    found_homes(tmp_path, ("acme", "bell"))
    (http,) = free_addresses(1)
    for org, flags in (("acme", ""), ("bell", f"--http {http}")):
        request.addfinalizer(lambda org=org: typed(f"down --home {tmp_path / org}"))
        done(f"up --detach --home {org} {flags}")
    done("governance enable --voter acme --dir acme-founder --home acme")
    eventually(lambda: call("bell", "governance_status")["available"])
    enact(POLICY)
    call("acme", "remember_many", items=ITEMS, namespace="acme/x")
    done("backup saved --home acme")

    shown = done("aggregate acme/x otter --by tag --top 1 --home bell")
    assert shown.stdout.splitlines()[1].split() == ["b", "5", "5", "to", "5"]
    assert "Remaining: rho 950" in shown.stderr
    done("agent issue narrow --allow bell/support=recall --home bell")
    assert typed("aggregate acme/x --agent narrow --home bell").exit_code == 3
    anyio.run(asynchronous)
    with connect(f"http://{http}", token=done("token create --home bell").stdout.strip()) as client:
        assert client.aggregate("acme/x")["budget"]["remaining"]["rho"] == 800
        with pytest.raises(BudgetSpent):
            client.aggregate("acme/x", rho=801)
    assert "800" in done("budget --home acme").stdout

    for line in (
        "down --home bell",
        "down --home acme",
        "restore saved --home acme",
        "up --detach --home acme",
        "governance reset --yes --dir acme-founder --home acme",
        "up --detach --home bell",
    ):
        done(line)
    eventually(lambda: call("bell", "governance_status")["generation"] == 2)
    refused = typed("aggregate acme/x --home bell")
    assert (refused.exit_code, refused.stdout) == (3, "")
    assert "privacy budget for acme/x is spent" in refused.stderr
