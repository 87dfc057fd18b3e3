"""Organisations apply one file on real nodes, in a random order and with kills."""

import json
import os
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

from hive.wire.randomness import Stream
from tests.apply.helpers import file_text
from tests.network.test_team import machines_at
from tests.support.network.network_hosts import place

EXAMPLES = Path(__file__).parents[2] / "examples/policies"
ORGS = ("acme", "bell", "corp", "dale")
TOP = """root = { holders = ["acme", "bell", "corp"], threshold = 2 }
voters = ["acme/acme-1", "bell/bell-1", "corp/corp-1"]
policies = ["healthcare.toml"]
"""
ACME = """assertions = ["hipaa_compliant=true"]
agents.prometheus = { allow = ["acme/monitoring=recall"], token = true }
"""
KILL_COUNT = 6
ROUND_COUNT_MAX = 40


class Team:
    def __init__(self, folder, machines, seed):
        self.file = folder / "federation.toml"
        self.machines = dict(zip(ORGS, machines, strict=True))
        self.random = Stream(bytes([seed]), "apply")
        self.output = ""
        self.ids = {}

    def write(self, top, revision, federation, address, **members):
        for org in members:
            entry = self.machines[org].run("org", "entry", org, "--json")
            self.ids[org] = json.loads(entry)["id"]
        terms = {"revision": revision, "federation": federation, "address": address}
        self.file.write_text(file_text(top, ids=self.ids, **terms, **members))
        self.digest = self.apply("acme", "--dry-run")[1]["digest"]

    def start(self, org, *words):
        return self.machines[org].start("apply", self.file, "--json", *words)

    def apply(self, org, *words):
        with self.start(org, *words) as process:
            output, said = process.communicate(timeout=240)
        print(org, process.returncode, said, output)
        self.output += said + output
        return process.returncode, json.loads(output or "{}")

    @property
    def options(self):
        return "--accept", self.digest, "--up", "--secrets", ".secrets"

    def kill_during_apply(self, org):
        """Kills the command at a random moment, and sometimes its node too."""
        with self.start(org, *self.options, "--wait", "20s") as process:
            with suppress(subprocess.TimeoutExpired):
                process.wait(self.random.below(2_000) / 1_000)
            pid_file = self.machines[org].folder / ".hive/node.pid"
            if self.random.below(2) and pid_file.exists():
                with suppress(ProcessLookupError, ValueError):
                    os.kill(int(pid_file.read_text()), signal.SIGKILL)
            process.send_signal(signal.SIGHUP)  # reaches the forked command, and is not handled
            self.output += "".join(process.communicate(timeout=240))

    def converge(self, orgs, kill_count):
        waiting = set(orgs)
        for _ in range(ROUND_COUNT_MAX * len(orgs)):
            org = sorted(waiting)[self.random.below(len(waiting))]
            if kill_count and self.random.below(2):
                kill_count -= 1
                self.kill_during_apply(org)
                continue
            code, result = self.apply(org, *self.options)
            assert code != 3
            if result.get("changed"):
                waiting = set(orgs)
            if code == 0:
                waiting.remove(org)
            if not waiting:
                return
        raise AssertionError(f"{waiting} did not finish")


@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.release) for n in (1, 2))])
def test_any_order_with_kills_founds_a_federation_and_an_edit_adds_a_member(
    namespaces, tmp_path, seed
):
    places = [place(number, "eu") for number in range(len(ORGS))]
    with machines_at(tmp_path, ORGS, places) as (_, machines):
        team = Team(tmp_path, machines, seed)
        acme, address = machines[0], f"{places[0].address}:7440"
        init = "init", "--org", "acme", "--name", "acme-1", "--listen", address, "--json"
        federation = json.loads(acme.run(*init))["federation"]
        policy = (EXAMPLES / "healthcare.toml").read_text().replace('"org/', '"acme/')
        (tmp_path / "healthcare.toml").write_text(policy)
        members = {"acme": ACME, "bell": "", "corp": ""}
        team.write(TOP, 1, federation, address, **members)
        assert team.apply("bell")[0] == 3
        team.converge(ORGS[:3], KILL_COUNT)

        top = TOP.replace('"corp/corp-1"', '"corp/corp-1", "dale/dale-1"')
        if checkpoint := acme.call("governance_status")["checkpoint"]:
            top += f'checkpoint = "{checkpoint}"'
        team.write(top, 2, federation, address, **members, dale="")
        team.converge(ORGS, KILL_COUNT // 2)

        for org in ORGS:
            code, result = team.apply(org)
            assert (code, result["changed"]) == (0, False)
        listed = machines[3].call("org_list")
        assert (listed["holders"], listed["threshold"]) == (["acme", "bell", "corp"], 2)
        assert len(machines[3].call("governance_status")["voters"]) == 4
        assert [each["source"] for each in machines[3].call("policy_show")["policies"]] == [policy]
        token = (acme.folder / ".secrets/prometheus.token").read_text().strip()
        assert token not in team.output
        assert acme.call("token_revoke", id=token)["agent"] == "prometheus"
