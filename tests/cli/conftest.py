"""Fixtures for the command-line tests."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cli.threaded_nodes import world  # noqa: F401
from tests.support.cli.shell import Laptop


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    """An empty working directory."""
    before = Path.cwd()
    os.chdir(tmp_path)
    yield tmp_path
    os.chdir(before)


@pytest.fixture
def laptop(tmp_path: Path) -> Laptop:
    """An initialised single-node home."""
    laptop = Laptop(tmp_path / "home")
    assert laptop.type("init").exit_code == 0
    return laptop


@pytest.fixture
def empty(tmp_path: Path) -> Laptop:
    return Laptop(tmp_path / "home")
