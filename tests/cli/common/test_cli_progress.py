"""Progress output when stderr is not a terminal."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest

from cli.common import session
from cli.common.progress import bar
from cli.common.session import Session


def test_a_long_command_prints_progress_lines(capsys: pytest.CaptureFixture[str]) -> None:
    with bar("importing", 2_000, line_interval_us=0) as advance:
        advance(1_500)
    with bar("runs", 0, line_interval_us=0) as advance:
        advance(3)
    assert capsys.readouterr() == ("", "importing: 1,500 of 2,000\nruns: 3\n")


def test_a_short_command_prints_no_progress(capsys: pytest.CaptureFixture[str]) -> None:
    with bar("importing", 2_000) as advance:
        advance(2_000)
    assert capsys.readouterr() == ("", "")


def test_only_a_long_wait_is_explained(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    told, is_told = list[str](), threading.Event()

    def say(session: Session, text: str) -> None:
        told.append(text)
        is_told.set()

    monkeypatch.setattr(Session, "say", say)
    waits = Session(tmp_path, is_json=False, passphrase_fd=None)
    with waits.explained("too short to be told"):
        pass
    monkeypatch.setattr(session, "PATIENCE_S", 0)
    with waits.explained("this is why"):
        assert is_told.wait(10)
    assert told == ["this is why"]
