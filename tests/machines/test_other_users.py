"""Root's commands in the home of a service user."""

import os
import re
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from hive.node.starting import is_listening
from tests.machines.helpers import KEPT, SERVICE_USER, Machine, needs_root
from tests.support.deploy.deploy_world import HIVE, PATIENCE_S, tool
from tests.support.node.node_world import eventually

pytestmark = [pytest.mark.slow, needs_root]

EVENT = '{"session_id": "s", "prompt": "pump"}'
CALLS = (
    "status",
    "doctor",
    "remember more",
    "compact",
    "backup {top}/tuesday",
    "backup {top}/wednesday --backup-passphrase-fd {secret}",
    "agent issue bot",
    "token create",
    "invite desk --writer",
    "mcp context --per-prompt",
    "mcp install codex",
)
"""These work through a running node."""
LOCAL_COMMANDS = (
    "import {top}/secret",
    "restore {top}/plain",
    "restore {top}/encrypted --backup-passphrase-fd {secret}",
    "restore {top}/plain --dry-run",
    "keys recover {top}/all.keys --backup-passphrase-fd {secret}",
    "keys backup {top}/new.keys --backup-passphrase-fd {secret}",
    "up --detach",
    "repair",
    "purge --yes",
    "init --if-missing",
)


@pytest.fixture
def machine(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path / "root"))
    for name in ("CODEX_HOME", "XDG_CACHE_HOME"):
        monkeypatch.delenv(name, raising=False)
    with TemporaryDirectory() as folder:  # other users cannot enter pytest's folders
        (machine := Machine(Path(folder))).create()
        for path in (machine.top, *machine.top.rglob("*")):
            os.chown(path, SERVICE_USER, SERVICE_USER)
        yield machine


def run_as_root(machine, line):
    secret = os.open(machine.top / "secret", os.O_RDONLY) if "{secret}" in line else None
    done = machine.type(*line.format(top=machine.top, secret=secret).split(), stdin=EVENT)
    assert [path for path in machine.home.rglob("*") if path.lstat().st_uid == 0] == [], line
    return done


def test_root_leaves_no_file_in_a_stopped_home(machine):
    for line in (*CALLS, *LOCAL_COMMANDS, "up"):
        done = run_as_root(machine, line)
        assert done.exit_code == 0 or re.search("sudo -u|no node is running", done.stderr), (
            line,
            done.output,
        )


def test_root_does_not_recover_the_keys_of_another_users_store(machine):
    (machine.home / "keys").rename(machine.top / "lost")
    done = run_as_root(machine, "keys recover {top}/all.keys --backup-passphrase-fd {secret}")
    assert "sudo -u" in done.stderr


def test_root_calls_a_running_node_and_leaves_no_file(machine):
    user = [tool("setpriv"), f"--reuid={SERVICE_USER}", f"--regid={SERVICE_USER}", "--clear-groups"]
    # Python may be installed where only root can read.
    user += ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
    with subprocess.Popen(
        [*user, HIVE, "up"], env=os.environ | {"HIVE_HOME": str(machine.home)}
    ) as node:
        try:
            eventually(
                lambda: node.poll() or is_listening(machine.home), "the node listens", PATIENCE_S
            )
            for line in CALLS:
                assert (done := run_as_root(machine, line)).exit_code == 0, (line, done.output)
            for line in LOCAL_COMMANDS:
                run_as_root(machine, line)
            assert KEPT in machine.texts()
            assert run_as_root(machine, "down").exit_code == 0
            assert node.wait(PATIENCE_S) == 0
        finally:
            node.terminate()
