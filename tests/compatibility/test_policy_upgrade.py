"""Policies in a federation where a node still runs the release."""

import pytest

from hive import connect
from tests.compatibility.release import ROOT, eventually
from tests.support.cli.shell import done

pytestmark = pytest.mark.slow


def test_a_released_node_gets_nothing_under_a_policy_until_it_is_upgraded(
    release, released_federation, monkeypatch
):
    nodes = released_federation

    def call(org, operation, **arguments):
        with connect(nodes.home(org), opens_store=False) as client:
            return client.call(operation, **arguments)

    def has(text):
        return text in str(call("bell", "log"))

    def enact(source):
        return call("acme", "policy_propose", source=source, approve=True)["state"]

    monkeypatch.chdir(nodes.folder)
    nodes.start("acme")
    nodes.start("bell", release)
    eventually(lambda: all(call(org, "status")["freshness"]["is_fresh"] for org in nodes.running))
    done("governance enable --voter acme-1 --dir acme-founder --dir bell-founder --home acme")
    call("acme", "remember", text="an old otter", namespace="acme/shared")
    assert enact('namespace = "acme/shared"\nholders = ["bell"]\nreaders = ["bell"]') == "active"
    (nodes.folder / "invite").write_text(call("acme", "invite", name="late")["invite"])
    with pytest.raises(AssertionError, match="upgrade hive"):
        release.hive("join invite --home late", cwd=nodes.folder)
    call("acme", "remember", text="a new otter", namespace="acme/shared")
    call("acme", "remember", text="a pushed heron", namespace="commons")
    eventually(lambda: has("pushed heron"))

    nodes.stop("bell")
    call("acme", "remember", text="a reconciled heron", namespace="commons")
    nodes.start("bell", release)
    eventually(lambda: has("reconciled heron"))
    assert "acme/shared" not in str(call("bell", "status"))
    assert not has("otter")

    nodes.stop("bell")
    nodes.start("bell")
    eventually(lambda: has("old otter") and has("new otter"))


def test_agents_keep_the_assertions_of_the_release_and_a_proposal_names_them(
    release, hive, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    for line in (
        "found card --org org -n org --assertion hipaa_compliant=true --dir founder -o card",
        "found propose --name world --threshold 1 card -o proposal",
        "found sign proposal --yes --dir founder -o signature",
        "found combine proposal signature -o root",
        "init --home home --region eu --listen 127.0.0.1:0 --founder founder --federation root",
        "agent issue old --home home",
    ):
        release.hive(line, cwd=tmp_path)
    hive("agent issue new --home home")
    assert hive("remember otter --namespace org/healthcare --agent new --home home")["id"]
    warnings = hive(f"policy diff {ROOT}/examples/policies/healthcare.toml --home home")["warnings"]
    (names,) = (each.rpartition(": ")[2].split(", ") for each in warnings if "hipaa" in each)
    assert "old" in names
    assert "new" not in names
