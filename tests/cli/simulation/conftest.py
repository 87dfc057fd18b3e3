from __future__ import annotations

import pytest

from tests.support.simulations.fixtures import tiny  # noqa: F401
from tests.support.simulations.tiny_world import Here


@pytest.fixture
def in_process(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes sweeps run in this process."""
    monkeypatch.setattr("simulations.sweeps.sweep.engine_of", lambda *_: Here())
