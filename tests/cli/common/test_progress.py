"""Progress output when stderr is not a terminal."""

from __future__ import annotations

import threading
from contextvars import copy_context
from pathlib import Path
from types import SimpleNamespace

import pytest

from cli.common import session
from cli.common.progress import bar
from cli.common.session import Session
from hive.node import clocks


def test_a_long_command_prints_its_progress_and_the_time_left(capsys, monkeypatch):
    minutes = iter([0, 1, 2, 3, 4, 5, 6])
    monkeypatch.setattr(
        "cli.common.progress.read_system",
        lambda: SimpleNamespace(monotonic_us=next(minutes) * 60_000_000),
    )
    with bar("importing", 2_000) as advance:
        for count in (20, 480, 1_100, 400):
            advance(count)
    with bar("runs", 0) as advance:
        advance(3)
    out, err = capsys.readouterr()
    assert out == ""
    assert err.splitlines() == [
        "importing: 20 of 2,000, about 1 h 39 min left",
        "importing: 500 of 2,000, about 6 min left",
        "importing: 1,600 of 2,000, about 45 s left",
        "importing: 2,000 of 2,000",
        "runs: 3",
    ]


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


def test_simulated_time_does_not_count_as_waiting(capsys):
    tomorrow = SimpleNamespace(monotonic_us=clocks.read().monotonic_us + 86_400_000_000)
    simulation = copy_context()
    simulation.run(clocks.SIMULATED.set, SimpleNamespace(read=lambda: tomorrow))
    with bar("steps", 24) as advance:
        simulation.run(advance, 1)
    assert capsys.readouterr() == ("", "")
