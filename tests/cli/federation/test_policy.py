"""`hive policy` on a laptop, with no node running."""

import re
from pathlib import Path

import pytest

from hive.client.client import connect
from hive.errors import NotFound, NotPermitted, Refused
from tests.support.cli.shell import Laptop

EXAMPLES = Path(__file__).parents[3] / "examples/policies"
HIPAA = ("--assertion", "hipaa_compliant=true")


@pytest.fixture
def org(tmp_path):
    made = Laptop(tmp_path / "home")
    made.ask("init", "--org", "org", "--region", "eu-west", *HIPAA)
    return made


def example(name):
    return str(EXAMPLES / f"{name}.toml")


def test_every_read_of_healthcare_needs_the_assertion(org):
    org.ask("agent", "issue", "doctor", "--allow", "org=remember,recall", *HIPAA)
    org.ask("agent", "issue", "clerk")
    action = org.ask("policy", "propose", example("healthcare"))
    assert "needs 1 of org" in org.type("policy", "pending").stdout
    assert "+namespace" in org.type("policy", "pending", action["id"]).stdout
    assert "active, version 2" in org.type("policy", "approve", action["id"][:12]).stdout
    write = "remember", "otter allergy", "-n", "org/healthcare/new"
    assert "rule hipaa" in org.type(*write).stderr
    id = org.ask(*write, "--agent", "doctor")["id"]
    assert "rule hipaa" in org.type("policy", "explain", "org/healthcare").stdout
    assert "Combined effect" in org.type("policy", "show", "org/healthcare/new").stdout
    assert "approved by org" in org.type("policy", "history").stdout
    assert "No change" in org.type("policy", "diff", example("healthcare")).stdout
    with connect(org.home) as client:
        for agent, may in (("doctor", True), ("clerk", False), ("me", False)):
            for name, arguments in (("recall", {"text": "otter"}), ("list", {}), ("log", {})):
                assert (id in str(client.call(name, agent=agent, **arguments))) == may
            remote = {"namespace": "org/healthcare", "region": "us-east", "agent": agent}
            assert (client.call("policy_explain", **remote)["decision"] == "allow") == may
        with pytest.raises(NotFound):
            client.call("get", id=id, agent="clerk")
        with pytest.raises(NotPermitted):
            client.call("policy_propose", source='namespace = "org/healthcare"', agent="clerk")


def test_a_forget_waits_for_two_approvers_and_a_revoked_one_does_not_count(org):
    with connect(org.home) as client:
        for name in ("legal", "privacy"):
            client.call("agent_issue", name=name)
        elsewhere = [{"prefix": "org/security", "actions": ["recall"]}]
        client.call("agent_issue", name="security", capabilities=elsewhere)
        source = Path(example("two-person-forget")).read_text()
        client.call("policy_propose", source=source, approve=True)
        id = client.call("remember", text="contract", namespace="org/records")["id"]
        with pytest.raises(Refused, match="pending action") as refused:
            client.call("forget", ids=[id])
        action = re.search(r"pending action (\w+)", str(refused.value))[1]
        with pytest.raises(Refused, match=action):
            client.call("forget", ids=[id])
    shown = org.type("policy", "pending", action, "--agent", "legal").stdout
    assert id in shown
    assert "contract" in shown
    blind = org.ask("policy", "pending", action, "--agent", "security")
    assert (blind["content"], "erases" in blind) == (None, False)
    assert org.ask("policy", "approve", action, "--agent", "legal")["state"] == "pending"
    org.ask("revoke", "legal", "--yes")
    second = org.ask("policy", "approve", action, "--agent", "privacy")
    assert [each["by"] for each in second["votes"]] == ["org/privacy"]
    assert "revoked" in org.type("policy", "approve", action, "--agent", "legal").stderr
    assert "contract" in org.type("show", id).stdout
    with connect(org.home, agent="security") as client:
        assert client.call("policy_approve", id=action)["state"] == "done"
    assert "contract" not in org.type("show", id).stdout


def test_bad_files_exit_2_with_line_and_hint(org, tmp_path):
    nested = (
        b"permit(principal,action,resource)\nwhen{" + b"(" * 1000 + b"true" + b")" * 1000 + b"};"
    )
    for verb, name, content in (
        ("check", "deep.cedar", nested),
        ("propose", "deep.cedar", nested),
        ("check", "latin.toml", b'namespace = "org"\n# caf\xe9'),
        ("test", "fails.toml", b'namespace = "org"\n[[tests]]\naction = "link"\nexpect = "deny"'),
        ("propose", "foreign.toml", '\r\nnamespace = "bell"'.encode("utf-16")),
        ("diff", "unknown.toml", b'namespace = "org"\nreaders = ["nobody"]'),
    ):
        (tmp_path / name).write_bytes(content)
        result = org.type("policy", verb, str(tmp_path / name))
        assert result.exit_code == 2, result.output
        assert re.search(f"{name}, line 2: .*\nhint: ", result.stderr)
    assert not org.ask("governance", "status")["enabled"]


def test_settings_convert_and_are_not_loosened_by_accident(org, monkeypatch):
    monkeypatch.setenv("HIVE_RESIDENCY", "org/eu/hr=eu-west")
    monkeypatch.setenv("HIVE_RETENTION", "org=30")
    assert "would replace" in org.type("policy", "propose", example("eu-residency")).stderr
    org.ask("policy", "propose", "--from-settings", "--approve")
    shown = org.ask("policy", "show", "org/eu/hr")
    assert [each["settings"]["keep_without_voters"] for each in shown["policies"]] == [True, True]
    effective = shown["effective"]
    assert (effective["regions"], effective["retention_days"]) == (["eu-west"], 30)
    moved = 'namespace = "org/eu%s"\nregions = "us-*"'
    assert "no region could hold" in org.type("policy", "diff", "-", stdin=moved % "").stderr
    assert "may leave eu-west" in org.type("policy", "diff", "-", stdin=moved % "/hr").stdout
    for verb, state in (("reject", "rejected"), ("withdraw", "withdrawn")):
        id = org.ask("policy", "propose", example("eu-residency"))["id"]
        assert org.ask("policy", verb, id)["state"] == state
