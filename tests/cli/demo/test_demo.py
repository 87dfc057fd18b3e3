"""The demo's attacks, failures and clean-up."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
import trio

from cli.demo import attacking, crashing, joining, run
from cli.demo.run import NEXT_STEPS
from cli.demo.stage import Stage
from hive.node.home import initialise
from hive.testbed.federation import Federation
from hive.testbed.member import DemoFailed, Member
from tests.docs.docs_pages import Shell
from tests.support.forking import forking_hive


def test_the_suggested_commands_give_a_strong_match_on_the_current_formats(tmp_path):
    *commands, _demo = (line for line in NEXT_STEPS.splitlines() if line.startswith("  hive "))
    shell = Shell(tmp_path, str(forking_hive().parent))
    printed = "".join(shell.streams("\n".join(commands)))
    assert "Pump seven was replaced in May" in printed
    assert "weak match" not in printed
    assert "may not know" not in printed
    assert "hive upgrade" not in printed


def test_a_memory_of_which_only_the_header_is_left_counts_as_lost(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    member = Member("acme", "acme-1", "eu-west", tmp_path / "home")
    member.start()
    try:
        member.await_ready()
        ids = [member.call("remember", text=text)["id"] for text in ("kept", "erased")]
        crashing.require_all(member, ids)
        member.call("forget", ids=ids[1:], reason="test")
        with pytest.raises(DemoFailed, match="acme-1 lost 1 of 2"):
            crashing.require_all(member, ids)
    finally:
        member.terminate()
        member.stop()


@pytest.mark.slow
@pytest.mark.release
def test_failure_exits_1_and_leaves_no_folder(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    def fail(stage: Stage, federation: Federation) -> None:
        assert federation.folder.parent == tmp_path
        raise DemoFailed("the founders fell out")

    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setattr(joining, "play", fail)
    assert run(None, True) == 1
    said = json.loads(capsys.readouterr().out)
    assert (said["is_good"], said["failure"]) == (False, "the founders fell out")
    assert list(tmp_path.iterdir()) == []


def test_a_lost_attack_is_sent_again_until_the_deadline(monkeypatch):
    monkeypatch.setattr(attacking, "RESEND_S", 0.05)
    sent = []
    assert trio.run(attacking._send_until, lambda: sent.append("frame"), lambda: len(sent) >= 2)
    monkeypatch.setattr(attacking, "VERDICT_S", 0.1)
    assert not trio.run(attacking._send_until, lambda: None, lambda: False)


def test_each_attack_is_refused_by_a_different_ingress_step() -> None:
    reasons = ("forged_signature", "leaf_not_valid", "not_covered", "wrong_federation")
    assert len({attacking.REASONS[reason].step for reason in reasons}) == len(reasons)


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.release
def test_interrupted_demo_ends_what_it_started(number: signal.Signals, tmp_path: Path) -> None:
    with subprocess.Popen(
        [sys.executable, "-P", "-m", "hive.cli", "demo"],
        env={**os.environ, "TMPDIR": str(tmp_path), "COLUMNS": "200"},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as demo:
        assert demo.stderr is not None
        pids = []
        for line in demo.stderr:
            if "process" in line:
                pids.append(int(line.split("process")[1].split()[0]))
            if len(pids) == 6:
                break
        demo.send_signal(number)
        demo.communicate(timeout=60)
    assert len(pids) == 6
    assert demo.returncode != 0
    assert list(tmp_path.glob("hive-demo-*")) == []
    for pid in pids:
        with pytest.raises(ProcessLookupError):
            os.kill(pid, 0)
