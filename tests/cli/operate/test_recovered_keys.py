"""A recovery keeps the default agent, and reports the keys and agents that it cannot bring back."""

import json
import os
import re
import shutil
from pathlib import Path

import pytest

from hive.node.home import Home
from hive.node.reporting.findings import Code
from tests.support.node.node_world import address, eventually

pytestmark = pytest.mark.integration


def with_secret(line):
    Path("secret").write_text("a long backup passphrase")
    return f"{line} --backup-passphrase-fd {os.open('secret', os.O_RDONLY)}"


def lose_disk(world):
    world.down("acme")
    shutil.rmtree("acme")
    world.ask("acme", with_secret("keys recover acme.keys"))


def rebuild(world):
    peer = f"127.0.0.1:{world.nodes['bell'].settings.tls_port}"
    return world.ask("acme", f"repair --peer {peer} --listen {address()}")


def warned_keys(warnings):
    return {warning.split()[0] for warning in warnings if "cannot be rotated again" in warning}


def test_a_rebuild_keeps_the_default_agent_and_offers_no_revoked_one(world):
    world.start("--agent ops")
    world.enrol("bell")
    for name in ("app", "me", "revoked"):
        world.ask("acme", f"agent issue {name} --allow commons=remember,recall")
    world.ask("acme", with_secret("keys backup acme.keys"))
    world.ask("acme", "revoke revoked --yes")
    world.ask("acme", "keys rotate ops")
    world.share("acme", "bell", "commons")
    lose_disk(world)

    rebuilt = rebuild(world)
    advised = [step.split("`")[1] for step in rebuilt["next_steps"] if "agent issue" in step]
    assert advised == ["hive agent issue app", "hive agent issue me"]
    assert warned_keys(rebuilt["warnings"]) == {"agent-ops"}
    assert Home(Path("acme")).settings().agent == "ops"
    world.ask("acme", "remember 'A private note'")
    world.ask("acme", "agent issue app --allow acme=remember")
    world.ask("acme", "remember 'By the application' --agent app")


def test_a_rebuild_offers_no_agent_that_may_have_been_rotated_and_revoked(world):
    world.start()
    world.enrol("bell")
    world.ask("acme", "agent issue app --allow acme=all")
    world.ask("acme", "keys rotate app")
    world.ask("acme", with_secret("keys backup acme.keys"))
    revocation = bytes.fromhex(world.ask("acme", "revoke app --yes")["revocation"])
    world.share("acme", "bell", "commons")
    eventually(lambda: world.nodes["bell"].store.record(revocation), "bell has the revocation")
    lose_disk(world)
    steps = "\n".join(rebuild(world)["next_steps"])
    assert "hive agent issue" not in steps
    assert "it may have been revoked" in steps


@pytest.mark.parametrize("is_restored_first", [False, True])
def test_a_restore_reports_the_keys_that_cannot_be_rotated(world, is_restored_first):
    world.ask("acme", "init --org acme")
    world.ask("acme", "agent issue unchanged")
    world.ask("acme", with_secret("keys backup acme.keys"))
    for line in ("keys rotate me", "org rotate issuer", "org rotate org", "org rotate root"):
        world.ask("acme", line)
    world.ask("acme", "backup monday")
    lines = [with_secret("keys recover acme.keys"), "restore monday"]
    first, second = reversed(lines) if is_restored_first else lines
    assert "warning" not in world.type("new", first).stderr
    said = world.type("new", second).stderr.replace("warning: ", "").splitlines()
    assert warned_keys(said) == {"agent-me", "issuer", "org", "root"}


def test_a_running_node_reports_a_recovered_key_that_cannot_be_rotated(world):
    world.start()
    world.ask("acme", with_secret("keys backup acme.keys"))
    world.ask("acme", "org rotate org")
    Path("acme/keys/org.key").unlink()
    recovered = world.ask("acme", with_secret("keys recover acme.keys --only org"))
    assert recovered["rotations_since"] == {"org": 1}


@pytest.mark.remedy(Code.AGENT_KEY_OUTDATED, Code.ORG_KEY_OUTDATED)
def test_doctor_reports_rotations_that_only_a_partner_remembers(world):
    def outdated():
        findings = json.loads(world.type("acme", "doctor --json").stdout)["findings"]
        codes = "org_key_outdated", "agent_key_outdated"
        return {found["code"]: found["remedy"] for found in findings if found["code"] in codes}

    world.start()
    world.enrol("bell")
    world.ask("acme", with_secret("keys backup acme.keys"))
    world.ask("acme", "backup monday")
    world.ask("acme", "org rotate issuer")
    world.ask("acme", "keys rotate me")
    world.ask("acme", with_secret("keys backup newer.keys"))
    world.share("acme", "bell", "commons")
    lose_disk(world)
    assert "warnings" not in world.ask("acme", "restore monday")
    world.up("acme")
    eventually(lambda: len(outdated()) == 2, "both keys are reported")

    remedies = outdated().values()
    world.down("acme")
    for remedy in remedies:
        Path("acme", re.search(r"move (\S+)", remedy)[1]).unlink()
        command = re.search("`hive (.+?)`", remedy)[1]
        world.ask("acme", with_secret(command.replace("BACKUP", "newer.keys")))
    world.up("acme")
    assert not outdated()
    world.ask("acme", "org rotate issuer")
    world.ask("acme", "keys rotate me")
