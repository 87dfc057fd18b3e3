"""`hive upgrade` on one machine, and what an operator does with held writes."""

import pytest
from click.testing import CliRunner

from cli.main import main
from cli.operate import cut_off
from hive import connect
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


@pytest.mark.parametrize(
    "options", ["", "--dry-run", "--yes", "--yes --without bell/spare --wait 1", "--yes --dir KEYS"]
)
def test_upgrade_reports_that_a_new_federation_is_on_the_current_formats(org, options):
    typed = org.type("upgrade", *options.replace("KEYS", str(org.home / "keys")).split())
    assert typed.exit_code == 0
    assert typed.stdout == "The federation uses the formats of protocol 7.\n"


def test_a_charter_can_still_be_written_signed_and_passed_but_starts_no_log(org, tmp_path):
    draft, signed = str(tmp_path / "upgrade.charter"), str(tmp_path / "acme.charter")
    assert "not needed" in org.type("upgrade", "-o", draft).stderr
    sign = ["governance", "sign", draft, "--dir", str(org.home / "keys"), "-o", signed]
    assert CliRunner().invoke(main, sign).exit_code == 0
    assert org.ask("upgrade", signed)["upgraded"]
    assert "is an upgrade" in org.type("governance", "apply", signed).stderr
    assert not org.ask("governance", "status")["enabled"]


def test_a_first_policy_follows_the_switch_of_its_new_log(tmp_path):
    org, policy = Laptop(tmp_path / "home"), tmp_path / "policy.toml"
    org.ask("init", "--org", "acme")
    policy.write_text('namespace = "acme"\nretention_days = 3650\n')
    org.ask("policy", "propose", str(policy), "--approve")
    entries = sorted(org.ask("governance", "log")["entries"], key=lambda each: each["index"])
    assert 0 <= str(entries).find("upgrade") < str(entries).find("policy-"), entries
    assert "formats" not in str(org.ask("doctor")) + org.type("status").stdout


def test_held_writes_and_forgets_are_listed_and_submitted_for_approval(org, monkeypatch):
    def texts():
        return {each["text"] for each in hive.call("list", prefix="acme/x")["memories"]}

    def findings():
        return [each["code"] for each in hive.call("doctor")["findings"]]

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
    with connect(org.home) as hive:
        heron = hive.remember("a heron", namespace="acme/x")
        monkeypatch.setattr(WatermarkProofs, "coverage", lambda *arguments: Coverage(0, False))
        hive.call("policy_propose", source=GUARDED.replace('"forget", ', ""), approve=True)
        eventually(lambda: hive.call("cut_off_list")["entries"])
        hive.call("forget", ids=[heron["id"]])
        assert not hive.call("cut_off_list")["entries"]
