"""The shipped unit, readiness notifications, credentials and the log format."""

import json
import os
import re
import shlex
import subprocess
import tempfile
from datetime import datetime

import pytest

from hive import connect
from hive.custody.passphrase import Passphrase, from_environment
from hive.errors import ConfigError
from hive.node.home import initialise
from tests.compatibility.release import eventually
from tests.machines.helpers import mount, needs_root, with_own_mounts
from tests.support.deploy.deploy_world import DEPLOY, HIVE, PATIENCE_S, output, service, tool

UNIT = (DEPLOY / "hive.service").read_text().replace("/opt/hive/bin/hive", HIVE)
SETTINGS = dict(re.findall(r"^(\w+)=(.*)", UNIT, re.MULTILINE))
COMMAND = SETTINGS["ExecStart"].split()
CREDENTIAL = SETTINGS["LoadCredential"].partition(":")[0]


@pytest.fixture
def environment(tmp_path):
    home = tmp_path / "node"
    initialise(
        home,
        name="acme-1",
        listen="127.0.0.1:0",
        passphrase=Passphrase(b"open sesame"),
    )
    (tmp_path / CREDENTIAL).write_text("open sesame\n")
    return {"HIVE_HOME": str(home), "CREDENTIALS_DIRECTORY": str(tmp_path), "TZ": "JST-9"}


def test_the_service_serves_once_ready_and_reports_its_stop(environment, tmp_path):
    with service(COMMAND, environment, tmp_path / "log") as (process, manager):
        with connect(tmp_path / "node") as hive:
            assert not hive.is_embedded
            hive.remember("written as soon as the service was ready")
        rotated = (tmp_path / "log").rename(tmp_path / "log.1")
        reload = shlex.split(SETTINGS["ExecReload"])
        subprocess.run(reload, env={"MAINPID": str(process.pid), "PATH": ""}, check=True)
        eventually((tmp_path / "log").exists)
        process.terminate()
        assert manager.recv(4_096) == b"STOPPING=1"
        assert process.wait(PATIENCE_S) == 0
    assert "stopping" not in rotated.read_text()
    text = rotated.read_text() + (tmp_path / "log").read_text()
    lines = [json.loads(line) for line in text.splitlines()]
    assert {"listening", "ready", "reloaded", "stopping"} <= {line["event"] for line in lines}
    for line in lines:
        assert line["node"] == "acme-1"
        assert int(datetime.fromisoformat(line["time"]).timestamp()) == line["at"]


def test_a_descriptor_overrides_the_credential(environment, tmp_path):
    (tmp_path / "other").write_text("other")
    environment["HIVE_PASSPHRASE_FD"] = str(os.open(tmp_path / "other", os.O_RDONLY))
    assert from_environment(environment).secret == b"other"


def test_a_credential_may_be_absent_but_not_unusable(tmp_path):
    environment, path = {"CREDENTIALS_DIRECTORY": str(tmp_path)}, tmp_path / CREDENTIAL
    assert from_environment(environment) is None
    for content, error in (("\n", "is empty"), ("x" * 5_000, "exceeds 1024 bytes")):
        path.write_text(content)
        with pytest.raises(ConfigError, match=f"{CREDENTIAL} {error}"):
            from_environment(environment)
    path.unlink()
    path.mkdir()
    with pytest.raises(ConfigError, match="cannot read"):
        from_environment(environment)


@pytest.mark.slow
def test_systemd_accepts_the_unit_and_rates_it_as_hardened(tmp_path):
    unit, analyze = tmp_path / "hive.service", tool("systemd-analyze")
    unit.write_text(UNIT)
    assert unit.name not in output(analyze, "verify", unit)  # a misspelt key is only a warning
    output(analyze, "security", "--offline=true", "--threshold=25", unit)


def system_calls(name):
    if not name.startswith("@"):
        return {name}
    listed = output(tool("systemd-analyze"), "syscall-filter", name)
    return set().union(*map(system_calls, re.findall(r"^ +([@\w-]+)$", listed, re.MULTILINE)))


@pytest.mark.slow
def test_the_node_stays_within_the_sandbox_of_the_unit(environment, tmp_path):
    command = [tool("strace"), "-D", "-f", "-s0", "-o", tmp_path / "trace", *COMMAND]
    environment |= {"HIVE_HTTP": "127.0.0.1:0", "PYTHONDONTWRITEBYTECODE": "1"}
    with service(command, environment, tmp_path / "log") as (process, _):
        with connect(tmp_path / "node") as hive:
            hive.remember("pump seven")
            hive.forget([hive.recall("pump")["hits"][0]["id"]])
            hive.call("compact")
            hive.call("backup", path=str(tmp_path / "backup"))
        process.terminate()
        assert process.wait(PATIENCE_S) == 0
    trace = (tmp_path / "trace").read_text()
    used = set(re.findall(r"^\d+ +(\w+)\(", trace, re.MULTILINE))
    assert "fdatasync" in used
    assert not used - system_calls(SETTINGS["SystemCallFilter"])
    families = set(re.findall(r"socket\((AF_\w+)", trace))
    assert families <= set(SETTINGS["RestrictAddressFamilies"].split())
    written = re.findall(r'"(/[^"]+)", O_(?:WRONLY|RDWR)', trace)
    assert written
    assert [each for each in written if not each.startswith((str(tmp_path), "/dev/null"))] == []


@pytest.mark.slow
@needs_root
@with_own_mounts
def test_the_unit_compacts_and_restores_a_store_on_its_own_volume(environment, tmp_path):
    """Imitates `ProtectSystem=strict`, `UMask` and the system call filter."""
    home, volume = tmp_path / "node", tmp_path / "volume"
    mount("--bind", tmp_path, tmp_path)
    (home / "store").rename(volume)
    (home / "store").mkdir()
    mount("--bind", volume, home / "store")
    mount("-o", "remount,bind,ro", "/")
    os.umask(int(SETTINGS["UMask"], 8))
    tempfile.tempdir = str(tmp_path)
    environment |= {"PYTHONDONTWRITEBYTECODE": "1", "TMPDIR": str(tmp_path)}

    with service(COMMAND, environment, tmp_path / "log") as (process, _):
        with connect(home) as hive:
            hive.remember("pump seven")
            hive.forget([hive.remember("zebra-4471")["id"]])
            hive.call("compact")
            hive.call("backup", path=str(tmp_path / "monday"))
        assert b"zebra-4471" not in (volume / "data.mdb").read_bytes()
        process.terminate()
        assert process.wait(PATIENCE_S) == 0
    traced = [tool("strace"), "-f", "-s0", "-A", "-o", tmp_path / "trace", HIVE]
    for words in (["compact"], ["restore", tmp_path / "monday"]):
        output(*traced, *words, env=os.environ | environment)
    used = set(re.findall(r"^\d+ +(\w+)\(", (tmp_path / "trace").read_text(), re.MULTILINE))
    assert not used - system_calls(SETTINGS["SystemCallFilter"])
    assert (volume / "store.before-1/data.mdb").exists()
    with service(COMMAND, environment, tmp_path / "log"), connect(home) as hive:
        assert [memory["text"] for memory in hive.list()["memories"]] == ["pump seven"]


def test_a_lasting_failure_reaches_the_start_limit_even_if_each_start_takes_a_minute():
    assert "StartLimit" not in UNIT.partition("[Service]")[2]
    interval_s = 60 * int(SETTINGS["StartLimitIntervalSec"].removesuffix("min"))
    assert int(SETTINGS["StartLimitBurst"]) * (int(SETTINGS["RestartSec"]) + 60) < interval_s
