"""Everyday commands on a single home with no node running."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cli.shell import Laptop


def test_a_policy_starts_the_governance_log_after_a_question_or_a_warning(laptop, monkeypatch):
    file = laptop.home.with_name("policy.toml")
    file.write_text('namespace = "home/chat"\nretention_days = 30\n')
    assert "governance log" in laptop.type("policy", "retire", "home/chat", "--dry-run").stderr
    with monkeypatch.context() as terminal:
        terminal.setattr("cli.common.session._is_person", lambda: True)
        assert laptop.type("policy", "propose", str(file), stdin="n\n").exit_code == 1
    assert not laptop.ask("governance", "status")["enabled"]
    scripted = laptop.type("policy", "propose", str(file))
    assert (scripted.exit_code, "governance log" in scripted.stderr) == (0, True)
    assert not laptop.ask("policy", "retire", "home/other", "--dry-run")["starts_log"]


def test_errors_have_a_hint_and_leave_stdout_to_data(empty: Laptop) -> None:
    done = empty.type("remember", "-", stdin="x" * 70_000)
    assert done.stdout == ""
    assert done.stderr.startswith("error: the text on stdin is more than 65,536 bytes")
    assert "\nhint: split the text" in done.stderr


def test_join_refuses_an_existing_home_before_any_passphrase_notice(
    laptop: Laptop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cli.start.standby.has_joined", lambda *_: False)  # another federation's
    (tmp_path / "invite").touch()
    done = laptop.type("join", str(tmp_path / "invite"))
    assert done.stderr.startswith(f"error: {laptop.home} is already a hive home")
