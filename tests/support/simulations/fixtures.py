"""What tests of `hive simulate` share."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.simulations.tiny_world import TINY


@pytest.fixture
def tiny(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A scenario whose name a shell would take apart; hive runs beside it."""
    monkeypatch.chdir(tmp_path)
    Path("a world.toml").write_text(TINY)
    return Path("a world.toml")
