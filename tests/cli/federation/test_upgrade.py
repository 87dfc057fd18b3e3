"""`hive upgrade` on one machine, and what an operator does with held writes."""

import pytest

from cli.operate import cut_off
from hive import StateError, connect
from hive.protocol.policy.watermark_proofs import WatermarkProofs
from hive.protocol.state.watermarks import Coverage
from tests.compatibility.release import eventually
from tests.support.cli.shell import Laptop

GUARDED = 'namespace = "acme/x"\napproval = {approvers = ["acme"], actions = ["forget", "write"]}'


@pytest.fixture
def org(tmp_path):
    laptop = Laptop(tmp_path / "home")
    laptop.ask("init", "--org", "acme")
    return laptop


async def one_is_stopped(call, wait_s=0):
    node = {"org": "bell", "name": "spare", "node": "00", "state": "no_answer"}
    return {"nodes": [node], "orgs_without_known_nodes": []}


def test_a_lone_node_is_not_told_of_the_formats_and_can_switch_them(org):
    assert "upgrade" not in str(org.ask("doctor")["advice"]) + org.type("status").stdout
    status = org.ask("upgrade", "--dry-run")
    assert (status["ready"], status["upgraded"]) == (True, False)
    assert "--yes" in org.type("upgrade").output
    assert "no node or organisation" in org.type("upgrade", "--yes", "--without", "bob").output
    assert org.ask("upgrade", "--yes")["upgraded"]
    assert not org.ask("doctor")["advice"]

    org.ask("governance", "enable")  # a later log repeats the decision
    with connect(org.home) as hive:
        eventually(lambda: hive.call("governance_status")["protocol"] == 7)


def test_an_upgrade_charter_cannot_bypass_the_node_version_check(org):
    with connect(org.home) as hive:
        charter = hive.call("upgrade_draft")["charter"]
        with pytest.raises(StateError, match="is an upgrade"):
            hive.call("governance_apply", charter=charter)


def test_a_policy_that_needs_new_formats_cannot_bypass_the_node_version_check(org, monkeypatch):
    audited = 'namespace = "acme/x"\naudit_reads = true'
    with connect(org.home) as hive:
        with monkeypatch.context() as patch:
            patch.setattr("hive.api.policy.upgrade.upgrade_status", one_is_stopped)
            with pytest.raises(StateError, match="bell/spare did not answer"):
                hive.call("policy_propose", source=audited)
        status = hive.call("upgrade_status")
        assert not status["upgraded"]
        assert status["needs_charter"], "the refused proposal started a governance log"
        hive.call("policy_propose", source=audited)
        assert hive.call("upgrade_status")["upgraded"]


@pytest.mark.parametrize("rule", ["refuse_credentials = true", "retired = true"])
def test_a_first_policy_switches_the_formats(org, rule):
    with connect(org.home) as hive:
        proposed = hive.call("policy_propose", source=f'namespace = "acme/x"\n{rule}', approve=True)
        assert proposed["state"] == "active"
        assert "formats" not in str(proposed.get("warnings"))
        assert hive.call("upgrade_status")["upgraded"]


def test_a_first_policy_names_the_nodes_that_keep_the_old_formats(org, monkeypatch):
    with connect(org.home) as hive:
        with monkeypatch.context() as patch:
            patch.setattr("hive.api.policy.upgrade.upgrade_status", one_is_stopped)
            proposed = hive.call("policy_propose", source='namespace = "acme/x"', approve=True)
        (warning,) = proposed["warnings"]
        assert "bell/spare did not answer" in warning
        assert "backdating" in warning
        hive.call("policy_propose", source='namespace = "acme/y"', approve=True)
        assert not hive.call("upgrade_status")["upgraded"]
        assert "hive upgrade" in str(hive.call("doctor")["advice"])
    assert "hive upgrade" in org.type("status").stdout


@pytest.mark.integration
def test_status_reports_the_old_formats_until_a_federations_first_policy(in_world):
    async def needs_upgrade(world, name):
        return (await world.call(name, "status"))["federation"]["needs_upgrade"]

    async def scenario(world):
        assert await needs_upgrade(world, "bell-1")
        await world.call("acme-1", "policy_propose", source='namespace = "acme/x"', approve=True)
        await world.settle()
        assert not await needs_upgrade(world, "bell-1")

    in_world(scenario, is_upgraded=False)


def test_held_writes_and_forgets_are_listed_and_submitted_for_approval(org, monkeypatch):
    def texts():
        return {each["text"] for each in hive.call("list", prefix="acme/x")["memories"]}

    def findings():
        return [each["code"] for each in hive.call("doctor")["findings"]]

    org.ask("upgrade", "--yes")
    with connect(org.home) as hive:
        otter = hive.remember("an otter", namespace="acme/x")
        hive.remember("a heron", namespace="acme/x")
        hive.call("forget", ids=[otter["id"]])
        # As if the node had been disconnected after its first write.
        monkeypatch.setattr(WatermarkProofs, "coverage", lambda *arguments: Coverage(1, False))
        hive.call("policy_propose", source=GUARDED, approve=True)
        eventually(lambda: "writes_held" in findings())
        held = hive.call("cut_off_list")["entries"]
        assert [(e["kind"], e["cause"]) for e in held] == [
            ("memory", "policy"),
            ("forget", "policy"),
        ]
        assert cut_off._table(held).endswith(otter["id"][:12])
        assert not texts()
        assert not hive.recall("heron")["hits"]
        assert hive.call("show", id=otter["id"])["state"] != "forgotten"
        assert "inconsistent" not in findings()

        skipped = hive.call("cut_off_restore", all=True)["skipped"]
        assert len(skipped) == 2
        assert "pending action" in skipped[0]["reason"]
        (action,) = hive.call("policy_pending")["actions"]
        hive.call("policy_approve", id=action["id"])
        eventually(lambda: texts() == {"a heron"})
        assert hive.call("show", id=otter["id"])["state"] == "forgotten"
        assert not {"writes_held", "inconsistent"} & set(findings())


def test_a_forget_by_id_erases_a_held_memory(org, monkeypatch):
    org.ask("upgrade", "--yes")
    with connect(org.home) as hive:
        heron = hive.remember("a heron", namespace="acme/x")
        monkeypatch.setattr(WatermarkProofs, "coverage", lambda *arguments: Coverage(0, False))
        hive.call("policy_propose", source=GUARDED.replace('"forget", ', ""), approve=True)
        eventually(lambda: hive.call("cut_off_list")["entries"])
        hive.call("forget", ids=[heron["id"]])
        assert not hive.call("cut_off_list")["entries"]


def test_a_federation_can_start_upgraded_and_its_first_policy_follows_the_upgrade(tmp_path):
    org, policy = Laptop(tmp_path / "home"), tmp_path / "policy.toml"
    org.ask("init", "--org", "acme", "--upgraded")
    assert org.ask("upgrade", "--dry-run")["upgraded"]
    policy.write_text('namespace = "acme"\nretention_days = 3650\n')
    org.ask("policy", "propose", str(policy), "--approve")
    entries = sorted(org.ask("governance", "log")["entries"], key=lambda each: each["index"])
    assert 0 <= str(entries).find("upgrade") < str(entries).find("policy-"), entries
