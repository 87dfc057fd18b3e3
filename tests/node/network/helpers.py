"""Helpers that several test files of this package use."""

from __future__ import annotations

from pathlib import Path

from hive.node.home import Home, initialise


def laptop(tmp_path: Path) -> Home:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    return Home(tmp_path / "home")


ACME, BELL, CORA = VOTERS = ("acme-1", "bell-1", "cora-1")


ROUTED, SECOND, THIRD = "127.0.0.1", "127.0.0.2", "127.0.0.3"
